// Rotating the storage key reseals endpoints and namespaces, but not messages. Messages end by themselves, and
// rewriting them would compete with the workers for their rows.
import { NamedSql, outboxPrefix, type QueueSeam } from '../../../queue/src';
import { type EndpointRow, openContent, sealContent } from '../endpoints/endpoint/endpoint-store';
import { WebhookConfigurationError } from '../core/errors';
import { resealInbox } from '../receiving/inbox/reseal-inbox';
import { storageKeySql } from '../endpoints/message/old-messages';
import { controlEncryptionContext } from '../outbox/namespace-store';
import { SealBrokenError, type Sealed, type WebhookKeyring } from '../core/seal/keyring';
import { verifyStorageKeys } from './verify-storage-keys';

/** Data that still needs a storage key other than the primary one. */
export interface StorageKeyUse {
  /** The key's id. */
  readonly key: string;
  /** Endpoints that could not be opened: the key is missing from the keyring, or the row was changed by hand. */
  readonly endpoints: number;
  /** Namespaces that could not be opened, for the same reasons. */
  readonly namespaces: number;
  /**
   * Pending, failed and cancelled events of namespaces, and all messages to endpoints. They need their key until they
   * are accepted or deleted. Also messages with a failed attempt under this key, and messages in the inbox that could
   * not be opened.
   */
  readonly messages: number;
}

/** An endpoint or namespace to reseal, with its primary key as `name` and its encrypted column as `seal`. */
type ResealableRow = EndpointRow & { readonly namespace: string; readonly name: string; readonly seal: Sealed };

/**
 * A function that encrypts a row's sealed value again under the primary storage key, and returns it as JSON.
 *
 * @throws SealBrokenError
 */
type Reseal = (keyring: WebhookKeyring, row: ResealableRow) => string;

/** Decrypts an endpoint's stored settings, and encrypts them again with the keyring's current key. */
const resealEndpoint: Reseal = (keyring, row) => sealContent(keyring, row, openContent(keyring, row));

/** Decrypts the control record of an outbox's namespace, and encrypts it again with the keyring's current key. */
const resealNamespace: Reseal = (keyring, { namespace, seal }) =>
  JSON.stringify(
    keyring.seal(controlEncryptionContext(namespace), keyring.open(controlEncryptionContext(namespace), seal)),
  );

/** The tables that a key rotation reseals, each with the names of its key column and its encrypted column. */
const resealedTables = [
  { table: 'webhook_endpoints', name: 'id', seal: 'sealed', reseal: resealEndpoint },
  { table: 'webhook_namespaces', name: 'namespace', seal: 'control', reseal: resealNamespace },
];

/** How many rows are read at a time for resealing. */
const rowsPerPage = 500;

/** Manages the data that is encrypted with storage keys. */
export class WebhookStorage {
  constructor(
    private readonly seam: QueueSeam,
    private readonly keyring: WebhookKeyring | undefined,
    private readonly hasInbox: () => boolean = () => false,
  ) {
    if (keyring) seam.checkAtStart(() => verifyStorageKeys(seam, keyring));
  }

  /**
   * Reseals (encrypts again) endpoints, namespaces and the inbox under the primary storage key. Run it after every
   * process has that key as its primary key.
   *
   * @param keyring default: the module's keyring
   * @returns the other keys that are still in use. Older keys that are not listed can be removed
   * @throws WebhookConfigurationError without a keyring
   */
  async reseal(keyring = this.keyring): Promise<StorageKeyUse[]> {
    if (!keyring) {
      throw new WebhookConfigurationError(
        'WebhooksModule has no keyring. Set the option keyring, or pass one to reseal().',
      );
    }
    for (const table of resealedTables) await this.resealTable(keyring, table);
    const { database, schema } = this.seam;
    const withInbox = this.hasInbox() || (await this.mayReadInbox());
    if (withInbox) await resealInbox(this.seam, keyring);
    return database.transaction((run) => run<StorageKeyUse>(keysInUseSql(schema, withInbox), [keyring.primary.id]));
  }

  /** Whether this role may read the inbox's table. An application without an inbox may have no rights on it. */
  private async mayReadInbox(): Promise<boolean> {
    const { database, schema } = this.seam;
    const text = "SELECT has_table_privilege($1::text, 'SELECT') AS may";
    const [row] = await database.rows<{ may: boolean }>(text, [`${schema}.webhook_inbox`]);
    return row?.may === true;
  }

