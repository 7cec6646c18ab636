import { Injectable } from '@nestjs/common';
import { closest } from 'fastest-levenshtein';
import { v7 as uuidv7 } from 'uuid';
import {
  ChannelRegistry,
  emailHandlersChannel,
  endHolds,
  everyChannel,
  handlerChannels,
  hasHandlers,
  InvalidRequestError,
  NamedSql,
  onlyRow,
  OwnDatabase,
  Queue,
  type SqlValues,
  WakeUps,
} from '../../../../queue/src';
import { readActor, optionalDuration, optionalInstant, optionalText, refuseUnknownKeys } from '../../core/conditions';
import { ReceiverFinder } from '../../reading/describe/receiver-finder';
import { waitingSql } from '../../core/sql/pairs.sql';
import { dayMs } from '../../../../utils/src';
import { HandlerList } from '../../reading/processes/handler-list';
import type { Duration } from '../../../../options/src';
import {
  type PauseView,
  type PauseRow,
  toPauseView,
  holdAsPauseColumns,
  readPauses,
  type PauseTarget,
} from '../../reading/channels/pause-list';

/**
 * Pauses a channel or a lane for an operator, replacing an earlier pause by an operator. Inserts and returns nothing if
 * the end is in the past.
 *
 * `$lane` is empty for the whole channel. For a pause without an end, `$until` and `$durationMs` are both null.
 */
const pauseSql = new NamedSql(
  ['channel', 'lane', 'actor', 'until', 'durationMs', 'auditEventId'],
  (schema) => `
WITH
-- Waits until no process has emails claimed ahead. For handlers, the trigger announce_pause does the same.
announced AS MATERIALIZED (
  SELECT pg_sleep(0.1)
    FROM (SELECT pg_advisory_xact_lock(1684827251, '${schema}.delivery_pauses'::regclass::oid::integer)
           WHERE $channel::text = '${emailHandlersChannel}'
          OFFSET 0) locked
),
clock AS MATERIALIZED (
  SELECT clock_timestamp() AS now FROM (SELECT count(*) FROM announced) waited
),
span AS (
  SELECT now AS since, coalesce($until::timestamptz, now + $durationMs::float8 * interval '1 ms') AS until
    FROM clock
),
paused AS (
  INSERT INTO ${schema}.delivery_pauses (channel, lane, reason, actor, since, until)
  SELECT $channel, $lane, 'operator', $actor, since, until
    FROM span
   WHERE until IS NULL OR until > since
  ON CONFLICT (channel, lane, reason) DO UPDATE
     SET actor = EXCLUDED.actor,
         since = EXCLUDED.since,
         until = EXCLUDED.until
  RETURNING *
),
remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, audit, occurred_at)
  SELECT $auditEventId, 'channel_paused',
         jsonb_build_object('channel', channel, 'lane', nullif(lane, ''), 'until', until),
         actor, true, since
    FROM paused
)
SELECT channel, lane, reason, actor, since, until FROM paused`,
);

/**
 * Removes all pauses of a channel or a lane, regardless of their reason. Records an event if one of them was in force.
 * A channel's pauses include those that it has set for a part of itself.
 *
 * `$lane` is empty for the whole channel.
 */
const resumeSql = new NamedSql(
  ['channel', 'lane', 'actor', 'auditEventId'],
  (schema) => `
WITH resumed AS (
  DELETE FROM ${schema}.delivery_pauses p
   WHERE p.channel = $channel
     AND (p.lane = $lane OR $lane = '' AND p.problem IS NOT NULL)
  RETURNING channel, lane, reason, actor, since, until
), lane AS MATERIALIZED (
  SELECT ${holdAsPauseColumns}
    FROM ${schema}.delivery_lanes l
   WHERE l.channel = $channel
     AND l.lane = $lane
     FOR UPDATE
), freed AS (
  ${endHolds(schema, 'l.channel = lane.channel AND l.lane = lane.lane', 'FROM lane')}
), found AS (
  SELECT * FROM (SELECT * FROM resumed UNION ALL SELECT * FROM lane) p WHERE until IS NULL OR until > now()
), remembered AS (
  INSERT INTO ${schema}.events (id, type, payload, actor, audit, occurred_at)
  SELECT $auditEventId, 'channel_resumed',
         jsonb_build_object('channel', $channel::text, 'lane', nullif($lane::text, ''),
                            'reasons', jsonb_agg(reason ORDER BY reason)),
         $actor, true, clock_timestamp()
    FROM found
  HAVING count(*) > 0
)
SELECT channel, lane, reason, actor, since, until FROM found ORDER BY reason`,
);

/** Whether a channel has deliveries. $1 channel */
const hasDeliveriesSql = (schema: string): string => `
SELECT EXISTS (
  ${waitingSql(schema, '', '$1')}
  UNION ALL SELECT FROM ${schema}.deliveries d WHERE d.status <> 'pending' AND d.channel = $1) AS found`;

const maxPauseMs = 3_650 * dayMs;

/** Pauses and resumes channels and lanes. */
@Injectable()
export class Pauses {
  constructor(
    private readonly channels: ChannelRegistry,
    private readonly database: OwnDatabase,
    private readonly wakeUps: WakeUps,
    private readonly receivers: ReceiverFinder,
    private readonly handlers: HandlerList,
    private readonly queue: Queue,
  ) {}

