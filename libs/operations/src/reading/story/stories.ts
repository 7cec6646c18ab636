import { Injectable } from '@nestjs/common';
import { cleanPasted, parseUuid } from '../../../../options/src';
import {
  ChannelRegistry,
  inboxSenderOf,
  InvalidRequestError,
  OwnDatabase,
  Queue,
  RequestTimeoutError,
  storedName,
  wholeEvent,
} from '../../../../queue/src';
import { type ChannelMessage, Descriptions, firstDeliveryId } from '../describe/descriptions';
import { isUuid, optionalText, refuseUnknownKeys } from '../../core/conditions';
import { readSearchText } from '../search/search-text';
import type { DeliverySummary } from '../../core/views';
import type { StatusCounts, Story, StoryEntry } from './story';
import { type StoryNodes, StoryPlaces } from './story-places';
import { type EventRow, eventsSql, type StatusCountsRow, statusCountsSql, subjectCountsSql } from './story.sql';
import { numberAsText } from '../../core/read';

/** The maximum number of deliveries that a story (timeline) lists for one event. */
const maxDeliveriesPerEvent = 100;
/** How many deliveries the events on a page of a story (timeline) share. Each event still gets at least ten. */
const maxDeliveriesPerPage = 1_000;

/** The timeout for counting by status the deliveries of a story's (timeline's) subject, or of its large events. */
const countTimeoutMs = 1_000;

/** An entry of a story (timeline), before the states of its deliveries are read. */
interface EntryDraft extends Omit<StoryEntry, 'deliveries' | 'deleted' | 'at'> {
  readonly at?: Date;
  readonly message: ChannelMessage;
}

/** Builds the story of a subject: the timeline of its events and deliveries, with their causes and consequences. */
@Injectable()
export class Stories {
  constructor(
    private readonly database: OwnDatabase,
    private readonly places: StoryPlaces,
    private readonly descriptions: Descriptions,
    private readonly channels: ChannelRegistry,
    private readonly queue: Queue,
  ) {}

  async find(input: string, options: { readonly after?: string }): Promise<Story> {
    refuseUnknownKeys(options, ['after']);
    const text = optionalText(numberAsText(input), 'text');
    if (!text?.trim()) throw new InvalidRequestError('text', 'must not be empty');
    const { after } = options;
    if (after !== undefined && !isUuid(after)) throw new InvalidRequestError('after', 'must be the `next` of a story');
    // A subject may begin with a space or a quote, so the text is first taken as it is.
    for (const spelling of new Set([text, text.trim(), cleanPasted(text), parseUuid(text) ?? text])) {
      const places = await this.places.findPage(spelling, after);
      if (!places) continue;
      const counts = places.matched === 'subject' ? await this.countOfSubject(storedName(spelling)) : undefined;
      return {
        text: storedName(spelling),
        ...(places.matched && { matched: places.matched }),
        ...(counts && { counts }),
        entries: await this.readEntries(places),
        next: places.next,
        isCut: places.isCut,
      };
    }
    // A recorded subject can have any length, so the limit applies only to a text that names nothing.
    return { text: storedName(cleanPasted(readSearchText(text)) || text), entries: [], next: null, isCut: false };
  }

