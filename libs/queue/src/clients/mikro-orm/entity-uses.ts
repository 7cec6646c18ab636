import type { UnitOfWork } from './members';

/** An entity or a unit of work can outlive its transaction. It is wrapped once, and reports to its latest watcher. */
const watchers = new WeakMap<object, EntityUses>();
const ownGetters = new WeakSet<object>();

/**
 * Collects the entities that may have changed, because MikroORM only finds changes by comparing all of them. It misses
 * a new property, and a change inside an object that was read from the entity before the last {@link reset};
 * `unseenChanges` finds those.
 */
export class EntityUses {
  readonly entities = new Set<object>();
  hasFlushed = false;
  hasCleared = false;
  /** A flush reads and persists every entity. */
  private isComparing = false;
  private attached = new WeakSet<object>();

  constructor(unit: UnitOfWork) {
    if (!watchers.has(unit)) EntityUses.wrapUnit(unit);
    watchers.set(unit, this);
  }

  reset(): void {
    this.entities.clear();
    this.hasFlushed = this.hasCleared = false;
  }

  /** Turns its properties into accessors, as MikroORM does with some of them. */
  watch(entity: object): void {
    watchers.set(entity, this);
    this.attached.add(entity);
    for (const name of Object.keys(entity)) EntityUses.wrapProperty(entity, name);
  }

  private add(entity: object | undefined): void {
    if (entity && !this.isComparing) this.entities.add(entity);
  }

  private static wrapUnit(unit: UnitOfWork): void {
    function around(
      target: any,
      name: string,
      run: (uses: EntityUses, call: () => unknown, entity?: object) => unknown,
    ): void {
      const method = target[name].bind(target);
      target[name] = (...given: object[]): unknown => run(watchers.get(unit)!, () => method(...given), given[0]);
    }
    const note = (uses: EntityUses, call: () => unknown, entity?: object): unknown => (uses.add(entity), call());
    around(unit.getIdentityMap(), 'store', note);
    for (const name of ['persist', 'remove', 'unsetIdentity', 'scheduleOrphanRemoval', 'cancelOrphanRemoval']) {
      around(unit, name, note);
    }
    around(unit, 'clear', (uses, call) => {
      uses.hasCleared = true;
      uses.attached = new WeakSet();
      return call();
    });
    around(unit, 'computeChangeSets', (uses, call) => {
      uses.hasFlushed = uses.isComparing = true;
      try {
        return call();
      } finally {
        uses.isComparing = false;
      }
    });
  }

  private static wrapProperty(entity: object, name: string): void {
    const own: TypedPropertyDescriptor<unknown> = Object.getOwnPropertyDescriptor(entity, name)!;
    if (!own.configurable || !(own.writable ?? own.set) || (own.get && ownGetters.has(own.get))) return;
    function note(): void {
      const uses = watchers.get(entity)!;
      if (uses.attached.has(entity)) uses.add(entity);
    }
    function get(): unknown {
      const value = own.get ? own.get.call(entity) : own.value;
      // The reader can change an object in place.
      if (typeof value === 'object' && value !== null) note();
      return value;
    }
    function set(value: unknown): void {
      note();
      if (own.set) own.set.call(entity, value);
      else own.value = value;
    }
    ownGetters.add(get);
    Object.defineProperty(entity, name, { get, set });
  }
}
