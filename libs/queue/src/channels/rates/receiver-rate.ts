// Connects one process's requests to a receiver with the rate that all processes share in the database.
// `learned-rate.ts` computes that rate. `refused-groups.ts` finds out whether it concerns only a few groups, such as
// one mailbox. The requests of all other groups are then "bystanders", which pass the rate.
import { setTimeout as sleep } from 'node:timers/promises';
import { BatchLoader } from '../../database/connections/batch-loader';
import type { NamedSql, SqlValues } from '../../database/connections/named-sql';
import {
  afterLateAcceptance,
  afterRefusal,
  firstRate,
  isSuspended,
  type Learned,
  type LearnedRate,
  type Pace,
  paceAt,
} from './learned-rate';
import { storeRateSql, syncRateSql } from './learned-rate.sql';
import type { PaceTable } from './pacer';
import { type Groups, RefusedGroups } from './refused-groups';
import { UnpacedAnswers } from './unpaced-answers';

/** How long a process uses the rate that it has read. It is shorter than any pause. */
const maxRateAgeMs = 500;

/**
 * When refusals are frequent enough to start a rate. Each adds one to a score, and each acceptance takes `credit` off.
 * This cumulative sum reacts to four refusals in a row, but hardly ever to a few percent that come at random.
 */
const usualThreshold = { score: 4, credit: 1 / 3 };
/** The threshold while learning is suspended. Only a real limit refuses over two thirds of unpaced requests. */
const thresholdWhileSuspended = { score: 12, credit: 2 };

/** The time between the first two bystanders. It then shrinks, so that a shared limit refuses only a few of them. */
const firstBystanderGapMs = 200;

/** What a request has to wait for. */
export interface RequestPace extends Pace {
  /** Set if the rate concerns only a few groups, so that bystanders may wait behind this request. */
  readonly only?: LimitedGroups | undefined;
}

/** The few groups that a rate concerns. */
export interface LimitedGroups {
  /** The position of these groups in {@link Groups}. */
  readonly level: number;
  readonly names: readonly string[];
  /** How long ago this process last let a bystander pass, if it has under this rate. */
  readonly msSinceBystander: number | undefined;
  /** How long this process has known of the rate. */
  readonly msSincePaced: number;
  /** The database's clock, in ms since 1970. */
  readonly now: number;
}

/** A request that a receiver has refused with a request to slow down. */
export interface RefusedRequest {
  /** When the request began, by `performance.now()`. */
  readonly startedAt: number;
  /** The delay in the receiver's `Retry-After`, or 0. */
  readonly requestedPauseMs: number;
  /** Whether refusals were frequent enough to start a rate, when this one arrived. */
  readonly isFrequent: boolean;
  /** False if the refusal concerns only the request's group, or is a rare one of a bystander. */
  readonly concernsRate: boolean;
}

/** What a request adds to the next exchange with the database. With neither field, the exchange only reads the rate. */
interface Answer {
  /** When an accepted request began, by `performance.now()`. */
  readonly acceptedStart?: number;
  readonly refusal?: RefusedRequest;
}

/** A receiver's row, as {@link syncRateSql} and {@link storeRateSql} return it. */
interface RateRow {
  readonly learned: string | null;
  readonly accepted: number;
  readonly accepted_at: number | null;
  readonly now: number;
}

/** A receiver's row, as this process has last read it. */
interface Reading {
  readonly row: RateRow;
  readonly learned: Learned;
  /** When the row arrived, by `performance.now()`. */
  readonly readAt: number;
}

/** What one process knows about a receiver that has refused one of its requests. No method rejects. */
export class ReceiverRate {
  /** Tells the database the receiver's answers, one batch at a time. */
  private readonly exchanges = new BatchLoader(async (answers: readonly Answer[]) => {
    this.reading = await this.exchange(answers).catch(() => undefined);
    if (this.isPaced()) this.pacedSince = Math.min(this.pacedSince, performance.now());
    return answers.map(() => undefined);
  });
  /** Undefined at first, and after a statement has failed. */
  private reading: Reading | undefined;
  /** The exchange of the latest refusal. Further requests wait for it, because it may begin a pause. */
  private lastRefusal: Promise<void> | undefined;
  /** The sum that is compared with the threshold. */
  private refusalScore = 0;
  /** Whether the receiver has accepted nothing since its last refusal. */
  private isAcceptanceAwaited = false;
  private readonly groups = new RefusedGroups();
  private readonly unpacedAnswers = new UnpacedAnswers();
  /** When this process first read the current rate, by `performance.now()`. Infinity without one. */
  private pacedSince = Infinity;
  /** The bystanders that have passed the current rate. Times are by `performance.now()`. */
  private bystanders: { count: number; lastAt: number; lastGroups: Groups } | undefined;
  /** When the last accepted bystander began, by `performance.now()`. */
  private bystanderAcceptedAt = -Infinity;

