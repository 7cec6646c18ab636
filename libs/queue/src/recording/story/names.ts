import type { DeliveryDraft } from '../../core/delivery/delivery';
import { digestOf } from '../../core/delivery/digest';

/**
 * The kinds of names by which operators search for a delivery, as stored in `delivery_subjects`. A list shows the first
 * that a delivery has.
 */
export const nameKinds = ['subject', 'ordering_key', 'account', 'message_id'] as const;

/** A kind of name by which operators search for a delivery, such as its subject or its ordering key. */
export type NameKind = (typeof nameKinds)[number];

/** The names by which operators can find one delivery, by their kinds. */
export type Names = { readonly [Kind in NameKind]?: string | undefined };

/** The maximum number of subjects of an event. */
export const maxSubjects = 5;

/** The longest searchable name that is stored in full, in characters. The subject of a webhook has the same limit. */
export const maxNameLength = 255;

/**
 * Returns a delivery's name in the form in which it is stored and searched. The end of a long one is replaced by a
 * digest, since an index entry must fit on a page.
 */
export function storedName(name: string): string {
  if (name.length <= maxNameLength) return name;
  // The cut must not leave half of a surrogate pair.
  const start = name.slice(0, 200).replace(/[\uD800-\uDBFF]$/, '');
  return `${start}…${digestOf(name).slice(0, 32)}`;
}

/** The other names by which operators can find a channel's deliveries, such as their ordering key or account. */
export interface Naming {
  /** Set if the destination names an account, and so is stored as a name too. */
  readonly hasAccounts?: true;
  /** Returns the names of a delivery. Default: the ordering key as it is stored. */
  namesOf?(draft: DeliveryDraft): Names;
}

/** The {@link Naming} that each channel instance has registered. */
const namingByChannel = new WeakMap<object, Naming>();

/** Registers which searchable names a channel gives its deliveries. Call it in the channel's constructor. */
export function nameDeliveries(channel: object, naming: Naming): void {
  namingByChannel.set(channel, naming);
}

/** Returns the {@link Naming} that a channel has registered, or the default. */
export const namingOf = (channel: object | null): Naming => (channel && namingByChannel.get(channel)) ?? {};

/**
 * Returns the names by which operators can find a new delivery, besides its subject.
 *
 * @param draft must have been validated
 */
export function namesOfDraft(channel: object | null, draft: DeliveryDraft): Names {
  const naming = namingOf(channel);
  const names = naming.namesOf?.(draft) ?? { ordering_key: draft.orderingKey ?? undefined };
  return naming.hasAccounts ? { ...names, account: draft.destination } : names;
}
