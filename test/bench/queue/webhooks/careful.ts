import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { BlockList } from 'node:net';
import { Pool } from 'pg';
import { v7 as uuidv7 } from 'uuid';
import type { Transaction } from '../clients';
import { poster } from './by-hand';
import { type Receiver, urlOf } from './receiver';

/** The data of a job that sends a stored message to one endpoint. */
export interface CarefulJob {
  readonly endpoint: string;
  readonly message: string;
}

const eventType = 'order.updated';
const timeoutMs = 10_000;
const batchSize = 1_000;
const storageKey = Buffer.alloc(32, 7);
const nonceBytes = 12;
const tagBytes = 16;

const tablesSql = `
CREATE SCHEMA careful;
CREATE TABLE careful.endpoints (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(), tenant text NOT NULL, types text[] NOT NULL,
  is_enabled boolean NOT NULL DEFAULT true, settings bytea NOT NULL);
CREATE INDEX ON careful.endpoints (tenant);
CREATE TABLE careful.messages (id uuid PRIMARY KEY, tenant text NOT NULL, type text NOT NULL, body bytea NOT NULL);
CREATE INDEX ON careful.messages (tenant, id);
CREATE TABLE careful.attempts (
  endpoint uuid, message uuid, started_at timestamptz, status smallint, duration_ms integer,
  PRIMARY KEY (endpoint, message, started_at));
CREATE INDEX ON careful.attempts (started_at)`;

/** $1 message id · $2 tenant · $3 event type · $4 encrypted body */
const publishSql = (addJobSql: (job: string) => string): string => `
WITH message AS (INSERT INTO careful.messages VALUES ($1, $2, $3, $4))
SELECT ${addJobSql(`json_build_object('endpoint', e.id, 'message', $1::uuid)`)} IS NULL
  FROM careful.endpoints e WHERE e.tenant = $2 AND $3 = ANY (e.types) AND e.is_enabled`;

const readSql = `
SELECT e.settings, m.body FROM careful.endpoints e, careful.messages m WHERE e.id = $1 AND e.is_enabled AND m.id = $2`;

const logSql = 'INSERT INTO careful.attempts VALUES ($1, $2, $3, $4, $5)';

function encrypt(text: string): Buffer {
  const nonce = randomBytes(nonceBytes);
  const cipher = createCipheriv('aes-256-gcm', storageKey, nonce);
  return Buffer.concat([nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]);
}

function decrypt(bytes: Buffer): Buffer {
  const cipher = createDecipheriv('aes-256-gcm', storageKey, bytes.subarray(0, nonceBytes));
  cipher.setAuthTag(bytes.subarray(-tagBytes));
  return Buffer.concat([cipher.update(bytes.subarray(nonceBytes, -tagBytes)), cipher.final()]);
}

/** Loopback is missing, because the receiver listens there. */
function privateNetworks(): BlockList {
  const networks = new BlockList();
  networks.addSubnet('10.0.0.0', 8);
  networks.addSubnet('100.64.0.0', 10);
  networks.addSubnet('169.254.0.0', 16);
  networks.addSubnet('172.16.0.0', 12);
  networks.addSubnet('192.168.0.0', 16);
  return networks;
}

/**
 * A webhook service on a job queue that does what this package does for a success. It stores the message encrypted,
 * matches subscriptions, checks the address, has a timeout and logs the attempt. Each step is one prepared statement.
 *
 * @param addJobSql returns an SQL expression that adds a job with this JSON
 */
export async function carefulSender(
  url: string,
  { receiver, tenants }: { readonly receiver: Receiver; readonly tenants: readonly string[] },
  addJobSql: (job: string) => string,
) {
  const pool = new Pool({ connectionString: url, max: 8, idleTimeoutMillis: 0 });
  const settingsOf = (tenant: string): Buffer =>
    encrypt(JSON.stringify({ url: urlOf(receiver, 'ok', tenant), secret: randomBytes(32).toString('base64') }));
  await pool.query(tablesSql);
  await pool.query(
    `INSERT INTO careful.endpoints (tenant, types, settings)
     SELECT tenant, ARRAY[$3], settings FROM unnest($1::text[], $2::bytea[]) AS e (tenant, settings)`,
    [tenants, tenants.map(settingsOf), eventType],
  );
  await pool.query('ANALYZE careful.endpoints');
  const http = poster(receiver, 100);
  const refused = privateNetworks();
  const publish = publishSql(addJobSql);

  return {
    publish: (tx: Transaction, tenant: string, body: string): Promise<unknown> =>
      tx.query(publish, [uuidv7(), tenant, eventType, encrypt(body)], 'publish'),

    async send({ endpoint, message }: CarefulJob): Promise<void> {
      const read = { name: 'read', text: readSql, values: [endpoint, message] };
      const [row] = (await pool.query<{ settings: Buffer; body: Buffer }>(read)).rows;
      const settings = JSON.parse(decrypt(row!.settings).toString()) as { url: string; secret: string };
      if (refused.check(new URL(settings.url).hostname)) {
        throw new Error(`The address of ${settings.url} is private.`);
      }
      const startedAt = new Date();
      const target = { url: settings.url, secret: Buffer.from(settings.secret, 'base64') };
      const status = await http.post(target, message, decrypt(row!.body), AbortSignal.timeout(timeoutMs));
      const values = [endpoint, message, startedAt, status, Date.now() - startedAt.getTime()];
      await pool.query({ name: 'log', text: logSql, values });
    },

    /** Deletes all messages and attempts, oldest first and in batches. */
    async deleteHistory(): Promise<void> {
      for (const [table, age] of Object.entries({ messages: 'id', attempts: 'started_at' })) {
        const oldest = `SELECT ctid FROM careful.${table} ORDER BY ${age} LIMIT ${batchSize}`;
        let deleted: number | null;
        do {
          deleted = (await pool.query(`DELETE FROM careful.${table} WHERE ctid = ANY (ARRAY (${oldest}))`)).rowCount;
        } while (deleted === batchSize);
      }
    },

    async close(): Promise<void> {
      await Promise.all([http.close(), pool.end()]);
    },
  };
}
