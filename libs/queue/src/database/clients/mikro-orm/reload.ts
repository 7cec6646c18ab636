// Repairs MikroORM's entities after the savepoint of a failed call was rolled back; see `unit-of-work.ts`.
import { isDeepStrictEqual } from 'node:util';
import { propertyOf } from '../../../core/thrown/thrown';
import {
  changedColumns,
  type EntityState,
  type EntityStates,
  haveSameChanges,
  entityHelper,
  isNew,
  isSameList,
  entityMetadata,
  snapshotEntities,
  without,
} from './entity-state';
import type { Collection, Columns, Entity, EntityManager, Meta } from './members';

/** An entity that a failed call has loaded, written or deleted. */
interface StaleEntity {
  readonly entity: Entity;
  /** The entity's state when the savepoint began. Undefined if the call has loaded or created the entity. */
  readonly before: EntityState | undefined;
  /** The state in which the call has left the entity. */
  readonly now: EntityState;
  /** False if the call has only read. */
  readonly mayHaveWritten: boolean;
  /** A fresh copy of the entity from another `EntityManager`, if its row exists. */
  copy?: Entity | undefined;
  /** The properties that the copy lacks, because the role may not read them. */
  unreadable?: readonly string[];
}

/** An entity to reload whose row still exists after the rollback. */
type ExistingEntity = StaleEntity & { readonly copy: Entity };

/**
 * The error for an entity that changed while its row was being read, because the caller didn't await the failed call.
 * That change must not be overwritten.
 */
export class ConcurrentChangeError extends Error {}

/** Returns an entity's primary key as a string. */
const serializedKey = (entity: object): string => entityHelper(entity).getSerializedPrimaryKey();
/** The options for reading rows again: without filters or the cache, and without flushing the caller's changes. */
const reloadOptions = { filters: false, flushMode: 'commit', cache: false };

/**
 * Makes the entities agree with their rows after a rollback to a savepoint. Otherwise, MikroORM would skip a later
 * write of the same values. `em.refresh` would also discard the caller's unflushed changes, so the rows are read
 * through a fork.
 *
 * @param mayHaveWritten false if the failed call has only read
 * @returns whether there was anything to read
 * @throws ConcurrentChangeError
 */
export async function reloadEntities(
  em: EntityManager,
  before: EntityStates,
  now: EntityStates,
  mayHaveWritten: boolean,
): Promise<boolean> {
  const deleted = [...before].filter(([entity, { stored }]) => stored && isNew(entity)).map(([entity]) => entity);
  const staleEntities: StaleEntity[] = [...new Map([...now, ...snapshotEntities(em, deleted)])]
    .map(([entity, state]) => ({ entity, before: before.get(entity), now: state, mayHaveWritten }))
    .filter(mayBeStale);
  if (staleEntities.length === 0) return false;
  const fork = em.fork({ flushMode: 'commit' });
  fork.setTransactionContext(em.getTransactionContext());
  const unread = snapshotEntities(
    em,
    staleEntities.map(({ entity }) => entity),
  );
  for (const group of groupByTable(staleEntities)) await readCopies(fork, group);
  requireUnchanged(em, unread);

  const existing = staleEntities.filter((stale): stale is ExistingEntity => stale.copy !== undefined);
  detachEntities(
    em,
    staleEntities.filter(({ copy }) => !copy).map(({ entity }) => entity),
  );
  for (const { entity } of existing) em.getUnitOfWork().register(entity);
  for (const stale of existing) restoreColumns(em, stale);
  for (const stale of existing) {
    for (const name of changedCollections(stale)) await restoreCollection(em, stale, name);
  }
  return true;
}

/** Makes entities without a row new again, so that they are only inserted if the application persists them again. */
export function detachEntities(em: EntityManager, entities: readonly Entity[]): void {
  const unit = em.getUnitOfWork();
  // `unsetIdentity` cuts the relations from entities in the map. Those among the forgotten ones must stay.
  for (const entity of entities) unit.getIdentityMap().delete(entity);
  for (const entity of entities) {
    unit.unsetIdentity(entity);
    for (const { name, kind } of entityMetadata(entity).relations) {
      if (kind !== 'm:n' || !entity[name]) continue;
      entity[name].getSnapshot()?.splice(0);
      entity[name].setDirty();
    }
  }
}

/** Throws if an entity has changed since the snapshots in `earlier` were taken. */
function requireUnchanged(em: EntityManager, earlier: EntityStates): void {
  const now = snapshotEntities(em, earlier.keys());
  const hasSameColumns = [...earlier].every(([entity, { columns }]) =>
    isDeepStrictEqual(columns, now.get(entity)?.columns),
  );
  if (!hasSameColumns || !haveSameChanges(earlier, now)) throw new ConcurrentChangeError();
}

