import { propertyOf } from '../process/thrown';

/**
 * The rejection of a call such as `emit(a, b)`, which JavaScript allows. Other arguments, such as the index of `map`,
 * are ignored.
 */
export function refuseSecondEvent(argument: unknown): Promise<never> | undefined {
  if (typeof propertyOf(Array.isArray(argument) ? argument[0] : argument, 'type') !== 'string') return undefined;
  return Promise.reject(
    new TypeError('Nothing was recorded. Pass several events as one list: emit([a, b]) or record(tx, [a, b]).'),
  );
}
