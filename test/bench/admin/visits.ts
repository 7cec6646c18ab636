import { request } from 'undici';

/** Pages and API calls of operators. `{failed}` stands for the id of a failed delivery. */
export const visits = {
  Now: 'now',
  'Now, a week': 'now?window=7d',
  Messages: 'messages',
  'Messages, failed': 'messages?status=failed',
  'Messages, waiting': 'messages?status=pending',
  'Messages, channel and error': 'messages?status=failed&channel=webhooks&error=503',
  'Messages, destination': 'messages?status=failed&destination=customer%207',
  'Messages, ordering key': 'messages?orderingKey=key%2010',
  Message: 'messages/{failed}',
  Receiver: 'receiver?channel=webhooks',
  Receivers: 'receivers',
  Log: 'log',
  'Log of an operator': 'log?actor=operator%207',
  Search: 'search?q=customer%207',
  'API: channels': 'api/channels',
  'API: list of failed ones': 'api/deliveries?status=failed&limit=100',
  'API: receivers': 'api/receivers',
} as const;

/** @returns Duration in ms, including the page to which a search redirects */
export async function visit(url: string): Promise<number> {
  const began = performance.now();
  const { statusCode, headers, body } = await request(url);
  await body.text();
  if (statusCode === 303) return performance.now() - began + (await visit(new URL(String(headers.location), url).href));
  if (statusCode !== 200) throw new Error(`${url} answered ${statusCode}`);
  return performance.now() - began;
}

/**
 * The id of a failed delivery.
 *
 * @param dashboard URL of the dashboard
 */
export async function someFailed(dashboard: string): Promise<string> {
  const { body } = await request(`${dashboard}api/deliveries?status=failed&limit=1`);
  const { deliveries } = (await body.json()) as { deliveries: { id: string }[] };
  return deliveries[0]!.id;
}
