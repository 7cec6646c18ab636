import { setTimeout as sleep } from 'node:timers/promises';
import type { Channel } from '../channel/channel-registry';
import { tuning } from '../channel/tuning';
import { codeOf, isOutage } from '../database/connection-errors';
import type { WorkerDatabase } from '../database/worker-database';
import type { Claim } from '../delivery/row';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { takeSeatSql } from './seats.sql';

/** The longest time for which an answer of PostgreSQL counts, in ms. */
const longestRest = 500;

/** The `globalConcurrency` of a delivery's handler. */
export const seatsOf = ({ instance }: Channel, { delivery }: Claim): number | undefined =>
  instance[tuning]?.handlers?.seats?.get(delivery.lane!);

/** What a set of workers knows about the seats of one handler. */
class Seats {
  readonly held = new Set<Claim>();
  /**
   * Successes are written in batches, so the next request names the attempts that have ended. Their tokens, by
   * delivery.
   */
  readonly ended = new Map<string, string>();
  /** An estimate: the last answer, and the seats that were left since. */
  free = Infinity;
  timesLeft = 0;
  /** This and the next by `performance.now()`. */
  answeredAt = -Infinity;
  refusedAt = -Infinity;
  isFailing = false;
}

/**
 * Keeps handlers to their `globalConcurrency`, over all processes. Each attempt takes a seat after its claim.
 * PostgreSQL counts a seat while its holder's lease lasts, so nothing releases or renews it. What this class remembers
 * only avoids claims that would get no seat.
 */
export class HandlerSeats {
  private readonly logger = new DeliveriesLogger();
  private readonly byHandler = new Map<string, Seats>();
  private readonly answered = new WeakSet<Claim>();
  /** How long an answer counts, in ms. Polls have jitter, so it must be well below their interval. */
  private readonly rest: number;

  /** @param pollInterval in ms */
  constructor(
    private readonly database: WorkerDatabase,
    private readonly schema: string,
    pollInterval = Infinity,
  ) {
    this.rest = Math.min(longestRest, pollInterval / 2);
  }

  /** A drain asks for seats as another process would. So it notices when the permanent workers have them all. */
  forDrain(): HandlerSeats {
    return new HandlerSeats(this.database, this.schema);
  }

  /** Whether a claim has just been refused. */
  get isWaiting(): boolean {
    return [...this.byHandler.values()].some(({ refusedAt }) => performance.now() - refusedAt < this.rest);
  }

  /**
   * How many more deliveries of a handler may be claimed now.
   *
   * @param claims those that the workers have already
   */
  roomOf(handler: string, most: number, claims: Iterable<Claim> = []): number {
    const { held, free, answeredAt } = this.of(handler);
    // Other processes don't announce a free seat, so one claim asks again after a while.
    const mayAsk = Number(performance.now() - answeredAt >= this.rest);
    const asking = [...claims].filter((claim) => !this.answered.has(claim)).length;
    return Math.max(0, Math.min(most - held.size, Math.max(free, mayAsk)) - asking);
  }

  /**
   * Never rejects.
   *
   * @returns `more` if it got a seat, and more are free than the workers expected
   */
  async take(claim: Claim, most: number): Promise<'refused' | 'taken' | 'more'> {
    const handler = claim.delivery.lane!;
    const seats = this.of(handler);
    const { timesLeft } = seats;
    const free = await this.ask(seats, claim, most);
    const expected = this.roomOf(handler, most);
    this.answered.add(claim);
    seats.answeredAt = performance.now();
    seats.free = Math.max(0, free) + seats.timesLeft - timesLeft;
    if (free < 0) {
      seats.refusedAt = seats.answeredAt;
      return 'refused';
    }
    seats.held.add(claim);
    return this.roomOf(handler, most) >= Math.max(1, expected) ? 'more' : 'taken';
  }

  /**
   * Call when the worker no longer waits for an attempt. Does nothing for a claim without a seat.
   *
   * @param returning set if the handler is still running. Its seat then lasts as long as its lease
   */
  leave(claim: Claim, returning?: Promise<void>): void {
    const seats = this.byHandler.get(claim.delivery.lane!);
    if (!seats?.held.delete(claim)) return;
    seats.free += 1;
    seats.timesLeft += 1;
    if (!returning) seats.ended.set(claim.delivery.id, claim.token);
  }

  /**
   * While a lease was expired, another attempt may have taken its seat.
   *
   * @returns whether the attempt may go on
   */
  async regain(channel: Channel, claim: Claim): Promise<boolean> {
    const most = seatsOf(channel, claim);
    if (most === undefined || !this.of(claim.delivery.lane!).held.has(claim)) return true;
    return (await this.ask(this.of(claim.delivery.lane!), claim, most)) >= 0;
  }

  /** For callers that claim without workers, and would claim a refused delivery again at once. */
  async restAfter({ delivery }: Claim): Promise<void> {
    const left = (this.byHandler.get(delivery.lane!)?.refusedAt ?? -Infinity) + this.rest - performance.now();
    if (left > 0) await sleep(left);
  }

  private of(handler: string): Seats {
    if (!this.byHandler.has(handler)) this.byHandler.set(handler, new Seats());
    return this.byHandler.get(handler)!;
  }

  /** @returns the seats that are free after this one, or -1 */
  private async ask(seats: Seats, { delivery, token }: Claim, most: number): Promise<number> {
    const ended = [...seats.ended];
    const values = [delivery.lane, most, delivery.id, token, JSON.stringify(Object.fromEntries(ended))];
    try {
      const [row] = await this.database.query<{ free: number }>('deliveries_seat', takeSeatSql(this.schema), values);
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
      // Not earlier, because a request that is sent meanwhile may arrive first.
      for (const [id, each] of ended) if (seats.ended.get(id) === each) seats.ended.delete(id);
    }
  }
}
