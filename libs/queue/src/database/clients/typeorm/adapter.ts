import type { PoolClient } from 'pg';
import type { DataSource, EntityManager, QueryRunner } from 'typeorm';
import { type ClientAdapter, hasMethod } from '../adapter';
import { queryPg, watchPg } from '../pg';
import { delayMethod, type LateWork, type Wait } from '../waiting';
import { replaceMethod } from '../watch';

/** A TypeORM object that refers to its data source: a `QueryRunner` or an `EntityManager`. */
interface DataSourceChild {
  readonly dataSource?: object;
  /** The name of `dataSource` in version 0.3. */
  readonly connection?: object;
}

/** The part of `QueryRunner` that versions 0.3 and 1 have in common. */
export interface AnyQueryRunner extends DataSourceChild {
  readonly isTransactionActive: boolean;
  readonly isReleased: boolean;
  connect(): Promise<PoolClient>;
  /** Private. A commit ends only the innermost nested transaction, and no public member tells whether one is open. */
  transactionDepth?: number;
}

/** The members by which the adapter tells TypeORM's `QueryRunner`, `EntityManager` and `DataSource` apart. */
interface Handle extends DataSourceChild {
  readonly startTransaction?: unknown;
  readonly getRepository?: unknown;
  readonly queryRunner?: unknown;
}

/** The adapter that lets the module use TypeORM's transactions. */
export const typeorm: ClientAdapter<Handle> = {
  name: 'typeorm',
  advice: {
    passed: 'manager',
    instead:
      'the EntityManager that dataSource.transaction(async (tx) => …) or recorder.transaction(async (tx) => …) passes to you, or a ' +
      'QueryRunner after await startTransaction()',
  },
  errors: { ended: { name: /AlreadyReleasedError$/, message: /already released/i } },
  recognizes: (candidate) => queryRunnerOf(candidate) !== undefined || hasMethod(candidate, 'getRepository'),
  open(tx) {
    const runner = queryRunnerOf(tx);
    if (!runner || hasEnded(runner)) return undefined;
    return {
      client: 'typeorm',
      connection: runner,
      origin: dataSourceOf(runner),
      pgClient: () => runner.connect(),
      watch: async (gate) => watchPg(await runner.connect(), gate),
      refusesLate: true,
      hasEnded: () => hasEnded(runner),
      nesting() {
        const depthBefore = runner.transactionDepth;
        return () => {
          const depth = runner.transactionDepth;
          if (depth === undefined || depthBefore === undefined) return false;
          return depth > depthBefore && Reflect.set(runner, 'transactionDepth', depthBefore);
        };
      },
      // Bypasses the log of an application that logs its queries, which would contain payloads.
      query: async (text, values, name) => queryPg(await runner.connect(), text, values, name),
      waitingCopy,
    };
  },
  connectionBehind: queryRunnerOf,
  inspectedProperties: ['queryRunner', 'startTransaction'],
  identityMarks(candidate) {
    const runner = queryRunnerOf(candidate);
    return (runner ?? candidate.getRepository) ? [dataSourceOf(runner ?? candidate)] : undefined;
  },
};

/** Returns the TypeORM `QueryRunner`, if `tx` is one or is the `EntityManager` of one. */
export function queryRunnerOf(tx: unknown): AnyQueryRunner | undefined {
  const candidate = Object(tx) as Handle;
  const isRunner = hasMethod(candidate, 'startTransaction');
  const runner = (isRunner ? candidate : candidate.queryRunner) as AnyQueryRunner | undefined;
  return typeof runner?.isTransactionActive === 'boolean' ? runner : undefined;
}

/** Returns the data source of a query runner or entity manager, in TypeORM 0.3 or 1. */
export const dataSourceOf = (candidate: DataSourceChild): DataSource =>
  (candidate.dataSource ?? candidate.connection) as DataSource;

/** Whether a query runner's transaction has ended, or its connection has been released. */
const hasEnded = (runner: AnyQueryRunner): boolean => !runner.isTransactionActive || runner.isReleased;

/** Makes a query runner await `wait` before it takes a connection, and returns it. */
export function waitingRunner(runner: QueryRunner, wait: Wait): QueryRunner {
  delayMethod(runner, 'connect', wait);
  return runner;
}

/** Copies an entity manager for late work. The copy waits for the commit before it takes a connection. */
function waitingCopy(root: EntityManager, { wait, refuseControl }: LateWork): object {
  const original = dataSourceOf(root);
  const copy = Object.create(original) as DataSource;
  copy.createQueryRunner = (mode) => waitingRunner(original.createQueryRunner(mode), wait);
  replaceMethod(copy, 'query', async (query, args) => {
    refuseControl(args[0]);
    return await query(...args);
  });
  return copy.createEntityManager();
}
