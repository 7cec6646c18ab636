import type { DynamicModule, Type } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { type WebhookKeyring, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { orderEvents } from '../../../support/webhooks/fill-webhooks';
import { startTestReceiver, type TestReceiver } from '../../../support/receiver';
import { newKeyring } from '../../../support/webhooks/webhooks-app';
import { type DashboardApp, startDashboardApp } from '../../../support/operators/dashboard-app';

/** An application with the dashboard that sends webhooks about orders to its customers. */
export interface BusinessApp extends DashboardApp {
  readonly webhooks: Webhooks<typeof orderEvents>;
  readonly keyring: WebhookKeyring;
  /** Adds an endpoint with a server that answers this status. */
  endpoint(tenant: string, description: string, status: number): Promise<{ id: string; server: TestReceiver }>;
  /** @returns the id of the message */
  publish(tenant: string, type: keyof typeof orderEvents, order: string): Promise<string>;
}

export async function startBusinessApp(
  databaseUrl: string,
  { imports = [], providers = [] }: { imports?: DynamicModule[]; providers?: Type[] } = {},
): Promise<BusinessApp> {
  const keyring = newKeyring();
  const app = await startDashboardApp(databaseUrl, {
    providers,
    deliveries: {
      // Like the default schedule, a list of delays keeps its times after an outage.
      channels: { webhooks: { retry: Array<'1h'>(72).fill('1h') } },
      imports: [WebhooksModule.forRoot({ keyring, eventTypes: orderEvents, http: { testMode: true } }), ...imports],
    },
  });
  const webhooks = app.nest.get<Webhooks<typeof orderEvents>>(Webhooks);
  const servers: TestReceiver[] = [];
  return {
    ...app,
    webhooks,
    keyring,
    endpoint: async (tenant, description, status) => {
      const server = await startTestReceiver();
      servers.push(server);
      server.answer(() => status);
      const { endpoint } = await webhooks.of(tenant).create({ url: server.url, description, eventTypes: ['*'] });
      return { id: endpoint.id, server };
    },
    publish: async (tenant, type, order) => {
      const message = { tenant, type, subject: order, key: `${order}:${type}`, data: { order } };
      return (await app.nest.get(DeliveryRecorder).transaction((tx) => webhooks.publish(tx, message))).id!;
    },
    close: async () => {
      await app.close();
      for (const server of servers) server.close();
    },
  };
}
