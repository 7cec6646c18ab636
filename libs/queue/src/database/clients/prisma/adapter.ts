import { isError, propertyOf } from '../../../core/thrown/thrown';
import { type ClientAdapter, hasMethod } from '../adapter';
import { resultRows } from '../reshaped-results';
import { waitingCopy, watchedPrisma } from './proxies';

/** The members of a Prisma client or transaction that the adapter uses. */
interface PrismaClient {
  $queryRawUnsafe(text: string, ...values: readonly unknown[]): Promise<unknown>;
  $executeRawUnsafe(text: string, ...values: readonly unknown[]): Promise<number>;
  $transaction(...args: unknown[]): Promise<unknown>;
  /** The method that connects, which only a root client has. */
  readonly $connect?: unknown;
  /** Private. No public member tells which client a transaction belongs to. */
  readonly _engine: unknown;
  /** Private. An extended client has the engine of the plain one, and only this tells them apart. */
  readonly _extensions: unknown;
  /** Private. It tells the kind of database without a statement. */
  readonly _activeProvider: unknown;
}

/** Prisma's code for an error of its transaction API, such as a statement in a transaction that has ended. */
const endedCode = 'P2028';
/** The running check of each transaction. Concurrent calls share it, or Prisma would batch their checks too. */
const runningChecks = new WeakMap<PrismaClient, Promise<unknown>>();

const isPrisma = (candidate: Partial<PrismaClient>): boolean => hasMethod(candidate, '$queryRawUnsafe');

const isOnPostgres = (candidate: Partial<PrismaClient>): boolean =>
  isPrisma(candidate) && String(candidate['_activeProvider']).startsWith('postgres');

/** The adapter that lets the module use Prisma's interactive transactions. */
export const prisma: ClientAdapter<PrismaClient> = {
  name: 'prisma',
  advice: { passed: 'PrismaClient', instead: 'the client that prisma.$transaction(async (tx) => …) passes to you' },
  errors: {
    ended: { code: endedCode, message: /transaction already/i },
    committed: { message: /executed on a committed transaction/ },
    rolledBack: { message: /executed on (a transaction that was rolled back|an expired transaction)/ },
    poolTimeout: {
      message:
        /Unable to start a transaction in the given time|Timed out fetching a new connection from the connection pool/,
    },
    hasSqlState: (error, state) =>
      isError(error) && typeof error.message === 'string' && error.message.includes(`\`${state}\``),
  },
  recognizes: isPrisma,
  open(tx, opening) {
    const isRootClient = hasMethod(tx, '$connect');
    if (isRootClient) return undefined;
    return {
      client: 'prisma',
      connection: tx,
      origin: tx['_engine'],
      // Prisma hides its connection, so the gate sees only the statements that go through the proxy.
      watch: (gate, handle) => ({ isComplete: false, handle: watchedPrisma(handle, gate) }),
      async query(text, values) {
        const result = await opening.watched.$queryRawUnsafe(text, ...values);
        if (result === undefined) await throwIfEnded(tx);
        return resultRows(result);
      },
      execute: (text, values) => opening.watched.$executeRawUnsafe(text, ...values),
      survivesTermination: true,
      waitingCopy,
    };
  },
  identityMarks: (candidate) => (isPrisma(candidate) ? [candidate['_engine'], candidate['_extensions']] : undefined),
  hostOptions(candidate, timeout) {
    if (!isOnPostgres(candidate)) return undefined;
    // By default, Prisma waits 2 s for a connection, and ends a transaction after 5 s. Those of the module have no such
    // limits.
    return { timeout, maxWait: timeout };
  },
};

/**
 * Throws Prisma's error if a transaction has ended. Prisma 7 batches the statements of one tick, rejects only the first
 * that fails, and resolves the later ones with undefined.
 */
async function throwIfEnded(tx: PrismaClient): Promise<void> {
  if (!runningChecks.has(tx)) runningChecks.set(tx, tx.$queryRawUnsafe(`SELECT '' AS intact`));
  try {
    await runningChecks.get(tx);
  } catch (error) {
    if (propertyOf(error, 'code') === endedCode) throw error;
  } finally {
    runningChecks.delete(tx);
  }
}
