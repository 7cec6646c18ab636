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
