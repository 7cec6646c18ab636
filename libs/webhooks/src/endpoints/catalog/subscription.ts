import { entriesFor } from '../catalog/entries';

/*
 * An endpoint subscribes to `*`, to exact types, and to patterns such as `order.*`. In the column `event_types`, 1.9.0
 * and earlier have also stored the types that a pattern matches.
 */

export const isPattern = (entry: string): boolean => entry.endsWith('.*');

/** Returns the patterns that match an event type, such as `order.*` for `order.paid`. */
const patternsMatchingType = (type: string): string[] => entriesFor(type).filter(isPattern);

/** SQL condition: the endpoint `e` subscribes to a type. */
export const subscribesSql = (type: string): string =>
  `EXISTS (SELECT FROM unnest(e.event_types) AS entry
            WHERE entry = ${type} OR (right(entry, 1) = '*' AND starts_with(${type}, left(entry, -1))))`;

/** The patterns that match at least one of the types. */
export const patternsMatchingAny = (types: Iterable<string>): Set<string> =>
  new Set([...types].flatMap(patternsMatchingType));

/** Returns the column `event_types` for a subscription. */
export const storedSubscription = (given: '*' | readonly string[]): string[] =>
  given === '*' ? ['*'] : [...new Set(given)];

/** Returns a stored subscription as tenants see it, without the types that its patterns cover. */
export function shownSubscription(stored: readonly string[]): '*' | readonly string[] {
  const entries = new Set(stored);
  if (entries.has('*')) return '*';
  return stored.filter(
    (entry) => isPattern(entry) || !patternsMatchingType(entry).some((pattern) => entries.has(pattern)),
  );
}