  /** @param msSinceAccepted how long ago the receiver last accepted a request of this process, if it has */
  constructor(
    private readonly table: PaceTable,
    private readonly key: string,
    private readonly msSinceAccepted: () => number | undefined,
  ) {}

  /** Whether the last statement has worked. */
  get isShared(): boolean {
    return this.reading !== undefined;
  }

  /** Returns the pace for the next request, or undefined if no rate applies to it or the rate can't be read. */
  async pace(groups: Groups): Promise<RequestPace | undefined> {
    await this.lastRefusal;
    const isOutdated = this.reading && performance.now() - this.reading.readAt > maxRateAgeMs;
    if (isOutdated && this.knownPace) await this.exchanges.load({});
    const { knownPace, reading } = this;
    if (!knownPace || !reading) return undefined;
    if (this.groups.isBystander(groups)) return this.letBystanderPass(groups);

    const now = performance.now();
    const { limited } = this.groups;
    const { bystanders } = this;
    const msSinceBystander =
      bystanders && this.groups.isBystander(bystanders.lastGroups) ? now - bystanders.lastAt : undefined;
    const only = limited && {
      ...limited,
      msSinceBystander,
      msSincePaced: now - this.pacedSince,
      now: databaseTime(reading),
    };
    // A pause is pointless once the receiver has accepted a request that began during it.
    const { resumesAt, pauseMs } = reading.learned as LearnedRate;
    const isOpen = databaseTime(reading, this.bystanderAcceptedAt) > resumesAt - pauseMs;
    return { perSecond: knownPace.perSecond, pausedForMs: isOpen ? 0 : knownPace.pausedForMs, only };
  }

  /** Reads how long ago the receiver accepted a request, as far as the processes that it has refused have seen. */
  async readMsSinceAccepted(): Promise<number> {
    await this.exchanges.load({});
    const { row } = this.reading ?? {};
    return row?.accepted_at ? row.now - row.accepted_at : Infinity;
  }

  /** Returns how long one of these groups still pauses alone, or 0. */
  pausedAloneForMs(groups: Groups): number {
    return this.isShared && !this.isSuspended ? this.groups.pausedForMs(groups) : 0;
  }

  /** Counts an accepted request. Other processes hear of it under a rate, and after a refusal. */
  accepted(groups: Groups, startedAt: number): void {
    const isPaced = this.isPaced();
    const isBystander = isPaced && this.groups.isBystander(groups);
    this.groups.accepted(groups, startedAt, isBystander);
    if (isBystander || startedAt < this.pacedSince) this.unpacedAnswers.add({ startedAt, isAccepted: true });
    if (isBystander) this.bystanderAcceptedAt = startedAt;
    else if (this.isAcceptanceAwaited || isPaced) void this.exchanges.load({ acceptedStart: startedAt });
    this.isAcceptanceAwaited = false;
    this.refusalScore = Math.max(0, this.refusalScore - this.threshold.credit);
  }

  /**
   * Counts a refusal.
   *
   * @param inFlight the unanswered requests. They count as accepted, because the refusals of a burst arrive first
   */
  refused(groups: Groups, startedAt: number, requestedPauseMs: number, inFlight: number): RefusedRequest {
    const isPaced = this.isPaced();
    if (!isPaced && this.refusalScore === 0) this.groups.forgetRecent();
    const isBystander = isPaced && this.groups.isBystander(groups);
    const concernsRate = this.groups.refused(groups, startedAt, requestedPauseMs, isBystander);
    const wasUnpaced = isBystander || (concernsRate && startedAt < this.pacedSince);
    if (wasUnpaced) this.unpacedAnswers.add({ startedAt, isAccepted: false });
    if (!concernsRate) return { startedAt, requestedPauseMs, isFrequent: false, concernsRate };

    const { score, credit } = this.threshold;
    const neededScore = score + credit * inFlight;
    this.refusalScore = Math.min(this.refusalScore + 1, neededScore);
    this.isAcceptanceAwaited = true;
    return { startedAt, requestedPauseMs, isFrequent: this.refusalScore >= neededScore, concernsRate };
  }

