import { Injectable } from '@nestjs/common';
import { pasted, uuidIn } from '../../../options/src';
import {
  ChannelRegistry,
  inboxSenderOf,
  InvalidRequestError,
  OwnDatabase,
  Queue,
  RequestTimeoutError,
  storedName,
  wholeEvent,
} from '../../../queue/src';
import { type ChannelMessage, Descriptions } from '../describe/descriptions';
import { isUuid, optionalText, refuseUnknownKeys } from '../find/conditions';
import { searchText } from '../find/search-text';
import type { DeliverySummary } from '../find/views';
import type { Story, StoryEntry } from './story';
import { type StoryNodes, StoryPlaces } from './story-places';
import { type EventRow, eventsSql, type StatusCountsRow, statusCountsSql } from './story.sql';
import { numberAsText } from '../find/read';

/** The deliveries that a page lists of one event, and of all together. Each event gets at least ten. */
const [mostOfEvent, mostOfPage] = [100, 1_000];

const countTimeoutMs = 1_000;

/** An entry, before the states of its deliveries are read. */
interface Draft extends Omit<StoryEntry, 'deliveries' | 'deleted' | 'at'> {
  readonly at?: Date;
  readonly message: ChannelMessage;
}

/** Tells the story of a subject. */
@Injectable()
export class Stories {
  constructor(
    private readonly database: OwnDatabase,
    private readonly places: StoryPlaces,
    private readonly descriptions: Descriptions,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
  ) {}

  async find(given: string, options: { readonly after?: string }): Promise<Story> {
    refuseUnknownKeys(options, ['after']);
    const text = optionalText(numberAsText(given), 'text');
    if (!text?.trim()) throw new InvalidRequestError('text', 'must not be empty');
    const { after } = options;
    if (after !== undefined && !isUuid(after)) throw new InvalidRequestError('after', 'must be the `next` of a story');
    // A subject may begin with a space or a quote, so the text is first taken as it is.
    for (const spelling of new Set([text, text.trim(), pasted(text), uuidIn(text) ?? text])) {
      const places = await this.places.of(spelling, after);
      if (!places) continue;
      return {
        text: storedName(spelling),
        entries: await this.entries(places),
        next: places.next,
        isCut: places.isCut,
      };
    }
    // A recorded subject can have any length, so the limit applies only to a text that names nothing.
    return { text: storedName(pasted(searchText(text)) || text), entries: [], next: null, isCut: false };
  }

  private async entries(places: StoryNodes): Promise<StoryEntry[]> {
    const ids = [...new Set([...places.found, ...places.causes].map(({ event_id }) => event_id))];
    const most = Math.min(mostOfEvent, Math.max(10, Math.floor(mostOfPage / ids.length)));
    const events = await this.database.rows<EventRow>(eventsSql(this.queue.schema), [ids, most]);
    const chosen = events.map((event) => ({ event, ...deliveriesOf(event, places) }));
    const stored = await this.descriptions.stored(chosen.flatMap((each) => each.ids));
    const published = await this.published(
      chosen.flatMap(({ event, ids: own }) => (event.type ? [] : own)),
      stored,
    );

    const drafts = new Map(places.messages.map((message) => [firstOf(message), publishedDraft(message, null)]));
    for (const { event, ids: own, omitted } of chosen) {
      for (const message of own.flatMap((id) => published.get(id) ?? [])) {
        drafts.set(firstOf(message), publishedDraft(message, event.causedBy));
      }
      const rest = own.filter((id) => !published.has(id));
      // Only their deliveries describe what was received or enqueued.
      if (event.type !== null || rest.some((id) => stored.has(id))) {
        drafts.set(event.id, eventDraft(event, rest, omitted));
      } else if (omitted > 0) drafts.set(event.id, eventDraft(event, [], omitted));
    }

    const all = [...drafts.values()];
    const views = await this.descriptions.messages(all.map(({ message }) => message));
    const counts = await this.countByStatus(all.filter(({ omitted }) => omitted > 0).map(({ id }) => id));
    const entries = all.map(({ message, at, ...draft }, index): StoryEntry => {
      const { deliveries, createdAt } = views[index]!;
      return {
        ...draft,
        at: at ?? createdAt,
        deliveries,
        deleted: message.deliveryIds.length - deliveries.length,
        ...(counts.has(draft.id) && { counts: counts.get(draft.id) }),
      };
    });
    return entries.toSorted((a, b) => a.at.getTime() - b.at.getTime() || rank(a) - rank(b) || (a.id < b.id ? -1 : 1));
  }

