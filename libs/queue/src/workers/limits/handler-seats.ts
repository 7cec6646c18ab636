// `globalConcurrency` has no counter, but seats that last as long as a lease. So a crash leaves nothing to repair, and
// the claims' statements stay as they are. The price is one more statement for each attempt, and that a process without
// a seat claims and returns one delivery at each poll.
import { setTimeout as sleep } from 'node:timers/promises';
import { DeliveriesLogger } from '../../../../options/src';
import type { Channel } from '../../channels/registry/channel-registry';
import { rulesOf } from '../../channels/registry/tuning';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import type { Claim } from '../../core/delivery/row';
import { takeSeatSql } from './seats.sql';

/** The longest time for which PostgreSQL's count of free seats is trusted. */
const maxAnswerTtlMs = 500;

/** Returns the `globalConcurrency` of a delivery's handler, if it has one. */
export const handlerSeatLimit = (channel: Channel, { delivery }: Claim): number | undefined =>
  rulesOf(channel, delivery.lane)?.globalConcurrency;

/** What a set of workers knows about the seats of one handler. */
class SeatState {
  /** The claims of these workers that have a seat. */
  readonly holders = new Set<Claim>();
  /**
   * The claim tokens of attempts that have ended, by the id of their delivery. Successes are written in batches, so the
   * next request for a seat tells PostgreSQL about them.
   */
  readonly endedTokens = new Map<string, string>();
  /** An estimate of the free seats: PostgreSQL's last answer, plus the seats that these workers have left since. */
  estimatedFree = Infinity;
  /** How many seats these workers have left so far. */
  releaseCount = 0;
  /** When PostgreSQL last answered a request for a seat, by `performance.now()`. */
  answeredAt = -Infinity;
  /** When a claim was last refused a seat, by `performance.now()`. */
  refusedAt = -Infinity;
  /** Whether a failing request for a seat has been logged, and none has succeeded since. */
  isFailing = false;
}

/**
 * A distributed semaphore that keeps handlers to their `globalConcurrency`, over all processes. Each attempt takes a
 * seat (a permit) after its claim. PostgreSQL counts a seat while its holder's lease lasts, so nothing releases or
 * renews it. What this class remembers only avoids claims that would get no seat.
 */
export class HandlerSeats {
  private readonly logger = new DeliveriesLogger();
  private readonly stateByHandler = new Map<string | null, SeatState>();
  /** The claims whose request for a seat has been answered, with a seat or with a refusal. */
  private readonly answeredClaims = new WeakSet<Claim>();
  /** How long a count of free seats is trusted. Polls have jitter, so it must be well below their interval. */
  private readonly answerTtlMs: number;

  constructor(
    private readonly database: WorkerDatabase,
    private readonly schema: string,
    pollIntervalMs = Infinity,
  ) {
    this.answerTtlMs = Math.min(maxAnswerTtlMs, pollIntervalMs / 2);
  }

  /**
   * Creates a separate instance for a drain, which then asks for seats as another process would. So the drain notices
   * when the permanent workers have them all.
   */
  forDrain(): HandlerSeats {
    return new HandlerSeats(this.database, this.schema);
  }

  /** Whether a claim has just been refused a seat, so that its delivery still waits for one. */
  get isWaiting(): boolean {
    return [...this.stateByHandler.values()].some(({ refusedAt }) => performance.now() - refusedAt < this.answerTtlMs);
  }

  /**
   * Estimates how many more deliveries of a handler would get a seat if they were claimed now.
   *
   * @param claims the handler's claims that the workers already have
   */
  capacity(handler: string | null, maxSeats: number, claims: Iterable<Claim> = []): number {
    const { holders, estimatedFree, answeredAt } = this.state(handler);
    // Other processes don't announce a free seat, so one claim asks again after a while.
    const isAnswerStale = performance.now() - answeredAt >= this.answerTtlMs;
    const worthRequesting = Math.max(estimatedFree, isAnswerStale ? 1 : 0);
    const openRequests = [...claims].filter((claim) => !this.answeredClaims.has(claim)).length;
    return Math.max(0, Math.min(maxSeats - holders.size, worthRequesting) - openRequests);
  }

