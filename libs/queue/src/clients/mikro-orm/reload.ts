import { isDeepStrictEqual } from 'node:util';
import { propertyOf } from '../../process/thrown';
import {
  difference,
  type EntityState,
  type EntityStates,
  haveSameChanges,
  helperOf,
  isNew,
  isSameList,
  metaOf,
  statesOf,
  without,
} from './entity-state';
import type { Collection, Columns, Entity, EntityManager, Meta } from './members';

/** An entity that a failed call has loaded, written or deleted. */
interface Suspect {
  readonly entity: Entity;
  readonly before: EntityState | undefined;
  readonly now: EntityState;
  readonly mayHaveWritten: boolean;
  /** The same entity in another `EntityManager`, if its row exists. */
  copy?: Entity | undefined;
  /** The properties that the copy lacks, because the role may not read them. */
  unreadable?: readonly string[];
}

type Existing = Suspect & { readonly copy: Entity };

/**
 * A caller that doesn't await the failed call has changed an entity while its row was read. That change must not be
 * overwritten.
 */
export class ChangedMeanwhile extends Error {}

const keyOf = (entity: object): string => helperOf(entity).getSerializedPrimaryKey();
/** The caller's unflushed changes stay unflushed. */
const reading = { filters: false, flushMode: 'commit', cache: false };

/**
 * Makes the entities agree with their rows after a rollback to a savepoint. Otherwise, MikroORM would skip a later
 * write of the same values. `em.refresh` would also discard the caller's unflushed changes, so the rows are read
 * through a fork.
 *
 * @param mayHaveWritten false if the failed call has only read
 * @returns whether there was anything to read
 * @throws ChangedMeanwhile
 */
export async function reload(
  em: EntityManager,
  before: EntityStates,
  now: EntityStates,
  mayHaveWritten: boolean,
): Promise<boolean> {
  const deleted = [...before.keys()].filter((entity) => before.get(entity)!.stored && isNew(entity));
  const suspects: Suspect[] = [...new Map([...now, ...statesOf(em, deleted)])]
    .map(([entity, state]) => ({ entity, before: before.get(entity), now: state, mayHaveWritten }))
    .filter(isSuspect);
  if (suspects.length === 0) return false;
  const fork = em.fork({ flushMode: 'commit' });
  fork.setTransactionContext(em.getTransactionContext());
  const unread = statesOf(
    em,
    suspects.map(({ entity }) => entity),
  );
  for (const group of byTable(suspects)) await readCopies(fork, group);
  requireUnchanged(em, unread);

  const existing = suspects.filter((suspect): suspect is Existing => suspect.copy !== undefined);
  forget(
    em,
    suspects.filter(({ copy }) => !copy).map(({ entity }) => entity),
  );
  for (const { entity } of existing) em.getUnitOfWork().register(entity);
  for (const suspect of existing) restoreColumns(em, suspect);
  for (const suspect of existing) {
    for (const name of changedCollections(suspect)) await restoreCollection(em, suspect, name);
  }
  return true;
}

/** Makes entities without a row new again, so that they are inserted only if the application persists them once more. */
export function forget(em: EntityManager, entities: readonly Entity[]): void {
  const unit = em.getUnitOfWork();
  // `unsetIdentity` cuts the relations from entities in the map. Those among the forgotten ones must stay.
  for (const entity of entities) unit.getIdentityMap().delete(entity);
  for (const entity of entities) {
    unit.unsetIdentity(entity);
    for (const { name, kind } of metaOf(entity).relations) {
      if (kind !== 'm:n' || !entity[name]) continue;
      entity[name].getSnapshot()?.splice(0);
      entity[name].setDirty();
    }
  }
}

function requireUnchanged(em: EntityManager, earlier: EntityStates): void {
  const now = statesOf(em, earlier.keys());
  const hasSameColumns = [...earlier].every(([entity, { columns }]) =>
    isDeepStrictEqual(columns, now.get(entity)!.columns),
  );
  if (!hasSameColumns || !haveSameChanges(earlier, now)) throw new ChangedMeanwhile();
}

function isSuspect(suspect: Suspect): boolean {
  const { entity, before, now } = suspect;
  if (!now.stored) return before?.stored !== undefined;
  if (changedCollections(suspect).length > 0) return true;
  if (before) {
    return !isDeepStrictEqual([before.stored, before.columns, before.version], [now.stored, now.columns, now.version]);
  }
  return helperOf(entity).isInitialized() || Object.keys(now.columns).length > metaOf(entity).primaryKeys.length;
}

function changedCollections({ before, now }: Suspect): string[] {
  return Object.keys(now.collections).filter((name) => {
    const [earlier, { items, isLoaded }] = [before?.collections[name], now.collections[name]!];
    // The caller's unflushed changes are still there, so the call has flushed nothing.
    if (earlier?.isUnflushed) return false;
    return !isSameList(earlier?.items, items) || (isLoaded && !earlier?.isLoaded);
  });
}

function byTable(suspects: readonly Suspect[]): Iterable<Suspect[]> {
  const groups = new Map<string, Suspect[]>();
  for (const suspect of suspects) {
    const table = `${helperOf(suspect.entity).getSchema()} ${metaOf(suspect.entity)['_id']}`;
    if (!groups.get(table)?.push(suspect)) groups.set(table, [suspect]);
  }
  return groups.values();
}

