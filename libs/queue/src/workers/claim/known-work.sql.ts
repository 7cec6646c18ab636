/*
 * A channel that declares its lanes claims only what this process can run, and leaves the rest to other processes. It
 * also claims what is too old, to let it fail. Such a delivery must have been due for a lease, because another process
 * may allow it a greater age.
 *
 * `known` is the SQL parameter with `Channel.knownWork`, or undefined if this process can run all deliveries of the
 * channel. Its JSON has these members, with all times in ms:
 *
 * - `lanes`: for each lane of this process, the destinations that it `runs`, and its `maxAge`
 * - `others`: the `maxAge` of lanes that only other processes run
 * - `maxAge`, `lease`: those of the channel
 */

/** Returns an SQL condition: this process runs some deliveries of the lane. It is always true without `known`. */
export const knowsLane = (known: string | undefined, lane: string): string =>
  known === undefined ? 'true' : `${known}::jsonb->'lanes' ? ${lane}`;

/** Returns an SQL condition: this process has the code to run the delivery `d`. */
export const canRun = (known: string): string =>
  `coalesce(${known}::jsonb->'lanes'->d.lane->'runs' ? d.destination, false)`;

/**
 * Returns an SQL condition: this process may claim the delivery `d`, because it can run it or must let it expire. It is
 * always true without `known`.
 */
export function mayTake(known: string | undefined): string {
  if (known === undefined) return 'true';
  const maxAge = `coalesce(${known}::jsonb->'lanes'->d.lane->>'maxAge',
                           ${known}::jsonb->'others'->>d.lane,
                           ${known}::jsonb->>'maxAge')::float8`;
  return `coalesce(${canRun(known)}
    OR d.waiting_since < now() - ${maxAge} * interval '1 ms'
       AND d.due_at < now() - least(${maxAge}, (${known}::jsonb->>'lease')::float8) * interval '1 ms', false)`;
}
