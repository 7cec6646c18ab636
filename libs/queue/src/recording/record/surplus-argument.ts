import { isObject } from '../../../../options/src';
import { propertyOf } from '../../core/thrown/thrown';
import { isClassInstance } from './instances/reflection';
import { jobOptionError } from './job-options';

/**
 * Returns a rejected promise if a surplus argument is an event or an object of options, as in `emit(a, b)` and `emit(a,
 * { delay })`, which JavaScript allows. Other arguments, such as the index that `map` passes, are ignored.
 *
 * @param call such as `emit(…)`
 */
export function refuseSurplusArgument(argument: unknown, call: string): Promise<never> | undefined {
  const firstItem: unknown = Array.isArray(argument) ? argument[0] : argument;
  const isEvent = typeof propertyOf(firstItem, 'type') === 'string';
  if (isEvent) {
    return Promise.reject(
      new TypeError('Nothing was recorded. Pass several events as one list: emit([a, b]) or record(tx, [a, b]).'),
    );
  }
  const option = isObject(argument) && !isClassInstance(argument) ? Object.keys(argument)[0] : undefined;
  return option === undefined ? undefined : Promise.reject(jobOptionError(call, option));
}