  /** Returns the pauses in force, at most 1,000. */
  all(): Promise<PauseView[]> {
    return this.database.read((run) => readPauses(run, this.queue.schema));
  }

  async pause(target: PauseTarget, options: PauseOptions): Promise<PauseResult> {
    const { channel, lane: requestedLane } = checkTarget(target);
    const actor = readActor(options);
    const { until, length } = readPauseEnd(options);
    await this.requireChannel(channel);
    const knownLane = requestedLane === '' ? undefined : await this.receivers.resolveLane(channel, requestedLane);
    const lane = knownLane ?? requestedLane;
    const handler = lane !== '' && hasHandlers(channel) ? await this.handlers.one(channel, lane) : undefined;
    const values = { channel, lane, actor, until, durationMs: length, auditEventId: uuidv7() };
    const [row] = await this.runInTransaction(pauseSql, values);
    if (!row) throw new InvalidRequestError('until', 'must be in the future');
    if (lane === '') return toPauseView(row);
    if (handler) {
      return {
        ...toPauseView(row),
        receiverName: knownLane === undefined ? lane : await this.receivers.readName(channel, lane),
      };
    }
    if (knownLane !== undefined) {
      return { ...toPauseView(row), receiverName: await this.receivers.readName(channel, lane) };
    }
    const warning = `No receiver "${lane}" of ${channel} is known, so the pause holds back nothing yet. Check the name with a search.`;
    return { ...toPauseView(row), warning };
  }

  async resume(target: PauseTarget, options: { actor: string }): Promise<PauseView[]> {
    const { channel, lane } = checkTarget(target);
    const actor = readActor(options);
    const removePauses = (pausedLane: string): Promise<PauseRow[]> =>
      this.runInTransaction(resumeSql, { channel, lane: pausedLane, actor, auditEventId: uuidv7() });
    // A pause with exactly this text comes first, even if the text has become the name of a receiver since.
    const rows = await removePauses(lane);
    const resolvedLane = rows.length > 0 ? lane : (await this.receivers.withResolvedLane({ channel, lane })).lane;
    if (resolvedLane !== lane) rows.push(...(await removePauses(resolvedLane)));
    const channelsToWake = channel === everyChannel ? this.channels.all().map(({ name }) => name) : [channel];
    for (const name of channelsToWake) this.wakeUps.changed(name);
    return rows.map(toPauseView);
  }

  private runInTransaction<Name extends string>(sql: NamedSql<Name>, values: SqlValues<Name>): Promise<PauseRow[]> {
    return this.database.transaction((run) => run(sql, values));
  }

  /** Rejects unknown channels: pausing a misspelled name would silently have no effect. */
  private async requireChannel(channel: string): Promise<void> {
    const known = this.channels.all().map(({ name }) => name);
    if (channel === everyChannel || known.includes(channel) || handlerChannels.includes(channel)) return;
    const rows = await this.database.rows<{ found: boolean }>(hasDeliveriesSql(this.queue.schema), [channel]);
    if (onlyRow(rows).found) return;
    const nearest = known.length > 0 ? `; the nearest is "${closest(channel, known)}"` : '';
    throw new InvalidRequestError('channel', `must be a channel of this application, or have deliveries${nearest}`);
  }
}

/** Validates when a pause ends: at the instant `until`, after `length` ms, or, if both are null, when it is resumed. */
function readPauseEnd(options: PauseOptions): { until: Date | null; length: number | null } {
  const until = optionalInstant(options.until, 'until');
  const length = optionalDuration(options.for, 'for');
  if (until !== null && length !== null) throw new InvalidRequestError('for', 'and until cannot be combined');
  if (length !== null && (length === 0 || length > maxPauseMs)) {
    throw new InvalidRequestError('for', 'must be above 0 and at most ten years');
  }
  return { until, length };
}

/** Validates what to pause or resume. The returned lane is empty for a whole channel. */
function checkTarget(target: PauseTarget): { channel: string; lane: string } {
  refuseUnknownKeys(target, ['channel', 'lane']);
  const channel = optionalText(target.channel, 'channel');
  if (channel === null || channel === '') throw new InvalidRequestError('channel', 'must name a channel');
  const lane = optionalText(target.lane, 'lane');
  if (lane === '') throw new InvalidRequestError('lane', 'must not be empty; leave it out for the whole channel');
  if (channel === everyChannel && lane !== null) throw new InvalidRequestError('lane', 'needs a single channel');
  return { channel, lane: lane ?? '' };
}

/** Result of `pause`. */
export interface PauseResult extends PauseView {
  /** The name of the paused receiver. */
  readonly receiverName?: string;
  /** Set if no receiver with this lane or name is known. The lane is paused anyway, in case it is used later. */
  readonly warning?: string;
}

/** Options of `pause`. Without `until` or `for`, the pause lasts until it is resumed. */
export interface PauseOptions {
  readonly actor: string;
  /** An instant in the future. */
  readonly until?: Date;
  /** Duration of the pause, up to ten years. Can't be combined with `until`. */
  readonly for?: Duration;
}
