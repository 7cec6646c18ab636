import type { Channel } from '../channel/channel-registry';
import { tuning } from '../channel/tuning';
import type { WorkerDatabase } from '../database/worker-database';
import { type Outcome, postponed } from '../delivery/outcome';
import type { Claim } from '../delivery/row';
import { Pacer } from '../pause/pacer';
import { DeliveriesLogger } from '../process/deliveries-logger';
import { codeOf } from '../database/connection-errors';

/** The `perSecond` of a delivery's handler. */
export const rateOf = ({ instance }: Channel, { delivery }: Claim): number | undefined =>
  instance[tuning]?.handlers?.rates.get(delivery.lane!);

/** Keeps handlers to their `perSecond`, over all processes. */
export class HandlerRates {
  private readonly logger = new DeliveriesLogger();
  private readonly pacer: Pacer;
  private readonly failing = new Set<string>();

  constructor(database: WorkerDatabase, schema: string) {
    this.pacer = new Pacer({ schema, queryForSend: (name, text, values) => database.query(name, text, values) });
  }

  /**
   * Never rejects.
   *
   * @returns undefined when the turn has come; otherwise the outcome that postpones the delivery
   */
  async wait(claim: Claim, perSecond: number): Promise<Outcome | undefined> {
    const { channel, lane } = claim.delivery;
    const key = `${channel} ${lane}`;
    try {
      const later = await this.pacer.wait(key, perSecond);
      this.failing.delete(key);
      return later;
    } catch (error) {
      if (!this.failing.has(key)) {
        this.logger.error(
          `Handler "${lane}" waits, because its perSecond can't be checked (${codeOf(error)}). If PostgreSQL is running, grant this ` +
            'role SELECT, INSERT and UPDATE on the table webhook_paces.',
        );
      }
      this.failing.add(key);
      return postponed(1_000, { keepPlace: true });
    }
  }
}
