import { createHmac } from 'node:crypto';
import type { DynamicModule, INestApplicationContext } from '@nestjs/common';
import type { DeliveriesOptions } from 'nest-deliveries';
import { dnsResolver } from 'nest-deliveries/outbound-http';
import {
  eventType,
  type WebhookFormat,
  WebhookKeyring,
  WebhooksModule,
  WebhookStorageKey,
} from 'nest-deliveries/webhooks';
import { payload } from '../contender';
import { startApplication } from '../ours/application';
import { type Receiver, receiverOf } from './receiver';

const type = 'order.updated' as const;
export const eventTypes = { [type]: eventType<unknown>({ description: 'An order was changed.', example: {} }) };

export const messageOf = (tenant: string, n: number) => ({
  tenant,
  type,
  body: Buffer.from(JSON.stringify(payload(n))),
});

/** A format only renders messages that are published as `data`. */
export const dataMessageOf = (tenant: string, n: number) => ({ tenant, type, data: payload(n) });

/** It has all three functions, and sends the same bytes as `messageOf`. */
export const benchFormat: WebhookFormat = {
  filter: ({ data }) => data.seq !== undefined,
  body: ({ data }) => JSON.stringify(data),
  headers({ body, secret }) {
    const time = Date.now();
    return { 'X-Time': time, 'X-Signature': createHmac('sha256', secret).update(`${time}.${body}`).digest('hex') };
  },
};

export interface Started {
  readonly app: INestApplicationContext;
  readonly receiver: Receiver;
}

/** Trusts the receiver's certificate, and lets its names lead to loopback. */
export function webhooksModule({ ca }: Partial<Receiver>, nameServer?: string, format?: WebhookFormat): DynamicModule {
  // The recording and the sending process need the same key.
  const keyring = new WebhookKeyring(new WebhookStorageKey('bench', Buffer.alloc(32, 7)));
  const names = nameServer === undefined ? {} : { allow: ['127.0.0.1'], resolver: dnsResolver([nameServer]) };
  return WebhooksModule.forRoot({
    keyring,
    eventTypes,
    endpoints: { maxPerTenant: 1_000, ...(format && { formats: { format }, defaultFormat: 'format' }) },
    http: { testMode: { ca }, ...names },
  });
}

export async function startWebhooks(
  url: string,
  options: DeliveriesOptions,
  { poolSize = 8, nameServer, format }: { poolSize?: number; nameServer?: string; format?: WebhookFormat } = {},
): Promise<Started> {
  const receiver = await receiverOf(url);
  const imports = [webhooksModule(receiver, nameServer, format)];
  return { receiver, app: await startApplication(url, options, { imports, poolSize }) };
}