  /**
   * Requests a seat for a claim, without waiting for one to become free. Never rejects.
   *
   * @returns `more` if the claim got a seat, and more seats are free than the workers expected
   */
  async take(claim: Claim, maxSeats: number): Promise<'refused' | 'taken' | 'more'> {
    const handler = claim.delivery.lane;
    const seats = this.state(handler);
    const releasesBefore = seats.releaseCount;
    const freeSeats = await this.requestSeat(seats, claim, maxSeats);
    const expectedCapacity = this.capacity(handler, maxSeats);
    const releasedMeanwhile = seats.releaseCount - releasesBefore;
    this.answeredClaims.add(claim);
    seats.answeredAt = performance.now();
    seats.estimatedFree = Math.max(0, freeSeats) + releasedMeanwhile;
    if (freeSeats < 0) {
      seats.refusedAt = seats.answeredAt;
      return 'refused';
    }
    seats.holders.add(claim);
    return this.capacity(handler, maxSeats) >= Math.max(1, expectedCapacity) ? 'more' : 'taken';
  }

  /**
   * Gives up a claim's seat, if it has one. Call it when the worker no longer waits for the attempt.
   *
   * @param returning set if the handler is still running. Its seat then lasts as long as its lease
   */
  leave(claim: Claim, returning?: Promise<void>): void {
    const seats = this.stateByHandler.get(claim.delivery.lane);
    if (!seats?.holders.delete(claim)) return;
    seats.estimatedFree += 1;
    seats.releaseCount += 1;
    if (!returning) seats.endedTokens.set(claim.delivery.id, claim.token);
  }

  /**
   * Requests a claim's seat again, because another attempt may have taken it while the lease was expired.
   *
   * @returns whether the attempt may go on
   */
  async regain(channel: Channel, claim: Claim): Promise<boolean> {
    const maxSeats = handlerSeatLimit(channel, claim);
    if (maxSeats === undefined) return true;
    const seats = this.state(claim.delivery.lane);
    if (!seats.holders.has(claim)) return true;
    const freeSeats = await this.requestSeat(seats, claim, maxSeats);
    return freeSeats >= 0;
  }

  /**
   * Waits a moment if the claim's handler has just been refused a seat. Callers that claim without workers would
   * otherwise claim the refused delivery again at once.
   */
  async waitAfterRefusal({ delivery }: Claim): Promise<void> {
    const refusedAt = this.stateByHandler.get(delivery.lane)?.refusedAt ?? -Infinity;
    const remainingMs = refusedAt + this.answerTtlMs - performance.now();
    if (remainingMs > 0) await sleep(remainingMs);
  }

  /** Returns what is known about a handler's seats, and creates that state on first use. */
  private state(handler: string | null): SeatState {
    let seats = this.stateByHandler.get(handler);
    if (!seats) {
      seats = new SeatState();
      this.stateByHandler.set(handler, seats);
    }
    return seats;
  }

  /**
   * Asks PostgreSQL for a seat for the claim.
   *
   * @returns how many seats are free after this one, or -1 if the claim got none or the request failed
   */
  private async requestSeat(seats: SeatState, { delivery, token }: Claim, maxSeats: number): Promise<number> {
    const endedTokens = [...seats.endedTokens];
    const values = {
      handler: delivery.lane,
      maxSeats,
      id: delivery.id,
      token,
      endedTokens: JSON.stringify(Object.fromEntries(endedTokens)),
    };
    try {
      const [row]: { free: number }[] = await this.database.query('deliveries_seat', takeSeatSql, values);
      seats.isFailing = false;
      return row!.free;
    } catch (error) {
      // The database connection reports outages.
      if (!isOutage(error) && !seats.isFailing) {
        seats.isFailing = true;
        this.logger.error(
          `Handler "${delivery.lane}" waits, because its globalConcurrency can't be checked (${codeOf(error)}). Check that this ` +
            `role has EXECUTE on the function ${this.schema}.take_seat.`,
        );
      }
      return -1;
    } finally {
      // The tokens are kept until now, because a request that is sent meanwhile may arrive first.
      for (const [id, endedToken] of endedTokens) {
        if (seats.endedTokens.get(id) === endedToken) seats.endedTokens.delete(id);
      }
    }
  }
}