  /** Returns no counts if that takes too long, because the story is useful without them. */
  private async countByStatus(eventIds: readonly string[]): Promise<Map<string, StoryEntry['counts']>> {
    if (eventIds.length === 0) {
      return new Map();
    }
    try {
      const text = statusCountsSql(this.queue.schema);
      const rows = await this.database.rows<StatusCountsRow>(text, [eventIds], countTimeoutMs);
      return new Map(rows.map(({ id, ...counts }) => [id, counts]));
    } catch (error) {
      if (error instanceof RequestTimeoutError) {
        return new Map();
      }
      throw error;
    }
  }

  /** The messages of channels that keep their own, by the ids of these deliveries. They also list what was sent again. */
  private async published(
    ids: readonly string[],
    stored: ReadonlyMap<string, DeliverySummary>,
  ): Promise<Map<string, ChannelMessage>> {
    const own = ids
      .flatMap((id) => stored.get(id) ?? [])
      .filter(({ channel }) => this.channels.describerOf(channel)?.find !== undefined);
    const described = await this.descriptions.of(own, { inDetail: true, withSubjects: false });
    const messages = new Map<string, ChannelMessage>();
    for (const { id, channel } of own) {
      const { deliveryIds = [], ...message } = described.get(id) ?? {};
      for (const each of deliveryIds) messages.set(each, { ...message, channel, deliveryIds });
    }
    return messages;
  }
}

/**
 * The deliveries of an event that belong to the story. Of a cause, that includes the other deliveries of the same event
 * or received message, but not others that were only enqueued in the same call.
 */
function deliveriesOf(event: EventRow, { found, causes }: StoryNodes): { ids: string[]; omitted: number } {
  const idsIn = (places: StoryNodes['found']): string[] =>
    places.filter(({ event_id }) => event_id === event.id).map(({ delivery_id }) => delivery_id);
  const [own, leading] = [idsIn(found), idsIn(causes)];
  const named = [...own, ...leading].filter((id) => id !== wholeEvent);
  const isWhole = own.includes(wholeEvent) || event.received !== null || (leading.length > 0 && event.type !== null);
  const ids = [...new Set(isWhole ? [...event.ids, ...named] : named)];
  return { ids, omitted: isWhole ? Math.max(0, event.count - ids.length) : 0 };
}

function eventDraft(
  { id, type, at, subject, causedBy, received }: EventRow,
  deliveryIds: string[],
  omitted: number,
): Draft {
  return {
    kind: received ? 'received' : type === null ? 'enqueued' : 'recorded',
    id,
    at,
    title: received?.kind ?? type,
    subject,
    key: received?.id ?? null,
    sender: inboxSenderOf(received?.destination ?? '') ?? null,
    causedBy,
    omitted,
    message: { channel: '', deliveryIds },
  };
}

function publishedDraft(message: ChannelMessage, causedBy: string | null): Draft {
  const { id = firstOf(message), title = null, subject = null, key = null } = message;
  return { kind: 'published', id, title, subject, key, sender: null, causedBy, omitted: 0, message };
}

const firstOf = ({ deliveryIds }: ChannelMessage): string => deliveryIds[0]!;

/** Within one ms, a handler's event comes before its webhook. */
const rank = ({ kind }: StoryEntry): number => Number(kind === 'published');
