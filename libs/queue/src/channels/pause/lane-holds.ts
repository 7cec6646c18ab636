import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable } from '@nestjs/common';
import { WorkerDatabase } from '../../database/connections/worker-database';
import { handlersChannel } from '../../core/delivery/handler-rows';
import { WakeUps } from '../../database/wake-up/wake-ups';
import { endHoldSql, fitHoldSql, holdLaneSql } from './lane-holds.sql';
import { rateHoldsSql } from './rate-holds.sql';

/** When a channel probes the receivers of its held lanes, and which deliveries it sends despite a hold. */
export interface Probing {
  /** The delay before each probe of a lane, in ms, starting with the first. */
  readonly waits: readonly number[];
  /**
   * A JSON object with the channel's {@link LastChance} under the empty name, and that of each lane that has its own
   * `maxAge`.
   */
  readonly late: string;
}

/** The thresholds from which a delivery is sent despite a hold, because it would otherwise expire. */
export interface LastChance {
  /** A delivery is sent once it has waited for this many ms, because its `maxAge` is nearly over. */
  readonly after: number;
  /** A delivery is sent once fewer than this many ms are left until its deadline. */
  readonly before: number;
}

/** Identifies a lane, the deliveries of one receiver or handler, by its channel and its name. */
export interface Lane {
  readonly channel: string;
  readonly lane: string;
}

/** Why a lane is held: the receiver asked for a pause, it doesn't answer, or the channel postponed a delivery. */
export type HoldReason = 'retry_after' | 'timeouts' | 'postponed';

/** A hold that is about to be stored. */
interface NewHold {
  readonly reason: HoldReason;
  /** How long the hold lasts from now. */
  readonly durationMs: number;
  /** The time until a first delivery may be sent to find out whether the receiver is back. */
  readonly firstProbeDelayMs: number;
  /** The delivery whose attempt has caused the hold. */
  readonly failedDeliveryId?: string;
  /** If set, the hold and its probes follow the age of the receiver's outage, up to this duration. */
  readonly growsUpToMs?: number | undefined;
}

/**
 * A lane is held after this many sends in a row without a response. Each of them occupied a slot for up to the
 * channel's `sendTimeout`; a hold reduces that to one probe at a time.
 */
const unansweredSendsBeforeHold = 3;

/** Two holds of a lane for the same reason count as one if the second ends at most this much later. */
const sameHoldToleranceMs = 500;

/** A statement in progress that begins, extends or ends the hold of a lane. */
interface PendingWrite {
  readonly channel: string;
  /** The hold that is being stored. Undefined if the write ends a hold. */
  readonly hold?: {
    readonly lane: string;
    readonly reason: HoldReason;
    /** When the hold ends, by `performance.now()`. */
    readonly endsAt: number;
  };
  /** Resolves when the write has committed or failed. */
  readonly done: Promise<void>;
}

/**
 * Begins and ends the holds of lanes whose receivers ask for a pause or don't answer.
 *
 * A hold works like a circuit breaker for one lane. Workers stop sending the lane's deliveries (open), except for
 * single probes at growing intervals (half-open), until a probe succeeds or the hold expires (closed).
 *
 * The table `delivery_lanes` says which lanes are held. This process remembers a hold only until it is committed.
 */
@Injectable()
export class LaneHolds {
  /** The writes of holds that have neither committed nor failed yet. */
  private readonly pendingWrites = new Set<PendingWrite>();
  /** The number of sends in a row without a response, by {@link laneKey}. */
  private readonly unansweredSendsByLane = new Map<string, number>();
  /** The channel and `timerKey` of each timer that will wake the workers. */
  private readonly wakeUpTimers = new Set<string>();
  /** One entry for each call of {@link wakeAfter} whose delay has not passed. */
  private readonly shortWaits = new Set<{ readonly channel: string }>();
  /** When the last hold of each handler was committed, by `performance.now()`. */
  private readonly lastHoldAtByHandler = new Map<string, number>();

  constructor(
    private readonly database: WorkerDatabase,
    private readonly wakeUps: WakeUps,
  ) {}

  /** Holds a lane in all processes, or extends its hold. The write runs in the background. */
  hold(
    { channel, lane }: Lane,
    { reason, durationMs, firstProbeDelayMs, failedDeliveryId, growsUpToMs }: NewHold,
  ): void {
    const endsAt = performance.now() + durationMs;
    const laneWrites = [...this.pendingWrites].filter(
      (write) => write.channel === channel && write.hold?.lane === lane,
    );
    // Sends that were in flight together get the same answer, so one write is enough.
    const isCovered = laneWrites.some(
      ({ hold }) => hold?.reason === reason && hold.endsAt >= endsAt - sameHoldToleranceMs,
    );
    if (isCovered) return;

    // A Retry-After replaces a hold after timeouts only if it is written second, so wait for writes with other reasons.
    const otherWrites = laneWrites.filter(({ hold }) => hold?.reason !== reason).map(({ done }) => done);
    const values = {
      channel,
      lane,
      durationMs,
      firstProbeDelayMs,
      reason,
      deliveryId: failedDeliveryId ?? null,
    };
    const store = async (): Promise<void> => {
      await this.database.query('deliveries_hold_lane', holdLaneSql, values);
      if (growsUpToMs === undefined) return;
      await this.database.query('deliveries_fit_hold', fitHoldSql, {
        channel,
        lane,
        minProbeDelayMs: durationMs,
        maxHoldMs: growsUpToMs,
      });
    };
    const stored = Promise.all(otherWrites).then(store);
    // If the write fails, the receiver's next answer causes another one. The outage is logged elsewhere.
    this.trackWrite({ channel, hold: { lane, reason, endsAt }, done: stored.then(ignore, ignore) });
  }

