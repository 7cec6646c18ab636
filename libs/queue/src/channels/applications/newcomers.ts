// A newcomer is an application and schema that have never started, or never sent. It is refused if it adds a conflict
// with the reports of the last day. The table `delivery_applications` remembers the others. The check runs before the
// application's hooks, so that nothing is recorded. It runs again with the first report, under a lock, so that only one
// of two simultaneous newcomers starts. A running process is never refused.
import { queuedEmailHandler } from '../../core/built-in-channels/email-rows';
import { DeliveriesOptionsError } from '../../core/errors';
import { NamedSql, type SqlRunner } from '../../database/connections/named-sql';
import { onlyRow } from '../../database/connections/only-row';
import { environmentCommand, type EnvironmentName } from '../../database/environment';
import type { Queue } from '../../database/queue';
import { describeWork, readWorkloads, type Workload } from './workloads';

/** SQL condition: the report `p` is from the last day. Older ones stay until the next report deletes them. */
const isRecent = `(p.seen_at > now() - interval '1 day' OR p.live_until > now())`;

/**
 * Returns a row if the process is a newcomer: its application has never started, or it is about to send for the first
 * time. A role that can't record is none, because it never leaves a report.
 */
const newcomerSql = new NamedSql(
  ['application', 'schema', 'hasChannels'],
  (schema) => `
SELECT was_worker IS NULL AS "isFirstStart" FROM ${schema}.was_worker($application, $schema)
 WHERE has_any_column_privilege('${schema}.deliveries', 'INSERT')
   AND (was_worker IS NULL OR NOT was_worker AND $hasChannels AND has_table_privilege('${schema}.deliveries', 'UPDATE'))`,
);

/**
 * Refuses a newcomer that would share its work with another environment or application. An application and schema are
 * checked at their first start, and their work again when they first send. So a restart is never refused, and a web
 * server doesn't admit the worker with the same entry script.
 *
 * Two newcomers take turns, so store the report in the same transaction. A role that can't read the reports isn't
 * checked, which `doctor` reports.
 *
 * @returns whether the process has to be checked again, because it is a newcomer until its report is stored
 * @throws DeliveriesOptionsError
 */
export async function refuseConflictingNewcomer(
  run: SqlRunner,
  { schema, options }: Queue,
  own: Workload,
  drains: boolean,
): Promise<boolean> {
  // Each conflict is about one of these two.
  if (own.schema === null && own.emailSender === null) return false;
  const rights = await run(
    `SELECT WHERE has_function_privilege('${schema}.was_worker(text, text)', 'EXECUTE')
              AND has_table_privilege('${schema}.delivery_processes', 'SELECT')`,
  );
  if (rights.length === 0) return false;
  const [newcomer]: { isFirstStart: boolean }[] = await run(newcomerSql, {
    application: own.application,
    schema: own.schema,
    hasChannels: own.channels.length > 0,
  });
  if (!newcomer) return false;
  await run('SELECT pg_advisory_xact_lock(hashtextextended($1, 0))', [`nest-deliveries newcomers of ${schema}`]);
  const others = await readWorkloads(run, schema, own.isProduction ? `p.is_production AND ${isRecent}` : isRecent);
  const conflict = newcomer.isFirstStart
    ? (findSharedWork(own, others, schema) ?? findSharedEmails(own, others, schema))
    : findSharedWork(own, drains ? others : others.map((other) => withoutMovableHandlers(other, own)), schema);
  if (conflict === undefined) return true;
  // The command must leave the tables what they are.
  const { stored } = onlyRow(
    await run<{ stored: EnvironmentName | null }>(`SELECT ${schema}.stored_environment() AS stored`),
  );
  const command = environmentCommand(stored ?? (own.isProduction ? 'production' : 'development'), options.schema);
  throw new DeliveriesOptionsError(
    `${conflict} If this process replaces the other one, stop that, and run ${command}.`,
  );
}

/** A known application may take over the handlers of another one. A second environment has the same name instead. */
function withoutMovableHandlers(other: Workload, own: Workload): Workload {
  return other.application === own.application || other.schema === own.schema ? other : { ...other, handlers: [] };
}

/** Describes work that another schema runs. Work that the newcomer's schema runs already adds no conflict. */
function findSharedWork(own: Workload, others: readonly Workload[], tables: string): string | undefined {
  if (own.schema === null) return undefined;
  const accepted = new Set(others.filter(({ schema }) => schema === own.schema).flatMap(describeWork));
  const added = new Set(describeWork(own).filter((work) => !accepted.has(work)));
  for (const other of others) {
    const shared = other.schema === null ? undefined : describeWork(other).find((work) => added.has(work));
    if (shared === undefined) continue;
    return (
      `"${other.application}" with the schema "${other.schema}" uses the tables in ${tables}. This process has the schema ` +
      `"${own.schema}", and both run the ${shared}, so they would take each other's deliveries. Give each environment its ` +
      'own tables with the option schema of DeliveriesModule. If they are services of one environment, let only one run it.'
    );
  }
  return undefined;
}

/** Describes an application with another default sender. A sender that is in use already adds no conflict. */
function findSharedEmails(own: Workload, others: readonly Workload[], tables: string): string | undefined {
  if (own.emailSender === null || others.some(({ emailSender }) => emailSender === own.emailSender)) return undefined;
  const sendsEmails = ({ handlers }: Workload): boolean => handlers.some(({ name }) => name === queuedEmailHandler);
  const other = others.find((each) => each.emailSender !== null && (sendsEmails(each) || sendsEmails(own)));
  return (
    other &&
    `"${other.application}" queues emails in ${tables} with the sender ${JSON.stringify(other.emailSender)}. This process ` +
      `has the sender ${JSON.stringify(own.emailSender)}, so one would send the other's emails, with its own sender, ` +
      'templates and relay. Give each application its own tables with the option schema of DeliveriesModule. If they are ' +
      'services of one application, give them the same default sender.'
  );
}
