// A call such as `emit` can begin after the callback around it has ended, for example in an item of a `Promise.all`
// whose other item has thrown. It then waits for the outcome of that callback's savepoint or transaction, and shares it.
import { withTimeout } from '../../../../utils/src';
import type { ApplicationPool, Fate } from '../clients/application-pool';
import type { AdoptedTransaction } from './adopted-transaction';
import { longWaitMs, type MisuseWarnings } from './misuse-warnings';
import { callSite } from './call-sites';
import { commitOverdueError } from './refusals';
import type { Scope } from './scope';

/** What a late call does, depending on what becomes of the savepoints and the transaction around it. */
export interface LateWays<Level, T> {
  /** Runs in the innermost one whose callback is still running, once those inside it have been released. */
  readonly open: (level: Level) => Promise<T>;
  readonly committed: () => Promise<T>;
  readonly rolledBack: () => T;
}

/** Follows a call outwards from the scope in which it began. A scope that was rolled back stays so for ever. */
export async function followScopes<T>(
  innermost: Scope,
  warnings: MisuseWarnings,
  ways: LateWays<Scope, T>,
): Promise<T> {
  let scope: Scope | undefined = innermost;
  while (scope && scope.statements.state !== 'committed' && !innermost.isRolledBack) {
    if (scope.isOpen) return await ways.open(scope);
    await scope.kept.finally(warnings.watchWaitForLock(callSite()));
    scope = scope.parent;
  }
  return innermost.isRolledBack ? ways.rolledBack() : await ways.committed();
}

/**
 * Follows a call outwards from the adopted transaction or savepoint in which it began.
 *
 * @throws TransactionRequiredError if the commit waits for the call
 */
export async function followAdopted<T>(
  innermost: AdoptedTransaction,
  pool: ApplicationPool | undefined,
  ways: LateWays<AdoptedTransaction, T>,
): Promise<T> {
  for (let level: AdoptedTransaction | undefined = innermost; level; level = level.parent) {
    if (level.isOpen) return await ways.open(level);
    if (!level.isCall && (await waitForFate(level, pool)) === 'rolled back') return ways.rolledBack();
  }
  return await ways.committed();
}

/**
 * Waits until a level has been kept or undone. A subscriber of the client may await the call. So this doesn't wait for
 * those that run after the commit, and gives up if one that runs before it takes too long.
 */
async function waitForFate(level: AdoptedTransaction, pool: ApplicationPool | undefined): Promise<Fate> {
  const followed = pool?.followed(level.tx);
  const reported = level.waitForEnd();
  // PostgreSQL's answer also shows a COMMIT that has become a rollback, which the client doesn't report.
  const answered = level.parent ? undefined : followed?.waitForTransactionEnd().then((fate) => fate ?? reported);
  const fate = answered ? Promise.race([answered, reported]) : reported;
  while (level.state !== 'rolling back') {
    const wasCommitting = level.state === 'committing';
    const known = await withTimeout(longWaitMs, fate);
    if (known) return known;
    if (wasCommitting && !followed?.isChangingLevel) throw commitOverdueError(longWaitMs);
  }
  return 'rolled back';
}
