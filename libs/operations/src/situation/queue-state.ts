import { Injectable } from '@nestjs/common';
import { ChannelRegistry, Obstacles, OwnDatabase, Queue } from '../../../queue/src';
import { Cached } from '../cached';
import type { HandlerFacts } from '../handlers/handler-health';
import type { ReceiverHealth } from '../overview/receivers';
import type { Facts } from './facts/facts';
import { type CounterResults, FactsReading } from './facts/facts-reading';
import { isSameReceiver } from './rules/finding';
import { ReceiverNames } from './facts/receiver-names';
import { StuckReceivers } from './facts/stuck-receivers';

/** In ms. Longer than a page takes to load its parts, but shorter than the time between two clicks. */
const cacheFreshMs = 2_000;
/** In ms. Twice the refresh interval of an open page, so that it always gets a cached answer. */
const cacheMaxAgeMs = 10_000;

/** Reads the state of the whole queue, for any number of viewers at most every two seconds. */
@Injectable()
export class QueueState {
  private readonly facts = new Cached<Facts>(cacheFreshMs, cacheMaxAgeMs);
  /** Lists of receivers and handlers, which cost as much and are dropped with the rest. */
  readonly receivers = new Cached<ReceiverHealth[]>(cacheFreshMs, cacheMaxAgeMs);
  readonly handlers = new Cached<HandlerFacts[]>(cacheFreshMs, cacheMaxAgeMs);

  constructor(
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly obstacles: Obstacles,
    private readonly stuck: StuckReceivers,
    private readonly names: ReceiverNames,
    private readonly queue: Queue,
  ) {}

  /** Drops the cached state after a change. */
  forget(): void {
    this.facts.forget();
    this.receivers.forget();
    this.handlers.forget();
  }

  read(): Promise<Facts> {
    return this.facts.get('', () => this.load());
  }

  /**
   * Reads without the cache.
   *
   * @param counterResults see {@link FactsReading}
   */
  async load(counterResults?: CounterResults): Promise<Facts> {
    const facts = await new FactsReading(this.queue.schema, this.channels, counterResults).read(this.database);
    const { failing, refusing, stumbling, back, recovered, lagging } = facts;
    // Asks the channels, which need separate connections.
    const stuck = await this.stuck.summarize(facts.stuck);
    const isRemoved = await this.names.removedOf([
      ...failing,
      ...refusing,
      ...stumbling,
      ...stuck,
      ...back,
      ...recovered,
      ...lagging,
    ]);
    const existing = <T extends Facts['stumbling'][number]>(list: readonly T[]): T[] =>
      list.filter((entry) => !isRemoved(entry));
    const disabled = failing.filter(({ cause }) => cause === 'disabled');
    return {
      ...facts,
      failing: failing.map((entry) => (isRemoved(entry) ? { ...entry, cause: 'disabled' } : entry)),
      obstacles: this.obstacles.current,
      refusing: existing(refusing),
      stumbling: existing(stumbling),
      // Only its owner can enable a receiver and unblock its ordering keys.
      stuck: existing(stuck).filter((entry) => !disabled.some((receiver) => isSameReceiver(receiver, entry))),
      back: existing(back),
      recovered: existing(recovered),
      lagging: existing(lagging),
    };
  }
}
