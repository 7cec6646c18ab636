import { InvalidRequestError } from '../../../queue/src';
import { conditionKinds, read } from '../../../operations/src';
import type { FieldKinds } from '../../../options/src';

type Given = Readonly<Record<string, unknown>>;

const changes = ['retry', 'send', 'cancel'];
const kinds: FieldKinds = { ...conditionKinds, asOf: 'time', operation: changes, kind: changes };

/** All names are let through: the call that gets them knows which it takes, and reads numbers, flags and durations. */
const kindsOf = (given: Given, others: 'text' | 'any'): FieldKinds =>
  Object.fromEntries(
    Object.keys(given).map((name) => [
      name,
      Object.hasOwn(kinds, name) && kinds[name] !== 'text' ? kinds[name]! : others,
    ]),
  );

/**
 * Converts a query string to arguments of `DeliveryOperations`. Empty values are ignored, because forms also send empty
 * fields.
 *
 * @throws InvalidRequestError
 */
export const readQuery = (query: unknown): Record<string, never> =>
  read.fields(query, kindsOf(query as Given, 'text')) as Record<string, never>;

/**
 * Converts a JSON body to arguments of `DeliveryOperations`, with timestamps as dates.
 *
 * @throws InvalidRequestError
 */
export function readBody(body: unknown): Record<string, never> {
  // Express sets `undefined` for an empty body.
  const given = objectOf('body', body ?? {});
  return read.fields(given, kindsOf(given, 'any'), { keepEmpty: true }) as Record<string, never>;
}

/**
 * Like {@link readBody}, with `conditions` separate from the other fields.
 *
 * @throws InvalidRequestError
 */
export function readOperation(body: unknown): { conditions: Record<string, never>; options: Record<string, never> } {
  const { conditions = {}, ...options } = readBody(body);
  return { conditions: readBody(objectOf('conditions', conditions)), options };
}

function objectOf(name: string, value: unknown): Given {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Given;
  throw new InvalidRequestError(name, 'must be a JSON object');
}
