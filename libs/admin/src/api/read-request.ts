// The API accepts changes only as JSON, and not from other sites.
import { InvalidRequestError } from '../../../queue/src';
import { conditionKinds, read } from '../../../operations/src';
import type { FieldKinds } from '../../../options/src';

/** The fields of a query string or JSON body before validation. */
type RawFields = Readonly<Record<string, unknown>>;

/** The bulk operations that a request can begin or preview. */
const bulkOperationKinds = ['retry', 'send', 'cancel'];
/** How to parse the request fields whose names are known here. */
const knownFieldKinds: FieldKinds = {
  ...conditionKinds,
  asOf: 'time',
  operation: bulkOperationKinds,
  kind: bulkOperationKinds,
};

/**
 * Returns how to parse each field of a request. Unknown names are accepted, because the operation that receives them
 * checks its own arguments, and parses numbers, flags and durations.
 */
const fieldKindsFor = (fields: RawFields, defaultKind: 'text' | 'any'): FieldKinds =>
  Object.fromEntries(
    Object.keys(fields).map((name) => {
      const kind = Object.hasOwn(knownFieldKinds, name) ? knownFieldKinds[name] : undefined;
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
  read.fields(query, fieldKindsFor(query as RawFields, 'text')) as Record<string, never>;

/**
 * Converts a JSON body to arguments of `DeliveryOperations`, with timestamps as dates.
 *
 * @throws InvalidRequestError
 */
export function readBody(body: unknown): Record<string, never> {
  // Express sets `undefined` for an empty body.
  const fields = requireJsonObject('body', body ?? {});
  return read.fields(fields, fieldKindsFor(fields, 'any'), { keepEmpty: true }) as Record<string, never>;
}

/**
 * Reads the JSON body of a bulk operation like {@link readBody}, and separates `conditions` from the other fields.
 *
 * @throws InvalidRequestError
 */
export function readOperation(body: unknown): { conditions: Record<string, never>; options: Record<string, never> } {
  const { conditions = {}, ...options } = readBody(body);
  return { conditions: readBody(requireJsonObject('conditions', conditions)), options };
}

function requireJsonObject(name: string, value: unknown): RawFields {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as RawFields;
  throw new InvalidRequestError(name, 'must be a JSON object');
}
