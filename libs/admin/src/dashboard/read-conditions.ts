import { conditionKinds, type DeliveryConditions, read } from '../../../operations/src';
import { requireRightToFilter } from '../operators';
import type { View } from './view/view';

/**
 * Reads conditions from a query or a form. Unknown keys are rejected: if a misspelled condition were ignored, an
 * operation would change too many deliveries.
 *
 * @param otherKeys keys that are allowed but are not conditions
 * @throws InvalidRequestError for an unknown key or an invalid value
 * @throws ForbiddenException for a customer, unless the user may see recipients
 */
export function readConditions(
  query: URLSearchParams,
  { clock, canSeePayload }: View,
  otherKeys: readonly string[] = [],
): DeliveryConditions {
  const kinds = {
    ...conditionKinds,
    withoutLane: 'flag' as const,
    ...Object.fromEntries(otherKeys.map((name) => [name, 'any' as const])),
  };
  const fields = Object.entries(read.fields(query, kinds, { zone: clock.zone ?? 'UTC' }));
  const { withoutLane, ...conditions } = Object.fromEntries(fields.filter(([name]) => !otherKeys.includes(name)));
  requireRightToFilter(conditions, canSeePayload);
  return withoutLane ? { lane: '', ...conditions } : conditions;
}

/**
 * Returns the value of a key that can't be repeated, or an empty string if it is missing.
 *
 * @throws InvalidRequestError
 */
export function readSingleValue(query: URLSearchParams, key: string): string {
  const values = query.getAll(key);
  if (values.length > 1) read.refuse(key, 'must be given once');
  return read.text(values[0] ?? '', key);
}
