import { createHmac, randomBytes } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import { Pool } from 'pg';
import { Agent, request } from 'undici';
import { type Receiver, urlOf } from './receiver';

export interface Endpoint {
  readonly url: string;
  readonly secret: Buffer;
}

export interface Poster {
  /**
   * @returns the status
   * @throws Error unless the receiver answers with 2xx
   */
  post(endpoint: Endpoint, id: string, body: string | Buffer, signal?: AbortSignal): Promise<number>;
  close(): Promise<void>;
}

/** What a team would write itself: undici and an HMAC, without an address check. */
export function poster({ ca }: Receiver, connections: number): Poster {
  const dispatcher = new Agent({ connections, connect: { secureContext: createSecureContext({ ca }) } });
  return {
    async post({ url, secret }, id, body, signal) {
      const timestamp = String(Math.floor(Date.now() / 1_000));
      const signature = createHmac('sha256', secret).update(`${id}.${timestamp}.`).update(body).digest('base64');
      const headers = {
        'content-type': 'application/json',
        'webhook-id': id,
        'webhook-timestamp': timestamp,
        'webhook-signature': `v1,${signature}`,
      };
      const response = await request(url, { dispatcher, method: 'POST', headers, body, signal });
      await response.body.dump();
      if (response.statusCode > 299) throw new Error(`The receiver answered ${response.statusCode}.`);
      return response.statusCode;
    },
    close: () => dispatcher.close(),
  };
}

/** The data of a job that sends a webhook. */
export interface WebhookJob {
  readonly tenant: string;
  readonly body: string;
}

export interface Sender extends Poster {
  endpointsOf(tenants: readonly string[]): Promise<Map<string, Endpoint>>;
}

/**
 * The part of a webhook service that a job queue leaves to the application. It has no encryption and no log of
 * attempts.
 */
export async function senderByHand(url: string, receiver: Receiver, tenants: readonly string[]): Promise<Sender> {
  // The connections outlast the turns of other contenders. Without tenants, the process is idle and needs none.
  const pool = new Pool({ connectionString: url, max: 8, idleTimeoutMillis: tenants.length > 0 ? 0 : 1_000 });
  await pool.query('CREATE TABLE endpoints (tenant text PRIMARY KEY, url text NOT NULL, secret bytea NOT NULL)');
  await pool.query('INSERT INTO endpoints SELECT * FROM unnest($1::text[], $2::text[], $3::bytea[])', [
    tenants,
    tenants.map((tenant) => urlOf(receiver, 'ok', tenant)),
    tenants.map(() => randomBytes(32)),
  ]);
  const http = poster(receiver, 100);
  return {
    ...http,
    async endpointsOf(wanted) {
      const { rows } = await (wanted.length === 1
        ? pool.query<Endpoint & { tenant: string }>('SELECT * FROM endpoints WHERE tenant = $1', [wanted[0]])
        : pool.query<Endpoint & { tenant: string }>('SELECT * FROM endpoints WHERE tenant = ANY ($1)', [wanted]));
      return new Map(rows.map((row) => [row.tenant, row]));
    },
    async close() {
      await Promise.all([http.close(), pool.end()]);
    },
  };
}
