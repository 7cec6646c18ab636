import { DeliveriesLogger } from '../../../../options/src';
import type { Channel } from '../registry/channel-registry';
import { rulesOf } from '../registry/tuning';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import { type Outcome, postponed } from '../../core/delivery/outcome';
import type { Claim } from '../../core/delivery/row';
import { paceKeys } from './pace-keys';
import { Pacer } from './pacer';
import { codeOf } from '../../database/connections/connection-errors';

/** Returns the `perSecond` of a delivery's handler, if it has one. */
export const handlerRate = (channel: Channel, { delivery }: Claim): number | undefined =>
  rulesOf(channel, delivery.lane)?.perSecond;

/** How long a delivery is postponed if its handler's rate can't be checked. */
const retryAfterErrorMs = 1_000;

/** The rate limiter that keeps handlers to their `perSecond`, over all processes. */
export class HandlerRates {
  private readonly logger = new DeliveriesLogger();
  /** The rate limiter that all processes share through the database. */
  readonly pacer: Pacer;
  /** The handlers whose last rate check failed, as channel and lane, so that each failure is logged only once. */
  private readonly failingHandlers = new Set<string>();

  constructor(database: WorkerDatabase) {
    this.pacer = new Pacer({ queryForSend: (name, sql, values) => database.query(name, sql, values) });
  }

  /**
   * Waits until the handler's rate allows the claim's attempt to start. Never rejects.
   *
   * @returns undefined when the permit has come; otherwise the outcome that postpones the delivery
   */
  async wait(claim: Claim, perSecond: number): Promise<Outcome | undefined> {
    const { channel, lane } = claim.delivery;
    const key = paceKeys.handler(channel, lane!);
    try {
      const postponement = await this.pacer.wait(key, perSecond);
      this.failingHandlers.delete(key);
      return postponement;
    } catch (error) {
      if (!this.failingHandlers.has(key)) {
        this.logger.error(
          `Handler "${lane}" waits, because its perSecond can't be checked (${codeOf(error)}). ` +
            'If PostgreSQL is running, grant this role SELECT, INSERT and UPDATE on the table webhook_paces.',
        );
      }
      this.failingHandlers.add(key);
      return postponed(retryAfterErrorMs, { keepPlace: true });
    }
  }
}
