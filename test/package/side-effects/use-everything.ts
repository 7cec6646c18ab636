import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { get } from 'node:http';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { Test } from '@nestjs/testing';
import { TypeOrmModule } from '@nestjs/typeorm';
import {
  DeliveriesModule,
  DeliveryChannel,
  type DeliveryEvent,
  deliveryEvent,
  DeliveryHandler,
  DeliveryRecorder,
  succeeded,
} from 'nest-deliveries';
import { BackchannelLogoutModule, sessionRevoked } from 'nest-deliveries/backchannel-logout';
import { BrokerChannel } from 'nest-deliveries/brokers';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { email, emailAddress, EmailChannel, emailChannel, EmailModule } from 'nest-deliveries/email';
import { deliveriesMigrations } from 'nest-deliveries/migrations';
import { OutboundHttpModule } from 'nest-deliveries/outbound-http';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { eventType, WebhookKeyring, Webhooks, WebhooksModule, WebhookStorageKey } from 'nest-deliveries/webhooks';
import { register } from 'prom-client';
import { DataSource } from 'typeorm';
import { from, receipt, templates } from '../../support/channels/email-kinds';
import { skipWarmUp } from '../../support/handlers/leases';
import { until } from '../../support/until';
import type { Servers } from './servers';

const ordered = deliveryEvent<{ customer: string }>('ordered');
const paid = deliveryEvent<object>('paid');
const eventTypes = { ordered: eventType<object>({ description: 'An order', example: {} }) };

@Injectable()
class Ledger {
  @DeliveryHandler(ordered, { name: 'ledger', transactional: true })
  async book() {}

  @DeliveryHandler(paid, { name: 'crm' })
  async tell() {}
}

@DeliveryChannel(emailChannel)
class Receipts extends EmailChannel {
  deliveries(event: DeliveryEvent) {
    return ordered.is(event) ? [{ destination: 'a customer', payload: {} }] : [];
  }

  message() {
    const [link, items] = ['https://shop.example/orders/1', [{ name: 'Tea', gift: false }]];
    return email(receipt, emailAddress('ada@example.com'), { customer: 'Ada', message: 'Thank you.', link, items });
  }
}

@DeliveryChannel({ name: 'bus', maxAge: '1d' })
class Bus extends BrokerChannel {
  constructor() {
    super({
      name: 'memory',
      address: 'here',
      publish: async () => succeeded(),
      check: async () => {},
      close: async () => {},
    });
  }

  deliveries(event: DeliveryEvent) {
    return ordered.is(event) ? [{ destination: 'orders', payload: {} }] : [];
  }
}

/** `fetch` would install its dispatcher. */
async function statusOf(url: string): Promise<number> {
  const [response] = await once(get(url, { agent: false }), 'response');
  const { headers, statusCode } = response.resume();
  return headers.location ? statusOf(new URL(headers.location, url).href) : statusCode;
}

async function runApplication(url: string, { relayUrl, receiverUrl }: Servers) {
  const exitListeners = process.listenerCount('exit');
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
  @Module({
    imports: [
      TypeOrmModule.forRoot({ type: 'postgres', url, migrations: deliveriesMigrations(), migrationsRun: true }),
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({
        pollInterval: 50,
        admin: { guards: [{ canActivate: () => true }], isOperator: () => true },
      }),
      DeliveriesCommandModule.forRoot(),
      OutboundHttpModule.forRoot({ isGlobal: true, testMode: true }),
      EmailModule.forRoot({ url: relayUrl, from, kinds: [receipt], templates }),
      WebhooksModule.forRoot({
        keyring: new WebhookKeyring(new WebhookStorageKey('key', randomBytes(32))),
        eventTypes,
        http: { testMode: true },
      }),
      WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost' }),
      BackchannelLogoutModule.forRoot({
        issuer: 'https://accounts.example',
        signingKeys: () => [{ kid: 'k1', alg: 'RS256', privateKey }],
        clientsOf: () => [{ clientId: 'c1', logoutUri: receiverUrl }],
      }),
    ],
    providers: [Ledger, Receipts, Bus],
  })
  class AppModule {}

  const app = await NestFactory.create(AppModule, { logger: false, abortOnError: false });
  await app.enableShutdownHooks().listen(0, '127.0.0.1');
  const recorder = app.get(DeliveryRecorder);
  const webhooks: Webhooks<typeof eventTypes> = app.get(Webhooks);
  await webhooks.of('shop').create({ url: receiverUrl });
  await recorder.transaction(async (tx) => {
    await recorder.transaction(() => recorder.emit(ordered({ customer: 'Ada' })));
    await recorder.record(tx, sessionRevoked({ sub: 'ada', sid: 's' }));
    await webhooks.publish(tx, { tenant: 'shop', type: 'ordered', data: {} });
  });
  skipWarmUp(app);
  await until('a recorded lease listens for the exit', async () => {
    await recorder.emit(paid({}));
    return process.listenerCount('exit') > exitListeners;
  });
  const sent = await until('all deliveries have ended', async () => {
    const sql = `SELECT DISTINCT concat(channel, ' ', status) AS outcome FROM deliveries.deliveries`;
    const outcomes = (await app.get(DataSource).query<{ outcome: string }[]>(sql)).map(({ outcome }) => outcome);
    return outcomes.every((each) => !each.endsWith('pending')) && outcomes;
  });
  const base = await app.getUrl();
  const portal = new URL(app.get(WebhookPortal).link({ tenant: 'shop' })).pathname;
  const pages = [await statusOf(`${base}/admin/deliveries`), await statusOf(base + portal)];
  const hasMetrics = (await register.metrics()).includes('deliveries_attempts_total');
  await app.close();
  return { sent, pages, hasMetrics };
}

async function runTestingKit(connection: string) {
  const imports = [ScheduleModule.forRoot(), DeliveriesModule.forRoot({ connection }), DeliveriesTestingModule];
  const module = await Test.createTestingModule({ imports, providers: [Ledger] }).compile();
  await module.init();
  const tester = module.get(DeliveriesTester);
  await tester.recorder.emit(ordered({ customer: 'Ada' }));
  const drained = await tester.drain();
  await module.close();
  return drained.map(({ outcome }) => outcome);
}

/**
 * Uses each entry point, and closes it. `runCommands` is left out, because it ends the process.
 *
 * @returns proof of the work
 */
export async function useEverything(url: string, servers: Servers) {
  return { ...(await runApplication(url, servers)), drained: await runTestingKit(url) };
}
