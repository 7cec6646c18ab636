import { setTimeout as sleep } from 'node:timers/promises';
import { secondMs } from '../../../../utils/src';
import { BatchLoader } from '../../database/connections/batch-loader';
import { type Outcome, postponed } from '../../core/delivery/outcome';
import type { SlotWaits } from '../../core/delivery/row';
import type { Sql, SqlValues } from '../../database/connections/named-sql';
import { type ReservedRow, reserveSql } from './pacer.sql';

/** The fraction of a rate limit that the pacer uses. The rest absorbs differences in the travel time of requests. */
export const usedRate = 0.96;
/** The longest time that a send waits for its permit. It occupies a worker's slot meanwhile. */
export const maxPermitWaitMs = 500;
/**
 * The longest wait for the permit of an urgent send, or for the replacement of a missed one, whose request has a
 * connection by then. Both may reserve further ahead than other sends.
 */
const maxFarPermitWaitMs = 2_000;
/** How many times a request that keeps missing its permit reserves another one. After that, it is sent anyway. */
const maxReplacementPermits = 3;
/** How long before its permit a postponed delivery is due, and a request is prepared, since both take time. */
const leadTimeMs = 200;
/** How late a send may begin without having missed its permit, in addition to half of the time between two permits. */
const latenessToleranceMs = 20;
/**
 * The longest delay for a delivery that gets no permit. It is shorter than the holds for which a lane's deliveries are
 * parked, so that they keep their order.
 */
const maxPostponementMs = 4_000;

/** Reaches the table of rate limits on the workers' connections. */
export interface PaceTable {
  queryForSend<Row extends object, Name extends string = never>(
    name: string,
    sql: Sql<Name>,
    values: SqlValues<Name>,
  ): Promise<Row[]>;
}

/** One send's request for a permit under a rate limit. */
interface PermitRequest {
  /** What the limit applies to, such as the id of an endpoint. */
  readonly key: string;
  /** The time between two permits of the key. */
  readonly intervalMs: number;
  /** How long an urgent send can wait for its permit. */
  readonly spareMs?: number;
}

/** The requests of one batch that have the same key. */
interface KeyDemand {
  /** The time between two permits, taken from the first of the requests. */
  readonly intervalMs: number;
  permitCount: number;
}

/** A time at which one send may begin under its rate limit. */
interface Permit {
  /** The time of the permit, in ms by the pacer's clock. Without a reservation, it is the key's first free permit. */
  readonly at: number;
  /** False if all permits that are near enough were taken. */
  readonly isReserved: boolean;
}

/** The result of another statement that has tried to reserve one permit. */
export interface Reservation extends Pick<ReservedRow, 'now' | 'ahead'> {
  /** False if the permit is too far ahead. */
  readonly isReserved: boolean;
}

/** The pacer's default clock: monotonic time and real timers, both in ms. Tests replace it with virtual time. */
export const systemClock = { now: (): number => performance.now(), sleep: (ms: number): Promise<void> => sleep(ms) };

/**
 * A rate limiter that all processes share through the database. Each send reserves a permit, the time at which it may
 * begin. Permits are evenly spaced, so at most the limit plus one sends begin in any second.
 */
export class Pacer {
  /** Batches the reservations of sends that ask for their first permit. */
  private readonly firstPermits = new BatchLoader((requests: readonly PermitRequest[]) =>
    this.reservePermits(requests, maxPermitWaitMs),
  );
  /** Batches the reservations of sends that are urgent, or have missed a permit. */
  private readonly farPermits = new BatchLoader((requests: readonly PermitRequest[]) =>
    this.reservePermits(requests, Math.min(maxFarPermitWaitMs, ...requests.map(({ spareMs = Infinity }) => spareMs))),
  );
  /**
   * The time of `clock` minus the database's clock. The clocks count as equal until a reply proves otherwise, because a
   * late reply must not move permits onto those of other processes.
   */
  private clockOffsetMs: number;

