import { handlerChannels, handlersChannel } from '../../core/delivery/handler-rows';
import type { SqlRunner } from '../../database/connections/named-sql';

/** What a process runs, and for which application and environment. Replicas have the same workload. */
export interface Workload {
  readonly application: string;
  /** The schema of the application's own tables, if known. */
  readonly schema: string | null;
  readonly isProduction: boolean;
  /** The default sender of its queued emails, if it has one. */
  readonly emailSender: string | null;
  readonly channels: readonly string[];
  readonly handlers: readonly { readonly channel: string; readonly name: string }[];
}

/** Reads the distinct workloads of the reports `p` that match an SQL condition. A role that can't send runs nothing. */
export function readWorkloads(run: SqlRunner, schema: string, condition: string): Promise<Workload[]> {
  return run<Workload>(`
SELECT application, application_schema AS schema, is_production AS "isProduction", email_sender AS "emailSender",
       to_jsonb(CASE WHEN may_send THEN channels ELSE '{}' END) AS channels,
       (SELECT coalesce(jsonb_agg(DISTINCT jsonb_build_object('channel', h.channel, 'name', h.name)), '[]')
          FROM jsonb_to_recordset(handlers) AS h (channel text, name text, runs boolean)
         WHERE h.runs AND may_send) AS handlers
  FROM (SELECT DISTINCT application, application_schema, is_production, email_sender, may_send, channels, handlers
          FROM ${schema}.delivery_processes p WHERE ${condition}) p
 ORDER BY application, application_schema, email_sender`);
}

/** Names each piece of work, such as `handler "crm"`. A channel of handlers is shared, so only its handlers count. */
export const describeWork = ({ channels, handlers }: Workload): string[] => [
  ...handlers.map(({ channel, name }) => `${channel === handlersChannel ? '' : 'email '}handler "${name}"`),
  ...channels.filter((name) => !handlerChannels.includes(name)).map((name) => `channel "${name}"`),
];
