// MikroORM keeps changes in memory, where a savepoint doesn't undo them. After a failed call, this file reloads
// what the call has flushed, or fails the caller. It does so even if the caller overwrites the change, because it can't
// tell whether the new value was computed from the failed one.
//
// To tell these cases apart, the module takes a snapshot of each entity before a nested call. After 1,000 snapshots in
// one transaction, it turns the entities' properties into accessors, and takes snapshots only of the entities that are
// used, and of those that hold an embeddable or another instance of a class. Of the others, it only compares the dates,
// JSON values and collections, which can change in place.
import { EntityHistory } from './entity-history';
import { type EntityStates, haveSameChanges, entityHelper, snapshotEntities } from './entity-state';
import type { EntityManager } from './members';
import { ConcurrentChangeError, detachEntities, reloadEntities } from './reload';

/** The history of entity snapshots of each MikroORM transaction. */
const histories = new WeakMap<object, EntityHistory>();

/**
 * Takes a snapshot of the entities at a savepoint, so that they can be repaired after a rollback to it.
 *
 * A savepoint doesn't cover MikroORM's memory. The changes that a failed call left there would be written at the
 * commit, those of its caller would be lost if it has flushed them, and what it has flushed itself would still count as
 * stored.
 *
 * Only the last can be repaired. An unflushed change may also be one that the caller made while the call ran, so it is
 * never dropped.
 *
 * @param depth the savepoint's nesting depth, from 1
 * @returns a function to call after the rollback. It tells whether the caller can go on, and rejects if the rows can't
 *   be read
 */
export function markEntities(em: EntityManager, depth: number): (mayHaveWritten: boolean) => Promise<boolean> {
  const transaction = em.getTransactionContext()!;
  const history = histories.get(transaction) ?? new EntityHistory(em);
  histories.set(transaction, history);
  const marked = history.mark(depth);
  return async (mayHaveWritten) => {
    const before = marked();
    let now = snapshotEntities(em);
    const refused = refusedInserts(em, before, now);
    detachEntities(em, refused);
    if (refused.length > 0) now = snapshotEntities(em);
    if (!haveSameChanges(before, now)) return false;
    try {
      return !(await reloadEntities(em, before, now, mayHaveWritten)) || haveSameChanges(before, snapshotEntities(em));
    } catch (error) {
      if (error instanceof ConcurrentChangeError) return false;
      throw error;
    }
  };
}

/**
 * Returns the call's new entities that a failed flush has left behind. The flush has put them into the identity map, or
 * given them a placeholder for a key.
 */
function refusedInserts(em: EntityManager, before: EntityStates, now: EntityStates): object[] {
  const mapped = new Set<object>(em.getUnitOfWork().getIdentityMap());
  const wasFlushed = (entity: object): boolean =>
    mapped.has(entity) || entityHelper(entity)['__identifier'] !== undefined;
  return [...now]
    .filter(([entity, { isCascaded }]) => isCascaded && !before.has(entity) && wasFlushed(entity))
    .map(([entity]) => entity);
}
