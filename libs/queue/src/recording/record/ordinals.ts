import type { NewDelivery } from './plan';

/**
 * Assigns rising ordinals to the deliveries of each ordering key, in the order in which they were recorded.
 *
 * @param take runs `takeOrdinals`
 */
export async function assignOrdinals(
  ordered: readonly NewDelivery[],
  take: (request: string) => Promise<OrdinalRow[]>,
): Promise<void> {
  const keys = groupByOrderingKey(ordered);
  for (const row of await take(ordinalRequestJson(keys))) {
    assignOrdinalsEndingAt(BigInt(row.last_ordinal), keys.get(JSON.stringify([row.channel, row.ordering_key]))!);
  }
}

/**
 * Numbers the deliveries of each ordering key up to 0, for a statement that adds the key's last ordinal.
 *
 * @returns the JSON parameter that says how many ordinals each key needs
 */
export function assignRelativeOrdinals(ordered: readonly NewDelivery[]): string {
  const keys = groupByOrderingKey(ordered);
  for (const group of keys.values()) assignOrdinalsEndingAt(0n, group);
  return ordinalRequestJson(keys);
}

/** The deliveries that share one channel and ordering key. */
type KeyGroup = [NewDelivery, ...NewDelivery[]];

/** Groups deliveries by channel and ordering key. The keys of the map are those two as a JSON array. */
function groupByOrderingKey(ordered: readonly NewDelivery[]): Map<string, KeyGroup> {
  const groups = new Map<string, KeyGroup>();
  for (const delivery of ordered) {
    const key = JSON.stringify([delivery.draft.channel, delivery.draft.orderingKey]);
    const group = groups.get(key);
    if (group) group.push(delivery);
    else groups.set(key, [delivery]);
  }
  return groups;
}

/** Builds the JSON parameter of `takeOrdinals`, which says how many ordinals each ordering key needs. */
function ordinalRequestJson(groups: ReadonlyMap<string, KeyGroup>): string {
  const requests = [...groups.values()].map((group) => {
    const { channel, orderingKey } = group[0].draft;
    return { channel, ordering_key: orderingKey, count: group.length };
  });
  return JSON.stringify(requests);
}

/** Gives the deliveries of one ordering key consecutive ordinals that end with `last`. */
function assignOrdinalsEndingAt(last: bigint, group: readonly NewDelivery[]): void {
  group.forEach((delivery, index) => {
    delivery.ordinal = String(last - BigInt(group.length - 1 - index));
  });
}

/** A row of `takeOrdinals`: the highest ordinal that it has reserved for one ordering key. */
interface OrdinalRow {
  readonly channel: string;
  readonly ordering_key: string;
  readonly last_ordinal: string;
}
