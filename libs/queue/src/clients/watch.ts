import { types } from 'node:util';

// What adapters build on to see the statements of a transaction.

/** Decides about each statement, in the async context of the code that runs it. */
export interface Gate {
  /** Runs the statement, or rejects. */
  send<T>(run: () => Promise<T>, text?: string): Promise<T>;
  /**
   * For a statement whose end can't be seen, such as a cursor.
   *
   * @returns what it has to wait for
   * @throws TransactionRequiredError
   */
  admit(): Promise<unknown> | undefined;
  /** The application's code has ended, and the client is about to commit or roll back. */
  readonly isClosed: boolean;
  /** The client's COMMIT or ROLLBACK has failed. */
  readonly hasFailedToEnd: boolean;
  noteFailedEnd(): void;
}

export interface Watch {
  /** The gate sees every statement, in the order in which the server gets them. */
  readonly isComplete: boolean;
  /** The gate sees the text of a statement, and can run others before it. */
  readonly canHold?: boolean;
  /** What the application must use for its statements to be seen. */
  readonly handle?: object;
  /** Waits for the statements that the client has queued before the gate. */
  readonly queued?: () => Promise<unknown>;
  readonly stop?: () => void;
}

/** The proxies that this package puts around a transaction return it under this key. */
export const behindProxy = Symbol('transaction');
/** Under this key they return {@link Watch.handle}. */
export const watchedHandle = Symbol('watched transaction');

/** The methods that run a function with a new handle, in a savepoint. */
export const nesting: readonly unknown[] = ['transaction', '$transaction', 'savepoint', 'begin'];

export type Call = (...given: any[]) => any;

/**
 * Replaces a method of one object.
 *
 * @returns the function that restores it
 */
export function replaceMethod(object: object, name: string, by: (original: Call, given: any[]) => unknown): () => void {
  const own = Object.getOwnPropertyDescriptor(object, name)?.value as Call | undefined;
  const original: Call = (...given) => Reflect.apply(own ?? Object.getPrototypeOf(object)[name], object, given);
  let isActive = true;
  const replacement: Call = (...given) => (isActive ? by(original, given) : original(...given));
  Reflect.set(object, name, replacement);
  return () => {
    isActive = false;
    // Other code may have wrapped the replacement.
    if (Reflect.get(object, name) !== replacement) return;
    if (own) Reflect.set(object, name, own);
    else Reflect.deleteProperty(object, name);
  };
}

/**
 * Stops watching with the answer to the client's last statement, because the pool may hand the connection on right
 * after it. A failed COMMIT is not the last: most clients then send ROLLBACK, and a statement behind that would commit
 * by itself.
 */
export function sendOnConnection<T>(gate: Gate, stop: () => void, run: () => Promise<T>, text: string): Promise<T> {
  const isLast = gate.isClosed && /^\s*(COMMIT|END|ROLLBACK|ABORT)\b(?!.*\bTO\b)/i.test(text);
  if (!isLast) return gate.send(run, text);
  return gate.send(async () => {
    try {
      const result = await run();
      stop();
      return result;
    } catch (error) {
      gate.noteFailedEnd();
      throw error;
    }
  }, text);
}

/** A proxy that passes each public property through `wrap`. */
export function proxyOf(
  target: object,
  wrap: (value: any, name: string) => unknown,
  traps?: ProxyHandler<any>,
): object {
  const proxy: object = new Proxy(target, {
    ...traps,
    get(_, name) {
      if (name === watchedHandle) return proxy;
      if (name === behindProxy) return Reflect.get(target, name) ?? target;
      // `withPgQuery` runs its statements on the receiver.
      const value: unknown = Reflect.get(target, name, types.isProxy(target) ? proxy : target);
      return typeof name === 'symbol' || name.startsWith('_') || name === 'constructor' ? value : wrap(value, name);
    },
  });
  return proxy;
}

/** Keeps the properties of a function, and leaves other values as they are. */
export const onCall = (value: unknown, call: (given: any[]) => unknown): unknown =>
  typeof value === 'function' ? new Proxy(value, { apply: (_, __, given) => call(given) }) : value;

/** Gives the callback of a nested transaction a watched handle too. */
export const withInner = (given: unknown[], watch: (inner: any) => object): unknown[] =>
  given.map((each) => (typeof each === 'function' ? (inner: object): unknown => each(watch(inner)) : each));
