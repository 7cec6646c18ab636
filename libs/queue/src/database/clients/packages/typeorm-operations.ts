// An operation such as `save` awaits the application's subscribers between its statements, so the commit can overtake
// it. The transaction can't wait for it, because a subscriber may await the commit. If the operation was called through
// a transaction package, it finishes on another connection.
import type { DataSource, EntityManager, QueryRunner } from 'typeorm';
import { queryRunnerOf } from '../typeorm/adapter';
import { TransactionRequiredError } from '../../../core/errors';
import { getAsyncValue, withAsyncValue } from '../../../core/process/async-values';
import { propertyOf } from '../../../core/thrown/thrown';
import { afterCommit, refuseControl } from '../../transaction/late-work';
import { committingError } from '../../transaction/refusals';
import type { Scope } from '../../transaction/scope';
import { replaceMethod } from '../watch';

/** The methods of TypeORM's `EntityManager` that can finish on another connection if the commit overtakes them. */
const resumableMethods = [
  'save',
  'remove',
  'softRemove',
  'recover',
  'insert',
  'upsert',
  'update',
  'delete',
  'softDelete',
  'restore',
  'query',
];

/**
 * The scope whose manager a package has just returned. That is the same object as the callback's `tx`, so a call counts
 * as the package's only if it is the next one, with no `await` in between.
 */
let handedOut: Scope | undefined;
/** The entity managers whose methods are already wrapped. */
const wrappedManagers = new WeakSet<object>();

/** Forgets that a package has just returned a scope's manager, so that the next call isn't taken for the package's. */
export function forgetHandOut(): void {
  handedOut = undefined;
}

/** Records that a package has just returned this scope's manager. The next call on it counts as the package's. */
export function recordHandOut(scope: Scope): void {
  if (scope.statements.client.client !== 'typeorm') return;
  if (!wrappedManagers.has(scope.tx)) wrapRunner(queryRunnerOf(scope.tx) as QueryRunner);
  if (!handedOut) void Promise.resolve().then(forgetHandOut);
  handedOut = scope;
}

/** A transaction package's call such as `save`, which moves to another connection if a commit overtakes it. */
class Operation {
  /** Whether the call of the entity manager's method has not ended yet. */
  private isRunning = true;
  /** The query runner on which the operation continues after its transaction has committed. */
  private fallbackRunner: QueryRunner | undefined;

  constructor(private readonly scope: Scope) {}

  /** Returns the operation that the calling code is part of, if its transaction takes no more statements. */
  static overtaken(manager: EntityManager): Operation | undefined {
    const operation = getAsyncValue(manager) as Operation | undefined;
    return operation?.isRunning && operation.scope.statements.isClosed ? operation : undefined;
  }

  /** Runs the operation, and then releases the other connection if it has taken one. */
  async run(call: () => unknown): Promise<unknown> {
    try {
      return await withAsyncValue(this.scope.tx, this, call);
    } finally {
      this.isRunning = false;
      // A subscriber may have left a transaction open.
      if (this.fallbackRunner?.isTransactionActive) await this.fallbackRunner.query('ROLLBACK').catch(() => undefined);
      await this.fallbackRunner?.release();
    }
  }

  /** Calls a method of the other connection's runner or manager, after the commit. */
  async forward(to: 'runner' | 'manager', name: string, args: unknown[]): Promise<unknown> {
    if (name === 'query') refuseControl(args[0]);
    await afterCommit(this.scope);
    if (!this.isRunning) throw committingError();
    this.fallbackRunner ??= (this.scope.statements.client.origin as DataSource).createQueryRunner('master');
    const target = to === 'runner' ? this.fallbackRunner : this.fallbackRunner.manager;
    return await Reflect.apply(Reflect.get(target, name), target, args);
  }
}

/** Wraps the methods of a query runner and its manager, so that an operation can continue after the commit. */
export function wrapRunner(runner: QueryRunner): void {
  const { manager } = runner;
  wrappedManagers.add(manager);
  // All other methods that run statements begin with `createQueryBuilder`, and so use up the hand-out too.
  for (const name of [...resumableMethods, 'transaction', 'createQueryBuilder']) {
    replaceMethod(manager, name, (call, args) => {
      const scope = handedOut?.tx === manager && resumableMethods.includes(name) ? handedOut : undefined;
      const overtaken = name === 'createQueryBuilder' ? undefined : Operation.overtaken(manager);
      forgetHandOut();
      try {
        if (overtaken) return overtaken.forward('manager', name, args);
        return scope ? new Operation(scope).run(() => call(...args)) : call(...args);
      } finally {
        // With typeorm-transactional, TypeORM itself asks the package for the manager.
        forgetHandOut();
      }
    });
  }
  for (const name of ['query', 'startTransaction', 'commitTransaction', 'rollbackTransaction']) {
    replaceMethod(runner, name, async (call, args) => {
      const forward = (): Promise<unknown> | undefined => Operation.overtaken(manager)?.forward('runner', name, args);
      try {
        return await (forward() ?? call(...args));
      } catch (error) {
        // The transaction has closed while a subscriber delayed the statement.
        const again = propertyOf(error, 'driverError') instanceof TransactionRequiredError && forward();
        if (!again) throw error;
        return await again;
      }
    });
  }
}
