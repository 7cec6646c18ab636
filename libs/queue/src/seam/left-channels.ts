import type { Type } from '@nestjs/common';
import { minuteMs } from '../../../utils/src';
import type { Channel, ChannelRegistry } from '../channels/registry/channel-registry';
import { inEachIndex } from '../core/delivery/states.sql';
import { Loop } from '../core/process/loop';
import type { WorkerDatabase } from '../database/connections/worker-database';
import type { Queue } from '../database/queue';
import type { DeliveryWorkers } from '../workers/worker/delivery-workers';

/** The longest time between two searches for expired deliveries, unless `pollInterval` is longer. */
const maxSearchIntervalMs = minuteMs;
/** How many expired deliveries of a channel one search ends at most. */
const maxExpiredPerSearch = 1_000;

/** Counts the due deliveries of the channel $1 that have waited for longer than $2 ms. */
const countExpiredSql = (schema: string): string => `
SELECT count(*)::integer AS count FROM (${inEachIndex(
  ({ where }) => `
  SELECT FROM ${schema}.deliveries d
   WHERE ${where} AND d.channel = $1 AND d.waiting_since < now() - $2::float8 * interval '1 ms' AND d.due_at <= now()`,
)}
  LIMIT ${maxExpiredPerSearch}) expired`;

/**
 * The channels that this process can't send, and leaves to other processes. It only fails their deliveries at `maxAge`,
 * so that none waits for ever if those processes are gone.
 */
export class LeftChannels {
  /** The left channels that this process was set up to run. */
  private readonly watched = new Set<Channel>();
  // Database errors are logged elsewhere, and the next search follows anyway.
  private readonly loop = new Loop(
    () => this.failExpired(),
    () => undefined,
  );

  constructor(
    private readonly queue: Queue,
    private readonly registry: ChannelRegistry,
    private readonly workers: DeliveryWorkers,
    private readonly database: WorkerDatabase,
  ) {}

  /**
   * Stops the workers of a channel, also those of a running drain, and takes the channel out of this process's reports.
   * The channel must postpone what it still gets.
   */
  leave(name: string): void {
    const channel = this.registry.get(name)!;
    const { run } = this.queue.options;
    if (channel.workers > 0 && (run?.includes(name) ?? true)) {
      this.watched.add(channel);
      this.queue.start.afterwards(() => this.scheduleSearch());
    }
    this.registry.removeWorkers(name);
    // An attempt of the channel may be the caller, so this must not wait for it.
    void this.workers.close(channel);
  }

  /** Ends the searches, at shutdown. */
  stop(): Promise<void> {
    return this.loop.stop();
  }

  private scheduleSearch(): void {
    const intervalMs = Math.min(maxSearchIntervalMs, ...Array.from(this.watched, ({ maxAge }) => maxAge / 10));
    this.loop.wake(Math.max(intervalMs, this.queue.options.pollInterval));
  }

  /** Claims as many deliveries as have expired. Those are the oldest, and fail before they reach their channel. */
  private async failExpired(): Promise<void> {
    this.scheduleSearch();
    const sql = countExpiredSql(this.queue.schema);
    for (const { name, maxAge, instance } of this.watched) {
      const [expired] = await this.database.query<{ count: number }>('deliveries_count_expired', sql, [name, maxAge]);
      for (let left = expired!.count; left > 0; left -= 1) {
        if (!(await this.workers.sendDue(instance.constructor as Type))) break;
      }
    }
  }
}
