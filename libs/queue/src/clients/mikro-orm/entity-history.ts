import { type EntityState, type EntityStates, hasChanges, statesOf } from './entity-state';
import { EntityUses } from './entity-uses';
import type { EntityManager } from './members';
import { type HasChanged, unseenChanges } from './unseen-changes';

/** Most transactions take fewer snapshots than this, and their entities are never wrapped. */
const snapshotsBeforeWatching = 1_000;

/** The entities of one transaction, as they were when each of its open savepoints began. */
export class EntityHistory {
  private readonly latest: EntityStates = new Map();
  /** For each open savepoint, outermost first: the states that later savepoints have replaced in `latest`. */
  private readonly replaced: Map<object, EntityState | undefined>[] = [];
  private readonly unseen = new Map<object, HasChanged>();
  private snapshots = 0;
  private uses: EntityUses | undefined;

  constructor(private readonly em: EntityManager) {}

  /**
   * @param depth of the savepoint that begins, from 1
   * @returns a function that returns the states of this moment, for as long as the savepoint is open
   */
  mark(depth: number): () => EntityStates {
    this.replaced.splice(depth - 1);
    this.update();
    const replaced = new Map<object, EntityState | undefined>();
    this.replaced.push(replaced);
    return () => {
      const states = new Map(this.latest);
      for (const [entity, state] of replaced) put(states, entity, state);
      return states;
    };
  }

  private update(): void {
    const used = this.used();
    const states = statesOf(this.em, used);
    if (!used) this.unseen.clear();
    if (!used) for (const entity of this.latest.keys()) if (!states.has(entity)) this.replace(entity, undefined);
    if (this.snapshots >= snapshotsBeforeWatching) this.uses ??= new EntityUses(this.em.getUnitOfWork());
    this.snapshots += states.size;
    for (const [entity, state] of states) {
      this.replace(entity, state);
      if (!this.uses) continue;
      this.uses.watch(entity);
      this.unseen.set(entity, unseenChanges(this.em, entity, state));
    }
    this.uses?.reset();
  }

  /** The entities that may have changed since the last update; undefined for all. */
  private used(): Set<object> | undefined {
    if (!this.uses || this.uses.hasCleared) return undefined;
    // A copy, because the checks read entities too.
    const entities = new Set(this.uses.entities);
    for (const [entity, hasChanged] of this.unseen) if (hasChanged()) entities.add(entity);
    if (this.uses.hasFlushed) {
      for (const [entity, state] of this.latest) if (!state.isCascaded && hasChanges(state)) entities.add(entity);
    }
    return entities;
  }

  private replace(entity: object, state: EntityState | undefined): void {
    for (const each of this.replaced) if (!each.has(entity)) each.set(entity, this.latest.get(entity));
    put(this.latest, entity, state);
  }
}

function put(states: EntityStates, entity: object, state: EntityState | undefined): void {
  if (state) states.set(entity, state);
  else states.delete(entity);
}
