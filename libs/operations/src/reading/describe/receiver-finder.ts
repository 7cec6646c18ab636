import { Injectable } from '@nestjs/common';
import { cleanPasted, parseUuid } from '../../../../options/src';
import {
  ChannelRegistry,
  inOwnContext,
  InvalidRequestError,
  NamedSql,
  OwnDatabase,
  Queue,
  pendingIndexes,
} from '../../../../queue/src';
import { ReceiverNames } from './receiver-names';
import type { Receiver } from '../../core/receiver';

/** The maximum number of recently active receivers whose names a search compares with its text. */
const maxComparedReceivers = 1_000;
/** The maximum number of receivers that the error about an ambiguous name lists. */
const maxReceiversInError = 10;

/**
 * Selects the channels in which a lane has had an attempt, or has deliveries that wait. `$channel` is null for all
 * channels, and `$checked` lists those whose deliveries are read.
 */
const channelsOfLaneSql = new NamedSql(['channel', 'lane', 'checked'], (schema) => {
  const has = (where: string): string =>
    `EXISTS (SELECT FROM ${schema}.deliveries d WHERE ${where} AND d.channel = c.name AND d.lane = $lane)`;
  const waiting = [pendingIndexes.inLane, pendingIndexes.parked, pendingIndexes.ordered].map(({ where }) => where);
  return `
SELECT r.channel FROM ${schema}.delivery_receivers r
 WHERE ($channel::text IS NULL OR r.channel = $channel) AND r.lane = $lane
 UNION
SELECT c.name FROM unnest($checked::text[]) AS c (name)
 WHERE ${[`d.status = 'failed'`, ...waiting].map(has).join('\n    OR ')}
 ORDER BY 1`;
});

/** Selects the receivers with the most recent attempts. $1 channels */
const recentReceiversSql = (schema: string): string => `
SELECT r.channel, r.lane FROM ${schema}.delivery_receivers r
 WHERE r.channel = ANY ($1::text[]) AND r.lane <> ''
 ORDER BY greatest(r.last_success_at, r.last_failure_at) DESC LIMIT ${maxComparedReceivers}`;

/** A receiver that a search has found. */
export interface FoundReceiver {
  readonly receiver: Receiver;
  /** Whether the searched text equals the receiver's name or customer. */
  readonly isExact: boolean;
}

/** The receivers that a text can mean. */
export interface LaneMeanings {
  /** Those that have the text as their lane, one for each channel. */
  readonly byId: readonly Receiver[];
  /** Others that have it as their name or customer. */
  readonly byName: readonly Receiver[];
}

/** A comparator that sorts the receivers that match a search exactly before the others. */
export function exactMatchesFirst(a: FoundReceiver, b: FoundReceiver): number {
  if (a.isExact) return b.isExact ? 0 : -1;
  return b.isExact ? 1 : 0;
}

