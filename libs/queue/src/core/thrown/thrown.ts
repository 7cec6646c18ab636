import { types } from 'node:util';

/** Reads a property of a thrown value. Returns undefined if a getter or proxy trap throws as well. */
export function propertyOf(thrown: unknown, name: string): unknown {
  try {
    return (Object(thrown) as Record<string, unknown>)[name];
  } catch {
    return undefined;
  }
}

/**
 * Whether a thrown value is an `Error`, even one of another realm. Under Jest, errors thrown by `fetch` are not
 * `instanceof Error` in the tested code.
 */
export function isError(thrown: unknown): thrown is Error {
  try {
    return types.isNativeError(thrown) || thrown instanceof Error;
  } catch {
    return false;
  }
}

/**
 * The name of a value's class, or `undefined` if it can't be read. An error's `name` is never used instead, because
 * SDKs copy it from a response.
 */
export function classNameOf(thrown: unknown): string | undefined {
  const className = propertyOf(propertyOf(thrown, 'constructor'), 'name');
  return typeof className === 'string' ? className : undefined;
}

/** How many errors of a chain of causes are inspected, including the outermost one. */
const maxCauseChainLength = 4;

/** Returns an error and its chain of causes. For an `AggregateError`, the chain continues with its first error. */
export function causesOf(error: unknown): unknown[] {
  const chain = [error];
  while (chain.length < maxCauseChainLength) {
    const cause = propertyOf(chain.at(-1), 'cause') ?? propertyOf(propertyOf(chain.at(-1), 'errors'), '0');
    if (cause === undefined || chain.includes(cause)) break;
    chain.push(cause);
  }
  return chain;
}
