import { Inject, Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { DeliveriesLogger } from '../../../../options/src';
import { NamedSql, QueueSeam } from '../../../../queue/src';
import { type Message, openMessage, SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';
import { parseBytea, openBody, sealBody } from './body';
import { endpointKeyringToken } from '../../core/tokens';

/*
 * Release 0.1.0 sealed the type and the body of a message together, for its delivery. Migrations have no keyring, so
 * they move such a message to `webhook_messages` as it is: with an empty type, and a body that is a zero byte followed
 * by the old seal as JSON. They also list it in `webhook_reseals`.
 */

/** A row of `webhook_messages`. */
interface StoredMessage {
  readonly tenant: string;
  readonly id: string;
  readonly type: string;
  /** The bytes, or the text in which PostgreSQL writes a `bytea`. */
  readonly body: Buffer | string;
}

/**
 * Decrypts a message in the current format or that of 0.1.0, since workers start before old messages are converted.
 *
 * @throws SealBrokenError
 */
export function openStoredMessage(keyring: WebhookKeyring, { tenant, id, type, body }: StoredMessage): Message {
  const bytes = typeof body === 'string' ? parseBytea(body) : body;
  if (type !== '') return { kind: type, body: openBody(keyring, tenant, id, bytes) };
  return openMessage(keyring, ['webhooks', id], parseOldSeal(bytes));
}

/** Parses the seal of release 0.1.0, which follows the zero byte at the start of a migrated body. */
function parseOldSeal(body: Buffer): unknown {
  try {
    return JSON.parse(body.toString('utf8', 1));
  } catch {
    throw new SealBrokenError('not_authentic');
  }
}

/** SQL for the id of the storage key of a row of `webhook_messages`, in either format. */
export const storageKeySql = `CASE
  WHEN type = '' THEN substring(encode(substring(body FROM 2), 'escape') FROM '"key": "([^"]*)"')
  ELSE encode(substring(body FROM 2 FOR get_byte(body, 0)), 'escape') END`;

/** How many messages of 0.1.0 one transaction converts. Each body has at most 64 KiB. */
const batchSize = 200;

/**
 * Checks whether this role may convert old messages. It may only have the right to publish, or grants from before
 * `webhook_reseals` existed. Another process then converts them. $1 schema
 */
const mayResealSql = `
SELECT bool_and(has_table_privilege($1::text || '.' || name, privilege)) AS allowed
  FROM (VALUES ('webhook_reseals', 'SELECT'), ('webhook_reseals', 'DELETE'),
               ('webhook_messages', 'SELECT'), ('webhook_messages', 'UPDATE'))
       AS needed (name, privilege)`;

/** Reads the next batch of old messages that wait for conversion. $1 after this tenant · $2 and id */
const nextToConvertSql = (schema: string): string => `
SELECT tenant, id FROM ${schema}.webhook_reseals
 WHERE (tenant, id) > ($1, $2::uuid) ORDER BY tenant, id LIMIT ${batchSize}`;

/** Reads and locks unconverted messages, in the same order as `Webhooks.forget`. $1 tenants · $2 ids */
const lockOldMessagesSql = (schema: string): string => `
SELECT m.tenant, m.id, m.type, m.body
  FROM unnest($1::text[], $2::uuid[]) AS listed (tenant, id)
  JOIN ${schema}.webhook_messages m ON m.tenant = listed.tenant AND m.id = listed.id
 WHERE m.type = ''
 ORDER BY m.tenant, m.id
   FOR UPDATE OF m`;

/** Writes the types and bodies of converted messages. $1 the messages as JSON, with bodies in base64 */
const storeConvertedSql = (schema: string): string => `
UPDATE ${schema}.webhook_messages m SET type = converted.type, body = decode(converted.body, 'base64')
  FROM json_to_recordset($1::json) AS converted (tenant text, id uuid, type text, body text)
 WHERE m.tenant = converted.tenant AND m.id = converted.id`;

/** Serializes the conversion batches of processes that start together. $1 schema */
const lockConversionSql = `SELECT pg_advisory_xact_lock(hashtextextended('webhook reseals of ' || $1, 0))`;

/**
 * Removes messages from the list of those that are still in the format of 0.1.0.
 *
 * The ids in `$unopened` stay listed, because they couldn't be decrypted.
 */
const markConvertedSql = new NamedSql(
  ['tenants', 'ids', 'unopened'],
  (schema) => `
DELETE FROM ${schema}.webhook_reseals r USING unnest($tenants::text[], $ids::uuid[]) AS listed (tenant, id)
 WHERE r.tenant = listed.tenant AND r.id = listed.id AND r.id <> ALL ($unopened::uuid[])`,
);

type MessageKey = Pick<StoredMessage, 'tenant' | 'id'>;

/** Converts the messages of 0.1.0 at startup, so that tenants see their types and bodies. */
@Injectable()
export class OldMessages implements OnApplicationBootstrap {
  private readonly logger = new DeliveriesLogger('Webhooks');

  constructor(
    private readonly seam: QueueSeam,
    @Inject(endpointKeyringToken) private readonly keyring: WebhookKeyring,
  ) {}

  /** Schedules the conversion for after the start, because workers need not wait for it. */
  onApplicationBootstrap(): void {
    this.seam.afterStart(() => this.convertAll());
  }

  /** Converts all messages of 0.1.0. Each batch commits, so an interrupted start loses no work. */
  private async convertAll(): Promise<void> {
    const { database, schema, isCommandProcess } = this.seam;
    if (isCommandProcess) return;
    const [rights] = await database.rows<{ allowed: boolean }>(mayResealSql, [schema]);
    if (!rights?.allowed) return;
    let unopened = 0;
    let after: MessageKey = { tenant: '', id: '00000000-0000-0000-0000-000000000000' };
    for (;;) {
      const batch = await this.convertBatchAfter(after);
      if (!batch.last) break;
      unopened += batch.unopened;
      after = batch.last;
    }
    if (unopened === 0) return;
    this.logger.warn(
      `${unopened} messages of release 0.1.0 can't be decrypted with this keyring. Add their storage key after the primary one, and restart.`,
    );
  }

  /**
   * Converts the next batch of old messages. Those that can't be decrypted stay in the list for the next start, until
   * clean-up has deleted them.
   */
  private convertBatchAfter(after: MessageKey): Promise<{ last: MessageKey | undefined; unopened: number }> {
    const { database, schema } = this.seam;
    return database.transaction(async (run) => {
      await run(lockConversionSql, [schema]);
      const listed = await run<MessageKey>(nextToConvertSql(schema), [after.tenant, after.id]);
      if (listed.length === 0) return { last: undefined, unopened: 0 };
      const tenants = listed.map(({ tenant }) => tenant);
      const ids = listed.map(({ id }) => id);
      const rows = await run<StoredMessage>(lockOldMessagesSql(schema), [tenants, ids]);
      const converted = rows.map((row) => this.tryConvert(row));
      const unopened = rows.filter((_, index) => !converted[index]).map(({ id }) => id);
      await run(storeConvertedSql(schema), [JSON.stringify(converted.filter(Boolean))]);
      await run(markConvertedSql, { tenants, ids, unopened });
      return { last: listed.at(-1), unopened: unopened.length };
    });
  }

  /** Returns an old message in the current format, or undefined if it can't be decrypted. */
  private tryConvert(row: StoredMessage): StoredMessage | undefined {
    try {
      const { kind, body } = openStoredMessage(this.keyring, row);
      return { ...row, type: kind, body: sealBody(this.keyring, row.tenant, row.id, body).toString('base64') };
    } catch (error) {
      if (error instanceof SealBrokenError) return undefined;
      throw error;
    }
  }
}
