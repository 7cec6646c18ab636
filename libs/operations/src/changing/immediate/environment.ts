import { v7 as uuidv7 } from 'uuid';
import {
  DeliveriesOptionsError,
  type EnvironmentName,
  everyChannel,
  NamedSql,
  onlyRow,
  pausedAsCopy,
  type QueueSeam,
  type SqlRunner,
} from '../../../../queue/src';
import { readActor } from '../../core/conditions';

/** The timeout of each statement. The search for a pending delivery may read a large table. */
const timeoutMs = 120_000;

/** The result of {@link setEnvironment}. */
export interface EnvironmentChange {
  readonly environment: EnvironmentName;
  readonly previous: EnvironmentName | null;
  /** How many reports of stopped processes were deleted. */
  readonly deletedReports: number;
  /** Whether all channels were paused, because deliveries of production wait. */
  readonly paused: boolean;
}

/** A process whose report keeps the environment from changing. */
interface LiveProcess {
  readonly application: string;
  readonly host: string;
  readonly liveUntil: Date;
}

/**
 * Selects the last process to expire that the change would harm: for `development` any in production, and for
 * `production` one that sends outside it. $1 the new environment
 */
const liveProcessSql = (schema: string): string => `
SELECT application, host, live_until AS "liveUntil" FROM ${schema}.delivery_processes
 WHERE live_until > now()
   AND CASE $1::text WHEN 'development' THEN is_production ELSE NOT is_production AND may_send AND channels <> '{}' END
 ORDER BY live_until DESC LIMIT 1`;

/** Pauses all channels as in a restored dump, and returns a row, if deliveries of production wait. */
const pauseCopySql = (schema: string): string => `
WITH waiting AS MATERIALIZED (
  SELECT WHERE (${schema}.stored_environment() = 'production'
                OR EXISTS (SELECT FROM ${schema}.delivery_processes WHERE is_production))
           AND EXISTS (SELECT FROM ${schema}.deliveries WHERE status = 'pending')
), paused AS (
  INSERT INTO ${schema}.delivery_pauses (channel, lane, reason, since)
  SELECT '${everyChannel}', '', '${pausedAsCopy}', clock_timestamp() FROM waiting
  ON CONFLICT DO NOTHING
)
TABLE waiting`;

const auditSql = new NamedSql(
  ['auditEventId', 'payload', 'actor'],
  (schema) => `
INSERT INTO ${schema}.events (id, type, payload, actor, audit, occurred_at)
VALUES ($auditEventId, 'environment_set', $payload, $actor, true, clock_timestamp())`,
);

/** Reads whose tables these are. Returns null if that is undecided. */
export async function readEnvironment(run: SqlRunner, schema: string): Promise<EnvironmentName | null> {
  return onlyRow(await run<{ name: EnvironmentName | null }>(`SELECT ${schema}.stored_environment() AS name`)).name;
}

/**
 * Stores whose tables these are, deletes the reports of stopped processes, and audits that.
 *
 * @throws DeliveriesOptionsError while a process of the other environment uses the tables
 */
export function setEnvironment(
  { database, schema }: QueueSeam,
  environment: EnvironmentName,
  options: { readonly actor: string },
): Promise<EnvironmentChange> {
  const actor = readActor(options);
  return database.transaction(async (run) => {
    const previous = await readEnvironment(run, schema);
    let paused = false;
    if (previous !== environment) {
      const [live] = await run<LiveProcess>(liveProcessSql(schema), [environment]);
      if (live) throw new DeliveriesOptionsError(describeRefusal(environment, live));
      paused = environment === 'development' && (await run(pauseCopySql(schema))).length > 0;
    }
    const rows = await run<{ count: number }>(`SELECT ${schema}.set_environment($1) AS count`, [environment]);
    const change = { environment, previous, deletedReports: onlyRow(rows).count, paused };
    await run(auditSql, { auditEventId: uuidv7(), payload: JSON.stringify(change), actor });
    return change;
  }, timeoutMs);
}

function describeRefusal(environment: EnvironmentName, { application, host, liveUntil }: LiveProcess): string {
  const process = `"${application}" on ${host}`;
  const expiry = `its report expires at ${liveUntil.toISOString()}`;
  return environment === 'development'
    ? `The production process ${process} is live on these tables. If this database is a copy or that process was killed, ${expiry}, so try again then.`
    : `${process} sends on these tables without NODE_ENV=production. Set that variable or stop the process. If it was killed, ${expiry}.`;
}
