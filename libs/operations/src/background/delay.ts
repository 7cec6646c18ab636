import { optionalDuration } from '../find/conditions';
import { read } from '../find/read';

const longest = 86_400_000;

/**
 * Reads `over` or `startIn`, in ms. Returns null for `undefined`.
 *
 * @throws InvalidRequestError
 */
export function optionalDelay(value: unknown, name: string): number | null {
  const ms = optionalDuration(value, name);
  return ms !== null && ms > longest ? read.refuse(name, 'must be 24 hours at most') : ms;
}
