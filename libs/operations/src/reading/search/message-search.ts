import { Injectable } from '@nestjs/common';
import { MAX } from 'uuid';
import { parseUuid } from '../../../../options/src';
import {
  type ChannelDescriber,
  ChannelRegistry,
  digestOf,
  inOwnContext,
  type MessageQuery,
  outboxPrefix,
  OwnDatabase,
  Queue,
  storedName,
} from '../../../../queue/src';
import { type ChannelMessage, Descriptions, firstDeliveryId } from '../describe/descriptions';
import type { MessageView } from '../../core/messages';
import { DeliveryFinder } from '../list/delivery-finder';
import { namedDeliveriesSql, hasUnnamedDeliverySql } from '../list/named.sql';
import type { DeliverySummary } from '../../core/views';

/** Messages per page of a search. */
const pageSize = 20;
/** The maximum number of deliveries that a search by name reads for a page. A message may have several. */
const maxNamedDeliveries = 100;
/** How many of the newest deliveries a search compares with its text, for a channel without a message search. */
const maxComparedDeliveries = 500;
/** The maximum number of channels whose newest deliveries a search compares with its text. */
const maxComparedChannels = 20;

/** The hint for a search without results, which says how far back some fields are searched. */
export const searchLimit = `Event types, and subjects that only a channel describes, are searched in at most the newest ${maxComparedDeliveries} deliveries of each channel.`;

/** Whether a recent event has this type, in any case. $1 type */
const isRecentTypeSql = (schema: string): string => `
SELECT FROM (SELECT e.type FROM ${schema}.events e ORDER BY e.id DESC LIMIT ${maxComparedDeliveries}) e
 WHERE lower(e.type) = lower($1) LIMIT 1`;

/**
 * The fields of a message that a search compares with its text, in order of precedence. The key comes before the
 * subject, because a received message without a subject is shown under its key.
 */
const searchedFields = ['id', 'key', 'subject', 'title', 'customer'] as const;

/** The field of a message that a search has matched. */
export type MessageField = (typeof searchedFields)[number];

/** Returns the first field of a message that equals the searched text. Titles are compared ignoring case. */
export function matchedField(message: ChannelMessage | MessageView, text: string): MessageField | undefined {
  return searchedFields.find((field) => {
    const value = message[field];
    if (field === 'id' && parseUuid(text) !== undefined) return parseUuid(value) === parseUuid(text);
    return field === 'title' ? value?.toLowerCase() === text.toLowerCase() : value === text;
  });
}

/** Finds the messages of all channels by their names, and by what their channels say about them. */
@Injectable()
export class MessageSearch {
  constructor(
    private readonly channels: ChannelRegistry,
    private readonly finder: DeliveryFinder,
    private readonly descriptions: Descriptions,
    private readonly database: OwnDatabase,
    private readonly queue: Queue,
  ) {}

  /**
   * Returns a page of the messages that match a text, newest first, and the `before` of the next page.
   *
   * @param stored the channels that have deliveries
   * @param otherNames further names that the text stands for, such as the hashes of an address
   */
  async find(
    query: Omit<MessageQuery, 'limit'>,
    stored: readonly string[],
    otherNames: readonly string[] = [],
  ): Promise<{ messages: MessageView[]; next: string | undefined }> {
    const pageQuery = { ...query, limit: pageSize + 1 };
    const [fromChannels, named] = await Promise.all([this.searchInChannels(pageQuery), this.findByName(pageQuery)]);
    const compared = await this.findInNewest(pageQuery, stored, named.length > 0);
    const byOtherNames = await Promise.all(otherNames.map((text) => this.findByName({ ...pageQuery, text })));
    const messages = new Map<string, ChannelMessage>();
    for (const message of [...fromChannels, ...named, ...compared, ...byOtherNames.flat()]) {
      const id = `${message.channel} ${message.id ?? firstDeliveryId(message)}`;
      if (!messages.has(id)) messages.set(id, message);
    }
    const all = [...messages.values()].toSorted((a, b) => (firstDeliveryId(a) < firstDeliveryId(b) ? 1 : -1));
    const page = all.slice(0, pageSize);
    const lastOfFullPage = all.length > pageSize ? page.at(-1) : undefined;
    const next = lastOfFullPage && firstDeliveryId(lastOfFullPage);
    return { messages: await this.descriptions.messages(page), next };
  }

