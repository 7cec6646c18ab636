// Only a large backlog is shown from a stale reading. Below 10,000 unfinished deliveries, a viewer waits for a fresh
// one, because a catch-up can end within the life of the cache.
import { Injectable } from '@nestjs/common';
import { ChannelRegistry, Obstacles, OwnDatabase, Queue } from '../../../../queue/src';
import { Cached } from '../../core/cached';
import type { Facts } from './facts/facts';
import { type CounterResults, FactsReading } from './facts/facts-reading';
import { ReceiverNames } from '../../reading/describe/receiver-names';
import { StuckReceivers } from './facts/stuck-receivers';
import { sumBy } from './lists';
import { isSameReceiver } from './rules/finding';
import type { ReceiverKey } from '../../core/receiver';

/**
 * How long the cached state is returned without a refresh. This is longer than a page takes to load its parts, but
 * shorter than the time between two clicks.
 */
const cacheFreshMs = 2_000;
/**
 * How long the cached state is returned while it is refreshed. This is twice the refresh interval of an open page, so
 * that such a page never waits for a large backlog to be counted.
 */
const cacheMaxAgeMs = 10_000;

/**
 * The number of unfinished deliveries below which a reading is quick, so that a viewer waits for a fresh one. Such a
 * backlog can be gone within the life of a cached answer.
 */
export const maxQuickDeliveries = 10_000;

const isQuickToRead = ({ channels, omitted }: Facts): boolean =>
  omitted.length === 0 && sumBy(channels, ({ pending, failed }) => pending + failed) < maxQuickDeliveries;

/** Reads the state of the whole queue, for any number of viewers at most every two seconds. */
@Injectable()
export class QueueState {
  /** The cached facts about the queue that the health checks judge. */
  private readonly facts = new Cached<Facts>(cacheFreshMs, cacheMaxAgeMs, isQuickToRead);
  private readonly caches: { forget(): void }[] = [this.facts];

  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly obstacles: Obstacles,
    private readonly stuck: StuckReceivers,
    private readonly names: ReceiverNames,
    private readonly queue: Queue,
  ) {}

  /**
   * Creates a cache for a list that costs as much as the facts, and is dropped with them.
   *
   * @param isQuick selects the answers that are read again instead of being returned stale
   */
  createCache<T>(isQuick?: (answer: T) => boolean): Cached<T> {
    const cache = new Cached<T>(cacheFreshMs, cacheMaxAgeMs, isQuick);
    this.caches.push(cache);
    return cache;
  }

  /** Drops the cached state after a change. */
  forget(): void {
    for (const cache of this.caches) cache.forget();
  }

  /** Returns the facts about the whole queue from the cache, and reads them if necessary. */
  read(): Promise<Facts> {
    return this.facts.get('', () => this.load());
  }

  /**
   * Reads the facts about the whole queue without the cache.
   *
   * @param counterResults what the counter of the metrics has just read, if the gauge is the caller
   */
  async load(counterResults?: CounterResults): Promise<Facts> {
    const facts = await new FactsReading(this.queue.schema, this.channels, counterResults).read(this.database);
    const { failing, refusing, newlyFailing, leftoverRetries, recovered, lagging, retries } = facts;
    // The next two steps call the channels, which need separate connections, so they come after the reading.
    const stuck = await this.stuck.summarize(facts.stuck);
    const isRemoved = await this.names.findRemoved([
      ...failing,
      ...refusing,
      ...newlyFailing,
      ...stuck,
      ...leftoverRetries,
      ...recovered,
      ...lagging,
      ...retries,
    ]);
    const existing = <T extends ReceiverKey>(list: readonly T[]): T[] => list.filter((entry) => !isRemoved(entry));
    const disabled = failing.filter(({ cause }) => cause === 'disabled');
    return {
      ...facts,
      failing: failing.map((entry) => (isRemoved(entry) ? { ...entry, cause: 'disabled' } : entry)),
      obstacles: this.obstacles.current,
      refusing: existing(refusing),
      newlyFailing: existing(newlyFailing),
      // Only the owner of a disabled receiver can enable it and unblock its ordering keys.
      stuck: existing(stuck).filter((entry) => !disabled.some((receiver) => isSameReceiver(receiver, entry))),
      leftoverRetries: existing(leftoverRetries),
      recovered: existing(recovered),
      lagging: existing(lagging),
      retries: existing(retries),
    };
  }
}
