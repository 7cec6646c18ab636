import { entriesFor } from './entries';

// An endpoint subscribes to `*`, to exact types, and to patterns such as `order.*`. The column `event_types` can have a
// type beside a pattern that covers it, for example if a customer has ticked both in the portal.

export const isPattern = (entry: string): boolean => entry.endsWith('.*');

/** Returns the patterns that match an event type, such as `order.*` for `order.paid`. */
const patternsMatchingType = (type: string): string[] => entriesFor(type).filter(isPattern);

/** SQL condition: a subscription, by default that of the endpoint `e`, covers a type. */
export const subscribesSql = (type: string, subscription = 'e.event_types'): string =>
  `EXISTS (SELECT FROM unnest(${subscription}) AS entry
            WHERE entry = ${type} OR (right(entry, 1) = '*' AND starts_with(${type}, left(entry, -1))))`;

/** Whether a stored subscription has an entry that the next one doesn't cover. */
export function dropsTypes(before: readonly string[], after: readonly string[]): boolean {
  const covers = (entry: string, old: string): boolean =>
    entry === old || (entry.endsWith('*') && old.startsWith(entry.slice(0, -1)));
  return before.some((old) => !after.some((entry) => covers(entry, old)));
}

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
