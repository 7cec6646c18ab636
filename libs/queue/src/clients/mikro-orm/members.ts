// The members of MikroORM that this folder uses, all of which versions 6 and 7 share. Its public API can neither tell
// what the next flush would write without changing anything, nor reload an entity without discarding the caller's
// unflushed changes. That is what the private ones are for.
import type { TransactionHandle } from '../adapter';

export type Columns = Record<string, unknown>;

/** Its properties are the application's, except the private `__helper`. */
export type Entity = Record<string, any>;

export interface EntityManager {
  readonly schema?: string;
  /** A transaction of Knex in version 6, and of Kysely in version 7. */
  getTransactionContext(): TransactionHandle | undefined;
  setTransactionContext(context: TransactionHandle | undefined): void;
  fork(options: object): EntityManager;
  find(type: object, keys: unknown[], options: object): Promise<Entity[]>;
  findOne(type: object, key: unknown, options: object): Promise<unknown>;
  populate(entities: Entity[], names: string[], options: object): Promise<unknown>;
  getReference(type: object, key: unknown, options: object): Entity;
  execute<Row>(text: string, values: unknown[]): Promise<Row[]>;
  getUnitOfWork(): UnitOfWork;
  getComparator(): {
    prepareEntity(entity: object): Columns;
    diffEntities(type: object, from: Columns, to: Columns): Columns;
  };
  getEntityFactory(): object;
  getHydrator(): { hydrate(entity: object, meta: Meta, data: Columns, ...options: unknown[]): void };
  getDriver(): { getSchemaName(meta: Meta, options: object): string | undefined };
}

/** `entity-uses.ts` also wraps the methods that change it. */
export interface UnitOfWork {
  getIdentityMap(): Iterable<object> & { delete(entity: object): void };
  getPersistStack(): ReadonlySet<object>;
  getRemoveStack(): ReadonlySet<object>;
  getOrphanRemoveStack(): ReadonlySet<object>;
  /** Marked as internal. */
  register(entity: object): void;
  unsetIdentity(entity: object): void;
}

/** Private: what `wrap(entity, true)` returns. */
export interface Helper {
  readonly entity: object;
  readonly __meta: Meta;
  /** What MikroORM takes for the entity's row. */
  __originalEntityData?: Columns | undefined;
  /** The placeholder for a key that a flush has given to a new entity. */
  readonly __identifier?: unknown;
  isInitialized(): boolean;
  getPrimaryKey(): unknown;
  getSerializedPrimaryKey(): string;
  getSchema(): string | undefined;
}

export interface Meta {
  /** Private. Names of classes need not be unique. */
  readonly _id: number;
  readonly class: object;
  readonly tableName: string;
  readonly primaryKeys: readonly string[];
  /** Undefined without an optimistic lock, although MikroORM's types don't say so. */
  readonly versionProperty: string;
  readonly properties: Readonly<Record<string, Property>>;
  readonly props: readonly Property[];
  readonly relations: readonly Property[];
}

export interface Property {
  readonly name: string;
  readonly kind: string;
  readonly fieldNames?: readonly string[];
  /** The property that holds its embeddable comes first. */
  readonly embedded?: readonly string[];
  readonly lazy?: boolean;
  readonly ref?: boolean;
  readonly persist?: boolean;
  readonly mappedBy?: string;
  readonly fixedOrder?: boolean;
}

export interface Collection {
  readonly owner: object;
  getItems(check?: boolean): object[];
  isInitialized(): boolean;
  isDirty(): boolean;
  /** Whether it was loaded with a condition. Older releases of version 6 can't tell. */
  isPartial?(): boolean;
  readonly constructor: { create(owner: object, name: string, items: undefined, isLoaded: boolean): Collection };
  // The rest is marked as internal.
  readonly property: Property;
  getSnapshot(): object[] | undefined;
  takeSnapshot(): void;
  hydrate(items: object[], propagates: boolean, isPartial: boolean): void;
  removeWithoutPropagation(item: object): void;
}
