import type { LastChance } from '../../channels/pause/lane-holds';

/*
 * A delivery that would expire while its lane is held is late, and gets a last attempt despite the hold. The parameter
 * $late is `Probing.late`.
 */

/** How many deliveries each search for those that would expire during a hold reads from the table at most. */
export const maxLateRows = 1_000;

/** SQL for the two times that make a delivery in a held lane late, so that it gets a last attempt. */
export interface LateTimes {
  /** A delivery is late if it has been waiting since this time, or longer. */
  readonly since: string;
  /** A delivery is late if its deadline is at this time, or sooner. */
  readonly deadline: string;
}

/**
 * Returns SQL for the times from which a delivery in a held lane gets a last attempt.
 *
 * @param lane an SQL expression; without it, the times are those of the channel
 */
export function lateTimes(lane?: string): LateTimes {
  const laneTimes = lane ? `coalesce($late::jsonb->${lane}, $late::jsonb->'')` : `$late::jsonb->''`;
  const duration = (name: keyof LastChance): string => `(${laneTimes}->>'${name}')::float8 * interval '1 ms'`;
  return { since: `now() - ${duration('after')}`, deadline: `now() + ${duration('before')}` };
}
