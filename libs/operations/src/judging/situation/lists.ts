/** A list with at least one item. */
export type NonEmpty<T> = readonly [T, ...T[]];

export const isNonEmpty = <T>(list: readonly T[]): list is NonEmpty<T> => list.length > 0;

/** Groups items by a key. The groups, and the items in each group, keep the order of the list. */
export function groupBy<T>(list: readonly T[], getKey: (item: T) => string | null): NonEmpty<T>[] {
  const groups = new Map<string | null, [T, ...T[]]>();
  for (const item of list) {
    const key = getKey(item);
    const group = groups.get(key);
    if (group) group.push(item);
    else groups.set(key, [item]);
  }
  return [...groups.values()];
}

export const sumBy = <T>(list: readonly T[], getValue: (item: T) => number): number =>
  list.reduce((sum, item) => sum + getValue(item), 0);

/** Returns the earliest of the times that are not null, or null if all are. */
export function earliest(times: readonly (Date | null)[]): Date | null {
  const earliestMs = times.reduce((min, time) => Math.min(min, time?.getTime() ?? Infinity), Infinity);
  return earliestMs === Infinity ? null : new Date(earliestMs);
}