  /**
   * Wakes the channel's workers when a short hold or a delivery's short wait has ended. The next poll could come a
   * second later.
   *
   * @param timerKey names what waits, such as a lane. Of overlapping calls with the same key, only the first wakes
   */
  async wakeAfter(channel: string, timerKey: string, delayMs: number): Promise<void> {
    const timer = `${channel} ${timerKey}`;
    const isFirst = !this.wakeUpTimers.has(timer);
    const shortWait = { channel };
    this.wakeUpTimers.add(timer);
    this.shortWaits.add(shortWait);

    await this.waitForWrites();
    // Timers count whole ms, and can fire up to one early.
    await sleep(delayMs + 1, undefined, { ref: false });

    this.shortWaits.delete(shortWait);
    if (!isFirst) return;
    this.wakeUpTimers.delete(timer);
    this.wakeUps.changed(channel);
  }

  /** Whether {@link wakeAfter} is waiting for the end of a short hold or wait in the channel. */
  hasShortHold(channel: string): boolean {
    return [...this.shortWaits].some((wait) => wait.channel === channel);
  }

  /**
   * Reads how long rate limits still hold these lanes, whichever process has set the holds.
   *
   * @param rateKeysByLane the key of each lane's rate in the table of rate limits
   * @returns the time in ms until the first lane may send, or undefined if all wait for something else
   * @throws the driver's error
   */
  async msUntilRateAllows(channel: string, rateKeysByLane: ReadonlyMap<string, string>): Promise<number | undefined> {
    const values = { channel, lanes: [...rateKeysByLane.keys()], rateKeys: [...rateKeysByLane.values()] };
    const [row]: { wait_ms: number | null }[] = await this.database.query(
      'deliveries_rate_holds',
      rateHoldsSql,
      values,
      { mayRepeat: true },
    );
    return row?.wait_ms ?? undefined;
  }

  /**
   * Counts a send that got no response, or resets the lane's count after any other send.
   *
   * @param wasUnanswered whether the send waited long for a response, and got none
   * @returns whether so many sends in a row were unanswered that the lane should be held
   */
  countUnansweredSend({ channel, lane }: Lane, wasUnanswered: boolean): boolean {
    if (!wasUnanswered && this.unansweredSendsByLane.size === 0) return false;
    const key = laneKey(channel, lane);
    if (!wasUnanswered) {
      this.unansweredSendsByLane.delete(key);
      return false;
    }
    const unansweredSends = (this.unansweredSendsByLane.get(key) ?? 0) + 1;
    this.unansweredSendsByLane.set(key, unansweredSends);
    return unansweredSends >= unansweredSendsBeforeHold;
  }

  /**
   * Ends the hold of a lane whose receiver is back, and wakes the workers. The write runs in the background.
   *
   * @param reason ends the hold only if it has this reason
   */
  end({ channel, lane }: Lane, reason: HoldReason | null = null): void {
    const ended = this.database.query('deliveries_end_hold', endHoldSql, { channel, lane, reason });
    this.trackWrite({ channel, done: ended.then(() => this.wakeUps.changed(channel), ignore) });
  }

  /** Resolves when all pending writes of holds have committed or failed. */
  async waitForWrites(): Promise<void> {
    await Promise.all([...this.pendingWrites].map(({ done }) => done));
  }

  /** The lanes of a channel whose holds are not committed yet, and therefore not visible to claims. */
  lanesWithUncommittedHolds(channel: string): string[] {
    return [...this.pendingWrites].flatMap((write) =>
      write.channel === channel && write.hold?.lane ? [write.hold.lane] : [],
    );
  }

  /**
   * Whether this process has put a handler on hold too recently for a statement to have seen it.
   *
   * @param sentAt when that statement was sent, by `performance.now()`
   */
  hasHeldHandler(handler: string, sentAt: number): boolean {
    const lastHoldAt = this.lastHoldAtByHandler.get(handler) ?? -Infinity;
    if (lastHoldAt >= sentAt) return true;
    return this.pendingWrites.size > 0 && this.lanesWithUncommittedHolds(handlersChannel).includes(handler);
  }

  /** Lists a write as pending until it is done. If it holds a handler, this then records the time. */
  private trackWrite(write: PendingWrite): void {
    this.pendingWrites.add(write);
    void write.done.finally(() => {
      this.pendingWrites.delete(write);
      const heldLane = write.hold?.lane;
      if (write.channel === handlersChannel && heldLane) this.lastHoldAtByHandler.set(heldLane, performance.now());
    });
  }
}

/** The key of a lane in maps and sets that cover all channels. */
const laneKey = (channel: string, lane: string): string => `${channel} ${lane}`;

/** A promise callback that discards the result or the error. */
const ignore = (): void => undefined;
