/*
 * SQL conditions that recognize a copy of a database. A restore ends no connection, so they are part of every claim: a
 * check before the claim would leave a gap. They use no column of the claim, and run once per statement.
 *
 * `i` is the only row of `database_identity`, which the caller selects. It stores what identified the original: the OIDs
 * of that table and of its database, the cluster's `system_identifier`, and in `written_by` the id of the transaction
 * that wrote the row.
 */

import { isOutage } from './connection-errors';
import { onlyRow } from './only-row';

/** SQL for the OID of the current database. */
export const databaseOid = '(SELECT oid FROM pg_database WHERE datname = current_database())';

/**
 * SQL condition: a restore is still loading this table, so it proves nothing if the table is empty. A restore creates
 * the primary key only after it has loaded the rows.
 */
export const isBeingRestored = (schema: string, table: string): string =>
  `NOT EXISTS (SELECT FROM pg_index x WHERE x.indrelid = '${schema}.${table}'::regclass AND x.indisprimary)`;

/** SQL condition: logical replication writes the deliveries of another database into this one. */
export const isSubscribed = (schema: string): string => `EXISTS (
  SELECT FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid
   WHERE r.srrelid = '${schema}.deliveries'::regclass AND s.subenabled)`;

/**
 * SQL condition: the OIDs in the stored identity `i` differ from the current ones. A restored dump usually has new
 * ones. A copy made with CREATE DATABASE … TEMPLATE keeps the OIDs of its tables, but has a new one for the database.
 */
const hasOtherOids = `(i.table_oid <> i.tableoid OR i.database_oid <> ${databaseOid})`;

/**
 * SQL condition: the stored identity `i` is still the row that a process wrote. A restore writes it again, and
 * pg_upgrade doesn't. The result is null if the row has no stamp (`written_by`).
 */
const isOriginalRow = 'i.written_by::xid = i.xmin';

/**
 * SQL condition: the stored identity `i` was written before its table was created, which only pg_upgrade can cause.
 * This rules out a restore that happens to get the transaction id of the stamp. The catalog row of `ctid` (`attnum` -1)
 * never changes, and its 32-bit xmin gets its epoch from the current snapshot.
 */
const isOlderThanTable = `i.written_by::text::bigint < (
  SELECT now.xid - ((now.xid - a.xmin::text::bigint) & 4294967295)
    FROM pg_attribute a, (SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint) now (xid)
   WHERE a.attrelid = i.tableoid AND a.attnum = -1)`;

/**
 * SQL condition: the database is a copy, judging by its stored identity `i`. Equal OIDs prove nothing on another
 * cluster, because two restores can get the same. There, only an upgrade in place is the original. If the cluster is
 * unknown, a row that was written again counts as a restore.
 *
 * @param systemIdentifier an SQL expression; null if the role may not read it
 */
export const isCopy = (
  systemIdentifier: string,
): string => `(${hasOtherOids} OR CASE i.system_identifier = ${systemIdentifier}
  WHEN true THEN false
  WHEN false THEN (${isOriginalRow} AND ${isOlderThanTable}) IS NOT TRUE
  ELSE (${isOriginalRow}) IS FALSE END)`;

/**
 * SQL condition: the stored identity `i` may belong to a copy, and {@link isCopy} has to decide. Claims use this weaker
 * check, since not every role may read the system identifier.
 */
export const isInDoubt = `(${hasOtherOids} OR (${isOriginalRow}) IS NOT TRUE)`;

/** SQL condition: the deliveries may belong to another database, whether or not `CopyCheck` has stored a pause yet. */
export const isUncheckedCopy = (schema: string): string =>
  `(${isBeingRestored(schema, 'database_identity')} OR ${isSubscribed(schema)}
    OR EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ${isInDoubt}))`;

/** Reads the identifier of the PostgreSQL cluster. Returns null if the role may not, as on some managed servers. */
export async function readSystemIdentifier(
  query: (text: string) => Promise<{ identifier: string }[]>,
): Promise<string | null> {
  try {
    const rows = await query('SELECT system_identifier::text AS identifier FROM pg_control_system()');
    return onlyRow(rows).identifier;
  } catch (error) {
    if (isOutage(error)) throw error;
    return null;
  }
}