/** Whether the failed call may have loaded, written or deleted an entity, so that its row must be read again. */
function mayBeStale(stale: StaleEntity): boolean {
  const { entity, before, now } = stale;
  if (!now.stored) return before?.stored !== undefined;
  if (changedCollections(stale).length > 0) return true;
  if (before) {
    return !isDeepStrictEqual([before.stored, before.columns, before.version], [now.stored, now.columns, now.version]);
  }
  return (
    entityHelper(entity).isInitialized() || Object.keys(now.columns).length > entityMetadata(entity).primaryKeys.length
  );
}

/** Returns the names of an entity's collections that the failed call has loaded, or changed and flushed. */
function changedCollections({ before, now }: StaleEntity): string[] {
  const changed = Object.entries(now.collections).filter(([name, { items, isLoaded }]) => {
    const earlier = before?.collections[name];
    // The caller's unflushed changes are still there, so the call has flushed nothing.
    if (earlier?.isUnflushed) return false;
    return !isSameList(earlier?.items, items) || (isLoaded && !earlier?.isLoaded);
  });
  return changed.map(([name]) => name);
}

/** The entities to reload that have the same schema and class, so that one query reads them. */
type TableGroup = [StaleEntity, ...StaleEntity[]];

/** Groups the entities to reload by their schema and class. */
function groupByTable(staleEntities: readonly StaleEntity[]): Iterable<TableGroup> {
  const groups = new Map<string, TableGroup>();
  for (const stale of staleEntities) {
    const table = `${entityHelper(stale.entity).getSchema()} ${entityMetadata(stale.entity)['_id']}`;
    const group = groups.get(table);
    if (group) group.push(stale);
    else groups.set(table, [stale]);
  }
  return groups.values();
}

/** Reads the rows and changed collections of one table's entities through `fork`, and sets each one's `copy`. */
async function readCopies(fork: EntityManager, group: TableGroup): Promise<void> {
  const meta = entityMetadata(group[0].entity);
  const schema = entityHelper(group[0].entity).getSchema();
  const unreadable = await findUnreadableProperties(fork, meta, schema);
  // Without the right to read the key, the call can only have inserted them.
  if (unreadable.some((name) => meta.primaryKeys.includes(name)) && !group.some(({ before }) => before?.stored)) return;
  const populate: string[] = meta.props
    .filter(({ name, lazy }) => lazy && !unreadable.includes(name) && group.some(({ now }) => name in now.columns))
    .map(({ name }) => name);
  const keys = group.map(({ entity }) => entityHelper(entity).getPrimaryKey());
  const copies: object[] = await fork.find(meta.class, keys, {
    ...reloadOptions,
    schema,
    populate,
    ...(unreadable.length > 0 && { exclude: unreadable }),
  });
  const byKey = new Map(copies.map((copy) => [serializedKey(copy), copy]));
  for (const stale of group) Object.assign(stale, { copy: byKey.get(serializedKey(stale.entity)), unreadable });
  for (const name of new Set(group.flatMap(changedCollections))) {
    const owners = group.filter(
      (owner) => owner.copy && owner.now.collections[name]?.isLoaded && changedCollections(owner).includes(name),
    );
    const copiesWith = (isKnown: boolean): Entity[] =>
      owners.filter((owner) => isSelectionKnown(owner, name) === isKnown).flatMap(({ copy }) => (copy ? [copy] : []));
    await fork.populate(copiesWith(true), [name], { schema, filters: false });
    await fork.populate(copiesWith(false), [name], { schema }).catch((error: unknown) => {
      // An error without a code is that of a filter whose argument only the failed call knew. The copies then lack the
      // collection.
      if (propertyOf(error, 'code') !== undefined) throw error;
    });
  }
}

/**
 * Whether the items that the application has selected are still known, whichever conditions and filters it used.
 * Otherwise the failed call has loaded the collection and may have removed some.
 */
const isSelectionKnown = ({ entity, before, mayHaveWritten }: StaleEntity, name: string): boolean =>
  !mayHaveWritten || before?.collections[name]?.isLoaded === true || entity[name].isPartial?.() === true;

/**
 * Returns the properties with a column that the role may not read; embeddables count as a whole. A refused SELECT would
 * abort the caller's transaction.
 */
