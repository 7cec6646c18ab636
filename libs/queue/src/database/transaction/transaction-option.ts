import type { ClientTransaction } from '../clients/adapter';
import type { Isolation } from '../clients/application-pool';
import { DeliveriesOptionsError } from '../../core/errors';
import type { RunTransaction } from '../../core/options/queue-options';
import { beforeCommitMethod } from './commit-method';
import { askAdapters, clientOf } from '../clients/registry';
import { endedByCallbackError } from './refusals';

/**
 * Runs `work` in a transaction that the application's option `transaction` opens. The result is taken from `work`,
 * because not every client returns it.
 */
export async function runWithTransactionOption<T>(
  option: RunTransaction,
  work: (tx: unknown) => Promise<T>,
  isolation?: Isolation,
): Promise<T> {
  if (isolation !== undefined) {
    throw new DeliveriesOptionsError(
      `isolation can't be "${isolation}" here, because the option transaction of DeliveriesModule opens the transactions. Open this ` +
        'one with your database client, and use recorder.batch(tx, work) in it.',
    );
  }
  let done: { readonly result: T } | undefined;
  // Some clients, such as Knex, resolve as soon as the callback calls `tx.commit()` or `tx.rollback()`.
  let earlyResolvingClient: ClientTransaction | undefined;
  let committed: Promise<T> | undefined;
  await option(async (tx) => {
    committed = undefined;
    const client = askAdapters(tx, (adapter, candidate) => adapter.resolvesEarly?.(candidate))
      ? clientOf(tx)
      : undefined;
    earlyResolvingClient = client;
    const restore =
      client &&
      beforeCommitMethod(client.connection, async () => {
        // `commit()` also resolves if PostgreSQL answers the COMMIT of an aborted transaction with a rollback.
        await client.query(`SELECT '' AS intact`, []);
        committed = running;
      });
    const running = work(tx);
    try {
      done = { result: await running };
      return done.result;
    } finally {
      restore?.();
    }
  });
  if (done) return done.result;
  if (committed) return await committed;
  if (earlyResolvingClient?.hasEnded?.()) throw endedByCallbackError();
  throw new DeliveriesOptionsError(
    'DeliveriesModule: transaction must run the function that it is given and wait for the commit. Write, for example, ' +
      'transaction: (run) => prisma.$transaction(run).',
  );
}