/** Finds receivers by the names that operators know. */
@Injectable()
export class ReceiverFinder {
  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly names: ReceiverNames,
    private readonly queue: Queue,
  ) {}

  /**
   * Finds receivers by name or customer, exact matches first. If a channel's own search has an exact match, the names
   * of recent receivers are compared only for channels without such a search.
   */
  async byName(text: string, limit: number, onlyChannel?: string): Promise<FoundReceiver[]> {
    const channels = this.channels
      .describedNames()
      .filter((channel) => onlyChannel === undefined || channel === onlyChannel);
    const fromChannels = (
      await Promise.all(channels.map((channel) => this.searchInChannel(channel, text, limit)))
    ).flat();
    const unindexed = channels.filter((channel) => !this.channels.getDescriber(channel)?.findReceivers);
    const others = await this.findByPartialName(
      text,
      fromChannels.some(({ isExact }) => isExact) ? unindexed : channels,
    );
    return [...fromChannels, ...others].toSorted(exactMatchesFirst);
  }

  /**
   * Finds receivers by the host that they send to.
   *
   * @param text a host or a URL; anything else finds nothing
   */
  async byHost(text: string, limit: number): Promise<FoundReceiver[]> {
    const ask = (channel: string): Promise<FoundReceiver[]> => this.searchInChannel(channel, text, limit, 'findByHost');
    return (await Promise.all(this.channels.describedNames().map(ask))).flat();
  }

  /**
   * Finds what an operator may mean by a lane: the lane itself, its id in another spelling, or the name or customer of
   * its receiver. Within one channel, a lane comes before a name, so that every receiver can be selected.
   */
  async findMeanings(channel: string | undefined, input: string): Promise<LaneMeanings> {
    const byId = await this.findById(channel, input);
    if (channel !== undefined && byId.length > 0) return { byId, byName: [] };
    for (const text of new Set([input, cleanPasted(input)])) {
      const byName = (await this.byName(text, maxReceiversInError + 1, channel))
        .filter(({ receiver, isExact }) => isExact && receiver.lane !== byId[0]?.lane)
        .map(({ receiver }) => receiver);
      if (byName.length > 0) return { byId, byName };
    }
    return { byId, byName: [] };
  }

  /**
   * Returns the lane that an operator means, or undefined if no such receiver is known.
   *
   * @throws InvalidRequestError if the text can mean several receivers
   */
  async resolveLane(channel: string | undefined, input: string): Promise<string | undefined> {
    return (await this.resolve(channel, input))?.lane;
  }

  /** Whether the channel's own search knows a receiver with this name or customer. */
  async hasReceiver(channel: string, text: string): Promise<boolean> {
    return (await this.searchInChannel(channel, text, 1)).some(({ isExact }) => isExact);
  }

  async readName(channel: string, lane: string): Promise<string> {
    return (await this.names.of([{ channel, lane }])).named({ channel, lane }).name;
  }

  /**
   * Returns a target or conditions with a receiver's name in `lane` replaced by its channel and lane. An unknown name
   * stays as it is.
   *
   * @throws InvalidRequestError
   */
  async withResolvedLane<T extends { readonly channel?: string; readonly lane?: string }>(target: T): Promise<T> {
    const { channel, lane } = target;
    return lane ? { ...target, ...(await this.resolve(channel, lane)) } : target;
  }

  /** Returns the conditions that select the one receiver, or the one lane of all channels, that a text means. */
  private async resolve(
    channel: string | undefined,
    input: string,
  ): Promise<{ readonly channel?: string; readonly lane: string } | undefined> {
    const { byId, byName } = await this.findMeanings(channel, input);
    const [named] = byName;
    if (named && byId.length + byName.length > 1) throw ambiguousNameError(cleanPasted(input), [...byId, ...byName]);
    if (named) return { channel: named.channel, lane: named.lane! };
    if (byId[0]) return { lane: byId[0].lane! };
    // The input may be the id of a receiver to which nothing has been sent yet.
    const id = parseUuid(input);
    return id && channel && (await this.readName(channel, id)) !== id ? { lane: id } : undefined;
  }

  /** Finds the receivers whose lane is this text, or its usual spelling. They are named by their lane. */
  private async findById(channel: string | undefined, input: string): Promise<Receiver[]> {
    const checked = channel === undefined ? this.channels.names() : [channel];
    for (const lane of new Set([input, parseUuid(input) ?? cleanPasted(input)])) {
      const values = { channel: channel ?? null, lane, checked };
      const rows: { channel: string }[] = await this.database.rows(channelsOfLaneSql, values);
      if (rows.length > 0) return rows.map((row) => ({ channel: row.channel, lane, name: lane }));
    }
    return [];
  }

  /** Runs a channel's own search for receivers, if it has one, and adds their names. */
  private async searchInChannel(
    channel: string,
    text: string,
    limit: number,
    by: 'findReceivers' | 'findByHost' = 'findReceivers',
  ): Promise<FoundReceiver[]> {
    const describer = this.channels.getDescriber(channel);
    const lanes = (await inOwnContext(async () => describer?.[by]?.(text, limit))) ?? [];
    await this.names.of(lanes.map(({ lane }) => ({ channel, lane })));
    return lanes.map(({ lane, isExact }) => ({ receiver: this.names.named({ channel, lane }), isExact }));
  }

  /** Finds the recently active receivers whose name contains the text, ignoring case. */
  private async findByPartialName(text: string, channels: readonly string[]): Promise<FoundReceiver[]> {
    if (channels.length === 0) return [];
    const lanes = await this.database.rows<{ channel: string; lane: string }>(recentReceiversSql(this.queue.schema), [
      channels,
    ]);
    await this.names.of(lanes);
    const wanted = text.toLowerCase();
    return lanes
      .map((receiver) => this.names.named(receiver))
      .filter(({ name, lane }) => name !== lane && name.toLowerCase().includes(wanted))
      .map((receiver) => ({ receiver, isExact: receiver.name === text }));
  }
}

function ambiguousNameError(text: string, found: readonly Receiver[]): InvalidRequestError {
  const spansChannels = new Set(found.map(({ channel }) => channel)).size > 1;
  const choices = found
    .slice(0, maxReceiversInError)
    .map(({ name, lane, channel }) => `"${name}" (${lane})${spansChannels ? ` of ${channel}` : ''}`);
  const rest = found.length > maxReceiversInError ? ' and more' : '';
  return new InvalidRequestError('lane', `must name one receiver, but "${text}" can mean ${choices.join(', ')}${rest}`);
}