  /** Encrypts each row of a table that uses an older storage key again under the primary one. */
  private async resealTable(
    keyring: WebhookKeyring,
    { table, name, seal, reseal }: (typeof resealedTables)[number],
  ): Promise<void> {
    const from = `${this.seam.schema}.${table}`;
    const pageSql = `
SELECT *, ${name}::text AS name, ${seal} AS seal FROM ${from}
 WHERE ${seal}->>'key' <> $1 AND ${name}::text COLLATE "C" > $2
 ORDER BY ${name}::text COLLATE "C" LIMIT ${rowsPerPage}`;
    // Skips a row that was changed concurrently: the change has already sealed it again.
    const resealSql = new NamedSql(
      ['name', 'previous', 'renewed'],
      () => `UPDATE ${from} SET ${seal} = $renewed::jsonb WHERE ${name} = $name AND ${seal} = $previous::jsonb`,
    );
    let page: ResealableRow[];
    let after = '';
    do {
      const values = [keyring.primary.id, after];
      page = await this.seam.database.transaction((run) => run<ResealableRow>(pageSql, values));
      for (const row of page) {
        after = row.name;
        const renewed = tryReseal(() => reseal(keyring, row));
        if (!renewed) continue;
        // Each row gets its own transaction, so that sends and calls never wait for a whole page.
        const change = { name: row.name, previous: JSON.stringify(row.seal), renewed };
        await this.seam.database.transaction((run) => run(resealSql, change), 10_000);
      }
    } while (page.length === rowsPerPage);
  }
}

/** Runs `reseal` and returns its result, or undefined if the value can't be decrypted. */
function tryReseal(reseal: () => string): string | undefined {
  try {
    return reseal();
  } catch (error) {
    if (error instanceof SealBrokenError) return undefined;
    throw error;
  }
}

/**
 * Counts the endpoints, namespaces and messages that still need each storage key other than the primary one. Accepted
 * events of namespaces are never opened again, so they don't count. Pending and ended ones are queried separately
 * because they have separate indexes. Messages to endpoints can be seen and sent again until they are deleted, so all
 * of them are read: no index has their keys. $1 id of the primary key
 */
const keysInUseSql = (schema: string, withInbox: boolean): string => `
SELECT key,
       count(*) FILTER (WHERE what = 'endpoint')::integer AS endpoints,
       count(*) FILTER (WHERE what = 'namespace')::integer AS namespaces,
       count(*) FILTER (WHERE what = 'message')::integer AS messages
  FROM (SELECT 'endpoint' AS what, sealed->>'key' AS key FROM ${schema}.webhook_endpoints
        UNION ALL
        ${withInbox ? `SELECT 'message', storage_key FROM ${schema}.webhook_inbox UNION ALL` : ''}
        SELECT 'namespace', control->>'key' FROM ${schema}.webhook_namespaces
        UNION ALL
        ${['parked', 'NOT parked']
          .map(
            (parked) => `SELECT 'message', payload->>'key' FROM ${schema}.deliveries
         WHERE channel LIKE '${outboxPrefix}%' AND status = 'pending'
           AND ordering_key IS NULL AND lane <> '' AND ${parked}
        UNION ALL`,
          )
          .join('\n        ')}
        SELECT 'message', payload->>'key' FROM ${schema}.deliveries
         WHERE channel LIKE '${outboxPrefix}%' AND status IN ('failed', 'cancelled')
        UNION ALL
        SELECT 'message', ${storageKeySql} FROM ${schema}.webhook_messages
        UNION ALL
        SELECT 'message', key FROM (
          SELECT DISTINCT a.message_id, encode(substring(a.detail FROM 2 FOR get_byte(a.detail, 0)), 'escape') AS key
            FROM ${schema}.webhook_attempts a JOIN ${schema}.webhook_endpoints e ON e.id = a.endpoint_id
            JOIN ${schema}.webhook_messages m ON m.tenant = e.tenant AND m.id = a.message_id
           WHERE a.detail IS NOT NULL
             AND substring(a.detail FOR get_byte(a.detail, 0) + 1) <> substring(m.body FOR get_byte(a.detail, 0) + 1)
        ) attempted) AS stored
 WHERE key <> $1
 GROUP BY key
 ORDER BY key`;
