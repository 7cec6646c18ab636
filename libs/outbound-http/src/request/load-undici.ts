import type * as Undici from 'undici';
import { undiciProblem } from '../../../options/src';
import { InvalidOptionsError } from '../errors';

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
  return (client ??= require('undici/lib/dispatcher/client.js') as typeof Undici.Client);
}

let hasWarned = false;

/** Warns once if undici is too old. It is no error yet, because the process may never send a request. */
export function warnOfOutdatedUndici(): void {
  const problem = hasWarned ? undefined : undiciProblem();
  if (problem) {
    hasWarned = true;
    process.emitWarning(problem);
  }
}
