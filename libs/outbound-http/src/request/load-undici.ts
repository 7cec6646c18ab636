import type * as Undici from 'undici';
import { undiciProblem } from '../../../options/src';
import { InvalidOptionsError } from '../errors';

/** undici's `Client` class, once it has been loaded. */
let client: typeof Undici.Client | undefined;

/**
 * Loads undici's `Client` on first use, because a process that only records never needs it. The package's index would
 * install its own global dispatcher, which Node's `fetch` would then use, and can't always work with.
 *
 * @throws InvalidOptionsError if undici is too old
 */
export function loadUndiciClient(): typeof Undici.Client {
  const problem = client ? undefined : undiciProblem();
  if (problem) {
    throw new InvalidOptionsError(problem);
  }
  client ??= require('undici/lib/dispatcher/client.js') as typeof Undici.Client;
  return client;
}

/** Whether this process has already warned that its version of undici is too old. */
let hasWarned = false;

/** Warns once if undici is too old. It is no error yet, because the process may never send a request. */
export function warnOfOutdatedUndici(): void {
  const problem = hasWarned ? undefined : undiciProblem();
  if (problem) {
    hasWarned = true;
    process.emitWarning(problem);
  }
}
