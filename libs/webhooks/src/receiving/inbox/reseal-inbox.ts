import { NIL } from 'uuid';
import { NamedSql, type QueueSeam } from '../../../../queue/src';
import { SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';
import { selectMessageSql, headersEncryptionContext, bodyEncryptionContext, type SealedRow } from './inbox.sql';

const messagesPerPage = 500;

/** Replaces the encrypted parts of a message. */
const storeResealedSql = new NamedSql(
  ['id', 'keyId', 'body', 'headers'],
  (schema) => `
UPDATE ${schema}.webhook_inbox SET storage_key = $keyId, body = $body, headers = $headers WHERE id = $id`,
);

/**
 * Encrypts the stored inbox messages again under the primary storage key. It uses one transaction per message, because
 * a body can have megabytes.
 */
export async function resealInbox({ database, schema }: QueueSeam, keyring: WebhookKeyring): Promise<void> {
  const table = `${schema}.webhook_inbox`;
  const primary = keyring.primary.id;
  // The stored headers can be under an older key than the body. Sealed bytes begin with the length and the text of
  // their key's id.
  const pageSql = `SELECT id FROM ${table}
 WHERE id > $1 AND (storage_key <> $2 OR encode(substring(headers FROM 2 FOR get_byte(headers, 0)), 'escape') <> $2)
 ORDER BY id LIMIT ${messagesPerPage}`;
  const resealBytes = (context: string[], sealed: string): Buffer =>
    keyring.sealBytes(context, keyring.openBytes(context, Buffer.from(sealed, 'base64')));
  const reseal = (id: string): Promise<void> =>
    database.transaction(async (run) => {
      const [row] = await run<SealedRow>(`${selectMessageSql(schema)} FOR UPDATE`, [id]);
      if (!row) return;
      const body = resealBytes(bodyEncryptionContext(row.source, id), row.body);
      const headers = row.headers && resealBytes(headersEncryptionContext(row.source, id), row.headers);
      await run(storeResealedSql, { id, keyId: primary, body, headers });
    }, 10_000);
  let page: { id: string }[] = [];
  do {
    const values = [page.at(-1)?.id ?? NIL, primary];
    page = await database.transaction((run) => run<{ id: string }>(pageSql, values));
    for (const { id } of page) {
      // A message that can't be decrypted is skipped. `WebhookStorage.reseal` then reports its key as still in use.
      await reseal(id).catch((error: unknown) =>
        error instanceof SealBrokenError ? undefined : Promise.reject(error),
      );
    }
  } while (page.length === messagesPerPage);
}
