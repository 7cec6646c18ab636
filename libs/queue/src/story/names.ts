import type { DeliveryDraft } from '../delivery/delivery';
import { digestOf } from '../delivery/digest';

/** The kinds of names in `delivery_subjects`. A row in a list shows the first that it has. */
export const nameKinds = ['subject', 'ordering_key', 'account', 'message_id'] as const;

export type NameKind = (typeof nameKinds)[number];

/** The names of one delivery. */
export type Names = { readonly [Kind in NameKind]?: string | undefined };

/** In characters, as for the subject of a webhook. */
export const longestName = 255;

/**
 * A name as it is stored and searched. The end of a long one is replaced by a digest, since an index entry must fit on
 * a page.
 */
export function storedName(name: string): string {
  if (name.length <= longestName) return name;
  return `${name.slice(0, 200).replace(/[\uD800-\uDBFF]$/, '')}…${digestOf(name).slice(0, 32)}`;
}

/** How a channel of this package names its deliveries, besides their subjects. */
export interface Naming {
  /** The destination names an account. */
  readonly hasAccounts?: true;
  /** Replaces the default, which is the ordering key as it is stored. */
  namesOf?(draft: DeliveryDraft): Names;
}

const namings = new WeakMap<object, Naming>();

/** Call it in the constructor of the channel. */
export function nameDeliveries(channel: object, naming: Naming): void {
  namings.set(channel, naming);
}

export const namingOf = (channel: object | null): Naming => (channel && namings.get(channel)) ?? {};

/** @param draft has been checked */
export function namesOfDraft(channel: object | null, draft: DeliveryDraft): Names {
  const naming = namingOf(channel);
  const names = naming.namesOf?.(draft) ?? { ordering_key: draft.orderingKey ?? undefined };
  return naming.hasAccounts ? { ...names, account: draft.destination } : names;
}
