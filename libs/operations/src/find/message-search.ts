import { Injectable } from '@nestjs/common';
import { MAX } from 'uuid';
import { uuidIn } from '../../../options/src';
import {
  type ChannelDescriber,
  ChannelRegistry,
  digestOf,
  inOwnContext,
  type MessageQuery,
  OwnDatabase,
  Queue,
  storedName,
} from '../../../queue/src';
import { outboxPrefix } from '../change/delete-channel.sql';
import { type ChannelMessage, Descriptions } from '../describe/descriptions';
import type { MessageView } from '../describe/messages';
import { DeliveryFinder } from './delivery-finder';
import { namedDeliveriesSql, unnamedSql } from './named.sql';
import type { DeliverySummary } from './views';

/** Messages per page of a search. */
const pageSize = 20;
/** The deliveries with a name that are read for a page. A message may have several. */
const mostNamed = 100;
/** Of a channel that can't find its messages, this many of the newest deliveries are compared. */
const newest = 500;
/** Maximum number of channels for which that is done. */
const mostCompared = 20;

/** For a search without results. */
export const searchLimit = `Event types, and subjects that only a channel describes, are searched in at most the newest ${newest} deliveries of each channel.`;

/** Whether a recent event has this type, in any case. $1 type */
const isRecentTypeSql = (schema: string): string => `
SELECT FROM (SELECT e.type FROM ${schema}.events e ORDER BY e.id DESC LIMIT ${newest}) e WHERE lower(e.type) = lower($1) LIMIT 1`;

/** The key comes before the subject, because a received message without a subject is shown under its key. */
const fields = ['id', 'key', 'subject', 'title', 'customer'] as const;

/** The field of a message that a search has matched. */
export type MessageField = (typeof fields)[number];

/** Which field of a message is the text. Titles are compared in any case. */
export function matchedField(message: ChannelMessage | MessageView, text: string): MessageField | undefined {
  return fields.find((field) => {
    const value = message[field];
    if (field === 'id' && uuidIn(text) !== undefined) return uuidIn(value) === uuidIn(text);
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
   * A page of messages, newest first, and the `before` of the next one.
   *
   * @param stored channels that have deliveries
   */
  async find(
    query: Omit<MessageQuery, 'limit'>,
    stored: readonly string[],
  ): Promise<{ messages: MessageView[]; next: string | undefined }> {
    const whole = { ...query, limit: pageSize + 1 };
    const [own, named] = await Promise.all([this.ofChannels(whole), this.named(whole)]);
    const compared = await this.compared(whole, stored, named.length > 0);
    const messages = new Map<string, ChannelMessage>();
    for (const message of [...own, ...named, ...compared]) {
      const id = `${message.channel} ${message.id ?? placeOf(message)}`;
      if (!messages.has(id)) messages.set(id, message);
    }
    const all = [...messages.values()].toSorted((a, b) => (placeOf(a) < placeOf(b) ? 1 : -1));
    const page = all.slice(0, pageSize);
    const next = all.length > pageSize ? placeOf(page.at(-1)!) : undefined;
    return { messages: await this.descriptions.messages(page), next };
  }

  /** What the channels with their own search find. */
  async ofChannels(query: MessageQuery): Promise<ChannelMessage[]> {
    const ask = async (channel: string): Promise<ChannelMessage[]> => {
      const found = await inOwnContext(async () => this.channels.describerOf(channel)!.find!(query));
      return found.filter(({ deliveryIds }) => deliveryIds.length > 0).map((message) => ({ ...message, channel }));
    };
    return (await Promise.all(this.finding().map(ask))).flat();
  }

  private finding(): string[] {
    return this.channels.described().filter((channel) => this.channels.describerOf(channel)?.find !== undefined);
  }

  /** By the names that were indexed when they were recorded. */
  private async named({ text, customer, before = MAX }: MessageQuery): Promise<ChannelMessage[]> {
    const values = [storedName(text), digestOf(text), before];
    const deliveries = await this.database.rows<DeliverySummary>(
      namedDeliveriesSql(this.queue.schema, mostNamed),
      values,
    );
    const messages = await this.messagesOf(deliveries, true);
    return messages.filter((message) => customer === undefined || message.customer === customer);
  }

  /**
   * For what no index has: event types, what only `describe` knows, and deliveries that were recorded before there were
   * names.
   */
  private async compared(
    { text, customer, before }: MessageQuery,
    stored: readonly string[],
    isName: boolean,
  ): Promise<ChannelMessage[]> {
    const finding = this.finding();
    // Without `describe`, a delivery can only match by the type of its event. Most texts are no type, and need no
    // comparison.
    const types = await this.database.rows(isRecentTypeSql(this.queue.schema), [text]);
    const isIndexEnough = isName && (await this.database.rows(unnamedSql(this.queue.schema))).length === 0;
    const describesMore = (describer: ChannelDescriber | undefined): boolean =>
      describer?.describe !== undefined && !(describer.isIndexed && isIndexEnough);
    const newestOf = async (channel: string): Promise<ChannelMessage[]> =>
      this.messagesOf((await this.finder.list({ channel, limit: newest })).deliveries, false);
    const channels = stored
      .filter((channel) => !finding.includes(channel) && !channel.startsWith(outboxPrefix))
      .filter((channel) => types.length > 0 || describesMore(this.channels.describerOf(channel)));
    const messages = (await Promise.all(channels.slice(0, mostCompared).map(newestOf))).flat();
    return messages.filter(
      (message) =>
        matchedField(message, text) !== undefined &&
        (customer === undefined || message.customer === customer) &&
        (before === undefined || placeOf(message) < before),
    );
  }

  private async messagesOf(deliveries: readonly DeliverySummary[], withSubjects: boolean): Promise<ChannelMessage[]> {
    const descriptions = await this.descriptions.of(deliveries, { withSubjects });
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

const placeOf = ({ deliveryIds }: ChannelMessage): string => deliveryIds[0]!;
