const ours = new WeakSet<object>();

/** The result of one of our health indicators, in the shape of Terminus. */
export function healthResult<Key extends string, Detail extends { readonly status: string }>(
  key: Key,
  detail: Detail,
): Record<Key, Detail> {
  ours.add(detail);
  return { [key]: detail } as Record<Key, Detail>;
}

/** Whether {@link healthResult} was given this detail. */
export const isOurHealthDetail = (detail: object): boolean => ours.has(detail);
