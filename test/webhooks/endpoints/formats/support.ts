import { createHmac } from 'node:crypto';
import { Logger } from '@nestjs/common';
import type { EndpointOptions, TenantWebhooks, WebhookFormat } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import type { TestReceiver } from '../../../support/receiver';
import { SenderApp, type SenderAppOptions } from '../../../support/webhooks/sender-app';

export const hmac = (secret: string, text: string | Buffer) => createHmac('sha256', secret).update(text).digest('hex');

/** What a format's function `headers` gets. The other two get a part of it. */
export type FormatMessage = Parameters<NonNullable<WebhookFormat['headers']>>[0];

/** A format with all three functions. It filters by shop if the endpoint names one. */
export const acme: WebhookFormat = {
  filter: ({ data, endpoint }) => endpoint.metadata.shop === undefined || data.shop === endpoint.metadata.shop,
  body: ({ type, data }) => JSON.stringify({ event: type, payload: data }),
  headers: ({ body, secret }) => ({ 'X-Acme-Signature': hmac(secret, body) }),
};

export const bodiesAt = ({ arrivals }: TestReceiver) => arrivals.map(({ body }) => body.toString());

/** Starts an application for each call of `start`, on a database that the tests of a file share. */
export function useFormats() {
  const { database, keep, share } = useApp({ database: 'shared' });
  afterEach(async () => {
    jest.restoreAllMocks();
    await database.truncate(
      'deliveries.webhook_endpoints, deliveries.webhook_messages, deliveries.deliveries, deliveries.delivery_receivers, deliveries.delivery_lanes',
    );
  });
  return {
    database,
    share,
    start: async (endpoints: EndpointOptions, options: SenderAppOptions = {}) =>
      keep(await SenderApp.start(database.url, { ...options, webhooks: { endpoints, ...options.webhooks } })),
  };
}

/**
 * One application with its own database for all tests of a block. Each customer is a new tenant. Without workers,
 * pending deliveries are deleted between tests, because the next drain would send them.
 */
export function useSharedSender(endpoints: EndpointOptions, options: SenderAppOptions = {}): () => SenderApp {
  const { database, keep, share } = useApp({ database: 'shared' });
  if (!options.workers) afterEach(() => database.query(`DELETE FROM deliveries.deliveries WHERE status = 'pending'`));
  return share(async () =>
    keep(await SenderApp.start(database.url, { ...options, webhooks: { endpoints, ...options.webhooks } })),
  );
}

/** Publishes a message of the type `order.paid`, and returns its id. */
export async function publishMessage(
  sender: SenderApp,
  tenant: string,
  content: { data?: unknown; body?: Buffer; subject?: string },
) {
  const message = { tenant, type: 'order.paid', ...content } as never;
  const { id } = await sender.app
    .get(DataSource)
    .transaction((tx) => sender.webhooks.publish(tx, message as { tenant: string; type: string; data: unknown }));
  return id!;
}

/** Returns a message once its first attempt is in the log, which is written in batches. */
export const withAttempt = (own: TenantWebhooks, id: string) =>
  until('the attempt is logged', async () => {
    const message = await own.message(id);
    return message.endpoints[0]!.attempts.length > 0 && message;
  });

/** Collects the arguments of each call that logs at this level, as text. */
export function logged(level: 'error' | 'warn') {
  const lines: string[] = [];
  jest.spyOn(Logger.prototype, level).mockImplementation((...parts) => void lines.push(parts.map(String).join('\n')));
  return lines;
}