  constructor(
    private readonly table: PaceTable,
    private readonly clock = systemClock,
  ) {
    this.clockOffsetMs = clock.now() - Date.now();
  }

  /**
   * Waits until the rate limit allows one more send. Call it in a channel's `send`, just before the request. The
   * delivery should have a lane, which is held until its next permit.
   *
   * @param key what is limited, such as the id of an endpoint
   * @param urgentForMs how long an urgent send can wait. With enough time, it reserves further ahead than the others,
   *   and so gets the first free permit
   * @returns undefined when the permit has come; otherwise the outcome to return instead of sending
   */
  async wait(key: string, perSecond: number, urgentForMs = 0): Promise<Outcome | undefined> {
    const request = permitRequest(key, perSecond);
    const mayReserveFar = urgentForMs > maxPermitWaitMs;
    const farPermit = mayReserveFar ? await this.farPermits.load({ ...request, spareMs: urgentForMs }) : undefined;
    const permit = farPermit ?? (await this.reserveFirstPermit(request));
    return this.waitOrPostpone(permit, request.intervalMs);
  }

  /**
   * Does what {@link wait} does, for a permit that the caller's statement has just tried to reserve.
   *
   * @param sentAt when that statement was sent, by the pacer's clock
   * @param intervalMs the time between two permits
   */
  waitForReservation(reservation: Reservation, sentAt: number, intervalMs: number): Promise<Outcome | undefined> {
    const { now, ahead, isReserved } = reservation;
    this.correctClockOffset(now, sentAt, this.clock.now());
    return this.waitOrPostpone({ at: now + this.clockOffsetMs + ahead, isReserved }, intervalMs);
  }

  /** Sleeps until a permit. Resolves to an outcome if it isn't reserved, or was missed. */
  private async waitOrPostpone(permit: Permit, intervalMs: number): Promise<Outcome | undefined> {
    if (!permit.isReserved) return this.postponeUntilNear(permit);
    const isOnTime = await this.waitForPermit(permit, intervalMs);
    return isOnTime ? undefined : postponeInPlace(0);
  }

  /**
   * Reserves a permit under the rate limit and resolves shortly before it. Use it instead of {@link wait} for a request
   * that takes time to prepare and connect.
   *
   * @param slot the attempt's slot, if the limit is that of its lane. Its worker then claims only the deliveries whose
   *   permits come soon
   * @returns the outcome to return instead of sending, or a function to await just before the first byte is written.
   *   That function waits for the permit, or for another one if it has passed, and never rejects
   */
  async approach(key: string, perSecond: number, slot?: SlotWaits): Promise<Outcome | (() => Promise<void>)> {
    slot?.paces(perSecond);
    const request = permitRequest(key, perSecond);
    let permit = await this.reserveFirstPermit(request);
    if (!permit.isReserved) return this.postponeUntilNear(permit);
    await this.sleepUntil(permit.at - leadTimeMs);

    // If the next permit is too far ahead to be reserved yet, the worker should not claim a delivery for it.
    const isNextPermitTooFar = request.intervalMs + leadTimeMs > maxPermitWaitMs;
    const nextClaimDelayMs = isNextPermitTooFar ? request.intervalMs - leadTimeMs / 2 : 0;
    slot?.gotPermit(nextClaimDelayMs);

    return async () => {
      for (let replacements = 0; ; replacements += 1) {
        const isOnTime = await this.waitForPermit(permit, request.intervalMs);
        if (isOnTime || replacements >= maxReplacementPermits) return;
        const replacement = await this.farPermits.load(request).catch(() => undefined);
        if (!replacement?.isReserved) return;
        permit = replacement;
      }
    };
  }

  /** The outcome for a delivery that got no reservation. It is due again shortly before the first free permit. */
  private postponeUntilNear(freePermit: Permit): Outcome {
    return postponeInPlace(freePermit.at - this.clock.now() - leadTimeMs);
  }

  /** Sleeps until the pacer's clock shows `time`, in ms. */
  private async sleepUntil(time: number): Promise<void> {
    const remainingMs = time - this.clock.now();
    if (remainingMs > 0) await this.clock.sleep(remainingMs);
  }