  /** Reads the events and deliveries of a page of a story (timeline), and returns them as entries, oldest first. */
  private async readEntries(places: StoryNodes): Promise<StoryEntry[]> {
    const ids = [...new Set([...places.found, ...places.causes].map(({ event_id }) => event_id))];
    const evenShare = Math.floor(maxDeliveriesPerPage / ids.length);
    const deliveriesPerEvent = Math.min(maxDeliveriesPerEvent, Math.max(10, evenShare));
    const events = await this.database.rows<EventRow>(eventsSql(this.queue.schema), [ids, deliveriesPerEvent]);
    const chosen = events.map((event) => ({ event, ...selectStoryDeliveries(event, places) }));
    const stored = await this.descriptions.readStates(chosen.flatMap((selected) => selected.ids));
    const published = await this.readPublishedMessages(
      chosen.flatMap(({ event, ids: deliveryIds }) => (event.type ? [] : deliveryIds)),
      stored,
    );

    const drafts = new Map(places.messages.map((message) => [firstDeliveryId(message), publishedDraft(message, null)]));
    // A channel's own search can also find deliveries of a recorded event. They are listed once, under their message.
    const foundMessages = places.messages.flatMap((message) => message.deliveryIds.map((id) => [id, message] as const));
    const messageOf = new Map([...foundMessages, ...published]);
    for (const { event, ids: deliveryIds, omitted } of chosen) {
      for (const message of deliveryIds.flatMap((id) => messageOf.get(id) ?? [])) {
        drafts.set(firstDeliveryId(message), publishedDraft(message, event.causedBy));
      }
      const rest = deliveryIds.filter((id) => !messageOf.has(id));
      const hasOnlyMessages = deliveryIds.length > 0 && rest.length === 0;
      // Only their deliveries describe what was received or enqueued.
      if ((event.type !== null && !hasOnlyMessages) || rest.some((id) => stored.has(id))) {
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
    return entries.toSorted(
      (a, b) => a.at.getTime() - b.at.getTime() || tieBreakRank(a) - tieBreakRank(b) || (a.id < b.id ? -1 : 1),
    );
  }

  /** Counts by status the deliveries that the condition `subject` selects. Returns undefined if there are none. */
  private async countOfSubject(name: string): Promise<StatusCounts | undefined> {
    const rows = await this.readCounts<StatusCounts>(subjectCountsSql(this.queue.schema), name);
    return rows.find((counts) => Object.values(counts).some((count) => count > 0));
  }

  /** Counts by status the deliveries that followed from each event. */
  private async countByStatus(eventIds: readonly string[]): Promise<Map<string, StoryEntry['counts']>> {
    if (eventIds.length === 0) {
      return new Map();
    }
    const rows = await this.readCounts<StatusCountsRow>(statusCountsSql(this.queue.schema), eventIds);
    return new Map(rows.map(({ id, ...counts }) => [id, counts]));
  }

  /** Runs a count. Returns no rows if it takes too long, because the story is useful without them. */
  private async readCounts<Row extends object>(text: string, value: unknown): Promise<Row[]> {
    try {
      return await this.database.rows<Row>(text, [value], countTimeoutMs);
    } catch (error) {
      if (error instanceof RequestTimeoutError) return [];
      throw error;
    }
  }

  /**
   * Returns the published message of each delivery, by delivery id, for channels that store their own messages. Such a
   * message also lists the deliveries that sent it again.
   */
  private async readPublishedMessages(
    ids: readonly string[],
    stored: ReadonlyMap<string, DeliverySummary>,
  ): Promise<Map<string, ChannelMessage>> {
    const publishedDeliveries = ids
      .flatMap((id) => stored.get(id) ?? [])
      .filter(({ channel }) => this.channels.getDescriber(channel)?.find !== undefined);
    const described = await this.descriptions.describeAll(publishedDeliveries, { inDetail: true, withSubjects: false });
    const messages = new Map<string, ChannelMessage>();
    for (const { id, channel } of publishedDeliveries) {
      const { deliveryIds = [], ...message } = described.get(id) ?? {};
      for (const deliveryId of deliveryIds) messages.set(deliveryId, { ...message, channel, deliveryIds });
    }
    return messages;
  }
}

/**
 * Selects the deliveries of an event that belong to the story (timeline), and counts those that are omitted. For a
 * cause, that includes the other deliveries of the same event or received message, but not those that were only
 * enqueued in the same call.
 */
function selectStoryDeliveries(event: EventRow, { found, causes }: StoryNodes): { ids: string[]; omitted: number } {
  const deliveryIdsAmong = (places: StoryNodes['found']): string[] =>
    places.filter(({ event_id }) => event_id === event.id).map(({ delivery_id }) => delivery_id);
  const foundIds = deliveryIdsAmong(found);
  const causeIds = deliveryIdsAmong(causes);
  const named = [...foundIds, ...causeIds].filter((id) => id !== wholeEvent);
  const isWhole =
    foundIds.includes(wholeEvent) || event.received !== null || (causeIds.length > 0 && event.type !== null);
  const ids = [...new Set(isWhole ? [...event.ids, ...named] : named)];
  return { ids, omitted: isWhole ? Math.max(0, event.count - ids.length) : 0 };
}

/** Drafts the timeline entry of an event, a received message, or directly enqueued deliveries. */
function eventDraft(
  { id, type, at, subject, furtherSubjects, label, causedBy, received, repeats }: EventRow,
  deliveryIds: string[],
  omitted: number,
): EntryDraft {
  const kindUnlessReceived = type === null ? 'enqueued' : 'recorded';
  return {
    kind: received ? 'received' : kindUnlessReceived,
    id,
    at,
    title: received?.kind ?? type,
    ...(label !== null && { label }),
    subject,
    ...(furtherSubjects !== null && { furtherSubjects }),
    key: received?.id ?? null,
    sender: inboxSenderOf(received?.destination ?? '') ?? null,
    causedBy,
    omitted,
    ...(repeats !== null && { repeats }),
    message: { channel: '', deliveryIds },
  };
}

/** Drafts the timeline entry of a published message, such as a webhook. */
function publishedDraft(message: ChannelMessage, causedBy: string | null): EntryDraft {
  const { id = firstDeliveryId(message), title = null, subject = null, key = null } = message;
  return { kind: 'published', id, title, subject, key, sender: null, causedBy, omitted: 0, message };
}

/** Orders the timeline entries of the same ms, so that a handler's event comes before its webhook. */
const tieBreakRank = ({ kind }: StoryEntry): number => (kind === 'published' ? 1 : 0);
