// Receivers of thirteen styles of home-made webhooks, as open-source applications send them. Each writes out the request that it
// expects, and imports nothing of the sender.
import { createHmac } from 'node:crypto';

/** What a receiver knows about the message that it expects. */
export interface Known {
  readonly secret: string;
  readonly id: string;
  readonly tenant: string;
  readonly endpoint: string;
  readonly url: string;
  readonly type: string;
  readonly createdAt: Date;
  /** The message's data as JSON. */
  readonly json: string;
  readonly attempt: number;
}

type Headers = Readonly<Record<string, string>>;

/**
 * Returns the body and all headers that must have come, apart from those of HTTP itself. It may read times and nonces
 * from the request.
 */
type Receiver = (known: Known, got: Headers) => { body: string; headers: Headers };

const sign = (key: string, text: string) =>
  createHmac('sha256', Buffer.from(key, 'utf8')).update(Buffer.from(text, 'utf8')).digest('hex');

/** Refuses a time that is not within five minutes of now, as receivers do. */
function recent(text: string | undefined, toMs: (text: string) => number): string {
  if (text !== undefined && Math.abs(toMs(text) - Date.now()) < 300_000) return text;
  throw new Error(`The time ${text} is not recent.`);
}

const json = { 'content-type': 'application/json' };

export const receivers: Record<string, Receiver> = {
  'body signed, with an event header': (known) => {
    const body = `{"event":"${known.type}","timestamp":"${known.createdAt.toISOString()}","data":${known.json}}`;
    return { body, headers: { ...json, 'x-event': known.type, 'x-signature': sign(known.secret, body) } };
  },
  'only the data signed': (known) => ({
    body: `{"id_event":"${known.id}","data":${known.json},"type":"${known.type}"}`,
    headers: { ...json, 'x-signature': sign(known.secret, known.json) },
  }),
  'ISO time and body signed': (known, got) => {
    const body = `{"event":"${known.type}","occurredAt":"${known.createdAt.toISOString()}","shipment":${known.json}}`;
    const time = recent(got['x-timestamp'], Date.parse);
    return {
      body,
      headers: { ...json, 'x-timestamp': time, 'x-signature': `sha256=${sign(known.secret, `${time}.${body}`)}` },
    };
  },
  'milliseconds and body signed, with standard headers too': (known, got) => {
    const body = `{"type":"${known.type}","tenantId":"${known.tenant}","payload":${known.json},"timestamp":"${known.createdAt.toISOString()}"}`;
    const ms = recent(got['x-timestamp'], Number);
    const seconds = ms.slice(0, -3);
    const standard = Buffer.from(sign(known.secret, `${known.id}.${seconds}.${body}`), 'hex').toString('base64');
    const own = { 'x-timestamp': ms, 'x-signature': sign(known.secret, `${ms}.${body}`) };
    return {
      body,
      headers: {
        ...json,
        ...own,
        'webhook-id': known.id,
        'webhook-timestamp': seconds,
        'webhook-signature': `v1,${standard}`,
      },
    };
  },
  'seconds and body signed in one header, with an event name of the customer': (known, got) => {
    const body = `{"id":"${known.id}","object":"event","type":"tracked.${known.type}","createdAt":"${known.createdAt.toISOString()}","environmentId":"${known.tenant}","data":${known.json}}`;
    const seconds = recent(/^t=(\d+),/.exec(got['x-signature'] ?? '')?.[1], (text) => Number(text) * 1_000);
    return { body, headers: { ...json, 'x-signature': `t=${seconds},v1=${sign(known.secret, `${seconds}.${body}`)}` } };
  },
  'milliseconds, a colon and body signed, with a nonce': (known, got) => {
    const body = `{"targetUrl":"${known.url}","eventName":"${known.type}","webhookId":"${known.endpoint}","record":${known.json}}`;
    const ms = recent(got['x-timestamp'], Number);
    const nonce = /^[0-9a-f]{32}$/.exec(got['x-nonce'] ?? '')?.[0] ?? 'a nonce';
    return {
      body,
      headers: { ...json, 'x-timestamp': ms, 'x-nonce': nonce, 'x-signature': sign(known.secret, `${ms}:${body}`) },
    };
  },
  'body signed if there is a secret, with a count of retries': (known) => {
    const body = `{"event":"${known.type}","sessionId":"s-1","deliveryId":"${known.id}","data":${known.json}}`;
    const signature: Headers = known.secret === '' ? {} : { 'x-signature': `sha256=${sign(known.secret, body)}` };
    return {
      body,
      headers: { ...json, 'user-agent': 'Sender/1.0', 'x-retry-count': `${known.attempt - 1}`, ...signature },
    };
  },
  'a chat message': (known) => {
    const body = `{"text":"*${known.type}*\\n${known.json.replaceAll(/["\\]/g, '\\$&')}"}`;
    return { body, headers: known.secret === '' ? json : { ...json, 'x-signature': sign(known.secret, body) } };
  },
  'an array, unsigned': (known) => ({ body: `[${known.json}]`, headers: json }),
  'a form from a template of the customer': (known) => {
    const body = `trigger=${known.type}&at=${known.createdAt.toISOString().replaceAll(':', '%3A')}`;
    const signature = known.secret === '' ? 'no-secret' : sign(known.secret, body);
    return { body, headers: { 'content-type': 'application/x-www-form-urlencoded', 'x-signature-256': signature } };
  },
  'the secret in a header': (known) => ({
    body: `{"event":"${known.type}","payload":${known.json},"createdAt":"${known.createdAt.toISOString()}","webhookEndpoint":"${known.url}"}`,
    headers: { ...json, 'x-secret': known.secret },
  }),
  'milliseconds and body signed in one header, if there is a secret': (known, got) => {
    const body = `{"webhookSubscriptionId":"${known.endpoint}","event":"${known.type}","payload":${known.json}}`;
    if (known.secret === '') return { body, headers: json };
    const ms = recent(/^t=(\d+),/.exec(got['x-signature'] ?? '')?.[1], Number);
    return { body, headers: { ...json, 'x-signature': `t=${ms},s=${sign(known.secret, `${ms}.${body}`)}` } };
  },
  'unsigned, and filtered by survey': (known) => ({
    body: `{"webhookId":"old-17","event":"${known.type}","data":${known.json}}`,
    headers: json,
  }),
};
