import { TransactionRequiredError } from '../../core/errors';
import { type CallSite, describeCallers, type NamedCall, waysToPassTx } from './call-sites';

/** Creates the error for work that goes on after its transaction was rolled back. */
export const rolledBackError = (): TransactionRequiredError =>
  new TransactionRequiredError(
    'This work began in a transaction that was rolled back or has timed out, so it may not write any more. If it should outlive the ' +
      'transaction, start it in recorder.outside(() => …).',
  );

/** Creates the error for a statement that arrives after the callback of its transaction has returned. */
export const committingError = (): TransactionRequiredError =>
  new TransactionRequiredError(
    'This statement was not run, because the callback of its transaction has returned. Await it there, or give it its own transaction ' +
      'in recorder.outside(() => …).',
  );

/** Creates the error for late work that has waited `ms` for the end of its transaction, and gives up. */
export const commitOverdueError = (ms: number): TransactionRequiredError =>
  new TransactionRequiredError(
    `This work was not run, because it has waited ${ms / 1_000} s for the end of the transaction that started it. If a hook of the commit ` +
      'awaits it, await it in the callback instead, or start it in recorder.outside(() => …).',
  );

/** Creates the error for a transaction in which a failed nested call could not be undone by itself. */
export const notUndoneError = (cause: unknown): TransactionRequiredError =>
  new TransactionRequiredError(
    'The transaction was rolled back, because a call that had joined it failed and could not be undone alone. Await ' +
      'recorder.transaction before you run other statements in the transaction around it, or start independent work, such as a ' +
      'listener, in recorder.outside(() => …).',
    { cause },
  );

/** Creates the error for a failed nested call whose savepoint can't restore MikroORM's unflushed changes. */
export const unflushedChangesError = (cause: unknown): TransactionRequiredError =>
  new TransactionRequiredError(
    "The transaction was rolled back, because a call that had joined it failed, and a savepoint can't restore the unflushed changes of " +
      'the EntityManager. Flush before recorder.transaction and after each change in it, or start it in recorder.outside(() => …).',
    { cause },
  );

/** Creates the error for a failed nested call whose MikroORM entities could not be read again. */
export const notReloadedError = (cause: unknown): TransactionRequiredError =>
  new TransactionRequiredError(
    'The transaction was rolled back, because a call that had joined it failed, and the entities that it had used could not be read ' +
      'again. The cause of this error says why. Fix that, or start the call in recorder.outside(() => …).',
    { cause },
  );

/** Creates the error for a callback that returned while a nested `tx.transaction` was still open. */
export const nestedStillOpenError = (): TransactionRequiredError =>
  new TransactionRequiredError(
    'The transaction was rolled back, because a nested tx.transaction was still open when its callback returned. Await it.',
  );

/** Creates the error for a callback that ended its transaction itself, for example with `tx.rollback()`. */
export const endedByCallbackError = (): TransactionRequiredError =>
  new TransactionRequiredError(
    'The transaction ended before its callback did, as after tx.rollback(). Return from the callback to commit, or throw to roll back.',
  );

/** Creates the error for a call that a transaction of the database client awaits, and that can't join it. */
export const clientTransactionError = ({ name, site }: NamedCall): TransactionRequiredError =>
  new TransactionRequiredError(
    `${name} at ${describeCallers(site)} can't join the transaction of your database client around it, so a rollback would not undo ` +
      `it. ${waysToPassTx[name]}, or open the transaction with recorder.transaction. If the call should survive a rollback, make it ` +
      'in recorder.outside(() => …).',
  );

/** Creates the error for a call that a transaction of another module awaits. */
export const otherModuleError = ({ name, site }: NamedCall): TransactionRequiredError =>
  new TransactionRequiredError(
    `${name} at ${describeCallers(site)} can't join the transaction of another DeliveriesModule around it, so a rollback would not ` +
      "undo it. Use that module's recorder. If the call should survive a rollback, make it in recorder.outside(() => …).",
  );

/** Creates the error for a call whose dedupe key is locked by a transaction that awaits the call. */
export const ownLockError = ({ name, site }: NamedCall): TransactionRequiredError =>
  new TransactionRequiredError(
    `${name} at ${describeCallers(site)} would wait for ever, because a transaction around it has locked the same dedupeKey on ` +
      'another connection. Use another key, or make both calls in that transaction, or both in recorder.outside(() => …).',
  );

/** Creates the error for a write that a transaction awaits, although it would run on another connection. */
export const otherConnectionError = (site: CallSite): TransactionRequiredError =>
  new TransactionRequiredError(
    `The code at ${describeCallers(site)} would write on another connection than the transaction around it, so a rollback would not ` +
      'undo the write, and a retry would repeat it. Use the tx of that transaction, as in tx.withRepository(repository). If the ' +
      'write should survive a rollback, make it in recorder.outside(() => …).',
  );

/** Creates the error for deferred deliveries whose transaction ended before the batch could insert them. */
export function notStoredError(
  deliveries: readonly { readonly eventId: string }[],
  cause: Error,
): TransactionRequiredError {
  const ids = [...new Set(deliveries.map(({ eventId }) => eventId))];
  const events = ids.slice(0, 10).join(', ') + (ids.length > 10 ? ` and ${ids.length - 10} more` : '');
  return new TransactionRequiredError(
    `The deliveries with orderingKey, latestOnly or dedupeKey were not stored for these events: ${events}. If the transaction has ` +
      `committed, it did so without them. End it only after the callback of recorder.batch or recorder.transaction. ${cause.message}`,
    { cause },
  );
}
