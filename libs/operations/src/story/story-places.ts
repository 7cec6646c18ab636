import { Injectable } from '@nestjs/common';
import { MAX } from 'uuid';
import { uuidIn } from '../../../options/src';
import { digestOf, OwnDatabase, Queue, storedName } from '../../../queue/src';
import type { ChannelMessage } from '../describe/descriptions';
import { matchedField, MessageSearch } from '../find/message-search';
import { byIdSql, causesSql, consequencesSql, namedSql, placesSql } from './story.sql';

/** The events and messages with the searched name that a page has. */
const pageSize = 25;
/** Maximum number of events that their handlers add. */
const mostConsequences = 100;
/** Maximum number of names that are read. An event can have one for each of its deliveries. */
const mostNames = 500;

/** An event with one of its deliveries, or with `wholeEvent`. */
export interface StoryNode {
  readonly event_id: string;
  readonly delivery_id: string;
}

/** Where the entries of a page of a story are. */
export interface StoryNodes {
  /** Those with the name, and what their handlers have recorded. */
  readonly found: readonly StoryNode[];
  readonly causes: readonly StoryNode[];
  /** What channels with their own search have found. Its deliveries may be gone. */
  readonly messages: readonly ChannelMessage[];
  readonly next: string | null;
  readonly isCut: boolean;
}

/** Finds what belongs to a story. */
@Injectable()
export class StoryPlaces {
  constructor(
    private readonly database: OwnDatabase,
    private readonly search: MessageSearch,
    private readonly queue: Queue,
  ) {}

  /**
   * Undefined if nothing has this name or id.
   *
   * @param before a UUID of version 7
   */
  async of(text: string, before: string = MAX): Promise<StoryNodes | undefined> {
    const [named, published] = await Promise.all([this.named(text, before), this.published(text, before)]);
    const ids = [...named.map(({ event_id }) => event_id), ...published.map(firstOf)];
    const newest = [...new Set(ids)].toSorted().toReversed();
    if (newest.length === 0) return undefined;
    const page = new Set(newest.slice(0, pageSize));
    const messages = published.filter((message) => page.has(firstOf(message)));
    const hasMore = newest.length > pageSize || named.length >= mostNames;
    const { schema } = this.queue;
    return this.database.read(async (run) => {
      const seeds = named.filter(({ event_id }) => page.has(event_id));
      // Only its first delivery has the event with which a message was published.
      if (messages.length > 0) seeds.push(...(await run<StoryNode>(placesSql(schema), [messages.map(firstOf)])));
      const events = seeds.map(({ event_id }) => event_id);
      const values = [events, seeds.map(({ delivery_id }) => delivery_id)];
      const consequences = await run<StoryNode>(consequencesSql(schema, mostConsequences + 1), values);
      return {
        found: [...seeds, ...consequences.slice(0, mostConsequences)],
        causes: await run<StoryNode>(causesSql(schema), [events]),
        messages,
        next: hasMore ? [...page].at(-1)! : null,
        isCut: consequences.length > mostConsequences || named.length >= mostNames,
      };
    });
  }

  private async named(text: string, before: string): Promise<StoryNode[]> {
    const { schema } = this.queue;
    const id = uuidIn(text);
    return this.database.read(async (run) => [
      ...(await run<StoryNode>(namedSql(schema, mostNames), [storedName(text), digestOf(text), before])),
      ...(id === undefined ? [] : await run<StoryNode>(byIdSql(schema), [id, before])),
    ]);
  }

  private async published(text: string, before: string): Promise<ChannelMessage[]> {
    const found = await this.search.ofChannels({ text, customer: undefined, before, limit: pageSize + 1 });
    return found.filter((message) => ['id', 'subject', 'key'].includes(matchedField(message, text) ?? ''));
  }
}

const firstOf = ({ deliveryIds }: ChannelMessage): string => deliveryIds[0]!;
