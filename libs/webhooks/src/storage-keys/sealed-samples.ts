import { openContent } from '../endpoints/endpoint/endpoint-store';
import { bodyEncryptionContext } from '../receiving/inbox/inbox.sql';
import { parseBytea } from '../endpoints/message/body';
import { openStoredMessage, storageKeySql } from '../endpoints/message/old-messages';
import { controlEncryptionContext } from '../outbox/namespace-store';
import { SealBrokenError, type WebhookKeyring } from '../core/seal/keyring';
import type { SqlRunner } from '../../../queue/src';

/** How many rows are decrypted from each end of a table. */
const maxRowsToDecrypt = 20;
/** How many rows are searched for a key's id at each end of a large table, because no index has the ids of keys. */
const maxRowsToSearch = 2_000;

/** A sampled row with encrypted data. Each table fills only some of these columns. */
interface SampledRow {
  readonly id: string;
  readonly tenant: string;
  readonly source: string;
  readonly type: string;
  readonly body: string;
  readonly sealed: unknown;
}

/** The sort order that samples the oldest or the newest rows of a table. */
type SortDirection = 'ASC' | 'DESC';

/** How to sample and decrypt the encrypted rows of a table. */
interface SampledTable {
  readonly tables: readonly string[];
  /** Whether its rows may belong to another keyring than the module's. */
  readonly isShared?: true;
  /** Selects the rows at one end that were encrypted under a key's id. Row ids begin with the time. $1 id of the key */
  sql(schema: string, direction: SortDirection): string;
  /**
   * Decrypts a sampled row.
   *
   * @throws SealBrokenError
   */
  open(keyring: WebhookKeyring, row: SampledRow): unknown;
}

/** The tables on whose rows a storage key is tried at startup. */
const sampledTables: readonly SampledTable[] = [
  {
    tables: ['webhook_endpoints'],
    sql: (schema, direction) =>
      `SELECT id, tenant, sealed FROM ${schema}.webhook_endpoints WHERE sealed->>'key' = $1 ORDER BY id ${direction}`,
    open: openContent,
  },
  {
    tables: ['webhook_messages'],
    sql: (schema, direction) => `
SELECT * FROM (SELECT tenant, id, type, body FROM ${schema}.webhook_messages
                ORDER BY tenant ${direction}, id ${direction} LIMIT ${maxRowsToSearch}) m
 WHERE ${storageKeySql} = $1`,
    open: openStoredMessage,
  },
  {
    // The oldest and newest messages of all tenants: the first delivery of a message has its id.
    tables: ['webhook_messages', 'deliveries'],
    sql: (schema, direction) => `
SELECT m.* FROM (SELECT tenant, id FROM ${schema}.deliveries ORDER BY id ${direction} LIMIT ${maxRowsToSearch}) d
 CROSS JOIN LATERAL (SELECT tenant, id, type, body FROM ${schema}.webhook_messages
                      WHERE tenant = d.tenant AND id = d.id LIMIT 1) m
 WHERE ${storageKeySql} = $1`,
    open: openStoredMessage,
  },
  {
    tables: ['webhook_inbox'],
    sql: (schema, direction) => `
SELECT * FROM (SELECT id, source, storage_key, body FROM ${schema}.webhook_inbox
                ORDER BY id ${direction} LIMIT ${maxRowsToSearch}) m
 WHERE storage_key = $1`,
    open: (keyring, { source, id, body }) => keyring.openBytes(bodyEncryptionContext(source, id), parseBytea(body)),
  },
  {
    tables: ['webhook_namespaces'],
    // An outbox can be opened with its own keyring, which `WebhookOutboxes.open` checks.
    isShared: true,
    sql: (schema, direction) =>
      `SELECT namespace AS id, control AS sealed FROM ${schema}.webhook_namespaces
        WHERE control->>'key' = $1 ORDER BY namespace ${direction}`,
    open: (keyring, { id, sealed }) => keyring.open(controlEncryptionContext(id), sealed),
  },
];

/** The result of trying a storage key on the rows that were encrypted under its id. */
export interface KeyTrial {
  /** The key decrypted at least one row. */
  opensSome: boolean;
  /** The key failed on a row that only the module's keyring can have encrypted. */
  failsSome: boolean;
  /** The role may read all tables, and no row was found. */
  isUnused: boolean;
}

/** Tries a key on the oldest and the newest rows with its id. */
export async function tryKey(run: SqlRunner, schema: string, keyring: WebhookKeyring, id: string): Promise<KeyTrial> {
  const trial: KeyTrial = { opensSome: false, failsSome: false, isUnused: true };
  for (const source of sampledTables) {
    const names = source.tables.map((table) => `${schema}.${table}`);
    const [rights] = await run<{ may: boolean }>(mayReadSql, [names]);
    if (!rights?.may) {
      trial.isUnused = false;
      continue;
    }
    for (const direction of ['ASC', 'DESC'] as const) {
      for (const row of await run<SampledRow>(`${source.sql(schema, direction)} LIMIT ${maxRowsToDecrypt}`, [id])) {
        trial.isUnused = false;
        if (canDecrypt(source, keyring, row)) trial.opensSome = true;
        else trial.failsSome ||= !source.isShared;
      }
    }
  }
  return trial;
}

/** Checks whether this role may read all of the given tables. $1 tables */
const mayReadSql = `SELECT bool_and(has_table_privilege(name, 'SELECT')) AS may FROM unnest($1::text[]) name`;

/** Whether the keyring decrypts a sampled row. */
function canDecrypt(source: SampledTable, keyring: WebhookKeyring, row: SampledRow): boolean {
  try {
    source.open(keyring, row);
    return true;
  } catch (error) {
    if (error instanceof SealBrokenError) return false;
    throw error;
  }
}