async function readCopies(fork: EntityManager, group: readonly Suspect[]): Promise<void> {
  const [meta, schema] = [metaOf(group[0]!.entity), helperOf(group[0]!.entity).getSchema()];
  const unreadable = await unreadableOf(fork, meta, schema);
  // Without the right to read the key, the call can only have inserted them.
  if (unreadable.some((name) => meta.primaryKeys.includes(name)) && !group.some(({ before }) => before?.stored)) return;
  const populate: string[] = meta.props
    .filter(({ name, lazy }) => lazy && !unreadable.includes(name) && group.some(({ now }) => name in now.columns))
    .map(({ name }) => name);
  const keys = group.map(({ entity }) => helperOf(entity).getPrimaryKey());
  const copies: object[] = await fork.find(meta.class, keys, {
    ...reading,
    schema,
    populate,
    ...(unreadable.length > 0 && { exclude: unreadable }),
  });
  const byKey = new Map(copies.map((copy) => [keyOf(copy), copy]));
  for (const suspect of group) Object.assign(suspect, { copy: byKey.get(keyOf(suspect.entity)), unreadable });
  for (const name of new Set(group.flatMap(changedCollections))) {
    const owners = group.filter(
      (each) => each.copy && each.now.collections[name]?.isLoaded && changedCollections(each).includes(name),
    );
    const copiesWith = (isKnown: boolean): Entity[] =>
      owners.filter((each) => isSelectionKnown(each, name) === isKnown).map(({ copy }) => copy!);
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
const isSelectionKnown = ({ entity, before, mayHaveWritten }: Suspect, name: string): boolean =>
  !mayHaveWritten || before?.collections[name]?.isLoaded === true || entity[name].isPartial?.() === true;

/**
 * The properties with a column that the role may not read; embeddables count as a whole. A refused SELECT would abort
 * the caller's transaction.
 */
async function unreadableOf(fork: EntityManager, meta: Meta, schema: string | undefined): Promise<string[]> {
  const rows = await fork.execute<{ attname: string }>(
    `SELECT attname FROM pg_attribute
      WHERE attrelid = to_regclass(concat_ws('.', quote_ident(?), quote_ident(?))) AND attnum > 0
        AND NOT has_column_privilege(attrelid, attnum, 'SELECT')`,
    [fork.getDriver().getSchemaName(meta, { schema: schema ?? fork.schema }) ?? null, meta.tableName],
  );
  const roots: string[] = meta.props
    .filter(({ fieldNames }) => rows.some(({ attname }) => fieldNames?.includes(attname)))
    .map(({ name }) => rootOf(meta, name));
  return Object.keys(meta.properties).filter((name) => roots.includes(rootOf(meta, name)));
}

function restoreColumns(em: EntityManager, { entity, before, now, copy, unreadable = [] }: Existing): void {
  const [meta, helper, comparator] = [metaOf(entity), helperOf(entity), em.getComparator()];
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
  for (const column of Object.keys(difference(em, entity, comparator.prepareEntity(entity), stored))) {
    const { name, kind, ref } = meta.properties[rootOf(meta, column)]!;
    if (unread.includes(column)) continue;
    if (kind === 'embedded') entity[name] = copy[name];
    else if (kind === 'scalar') hydrate({ [name]: (ref ? copy[name]?.unwrap() : copy[name]) ?? null }, false);
    else hydrate({ [name]: stored[name] }, true);
  }
  // What can't be read gets its earlier value, or counts as not loaded.
  for (const name of unread) if (stored[name] === undefined) entity[rootOf(meta, name)] = undefined;
  if (unread.length > 0) hydrate(Object.fromEntries(unread.map((name) => [name, stored[name]])), true);
  // The caller has based its work on the earlier version, so an optimistic lock must compare that one.
  if (now.version !== undefined) {
    hydrate({ [meta.versionProperty]: before?.version ?? copy[meta.versionProperty] }, false);
  }
  helper['__originalEntityData'] = { ...now.stored, ...stored };
}

/** The entity's property that holds a column. */
function rootOf(meta: Meta, name: string): string {
  const parent: string | undefined = meta.properties[name]?.embedded?.[0];
  return parent === undefined ? name : rootOf(meta, parent);
}

async function restoreCollection(em: EntityManager, suspect: Existing, name: string): Promise<void> {
  const { entity, before, now, copy } = suspect;
  const [collection, earlier, later] = [entity[name] as Collection, before?.collections[name], now.collections[name]!];
  if (!later.isLoaded) {
    for (const item of without(later.items, earlier?.items)) collection.removeWithoutPropagation(item);
    collection.takeSnapshot();
    return;
  }
  // It becomes unloaded, as it was before the call.
  if (!copy[name].isInitialized()) return void collection.constructor.create(entity, name, undefined, false);
  // Keeps the selection and the order with which the application has loaded them.
  const known = earlier?.isLoaded ? earlier.items : later.items;
  const selected = isSelectionKnown(suspect, name) ? new Set(known.map(keyOf)) : undefined;
  const items: object[] = [];
  for (const each of copy[name].getItems()) {
    if (selected && !selected.has(keyOf(each))) continue;
    const [type, key, schema] = [metaOf(each).class, helperOf(each).getPrimaryKey(), helperOf(each).getSchema()];
    const own = em.getReference(type, key, { schema });
    if (!helperOf(own).isInitialized()) await em.findOne(type, key, { ...reading, schema });
    items.push(own);
  }
  const ordered = [...without(known, without(known, items)), ...(selected ? [] : without(items, known))];
  if (!isSameList(ordered, later.items)) collection.hydrate(ordered, false, collection.isPartial?.() ?? false);
}
