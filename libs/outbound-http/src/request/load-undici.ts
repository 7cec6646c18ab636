import type * as Undici from 'undici';
import { undiciProblem } from '../../../options/src';
import { InvalidOptionsError } from '../errors';

/** undici's `Client` class, once it has been loaded. */
let undiciClientClass: typeof Undici.Client | undefined;

/**
 * Loads undici's `Client` on first use, because a process that only records never needs it. The package's index would
 * install its own global dispatcher, which Node's `fetch` would then use, and can't always work with.
 *
 * @throws InvalidOptionsError if undici is too old
 */
export function loadUndiciClient(): typeof Undici.Client {
  const problem = undiciClientClass ? undefined : undiciProblem();
  if (problem) {
    throw new InvalidOptionsError(problem);
  }
  undiciClientClass ??= require('undici/lib/dispatcher/client.js') as typeof Undici.Client;
  return undiciClientClass;
}

/** Whether this process has already warned that its version of undici is too old. */
let hasWarnedOfOldUndici = false;

/** Warns once if undici is too old. It is no error yet, because the process may never send a request. */
export function warnOfOutdatedUndici(): void {
  const problem = hasWarnedOfOldUndici ? undefined : undiciProblem();
  if (problem) {
    hasWarnedOfOldUndici = true;
    process.emitWarning(problem);
  }
}
