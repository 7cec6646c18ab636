import { dayMs } from '../../../../utils/src';
import { optionalDuration } from '../../core/conditions';
import { read } from '../../core/read';

/** The upper limit of an operation's options `over` and `startIn`. */
const maxDelayMs = dayMs;

/**
 * Validates the option `over` or `startIn` of an operation, and returns it in ms. Returns null for `undefined`.
 *
 * @throws InvalidRequestError
 */
export function optionalDelay(value: unknown, name: string): number | null {
  const ms = optionalDuration(value, name);
  return ms !== null && ms > maxDelayMs ? read.refuse(name, 'must be 24 hours at most') : ms;
}
