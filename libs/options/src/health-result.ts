/** The detail objects that the health indicators of this package have returned. */
const createdDetails = new WeakSet<object>();

/** Builds the result of one of our health indicators, in the shape that Terminus expects. */
export function healthResult<Key extends string, Detail extends { readonly status: string }>(
  key: Key,
  detail: Detail,
): Record<Key, Detail> {
  createdDetails.add(detail);
  return { [key]: detail } as Record<Key, Detail>;
}

/** Whether a detail of a health check comes from one of our indicators, and not from one of the application. */
export const isOurHealthDetail = (detail: object): boolean => createdDetails.has(detail);
