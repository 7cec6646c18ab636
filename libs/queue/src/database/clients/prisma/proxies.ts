// Prisma hides its connection, so the module intercepts its statements with proxies. A call such as
// `tx.order.create(…)` only returns an operation, which Prisma starts when it is awaited. The proxies therefore follow
// the way from a client to a model and its operation, and intercept the operation's `then`.
import { type LateWork, type Wait, waitForStatement } from '../waiting';
import {
  type Call,
  type Gate,
  nestingMethods,
  interceptCalls,
  wrapProperties,
  watchedHandle,
  withWatchedCallback,
} from '../watch';

/** The methods that start an operation. */
const promiseMethods = ['then', 'catch', 'finally'];

/** The names of the methods that take SQL, with and without `Unsafe`. */
const rawMethodPattern = /^\$(query|execute)Raw/;

/** Whether a property is a model, such as `tx.order`, or another client. Prisma has no classes to test for. */
const isModelOrClient = (value: any): boolean =>
  typeof value === 'object' && Boolean(value?.findMany ?? value?.$queryRawUnsafe);

/** Whether a method has returned an operation that has no proxy yet. A method of an extension returns one that has. */
const isUnwatchedOperation = (result: any): boolean =>
  result?.[Symbol.toStringTag] === 'PrismaPromise' && !result[watchedHandle];

/** Returns the SQL in the first argument of a raw method: a `Prisma.sql` object, a string, or a template's strings. */
const sqlOf = (query: any): unknown => query.sql ?? query;

/** Wraps a Prisma transaction, model or operation in a proxy that passes its statements through the gate. */
export function watchedPrisma(target: any, gate: Pick<Gate, 'send'>): object {
  const watch = (inner: object): object => watchedPrisma(inner, gate);
  /** The result of an operation, which passes the gate only once, however often it is awaited. */
  let operationResult: any;
  const proxy: object = wrapProperties(target, (value, name) => {
    if (isModelOrClient(value)) return watch(value);
    return interceptCalls(value, (args) => {
      if (promiseMethods.includes(name)) {
        operationResult ??= gate.send(() => target.then((result: unknown) => result));
        return operationResult[name](...args);
      }
      if (nestingMethods.includes(name)) return value.apply(target, withWatchedCallback(args, watch));
      // The methods of extensions run their operations on `this`.
      const result = value.apply(proxy, args);
      return isUnwatchedOperation(result) ? watch(result) : result;
    });
  });
  return proxy;
}

/** Creates a gate that sends each statement after `wait` has resolved. */
const gateAfter = (wait: Wait): Pick<Gate, 'send'> => ({ send: (run) => wait().then(run) });

/** Copies a Prisma client for late work. The copy waits for the commit before each operation or transaction. */
export function waitingCopy(root: { $transaction(...args: unknown[]): Promise<unknown> }, late: LateWork): object {
  return new Proxy(watchedPrisma(root, gateAfter(late.wait)), {
    get(target, name) {
      if (name === '$transaction') return (...args: unknown[]) => late.wait().then(() => root.$transaction(...args));
      if (!rawMethodPattern.test(String(name))) return Reflect.get(target, name);

      // Raw SQL may be a statement such as a lone BEGIN, so its text is checked too.
      const rawMethod = Reflect.get(root, name) as Call;
      return interceptCalls(rawMethod, (args) => {
        const operation: unknown = rawMethod.apply(root, args);
        return watchedPrisma(operation, gateAfter(waitForStatement(sqlOf(args[0]), late)));
      });
    },
  });
}