async function findUnreadableProperties(
  fork: EntityManager,
  meta: Meta,
  schema: string | undefined,
): Promise<string[]> {
  const rows = await fork.execute<{ attname: string }>(
    `SELECT attname FROM pg_attribute
      WHERE attrelid = to_regclass(concat_ws('.', quote_ident(?), quote_ident(?))) AND attnum > 0
        AND NOT has_column_privilege(attrelid, attnum, 'SELECT')`,
    [fork.getDriver().getSchemaName(meta, { schema: schema ?? fork.schema }) ?? null, meta.tableName],
  );
  const roots: string[] = meta.props
    .filter(({ fieldNames }) => rows.some(({ attname }) => fieldNames?.includes(attname)))
    .map(({ name }) => rootProperty(meta, name));
  return Object.keys(meta.properties).filter((name) => roots.includes(rootProperty(meta, name)));
}

/** Resets an entity's columns to those of its row, but keeps the caller's unflushed changes. */
function restoreColumns(em: EntityManager, { entity, before, now, copy, unreadable = [] }: ExistingEntity): void {
  const meta = entityMetadata(entity);
  const helper = entityHelper(entity);
  const comparator = em.getComparator();
  const row: Columns = comparator.prepareEntity(copy);
  const columns = Object.keys({ ...before?.columns, ...now.columns }).filter(
    (name) => !(now.stored && name in now.changed),
  );
  const unread = columns.filter((name) => unreadable.includes(name));
  const stored = Object.fromEntries(
    columns.map((name) => [name, unread.includes(name) ? before?.stored?.[name] : (row[name] ?? null)]),
  );
  const hydrate = (data: Columns, isFromDatabase: boolean): void =>
    em
      .getHydrator()
      .hydrate(entity, meta, data, em.getEntityFactory(), 'full', false, isFromDatabase, helper.getSchema());
  for (const column of Object.keys(changedColumns(em, entity, comparator.prepareEntity(entity), stored))) {
    const { name, kind, ref } = meta.properties[rootProperty(meta, column)]!;
    if (unread.includes(column)) continue;
    if (kind === 'embedded') entity[name] = copy[name];
    else if (kind === 'scalar') hydrate({ [name]: (ref ? copy[name]?.unwrap() : copy[name]) ?? null }, false);
    else hydrate({ [name]: stored[name] }, true);
  }
  // What can't be read gets its earlier value, or counts as not loaded.
  for (const name of unread) if (stored[name] === undefined) entity[rootProperty(meta, name)] = undefined;
  if (unread.length > 0) hydrate(Object.fromEntries(unread.map((name) => [name, stored[name]])), true);
  // The caller has based its work on the earlier version, so an optimistic lock must compare that one.
  if (now.version !== undefined) {
    hydrate({ [meta.versionProperty]: before?.version ?? copy[meta.versionProperty] }, false);
  }
  helper['__originalEntityData'] = { ...now.stored, ...stored };
}

/** Returns the top-level property that holds a column, which for an embedded column is its embeddable. */
function rootProperty(meta: Meta, name: string): string {
  const parent: string | undefined = meta.properties[name]?.embedded?.[0];
  return parent === undefined ? name : rootProperty(meta, parent);
}

/** Resets one of an entity's collections to the items that the database has after the rollback. */
async function restoreCollection(em: EntityManager, stale: ExistingEntity, name: string): Promise<void> {
  const { entity, before, now, copy } = stale;
  const collection: Collection = entity[name];
  const earlier = before?.collections[name];
  const later = now.collections[name]!;
  if (!later.isLoaded) {
    for (const item of without(later.items, earlier?.items)) collection.removeWithoutPropagation(item);
    collection.takeSnapshot();
    return;
  }
  if (!copy[name].isInitialized()) {
    // The collection becomes unloaded, as it was before the call.
    collection.constructor.create(entity, name, undefined, false);
    return;
  }
  // Keeps the selection and the order with which the application has loaded them.
  const known = earlier?.isLoaded ? earlier.items : later.items;
  const selected = isSelectionKnown(stale, name) ? new Set(known.map(serializedKey)) : undefined;
  const items: object[] = [];
  for (const itemCopy of copy[name].getItems()) {
    if (selected && !selected.has(serializedKey(itemCopy))) continue;
    const type = entityMetadata(itemCopy).class;
    const key = entityHelper(itemCopy).getPrimaryKey();
    const schema = entityHelper(itemCopy).getSchema();
    const item = em.getReference(type, key, { schema });
    if (!entityHelper(item).isInitialized()) await em.findOne(type, key, { ...reloadOptions, schema });
    items.push(item);
  }
  const remaining = without(known, without(known, items));
  const added = selected ? [] : without(items, known);
  const ordered = [...remaining, ...added];
  if (!isSameList(ordered, later.items)) collection.hydrate(ordered, false, collection.isPartial?.() ?? false);
}
