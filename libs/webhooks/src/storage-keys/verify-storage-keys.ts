// A storage key is remembered only with proof. Otherwise the first start after an upgrade could remember a wrong key,
// and refuse the right one.
import { createHmac } from 'node:crypto';
import { DeliveriesLogger } from '../../../options/src';
import { isBeingRestored, type QueueSeam } from '../../../queue/src';
import { WebhookConfigurationError } from '../core/errors';
import type { WebhookKeyring, WebhookStorageKey } from '../core/seal/keyring';
import { tryKey } from './sealed-samples';

/** The timeout of each statement in the startup check of storage keys. */
const statementTimeoutMs = 60_000;

/**
 * Checks whether this role may read the known storage keys (`reads`) and add new ones (`learns`). None is added during
 * a restore, because it could collide with a row of the dump. $1 table
 */
const keyTablePrivilegesSql = (schema: string): string => `
SELECT has_table_privilege($1::text, 'SELECT') AS reads,
       has_table_privilege($1::text, 'INSERT') AND current_setting('transaction_read_only') = 'off'
         AND NOT ${isBeingRestored(schema, 'webhook_storage_keys')} AS learns`;

/**
 * Serializes the startup checks of storage keys, so that of two first starts with different keys, the second sees the
 * key of the first. $1 table
 */
const lockKeyCheckSql = `SELECT pg_advisory_xact_lock(hashtextextended('keys in ' || $1, 0))`;

/**
 * Checks that each key is the one that this database knows under its id, and remembers new ones. A key is accepted if
 * it is remembered, if it decrypts a stored row, or if nothing has its id. So a database that already has two keys
 * under one id accepts both.
 *
 * @throws WebhookConfigurationError that names the id
 */
export function verifyStorageKeys({ database, schema }: QueueSeam, keyring: WebhookKeyring): Promise<void> {
  const table = `${schema}.webhook_storage_keys`;
  return database.transaction(async (run) => {
    await run(lockKeyCheckSql, [table]);
    const [rights] = await run<{ reads: boolean; learns: boolean }>(keyTablePrivilegesSql(schema), [table]);
    const known = rights?.reads ? await run<{ id: string; digest: string }>(`SELECT id, digest FROM ${table}`) : [];
    for (const key of keyring.keys()) {
      const digests = known.filter(({ id }) => id === key.id).map(({ digest }) => digest);
      if (digests.includes(storageKeyDigest(key))) continue;
      const { opensSome, failsSome, isUnused } = await tryKey(run, schema, keyring, key.id);
      if (!opensSome && (failsSome || digests.length > 0)) throw wrongKeyError(key.id, table, failsSome);
      if (failsSome) new DeliveriesLogger('Webhooks').warn(sharedKeyIdWarning(key.id));
      // An older key may have rows that weren't searched, so only the key that encrypts is learned without proof.
      const isProven = opensSome || (isUnused && key === keyring.primary);
      if (isProven && rights?.learns) {
        await run(`INSERT INTO ${table} (id, digest) VALUES ($1, $2) ON CONFLICT DO NOTHING`, [
          key.id,
          storageKeyDigest(key),
        ]);
      }
    }
  }, statementTimeoutMs);
}

/** Returns the digest by which `webhook_storage_keys` remembers a key without revealing it. */
const storageKeyDigest = (key: WebhookStorageKey): string =>
  createHmac('sha256', key.bytes()).update('nest-deliveries.webhook.storage-key.v1').digest('hex');

/** Creates the startup error for a storage key that differs from the one that the database knows under its id. */
const wrongKeyError = (id: string, table: string, hasRows: boolean): WebhookConfigurationError =>
  new WebhookConfigurationError(
    `WebhooksModule: the storage key "${id}" is not the one that this database ${hasRows ? 'has encrypted data with' : 'knows'} ` +
      `under that id, as happens if a key is generated twice. Put the original key back. If it is lost, give this key another id` +
      (hasRows
        ? '; what the lost key encrypted stays unreadable.'
        : `, or if the lost key has encrypted nothing, run: DELETE FROM ${table} WHERE id = '${id}'`),
  );

/** Returns the warning for a storage key that decrypts only some of the rows under its id. */
const sharedKeyIdWarning = (id: string): string =>
  `The storage key "${id}" decrypts only some of the data under its id: another key was used with the same id, or rows were changed. ` +
  'Messages that it cannot decrypt wait. Give all processes the same keys.';
