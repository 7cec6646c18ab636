import { EntityHistory } from './entity-history';
import { type EntityStates, haveSameChanges, helperOf, statesOf } from './entity-state';
import type { EntityManager } from './members';
import { ChangedMeanwhile, forget, reload } from './reload';

/** By transaction. */
const histories = new WeakMap<object, EntityHistory>();

/**
 * A savepoint doesn't cover MikroORM's memory. The changes that a failed call left there would be written at the
 * commit, those of its caller would be lost if it has flushed them, and what it has flushed itself would still count as
 * stored.
 *
 * Only the last can be repaired. An unflushed change may also be one that the caller made while the call ran, so it is
 * never dropped.
 *
 * @param depth of the savepoint, from 1
 * @returns a function to call after the rollback. It tells whether the caller can go on, and rejects if the rows can't
 *   be read
 */
export function markEntities(em: EntityManager, depth: number): (mayHaveWritten: boolean) => Promise<boolean> {
  const transaction = em.getTransactionContext()!;
  if (!histories.has(transaction)) histories.set(transaction, new EntityHistory(em));
  const marked = histories.get(transaction)!.mark(depth);
  return async (mayHaveWritten) => {
    const before = marked();
    let now = statesOf(em);
    const refused = refusedInserts(em, before, now);
    forget(em, refused);
    if (refused.length > 0) now = statesOf(em);
    if (!haveSameChanges(before, now)) return false;
    try {
      return !(await reload(em, before, now, mayHaveWritten)) || haveSameChanges(before, statesOf(em));
    } catch (error) {
      if (error instanceof ChangedMeanwhile) return false;
      throw error;
    }
  };
}

/**
 * The call's new entities that a failed flush has left behind. It has put them into the identity map, or given them a
 * placeholder for a key.
 */
function refusedInserts(em: EntityManager, before: EntityStates, now: EntityStates): object[] {
  const mapped = new Set<object>(em.getUnitOfWork().getIdentityMap());
  const wasFlushed = (entity: object): boolean => mapped.has(entity) || helperOf(entity)['__identifier'] !== undefined;
  return [...now.keys()].filter((entity) => now.get(entity)!.isCascaded && !before.has(entity) && wasFlushed(entity));
}
