import { setImmediate as nextTurn } from 'node:timers/promises';
import { AdoptedTransaction } from './adopted-transaction';
import { countAwaitingLevels } from './awaiting-callers';
import type { NamedCall } from './call-sites';
import { ownLockError } from './refusals';

/**
 * Rejects if a write would wait for its own caller.
 *
 * @param connection the one on which the call writes; undefined if it commits by itself
 */
export type LockCheck = (connection: object | undefined) => Promise<void>;

/**
 * Runs a call that locks `key` at once. If an adopted transaction around it has that lock, `work` gets a check, because
 * PostgreSQL would see no deadlock. A call that this transaction doesn't await passes, and waits for its end.
 */
export async function withLockCheck<T>(
  call: NamedCall,
  source: object,
  key: string,
  work: (check?: LockCheck) => Promise<T>,
): Promise<T> {
  const lock = AdoptedTransaction.findLock(source, key);
  if (!lock) return await work();
  let report!: (isAwaited: boolean) => void;
  const isAwaited = new Promise<boolean>((resolve) => (report = resolve));
  // The call has to enter its transaction in this tick, but the call stack leads to the callers only from here.
  const result = work(async (connection) => {
    if (connection !== lock.connection && (await isAwaited)) throw ownLockError(call);
  });
  result.catch(() => undefined);
  await nextTurn();
  report(countAwaitingLevels() >= lock.levels);
  return await result;
}
