/**
 * Returns the subscription entries that match an event type. For `order.item.added`, they are that type, `*`, `order.*`
 * and `order.item.*`.
 */
export const entriesFor = (type: string): string[] => [
  type,
  '*',
  ...[...type.matchAll(/\./g)].map(({ index }) => `${type.slice(0, index)}.*`),
];