  /** Starts or cuts the rate, if a refusal calls for that. Resolves when the rate is stored. */
  slowDown(request: RefusedRequest): Promise<void> {
    this.lastRefusal = this.exchanges.load(request.concernsRate ? { refusal: request } : {});
    return this.lastRefusal;
  }

  /** Whether a rate applies. If one has just ended, this forgets what was noted for it. */
  private isPaced(): boolean {
    if (this.knownPace) return true;
    if (this.pacedSince < Infinity) this.unpacedAnswers.clear();
    this.pacedSince = Infinity;
    this.bystanders = undefined;
    return false;
  }

  /** Waits for a bystander's turn. Returns a pace if refusals have meanwhile shown that it is no bystander. */
  private async letBystanderPass(groups: Groups): Promise<RequestPace | undefined> {
    const { count = 0, lastAt = -Infinity } = this.bystanders ?? {};
    const waitMs = lastAt + firstBystanderGapMs / Math.max(1, count) - performance.now();
    if (waitMs >= 1) return sleep(waitMs).then(() => this.pace(groups));
    if (count === 0) this.unpacedAnswers.clear();
    this.bystanders = { count: count + 1, lastAt: performance.now(), lastGroups: groups };
    return undefined;
  }

  /** The pace that follows from the last reading. */
  private get knownPace(): Pace | undefined {
    return this.reading && paceAt(this.reading.learned, databaseTime(this.reading));
  }

  /** Whether the last reading has learning suspended. */
  private get isSuspended(): boolean {
    return this.reading !== undefined && isSuspended(this.reading.learned, databaseTime(this.reading));
  }

  private get threshold(): typeof usualThreshold {
    return this.isSuspended ? thresholdWhileSuspended : usualThreshold;
  }

  /** Stores the acceptances among the answers, reads the rate, and stores what the refusals make of it. */
  private async exchange(answers: readonly Answer[]): Promise<Reading | undefined> {
    const reading = await this.sync(answers.flatMap(({ acceptedStart }) => acceptedStart ?? []));
    const refusals = answers.flatMap(({ refusal }) => refusal ?? []);
    const next = reading && this.applyRefusals(reading, refusals);
    if (!reading || next === reading.learned) return reading;
    const values = { key: this.key, learned: JSON.stringify(next), previous: reading.row.learned };
    const stored = await this.query('deliveries_store_rate', storeRateSql, values);
    // Another process was refused at the same time, and its result stands.
    return stored ?? this.sync([]);
  }

  private applyRefusals(reading: Reading, requests: readonly RefusedRequest[]): Learned {
    const { now, accepted } = reading.row;
    // If this process only now reads of a suspension, it has counted these refusals against the lower threshold.
    const isNewlySuspended = isSuspended(reading.learned, now) && !this.isSuspended;
    const unpaced = this.unpacedAnswers.summarize();
    let learned = afterLateAcceptance(reading.learned, accepted, unpaced, now);
    for (const { startedAt, requestedPauseMs, isFrequent } of requests) {
      const refusal = { startedAt: databaseTime(reading, startedAt), requestedPauseMs, unpaced };
      const startsRate = isFrequent && !isNewlySuspended && learned === reading.learned;
      if (paceAt(learned, now)) learned = afterRefusal(learned, accepted, refusal, now);
      else if (startsRate) learned = firstRate(learned, refusal, now);
    }
    return learned;
  }

  /** @param acceptedStarts when each accepted request began, by `performance.now()` */
  private sync(acceptedStarts: readonly number[]): Promise<Reading | undefined> {
    const agesMs = acceptedStarts.map((startedAt) => performance.now() - startedAt);
    const values = { key: this.key, agesMs, msSinceAccepted: this.msSinceAccepted() ?? null };
    return this.query('deliveries_sync_rate', syncRateSql, values);
  }

  private async query<Name extends string>(
    name: string,
    sql: NamedSql<Name>,
    values: SqlValues<Name>,
  ): Promise<Reading | undefined> {
    const [row] = await this.table.queryForSend<RateRow, Name>(name, sql, values);
    return row && { row, learned: JSON.parse(row.learned ?? 'null') as Learned, readAt: performance.now() };
  }
}

/** Converts a time by `performance.now()` to the database's clock. */
const databaseTime = ({ row, readAt }: Reading, time = performance.now()): number => row.now + time - readAt;
