import type { TransactionHandle } from '../../database/clients/adapter';
import type { DeliveryEvent } from '../../core/delivery/delivery';
import { TransactionRequiredError } from '../../core/errors';
import type { RecordPlan } from './plan';

/** How many event types that need a transaction are remembered. It limits memory if types are generated. */
const maxRememberedTypes = 1_000;

/**
 * Calls the channels for `emit` before a transaction is opened. Most channels never use their `tx`, and only a call
 * shows which do.
 */
export class TransactionlessFanOut {
  /** The event types for which a channel has used its `tx`, newest first. */
  private typesNeedingTransaction: readonly unknown[] = [];

  /**
   * Runs the fan-out with a stand-in for the transaction, which throws on any use.
   *
   * @returns undefined if the channels have to be called in a real transaction
   */
  async tryFanOut(
    events: readonly DeliveryEvent[],
    fanOut: (tx: TransactionHandle) => Promise<RecordPlan>,
  ): Promise<RecordPlan | undefined> {
    const types = events.map((event): unknown => Object(event).type);
    if (types.some((type) => this.typesNeedingTransaction.includes(type))) return undefined;
    let isUsed = false;
    const use = (): never => {
      isUsed = true;
      throw new TransactionRequiredError('recorder.emit opens a transaction now, and calls this channel again in it.');
    };
    // The stand-in is a function, like the transactions of Knex and Postgres.js.
    const standIn: unknown = new Proxy(use, { get: use, has: use, getPrototypeOf: use });
    const plan = fanOut(standIn as TransactionHandle);
    await plan.catch(() => undefined);
    if (!isUsed) return await plan;
    // If the events have several types, it isn't known which one needs the transaction.
    if (new Set(types).size === 1) {
      const newestFirst = new Set([types[0], ...this.typesNeedingTransaction]);
      this.typesNeedingTransaction = [...newestFirst].slice(0, maxRememberedTypes);
    }
    return undefined;
  }
}
