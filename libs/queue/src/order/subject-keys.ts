import { waits } from '../delivery/states.sql';

/*
 * Webhooks to ordered endpoints have the keys `subject/<lane>/<digest>`, so the keys of a lane are a range in `deliveries_unfinished_idx`.
 * Their deliveries have `ages_from_turn`.
 */

/**
 * SQL for a delivery with one of these keys.
 *
 * @param lane an SQL expression
 */
export const inSubjectKeys = (alias: string, lane: string): string =>
  `${alias}.ordering_key > 'subject/' || ${lane} || '/' AND ${alias}.ordering_key < 'subject/' || ${lane} || '0'`;

/**
 * The pending deliveries `d` of a lane whose keys are these, one condition for each index. Add channel, tenant and lane
 * to each.
 */
export const pendingInLane = (lane: string): string[] => [
  waits.inLane.where,
  waits.parked.where,
  `d.status = 'pending' AND ${inSubjectKeys('d', lane)}`,
];

/** Whether it is one of these keys. */
export const isSubjectKey = (key: string | null, lane: string | null): boolean =>
  key?.startsWith(`subject/${lane}/`) ?? false;

/** SQL for a delivery whose age has not started to count. */
export const isAgeless = (alias: string): string => `(${alias}.ages_from_turn IS TRUE AND ${alias}.attempts = 0)`;

/** An assignment for statements that claim an ordered delivery `d`. */
export const startAge = `waiting_since = CASE WHEN ${isAgeless('d')} THEN clock_timestamp() ELSE d.waiting_since END`;
