import { Injectable } from '@nestjs/common';
import { type Duration, milliseconds } from '../../../../options/src';
import { NamedSql } from '../../database/connections/named-sql';
import type { Obstacle } from '../../database/connections/obstacles';
import { WorkerDatabase } from '../../database/connections/worker-database';
import { InvalidRequestError } from '../../core/errors';
import { Queue } from '../../database/queue';
import { WakeUps } from '../../database/wake-up/wake-ups';
import { isInTrialPeriod } from './pauses.sql';

/**
 * Pauses a channel for a given reason, or changes the end of that pause. `since` is kept while the previous pause is
 * still in force. Like every statement here, it locks one row and commits, so it has no other lock while it waits.
 */
const pauseForReasonSql = new NamedSql(
  ['channel', 'reason', 'durationMs', 'problem', 'advice', 'lane'],
  (schema) => `
INSERT INTO ${schema}.delivery_pauses AS p (channel, lane, reason, since, until, problem, advice)
VALUES ($channel, $lane, $reason, clock_timestamp(), clock_timestamp() + $durationMs::float8 * interval '1 ms',
        $problem, $advice)
ON CONFLICT (channel, lane, reason) DO UPDATE
   SET since = CASE WHEN p.until > now() OR ${isInTrialPeriod} THEN p.since ELSE excluded.since END,
       until = excluded.until,
       problem = excluded.problem,
       advice = excluded.advice`,
);

/** Deletes the pause of a channel that has this reason. Pauses with other reasons stay. */
const resumeForReasonSql = new NamedSql(
  ['channel', 'reason', 'lane'],
  (schema) => `
DELETE FROM ${schema}.delivery_pauses p
 WHERE p.channel = $channel
   AND p.lane = $lane
   AND p.reason = $reason
RETURNING p.channel`,
);

/** Ends a channel's pause now, so that a delivery can be tried. The row stays, so operators still see its problem. */
const endForTrialSql = new NamedSql(
  ['channel', 'reason', 'lane'],
  (schema) => `
UPDATE ${schema}.delivery_pauses p
   SET until = least(p.until, now())
 WHERE p.channel = $channel
   AND p.lane = $lane
   AND p.reason = $reason`,
);

/** The reasons that a channel may give for its pause: what the tables accept, except those of operators and holds. */
const reasonPattern = /^(?!(?:operator|retry_after|timeouts|postponed)$)[a-z][a-z0-9_]{0,63}$/;

/**
 * Lets a channel pause itself, in all processes, while every attempt would fail for a reason unrelated to the
 * deliveries, such as a rejected login or a revoked key. Nothing is claimed during the pause, so deliveries don't use
 * up their attempts.
 *
 * A pause always expires, in case the process that should end it is gone. Call {@link pause} again to extend it for as
 * long as the reason lasts. It doesn't end or extend an operator's pause, but an operator's resume ends it as well.
 */
@Injectable()
export class ChannelPauses {
  /** The part of the channel that this instance pauses, stored as a lane. Empty for the whole channel. */
  private lane = '';

  constructor(
    private readonly database: WorkerDatabase,
    private readonly wakeUps: WakeUps,
    private readonly queue: Queue,
  ) {}

  /**
   * Pauses the channel from now on, or changes the end of its pause for this reason.
   *
   * @param channel the channel's name
   * @param reason shown to operators: `[a-z][a-z0-9_]{0,63}`, except `operator`, `retry_after`, `timeouts` and
   *   `postponed`
   * @param duration how long the pause lasts from now
   * @param why the first line of the dashboard in all processes, until the pause ends
   * @throws InvalidRequestError before any SQL runs; the driver's error if the statement fails
   */
  async pause(
    channel: string,
    reason: string,
    duration: Duration,
    why?: Pick<Obstacle, 'problem' | 'action'>,
  ): Promise<void> {
    const durationMs = milliseconds(duration);
    if (!durationMs) throw new InvalidRequestError('duration', "must be a duration above 0, such as '1m'");
    if (why !== undefined && !(isStorableText(why?.problem) && isStorableText(why?.action))) {
      throw new InvalidRequestError('why', 'must have a problem and an action, each a sentence');
    }
    const values = {
      channel,
      reason: checkedReason(reason),
      durationMs,
      problem: why?.problem ?? null,
      advice: why?.action ?? null,
      lane: this.lane,
    };
    await this.database.query('deliveries_pause_channel', pauseForReasonSql, values);
  }

  /**
   * Ends the channel's pause for this reason, and wakes its workers.
   *
   * @returns whether there was such a pause
   * @throws the same errors as {@link pause}
   */
  async resume(channel: string, reason: string): Promise<boolean> {
    const values = { channel, reason: checkedReason(reason), lane: this.lane };
    const rows = await this.database.query('deliveries_resume_channel', resumeForReasonSql, values);
    const wasPaused = rows.length > 0;
    if (wasPaused) this.wakeUps.changed(channel);
    return wasPaused;
  }

  /**
   * Returns an instance that pauses only a part of a channel, such as one transport of email. These pauses are stored
   * like those of a lane.
   *
   * @internal
   */
  ofPart(lane: string): ChannelPauses {
    const pauses = new ChannelPauses(this.database, this.wakeUps, this.queue);
    pauses.lane = lane;
    return pauses;
  }

  /**
   * Ends the pause so that a delivery can be tried. Operators still see its problem until one succeeds.
   *
   * @internal
   */
  async endForTrial(channel: string, reason: string): Promise<void> {
    await this.database.query('deliveries_end_pause', endForTrialSql, { channel, reason, lane: this.lane });
    this.wakeUps.changed(channel);
  }
}

/** Whether a value is a string that is not empty and has no NUL character, which PostgreSQL can't store. */
const isStorableText = (value: unknown): boolean => typeof value === 'string' && /^[^\0]+$/.test(value);

/** Returns the reason of a pause, or throws an InvalidRequestError if a channel may not use it. */
function checkedReason(reason: string): string {
  if (reasonPattern.test(reason)) return reason;
  throw new InvalidRequestError(
    'reason',
    'must be 1 to 64 characters of a-z, 0-9 and _, and not operator, retry_after, timeouts or postponed',
  );
}
