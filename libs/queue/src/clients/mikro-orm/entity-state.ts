import { isDeepStrictEqual } from 'node:util';
import type { Collection, Columns, Entity, EntityManager, Helper, Meta, UnitOfWork } from './members';

export interface CollectionState {
  readonly items: readonly object[];
  readonly isLoaded: boolean;
  /**
   * What the next flush would write to a pivot table. Both sides of a relation use the same words, because either can
   * write it.
   */
  readonly links: readonly string[];
  readonly isUnflushed: boolean;
}

/** An entity at one moment. */
export interface EntityState {
  readonly columns: Columns;
  /** What MikroORM takes for the entity's row. A new entity has none. */
  readonly stored: Columns | undefined;
  /** Of an optimistic lock. It is not among the columns. */
  readonly version: unknown;
  readonly collections: Readonly<Record<string, CollectionState>>;
  /** The columns that the next flush would write. */
  readonly changed: Columns;
  /** Whether it would insert or delete the entity, and the new entities of each relation, after its name. */
  readonly pending: readonly (string | object)[];
  /** It is new, and will only be inserted if another entity refers to it. */
  readonly isCascaded: boolean;
}

export type EntityStates = Map<object, EntityState>;

export const helperOf = (entity: Entity): Helper => entity['__helper'];
export const metaOf = (entity: object): Meta => helperOf(entity)['__meta'];
const storedOf = (entity: object): Columns | undefined => helperOf(entity)['__originalEntityData'];
export const isNew = (entity: object): boolean => !storedOf(entity) && helperOf(entity).isInitialized();

export const isSameList = (a: readonly unknown[] = [], b: readonly unknown[] = []): boolean =>
  a.length === b.length && a.every((each, index) => each === b[index]);

const linksOf = (states: Iterable<EntityState>): Set<string> =>
  new Set([...states].flatMap(({ collections }) => Object.values(collections).flatMap(({ links }) => links)));

export const hasChanges = ({ changed, pending, collections }: EntityState): boolean =>
  pending.length > 0 ||
  Object.keys(changed).length > 0 ||
  Object.values(collections).some(({ isUnflushed }) => isUnflushed);

/** Whether a flush would write the same at both moments. */
export function haveSameChanges(before: EntityStates, now: EntityStates): boolean {
  // Whether a cascaded entity is still to be inserted shows in the entities that refer to it.
  const earlier = new Map([...before].filter(([entity, { isCascaded }]) => !isCascaded || now.get(entity)?.isCascaded));
  const isSame = (a?: EntityState, b?: EntityState): boolean =>
    isDeepStrictEqual(a?.changed ?? {}, b?.changed ?? {}) && isSameList(a?.pending, b?.pending);
  return (
    [...new Set([...earlier.keys(), ...now.keys()])].every((entity) => isSame(earlier.get(entity), now.get(entity))) &&
    isDeepStrictEqual(linksOf(earlier.values()), linksOf(now.values()))
  );
}

export function without(items: readonly object[], others: readonly object[] = []): object[] {
  const excluded = new Set(others);
  return items.filter((item) => !excluded.has(item));
}

/** The columns of `to` that differ. */
export function difference(em: EntityManager, entity: object, from: Columns, to: Columns): Columns {
  const all: Columns = em.getComparator().diffEntities(entity.constructor, from, to);
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
}

/** The states of `entities`, by default of all, and of the new entities that they refer to. */
export function statesOf(em: EntityManager, entities: Iterable<object> = entitiesOf(em.getUnitOfWork())): EntityStates {
  const states: EntityStates = new Map();
  const found = new Set(entities);
  for (const entity of found) {
    const state = stateOf(em, entity);
    states.set(entity, state);
    for (const each of state.pending) if (typeof each === 'object' && isNew(each)) found.add(each);
  }
  return states;
}

function entitiesOf(unit: UnitOfWork): object[] {
  return [...unit.getIdentityMap(), ...unit.getPersistStack(), ...unit.getRemoveStack()];
}

function stateOf(em: EntityManager, entity: Entity): EntityState {
  const [unit, meta] = [em.getUnitOfWork(), metaOf(entity)];
  const isCascaded = (each: object): boolean => isNew(each) && !unit.getPersistStack().has(each);
  const columns: Columns = em.getComparator().prepareEntity(entity);
  const stored = isNew(entity) ? undefined : { ...storedOf(entity) };
  const changed = difference(em, entity, stored ?? {}, columns);
  // A reference may have no stored data, not even its key.
  if (!helperOf(entity).isInitialized()) for (const key of meta.primaryKeys) delete changed[key];

  const collections: Record<string, CollectionState> = {};
  let pending: (string | object)[] = stored ? [] : ['insert'];
  if (unit.getRemoveStack().has(entity) || unit.getOrphanRemoveStack().has(entity)) pending.push('delete');
  for (const { name, kind } of meta.relations) {
    const value = entity[name];
    if (!value || kind === 'embedded') continue;
    if (value.getItems) collections[name] = collectionStateOf(value);
    const target: object | undefined = collections[name] ? undefined : helperOf(value)?.entity;
    const inserted = collections[name]?.items.filter(isCascaded) ?? (target && isNew(target) ? [target] : []);
    if (inserted.length > 0) pending = [...pending, name, ...inserted];
  }
  const version: unknown = entity[meta.versionProperty];
  return { columns, stored, version, collections, changed, pending, isCascaded: isCascaded(entity) };
}

function collectionStateOf(collection: Collection): CollectionState {
  const items: object[] = collection.getItems(false);
  const links = collection.isDirty() ? linksToWrite(collection, items) : [];
  return { items, links, isLoaded: collection.isInitialized(), isUnflushed: links.length > 0 || items.some(isNew) };
}

/** The other changes of a one-to-many collection show in the columns of its items. */
function linksToWrite(collection: Collection, items: readonly object[]): string[] {
  const { name, kind, mappedBy, fixedOrder } = collection.property;
  const [own, stored]: [number, object[] | undefined] = [numberOf(collection.owner), collection.getSnapshot()];
  if (!stored || (fixedOrder && !mappedBy && !isSameList(items, stored))) {
    return [`${own}.${name} = ${items.map(numberOf).join()}`];
  }
  if (kind !== 'm:n') return [];
  const link = (sign: string, item: object): string =>
    mappedBy ? `${numberOf(item)}.${mappedBy} ${sign} ${own}` : `${own}.${name} ${sign} ${numberOf(item)}`;
  return [
    ...without(items, stored).map((item) => link('+', item)),
    ...without(stored, items).map((item) => link('-', item)),
  ];
}

const numbers = new WeakMap<object, number>();
let lastNumber = 0;

/** Identifies an entity, even before it has a key. */
function numberOf(entity: object): number {
  if (!numbers.has(entity)) numbers.set(entity, (lastNumber += 1));
  return numbers.get(entity)!;
}
