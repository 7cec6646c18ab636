import { pendingIndexes } from '../../core/delivery/states.sql';

/*
 * Webhooks to ordered endpoints have subject keys: ordering keys of the form `subject/<lane>/<digest>`. So the keys of
 * a lane are a range in `deliveries_unfinished_idx`. These deliveries have `ages_from_turn`: their age counts from
 * their first attempt.
 */

/**
 * SQL condition: the delivery has a subject key of this lane, as webhooks to an ordered endpoint do. The range ends at
 * `0`, because that is the character after `/`.
 *
 * @param lane an SQL expression
 */
export const inSubjectKeys = (alias: string, lane: string): string =>
  `${alias}.ordering_key > 'subject/' || ${lane} || '/' AND ${alias}.ordering_key < 'subject/' || ${lane} || '0'`;

/**
 * SQL conditions, one for each index, that together find a lane's pending deliveries `d`: unparked, parked, and with a
 * subject key. Add the channel, the tenant and the lane to each.
 */
export const pendingInLane = (lane: string): string[] => [
  pendingIndexes.inLane.where,
  pendingIndexes.parked.where,
  `d.status = 'pending' AND ${inSubjectKeys('d', lane)}`,
];

/** Whether an ordering key is a subject key of this lane, as those of webhooks to an ordered endpoint are. */
export const isSubjectKey = (key: string | null, lane: string | null): boolean =>
  key?.startsWith(`subject/${lane}/`) ?? false;

/** SQL condition: the delivery's age doesn't count towards `maxAge` yet, because it starts with the first attempt. */
export const isAgeless = (alias: string): string => `(${alias}.ages_from_turn IS TRUE AND ${alias}.attempts = 0)`;

/** An SQL assignment for the claim of an ordered delivery `d`: starts its age if that counts from attempt 1. */
export const startAge = `waiting_since = CASE WHEN ${isAgeless('d')} THEN clock_timestamp() ELSE d.waiting_since END`;
