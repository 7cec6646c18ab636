import { createHmac } from 'node:crypto';
import { Logger } from '@nestjs/common';
import type { EndpointOptions, TenantWebhooks, WebhookFormat } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import type { TestReceiver } from '../support/receiver';
import { Stage, type StageOptions } from '../support/stage';

export const hmac = (secret: string, text: string | Buffer) => createHmac('sha256', secret).update(text).digest('hex');

/** A format with all three functions. It filters by shop if the endpoint names one. */
export const acme: WebhookFormat = {
  filter: ({ data, endpoint }) => endpoint.metadata.shop === undefined || data.shop === endpoint.metadata.shop,
  body: ({ type, data }) => JSON.stringify({ event: type, payload: data }),
  headers: ({ body, secret }) => ({ 'X-Acme-Signature': hmac(secret, body) }),
};

export const bodiesAt = ({ arrivals }: TestReceiver) => arrivals.map(({ body }) => body.toString());

/** Starts an application for each call of `start`, on a database that the tests of a file share. */
export function useFormats() {
  let database: TestDatabase;
  const running: Stage[] = [];
  const stop = () => Promise.all(running.splice(0).map((stage) => stage.close()));
  beforeAll(async () => {
    database = await createTestDatabase();
  });
  afterEach(async () => {
    await stop();
    jest.restoreAllMocks();
    await database.query(
      'TRUNCATE deliveries.webhook_endpoints, deliveries.deliveries, deliveries.delivery_receivers, deliveries.delivery_lanes CASCADE',
    );
  });
  afterAll(() => database.drop());
  return {
    database: () => database,
    start: async (endpoints: EndpointOptions, options: StageOptions = {}) => {
      const stage = await Stage.start(database.url, { ...options, webhooks: { endpoints, ...options.webhooks } });
      running.push(stage);
      return stage;
    },
  };
}

/** Publishes a message of the type `order.paid`, and returns its id. */
export async function publishMessage(
  stage: Stage,
  tenant: string,
  content: { data?: unknown; body?: Buffer; subject?: string },
) {
  const message = { tenant, type: 'order.paid', ...content } as never;
  const { id } = await stage.app
    .get(DataSource)
    .transaction((tx) => stage.webhooks.publish(tx, message as { tenant: string; type: string; data: unknown }));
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