  /**
   * Sleeps until a reserved permit.
   *
   * @returns false if the permit was missed. A process that has stalled would otherwise send several requests at once
   */
  private async waitForPermit(permit: Permit, intervalMs: number): Promise<boolean> {
    await this.sleepUntil(permit.at);
    return this.clock.now() - permit.at <= maxLatenessMs(intervalMs);
  }

  /** Tries to reserve a send's first permit. It asks again for a new key, whose first request only inserts its row. */
  private async reserveFirstPermit(request: PermitRequest): Promise<Permit> {
    const permit = await this.firstPermits.load(request);
    return permit ?? this.reserveFirstPermit(request);
  }

  /**
   * Reserves permits for a batch of requests with one statement.
   *
   * @param maxAheadMs how far in the future a reserved permit may be
   * @returns a permit for each request, or undefined if its key had no row yet
   */
  private async reservePermits(
    requests: readonly PermitRequest[],
    maxAheadMs: number,
  ): Promise<(Permit | undefined)[]> {
    const demandByKey = new Map<string, KeyDemand>();
    for (const { key, intervalMs } of requests) {
      const demand = demandByKey.get(key) ?? { intervalMs, permitCount: 0 };
      demand.permitCount += 1;
      demandByKey.set(key, demand);
    }
    const keys = [...demandByKey.keys()];
    const demands = [...demandByKey.values()];
    const intervals = demands.map(({ intervalMs }) => intervalMs);
    const permitCounts = demands.map(({ permitCount }) => permitCount);
    const values = { keys, intervalsMs: intervals, permitCounts, maxAheadMs };

    const sentAt = this.clock.now();
    const rows: ReservedRow[] = await this.table.queryForSend('deliveries_pace', reserveSql, values);
    const repliedAt = this.clock.now();
    for (const row of rows) this.correctClockOffset(row.now, sentAt, repliedAt);

    // The requests of a key get its permits in the order in which they were made.
    const rowByKey = new Map(rows.map((row) => [row.id, row]));
    const nextPositionByKey = new Map<string, number>();
    return requests.map(({ key }) => {
      const row = rowByKey.get(key);
      const demand = demandByKey.get(key);
      if (!row || !demand) return undefined;
      const position = nextPositionByKey.get(key) ?? 0;
      nextPositionByKey.set(key, position + 1);
      const firstPermitAt = row.now + this.clockOffsetMs + row.ahead;
      const at = firstPermitAt + Math.min(position, row.permits) * demand.intervalMs;
      return { at, isReserved: position < row.permits };
    });
  }

  /**
   * Moves the clock offset into the range that a reply allows: the database read its clock between `sentAt` and
   * `repliedAt`. This follows a clock that drifts or is set.
   */
  private correctClockOffset(databaseTime: number, sentAt: number, repliedAt: number): void {
    const minOffsetMs = sentAt - databaseTime;
    const maxOffsetMs = repliedAt - databaseTime;
    this.clockOffsetMs = Math.max(minOffsetMs, Math.min(this.clockOffsetMs, maxOffsetMs));
  }
}

/** Returns the time between two permits under a limit of `perSecond` sends. */
export const permitIntervalMs = (perSecond: number): number => secondMs / (perSecond * usedRate);

/** Returns how late a send may begin without having missed its permit. */
export const maxLatenessMs = (intervalMs: number): number => latenessToleranceMs + intervalMs / 2;

/** Builds the request for one permit under a limit of `perSecond` sends. */
function permitRequest(key: string, perSecond: number): PermitRequest {
  return { key, intervalMs: permitIntervalMs(perSecond) };
}

/** The outcome that postpones a rate-limited delivery and keeps its place in its lane. The delay is capped. */
function postponeInPlace(delayMs: number): Outcome {
  const cappedDelayMs = Math.min(maxPostponementMs, Math.max(0, delayMs));
  return postponed(Math.ceil(cappedDelayMs), { keepPlace: true });
}
