import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable } from '@nestjs/common';
import { WorkerDatabase } from '../database/worker-database';
import { handlersChannel } from '../delivery/handler-rows';
import { Queue } from '../queue';
import { WakeUps } from '../wake-up/wake-ups';
import { endHoldSql, holdLaneSql } from './lane-holds.sql';

/** When a channel probes the receivers of its held lanes, and which deliveries it sends despite a hold. In ms. */
export interface Probing {
  /** Delay before each probe of a lane, starting with the first. */
  readonly waits: readonly number[];
  /** JSON: the {@link LastChance} of the channel under the empty name, and that of each lane with its own `maxAge`. */
  readonly late: string;
}

/** Which deliveries are sent despite a hold. In ms. */
export interface LastChance {
  /** Those that have been waiting for this long, because their `maxAge` is nearly over. */
  readonly after: number;
  /** Those with less than this until their deadline. */
  readonly before: number;
}

/** A lane of a channel. */
export interface Lane {
  readonly channel: string;
  readonly lane: string;
}

/** Why a lane is held: the receiver asked for a pause, it doesn't answer, or the channel postponed a delivery. */
export type HoldReason = 'retry_after' | 'timeouts' | 'postponed';

/**
 * After this number of sends in a row without a response, a lane is held. Each of them occupied a slot for up to the
 * channel's `sendTimeout`; a hold reduces that to one probe at a time.
 */
const unansweredSends = 3;

/** Requests of a receiver that end within this many ms of each other are treated as one. */
const tolerance = 500;

interface Write {
  readonly channel: string;
  /** Undefined when the write ends a hold. */
  readonly lane?: string;
  readonly reason?: HoldReason;
  /** When the hold ends, by `performance.now()`. */
  readonly until?: number;
  readonly done: Promise<void>;
}

/**
 * Holds lanes whose receivers want a pause or don't answer, and ends these holds. The table says which lanes are held.
 * This process remembers a hold only until it is committed.
 */
@Injectable()
export class LaneHolds {
  private readonly writes = new Set<Write>();
  /** Number of sends in a row without a response, by channel and lane. */
  private readonly unanswered = new Map<string, number>();
  /** Lanes whose workers are about to be woken, by channel and lane. */
  private readonly waking = new Set<string>();
  /** Short holds that have not ended. A lane can have several, of which only the first wakes the workers. */
  private readonly ending = new Set<Lane>();
  /** When the last hold of each handler was committed, by `performance.now()`. */
  private readonly handlersHeldAt = new Map<string, number>();

  constructor(
    private readonly database: WorkerDatabase,
    private readonly wakeUps: WakeUps,
    private readonly queue: Queue,
  ) {}

  /**
   * @param ms duration from now
   * @param probeIn time until the first delivery may be sent to find out whether the receiver is back, in ms
   * @param cause the delivery whose attempt has failed
   */
  hold({ channel, lane }: Lane, reason: HoldReason, ms: number, probeIn: number, cause?: string): void {
    const until = performance.now() + ms;
    const earlier = [...this.writes].filter((write) => write.channel === channel && write.lane === lane);
    // Sends that were in flight together get the same answer, so one write is enough.
    if (earlier.some((write) => write.reason === reason && write.until! >= until - tolerance)) return;
    // A Retry-After replaces a hold after timeouts only if it is written second.
    const others = earlier.filter((write) => write.reason !== reason).map(({ done }) => done);
    // If the write fails, the receiver's next answer causes another one. The outage is logged elsewhere.
    const values = [channel, lane, ms, probeIn, reason, cause ?? null];
    const done = Promise.all(others).then(() =>
      this.database.query('deliveries_hold_lane', holdLaneSql(this.queue.schema), values),
    );
    this.note({ channel, lane, reason, until, done: done.then(nothing, nothing) });
  }

  /** Wakes the workers when a short hold has ended. The next poll could come a second later. */
  async wakeAfter({ channel, lane }: Lane, ms: number): Promise<void> {
    const name = `${channel} ${lane}`;
    const wakes = !this.waking.has(name);
    const hold = { channel, lane };
    this.waking.add(name);
    this.ending.add(hold);
    await this.written();
    // Timers count whole ms, and can fire up to one early.
    await sleep(ms + 1, undefined, { ref: false });
    this.ending.delete(hold);
    if (!wakes) return;
    this.waking.delete(name);
    this.wakeUps.changed(channel);
  }

  /** Whether {@link wakeAfter} waits for a lane of the channel. */
  endsSoon(channel: string): boolean {
    return [...this.ending].some((hold) => hold.channel === channel);
  }

  /**
   * Notes the result of a send.
   *
   * @param unanswered whether it waited long for a response, and got none
   * @returns whether the lane's receiver doesn't answer at all
   */
  isSilent({ channel, lane }: Lane, unanswered: boolean): boolean {
    if (!unanswered && this.unanswered.size === 0) return false;
    const name = `${channel} ${lane}`;
    if (!unanswered) {
      this.unanswered.delete(name);
      return false;
    }
    const sends = (this.unanswered.get(name) ?? 0) + 1;
    this.unanswered.set(name, sends);
    return sends >= unansweredSends;
  }

  /** Ends the hold of a lane whose receiver is back. With `reason`, other holds remain. */
  end({ channel, lane }: Lane, reason: HoldReason | null = null): void {
    const done = this.database.query('deliveries_end_hold', endHoldSql(this.queue.schema), [channel, lane, reason]);
    this.note({ channel, done: done.then(() => this.wakeUps.changed(channel), nothing) });
  }

  /** Resolves when all pending writes are committed, or have failed. */
  async written(): Promise<void> {
    await Promise.all([...this.writes].map(({ done }) => done));
  }

  /** The lanes of a channel whose holds are not committed yet, and therefore not visible to claims. */
  uncommitted(channel: string): string[] {
    return [...this.writes].flatMap((write) => (write.channel === channel && write.lane ? [write.lane] : []));
  }

  /** Whether this process has held a handler, and a statement that was sent at that time may have missed it. */
  hasHeldHandler(handler: string, since: number): boolean {
    if ((this.handlersHeldAt.get(handler) ?? -Infinity) >= since) return true;
    return this.writes.size > 0 && this.uncommitted(handlersChannel).includes(handler);
  }

  private note(write: Write): void {
    this.writes.add(write);
    void write.done.finally(() => {
      this.writes.delete(write);
      if (write.channel === handlersChannel && write.lane) this.handlersHeldAt.set(write.lane, performance.now());
    });
  }
}

const nothing = (): void => undefined;
