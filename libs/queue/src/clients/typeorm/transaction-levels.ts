import type { EntitySubscriberInterface, QueryRunner } from 'typeorm';
import { controlsIn, type TransactionControl } from '../../database/transaction-control';

/** An open transaction, or a savepoint in it. */
export interface Level {
  readonly savepoint: string;
}

/** A running call, for example of `record`. */
interface Call {
  readonly level: Level;
  /** It has already run statements. If a savepoint were opened now, the remaining ones would run inside it. */
  readonly hasBegun: boolean;
}

/** State of a connection. */
export interface ConnectionState {
  /** The transaction and its savepoints, innermost last, as PostgreSQL has confirmed them. */
  levels: Level[];
  /** Number of statements such as BEGIN, COMMIT and SAVEPOINT that PostgreSQL has not answered yet. */
  underWay: number;
  /** The running calls, with promises that resolve when they have succeeded or failed. */
  readonly calls: Map<Call, Promise<unknown>>;
  /** Runs before each COMMIT, which isn't sent if this rejects. */
  beforeCommit?: (() => Promise<void>) | undefined;
}

/**
 * Tracks the transactions and savepoints of a DataSource, however they are opened and ended. TypeORM's own flags are
 * not enough: they still say "active" while a ROLLBACK is running, and don't cover savepoints.
 *
 * A commit waits for running calls in its transaction, so that a forgotten `await` loses nothing. A rollback doesn't
 * wait.
 */
export class TransactionLevels implements EntitySubscriberInterface {
  private readonly connections = new WeakMap<QueryRunner, ConnectionState>();

  /** Undefined if no transaction has begun on this connection since the subscriber was added. */
  stateOf(runner: QueryRunner): ConnectionState | undefined {
    return this.connections.get(runner);
  }

  beforeQuery({ queryRunner, query }: { queryRunner: QueryRunner; query: string }): Promise<void> | undefined {
    const controls = controlsIn(query);
    if (controls.length === 0) return undefined;
    let state = this.connections.get(queryRunner);
    if (!state) this.connections.set(queryRunner, (state = { levels: [], underWay: 0, calls: new Map() }));
    const beforeCommit = isCommit(state, controls) ? state.beforeCommit : undefined;
    const mustWait = beforeCommit !== undefined || callsInTheWay(state, controls).length > 0;
    if (mustWait) return waitThenControl(state, controls, beforeCommit);
    state.underWay += 1;
    return undefined;
  }

  afterQuery({ queryRunner, query, success }: { queryRunner: QueryRunner; query: string; success: boolean }): void {
    const controls = controlsIn(query);
    const state = this.connections.get(queryRunner);
    if (controls.length === 0 || !state) return;
    state.underWay = Math.max(0, state.underWay - 1);
    if (success) for (const control of controls) state.levels = levelsAfter(state.levels, control);
    // A failed COMMIT ends the transaction as well. A failed SAVEPOINT aborts it, and PostgreSQL refuses all further
    // statements.
    else if (controls.some(({ savepoint }) => savepoint === '')) state.levels = [];
  }
}

async function waitThenControl(
  state: ConnectionState,
  controls: TransactionControl[],
  beforeCommit?: () => Promise<void>,
): Promise<void> {
  // Other calls may begin while this one waits.
  do {
    for (let calls; (calls = callsInTheWay(state, controls)).length > 0;) await Promise.all(calls);
    await beforeCommit?.();
  } while (callsInTheWay(state, controls).length > 0);
  state.underWay += 1;
}

const isCommit = ({ levels }: ConnectionState, controls: readonly TransactionControl[]): boolean =>
  levels.length > 0 && controls.some(({ does }) => does === 'commit');

function callsInTheWay(
  { levels, calls }: ConnectionState,
  controls: readonly TransactionControl[],
): Promise<unknown>[] {
  const isInTheWay = ({ level, hasBegun }: Call): boolean =>
    controls.some(({ does, savepoint }) => {
      if (does === 'savepoint') return hasBegun;
      if (does === 'commit') return levels.includes(level);
      return does === 'release' && levels.indexOf(level) >= placeOf(savepoint, levels);
    });
  return [...calls].flatMap(([call, ended]) => (isInTheWay(call) ? [ended] : []));
}

function levelsAfter(levels: Level[], { does, savepoint }: TransactionControl): Level[] {
  const outer = () => levels.slice(0, placeOf(savepoint, levels));
  switch (does) {
    case 'begin':
      return [{ savepoint }];
    case 'savepoint':
      return [...levels, { savepoint }];
    case 'release':
      return outer();
    case 'rollback to':
      // The savepoint stays open in PostgreSQL. TypeORM never rolls back to one of its savepoints again, so later
      // statements belong to the outer level.
      return /^typeorm_\d+$/.test(savepoint) ? outer() : [...outer(), { savepoint }];
    default:
      return [];
  }
}

/** Index of the innermost savepoint with that name, since PostgreSQL allows duplicates. */
function placeOf(savepoint: string, levels: readonly Level[]): number {
  const place = levels.findLastIndex((level) => level.savepoint === savepoint);
  return place < 0 ? levels.length : place;
}
