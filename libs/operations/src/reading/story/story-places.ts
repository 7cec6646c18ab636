import { Injectable } from '@nestjs/common';
import { MAX } from 'uuid';
import { parseUuid } from '../../../../options/src';
import { digestOf, OwnDatabase, Queue, storedName } from '../../../../queue/src';
import { type ChannelMessage, firstDeliveryId } from '../describe/descriptions';
import { matchedField, MessageSearch } from '../search/message-search';
import type { Story } from './story';
import { nodeByIdSql, causesSql, consequencesSql, nodesByNameSql, deliveryNodesSql } from './story.sql';

/** The number of events and messages with the searched name on a page of a story (timeline). */
const pageSize = 25;
/** The maximum number of follow-up events, recorded by handlers, on a page of a story (timeline). */
const maxConsequences = 100;
/**
 * The maximum number of matches of a name that a story (timeline) reads. An event can have one for each of its
 * deliveries.
 */
const maxNameMatches = 500;

/** A node of a story (timeline): an event with one of its deliveries, or with `wholeEvent` for all of them. */
export interface StoryNode {
  readonly event_id: string;
  readonly delivery_id: string;
}

/** A node that has the searched text as a name of this kind. */
interface NamedNode extends StoryNode {
  readonly kind: Story['matched'];
}

/** The kinds of names, beginning with those whose story is most complete. */
const nameKinds = ['subject', 'id', 'account', 'message_id', 'key', 'ordering_key'] as const;

/** The events, deliveries and messages that make up one page of a story (timeline). */
export interface StoryNodes {
  /** The nodes with the searched name, and the events that their handlers have recorded. */
  readonly found: readonly StoryNode[];
  readonly causes: readonly StoryNode[];
  /** The messages that channels have found with their own search. Their deliveries may have been deleted. */
  readonly messages: readonly ChannelMessage[];
  readonly matched: Story['matched'];
  readonly next: string | null;
  readonly isCut: boolean;
}

/**
 * Finds what belongs to a story, the timeline of a subject such as an order: the ids of its events and deliveries (its
 * "places"), with their causes and consequences, and its messages.
 */
@Injectable()
export class StoryPlaces {
  constructor(
    private readonly database: OwnDatabase,
    private readonly search: MessageSearch,
    private readonly queue: Queue,
  ) {}

  /**
   * Finds the nodes of one page of a story (timeline). Returns undefined if nothing has this name or id.
   *
   * @param before a UUIDv7; only older events and messages are returned
   */
  async findPage(text: string, before: string = MAX): Promise<StoryNodes | undefined> {
    const [named, published] = await Promise.all([this.findByName(text, before), this.findPublished(text, before)]);
    const ids = [...named.map(({ event_id }) => event_id), ...published.map(firstDeliveryId)];
    const newest = [...new Set(ids)].toSorted().toReversed();
    const page = new Set(newest.slice(0, pageSize));
    const oldestOfPage = [...page].at(-1);
    if (oldestOfPage === undefined) return undefined;
    const messages = published.filter((message) => page.has(firstDeliveryId(message)));
    const hasMore = newest.length > pageSize || named.length >= maxNameMatches;
    const kinds = [...named.map(({ kind }) => kind), ...published.map((message) => matchedField(message, text))];
    const { schema } = this.queue;
    return this.database.read(async (run) => {
      const seeds: StoryNode[] = named.filter(({ event_id }) => page.has(event_id));
      // Only its first delivery has the event with which a message was published.
      if (messages.length > 0) {
        seeds.push(...(await run<StoryNode>(deliveryNodesSql(schema), [messages.map(firstDeliveryId)])));
      }
      const events = seeds.map(({ event_id }) => event_id);
      const values = [events, seeds.map(({ delivery_id }) => delivery_id)];
      const consequences = await run<StoryNode>(consequencesSql(schema, maxConsequences + 1), values);
      return {
        found: [...seeds, ...consequences.slice(0, maxConsequences)],
        causes: await run<StoryNode>(causesSql(schema), [events]),
        messages,
        matched: nameKinds.find((kind) => kinds.includes(kind)),
        next: hasMore ? oldestOfPage : null,
        isCut: consequences.length > maxConsequences || named.length >= maxNameMatches,
      };
    });
  }

  /** Finds the events and deliveries that have the text as an indexed name or as their id. */
  private async findByName(text: string, before: string): Promise<NamedNode[]> {
    const { schema } = this.queue;
    const id = parseUuid(text);
    return this.database.read(async (run) => {
      const byName: NamedNode[] = await run(nodesByNameSql(maxNameMatches), {
        name: storedName(text),
        digest: digestOf(text),
        before,
      });
      const byId = id === undefined ? [] : await run<NamedNode>(nodeByIdSql(schema), [id, before]);
      return [...byName, ...byId];
    });
  }

  /** Finds the published messages whose id, subject or key is the text, through their channels' own search. */
  private async findPublished(text: string, before: string): Promise<ChannelMessage[]> {
    const found = await this.search.searchInChannels({ text, customer: undefined, before, limit: pageSize + 1 });
    return found.filter((message) => ['id', 'subject', 'key'].includes(matchedField(message, text) ?? ''));
  }
}
