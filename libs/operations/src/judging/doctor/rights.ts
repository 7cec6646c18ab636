import type { OwnDatabase } from '../../../../queue/src';

/** The PostgreSQL privileges for reading and changing all rows of a table. */
const fullAccess = 'SELECT, INSERT, UPDATE, DELETE';

/** The privileges that a sending process needs on each table. A test compares them with docs/operations/rights.md. */
export const neededRights: Readonly<Record<string, string>> = {
  schema_migrations: 'SELECT',
  deliveries: fullAccess,
  events: fullAccess,
  delivery_orderings: fullAccess,
  delivery_pauses: fullAccess,
  delivery_lanes: fullAccess,
  delivery_receivers: fullAccess,
  delivery_counts: fullAccess,
  delivery_operations: fullAccess,
  delivery_operation_receivers: 'SELECT, INSERT, UPDATE',
  delivery_operation_parts: 'SELECT, INSERT, UPDATE',
  delivery_replays: 'SELECT, INSERT, UPDATE',
  delivery_attempts: 'SELECT, INSERT',
  delivery_removals: 'SELECT, INSERT, DELETE',
  delivery_outages: 'SELECT, INSERT, DELETE',
  delivery_subjects: 'SELECT',
  delivery_causes: 'SELECT',
  delivery_processes: 'SELECT',
  delivery_handlers: 'SELECT',
  delivery_channels: 'SELECT, INSERT, UPDATE',
  database_identity: 'SELECT, INSERT, UPDATE',
  queued_emails: 'SELECT, INSERT',
  webhook_namespaces: 'SELECT, INSERT, UPDATE',
  webhook_places: 'SELECT, INSERT, UPDATE',
  webhook_endpoints: fullAccess,
  webhook_messages: fullAccess,
  webhook_attempts: 'SELECT, INSERT, DELETE',
  webhook_reseals: 'SELECT, DELETE',
  webhook_storage_keys: 'INSERT',
  webhook_paces: fullAccess,
  webhook_receipts: fullAccess,
  webhook_inbox: fullAccess,
  webhook_senders: 'SELECT, INSERT, UPDATE',
};

/** The tables that only `SECURITY DEFINER` functions use, so that no role needs rights on them. */
export const ownerOnlyTables: readonly string[] = [
  'delivery_applications',
  'delivery_purges',
  'delivery_repeats',
  'delivery_retentions',
  'delivery_schedules',
  'delivery_seats',
  'delivery_streaks',
  'webhook_unnumbered',
];

/** The functions that a process may call, or cause a trigger's condition to call. A test compares them with the schema. */
export const neededFunctions: Readonly<Record<'recording' | 'features', readonly string[]>> = {
  recording: ['has_subscribers', 'record_many', 'record_one'],
  features: [
    'closed_handlers',
    'drop_ended_streaks',
    'failure_streaks',
    'hashed_recipient',
    'is_paced',
    'longest_event_retention',
    'longest_retentions',
    'mark_schedules',
    'next_incoming_ordinal',
    'next_replay_at',
    'note_backlogs',
    'note_purge',
    'noted_purges',
    'oldest_release',
    'purge_repeats',
    'record_leased',
    'record_repeats',
    'record_story',
    'record_subject',
    'repeats_of',
    'report_application',
    'report_email_sender',
    'report_event_retention',
    'report_off_schedules',
    'report_process',
    'report_retentions',
    'report_shutdown_hooks',
    'save_schedules',
    'stored_handlers',
    'stored_schedules',
    'take_seat',
    'taken_seats',
    'try_preparing',
    'unsubscribe_handler',
    'was_worker',
    'webhook_enqueue',
    'webhook_order_at_commit',
    'webhook_order_key',
    'webhook_publish',
    'webhook_publish_caused',
    'webhook_publish_one',
  ],
};

/** A privilege that the connected role lacks. */
export interface MissingGrant {
  /** The `GRANT` statement that adds the privilege. */
  readonly grant: string;
  /** The part of the package that needs the privilege. */
  readonly part: 'queue' | 'emails' | 'webhooks' | 'inbox';
}

/**
 * Selects a `GRANT` statement for each privilege that the current role lacks. It reads only the catalog, so it needs no
 * rights itself. $1 schema · $2 {@link neededRights}
 */
const missingGrantsSql = `
SELECT format('GRANT USAGE ON SCHEMA %I TO %I;', n.nspname, current_user) AS "grant", 'queue' AS part
  FROM pg_namespace n WHERE n.nspname = $1 AND NOT has_schema_privilege(n.oid, 'USAGE')
 UNION ALL
(SELECT format('GRANT %s ON %I.%I TO %I;', string_agg(r.name, ', ' ORDER BY r.place),
               n.nspname, c.relname, current_user),
        CASE WHEN c.relname = 'queued_emails' THEN 'emails'
             WHEN c.relname IN ('webhook_inbox', 'webhook_senders') THEN 'inbox'
             WHEN starts_with(c.relname, 'webhook_') THEN 'webhooks'
             ELSE 'queue' END
   FROM json_each_text($2::json) needed
   JOIN pg_class c ON c.relname = needed.key JOIN pg_namespace n ON n.oid = c.relnamespace AND n.nspname = $1
  CROSS JOIN string_to_table(needed.value, ', ') WITH ORDINALITY AS r (name, place)
  WHERE NOT has_table_privilege(c.oid, r.name)
  GROUP BY n.nspname, c.relname ORDER BY c.relname)`;

/**
 * Returns the grants that the connected role lacks on a schema and its tables.
 *
 * @param schema the schema's name, not quoted
 */
export const missingGrants = (database: OwnDatabase, schema: string): Promise<MissingGrant[]> =>
  database.rows<MissingGrant>(missingGrantsSql, [schema, JSON.stringify(neededRights)]);
