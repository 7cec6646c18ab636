import { InvalidRequestError } from '../../../queue/src';
import { conditionKinds, read } from '../../../operations/src';
import type { FieldKinds } from '../../../options/src';

/** The fields of a query string or JSON body before validation. */
type Given = Readonly<Record<string, unknown>>;

/** The bulk operations that a request can begin or preview. */
const changes = ['retry', 'send', 'cancel'];
/** How to parse the request fields whose names are known here. */
const kinds: FieldKinds = { ...conditionKinds, asOf: 'time', operation: changes, kind: changes };

/**
 * Returns how to parse each field of a request. Unknown names are accepted, because the operation that receives them
 * checks its own arguments, and parses numbers, flags and durations.
 */
const kindsOf = (given: Given, defaultKind: 'text' | 'any'): FieldKinds =>
  Object.fromEntries(
    Object.keys(given).map((name) => {
      const kind = Object.hasOwn(kinds, name) ? kinds[name] : undefined;
      return [name, kind === undefined || kind === 'text' ? defaultKind : kind];
    }),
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
 * Reads the JSON body of a bulk operation like {@link readBody}, and separates `conditions` from the other fields.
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
