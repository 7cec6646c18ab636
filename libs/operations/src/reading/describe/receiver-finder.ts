import { Injectable } from '@nestjs/common';
import { cleanPasted, parseUuid } from '../../../../options/src';
import {
  ChannelRegistry,
  inOwnContext,
  InvalidRequestError,
  onlyRow,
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

/** Whether a lane has had an attempt, or has deliveries that wait. $1 channel, null for all · $2 lane */
const isKnownLaneSql = (schema: string): string => {
  const has = (table: string, where = 'true'): string =>
    `EXISTS (SELECT FROM ${schema}.${table} d WHERE ${where} AND d.channel = $1 AND d.lane = $2)`;
  const waiting = [pendingIndexes.inLane, pendingIndexes.parked, pendingIndexes.ordered].map(({ where }) =>
    has('deliveries', where),
  );
  return `
SELECT EXISTS (SELECT FROM ${schema}.delivery_receivers r WHERE ($1::text IS NULL OR r.channel = $1) AND r.lane = $2)
    OR ${[has('deliveries', `d.status = 'failed'`), ...waiting].join('\n    OR ')} AS known`;
};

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
   * Resolves what an operator entered as a lane: the lane itself, its id in another spelling, or the name or customer
   * of its receiver.
   *
   * @returns undefined if no such receiver is known
   * @throws InvalidRequestError if several receivers have this name
   */
  async resolveLane(channel: string | undefined, input: string): Promise<string | undefined> {
    for (const lane of new Set([input, parseUuid(input) ?? cleanPasted(input)])) {
      const rows = await this.database.rows<{ known: boolean }>(isKnownLaneSql(this.queue.schema), [
        channel ?? null,
        lane,
      ]);
      if (onlyRow(rows).known) return lane;
    }
    for (const text of new Set([input, cleanPasted(input)])) {
      const exact = (await this.byName(text, maxReceiversInError + 1, channel)).filter(({ isExact }) => isExact);
      if (exact.length > 1) throw ambiguousNameError(text, exact);
      if (exact[0]) return exact[0].receiver.lane!;
    }
    // The input may be the id of a receiver to which nothing has been sent yet.
    const id = parseUuid(input);
    return id && channel && (await this.readName(channel, id)) !== id ? id : undefined;
  }

  async readName(channel: string, lane: string): Promise<string> {
    return (await this.names.of([{ channel, lane }])).named({ channel, lane }).name;
  }

  /**
   * Returns a target or conditions with a receiver's name in `lane` replaced by its lane. An unknown name stays as it
   * is.
   *
   * @throws InvalidRequestError
   */
  async withResolvedLane<T extends { readonly channel?: string; readonly lane?: string }>(target: T): Promise<T> {
    const { channel, lane } = target;
    return lane ? { ...target, lane: (await this.resolveLane(channel, lane)) ?? lane } : target;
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

function ambiguousNameError(text: string, found: readonly FoundReceiver[]): InvalidRequestError {
  const choices = found.slice(0, maxReceiversInError).map(({ receiver }) => `"${receiver.name}" (${receiver.lane})`);
  const rest = found.length > maxReceiversInError ? ' and more' : '';
  return new InvalidRequestError('lane', `must name one receiver, but "${text}" can mean ${choices.join(', ')}${rest}`);
}