  /** Runs the query in each channel that implements a message search, and returns all results. */
  async searchInChannels(query: MessageQuery): Promise<ChannelMessage[]> {
    const ask = async (channel: string): Promise<ChannelMessage[]> => {
      const found = await inOwnContext(async () => this.channels.getDescriber(channel)!.find!(query));
      return found.filter(({ deliveryIds }) => deliveryIds.length > 0).map((message) => ({ ...message, channel }));
    };
    return (await Promise.all(this.channelsWithSearch().map(ask))).flat();
  }

  /** Returns the names of the channels that implement a message search. */
  private channelsWithSearch(): string[] {
    return this.channels.describedNames().filter((channel) => this.channels.getDescriber(channel)?.find !== undefined);
  }

  /** Finds messages by the names, such as subjects and keys, that were indexed when they were recorded. */
  private async findByName({ text, customer, before = MAX }: MessageQuery): Promise<ChannelMessage[]> {
    const values = { name: storedName(text), digest: digestOf(text), before };
    const deliveries: DeliverySummary[] = await this.database.rows(namedDeliveriesSql(maxNamedDeliveries), values);
    const messages = await this.groupIntoMessages(deliveries, true);
    return messages.filter((message) => customer === undefined || message.customer === customer);
  }

  /**
   * Finds messages by comparing the newest deliveries of each channel with the text. This covers what no index has:
   * event types, values that only `describe` knows, and deliveries from before names were indexed.
   */
  private async findInNewest(
    { text, customer, before }: MessageQuery,
    stored: readonly string[],
    isName: boolean,
  ): Promise<ChannelMessage[]> {
    const finding = this.channelsWithSearch();
    // Without `describe`, a delivery can only match by the type of its event. Most texts are no type, and need no
    // comparison.
    const types = await this.database.rows(isRecentTypeSql(this.queue.schema), [text]);
    const isIndexEnough = isName && (await this.database.rows(hasUnnamedDeliverySql(this.queue.schema))).length === 0;
    const describesMore = (describer: ChannelDescriber | undefined): boolean =>
      describer?.describe !== undefined && !(describer.isIndexed && isIndexEnough);
    const readNewestMessages = async (channel: string): Promise<ChannelMessage[]> =>
      this.groupIntoMessages((await this.finder.list({ channel, limit: maxComparedDeliveries })).deliveries, false);
    const channels = stored
      .filter((channel) => !finding.includes(channel) && !channel.startsWith(outboxPrefix))
      .filter((channel) => types.length > 0 || describesMore(this.channels.getDescriber(channel)));
    const messages = (await Promise.all(channels.slice(0, maxComparedChannels).map(readNewestMessages))).flat();
    return messages.filter(
      (message) =>
        matchedField(message, text) !== undefined &&
        (customer === undefined || message.customer === customer) &&
        (before === undefined || firstDeliveryId(message) < before),
    );
  }

  /** Describes deliveries, and groups those that belong to the same message. */
  private async groupIntoMessages(
    deliveries: readonly DeliverySummary[],
    withSubjects: boolean,
  ): Promise<ChannelMessage[]> {
    const descriptions = await this.descriptions.describeAll(deliveries, { withSubjects });
    const messages = new Map<string, ChannelMessage>();
    for (const { id, channel } of deliveries.toSorted((a, b) => (a.id < b.id ? -1 : 1))) {
      const described = descriptions.get(id);
      if (!described) continue;
      const key = `${channel} ${described.id ?? id}`;
      const known = messages.get(key)?.deliveryIds ?? [];
      if (!known.includes(id)) messages.set(key, { ...described, channel, deliveryIds: [...known, id] });
    }
    return [...messages.values()];
  }
}
