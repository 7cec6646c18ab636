import type { SqlRunner } from '../../../../queue/src';

/** A paused channel or lane. */
export interface PauseView {
  /** `*` for all channels. */
  readonly channel: string;
  /** Null for the whole channel. */
  readonly lane: string | null;
  /**
   * `operator`, `retry_after` (the receiver asked to wait), `timeouts` (it doesn't answer), `copied_database`,
   * `paused_at_start` (the option `paused`), or a reason defined by the channel.
   */
  readonly reason: string;
  /** Who paused it; null if a worker did. */
  readonly actor: string | null;
  readonly since: Date;
  /** When it resumes automatically; null if it must be resumed by hand. */
  readonly until: Date | null;
}

/** A pause as it is stored, with an empty `lane` for a whole channel. */
export interface PauseRow extends Omit<PauseView, 'lane'> {
  readonly lane: string;
}

export const toPauseView = (row: PauseRow): PauseView => ({ ...row, lane: row.lane || null });

/** The SQL columns that present the hold of the lane `l`, such as after a `Retry-After`, as a pause. */
export const holdAsPauseColumns = `l.channel, l.lane, l.reason, NULL::text AS actor,
       l.held_since AS since, l.held_until AS until`;

/** The pauses in force. Rows whose `until` has passed are ignored. */
export const pausesSql = (schema: string): string => `
SELECT channel, lane, reason, actor, since, until
  FROM (SELECT channel, lane, reason, actor, since, until FROM ${schema}.delivery_pauses
         UNION ALL
        SELECT ${holdAsPauseColumns} FROM ${schema}.delivery_lanes l WHERE l.reason <> 'postponed') p
 WHERE until IS NULL OR until > now()
 ORDER BY channel, lane, reason
 LIMIT 1000`;

export const readPauses = async (run: SqlRunner, schema: string): Promise<PauseView[]> =>
  (await run<PauseRow>(pausesSql(schema))).map(toPauseView);

/** What to pause or resume. */
export interface PauseTarget {
  /** `*` for all channels, including those of other processes. */
  readonly channel: string;
  /** A lane, or the name of its receiver. Default: the whole channel. */
  readonly lane?: string;
}
