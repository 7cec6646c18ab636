import 'reflect-metadata';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { NestFactory } from '@nestjs/core';
import { Module } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { Test } from '@nestjs/testing';
import {
  type ChannelHandler,
  DeliveriesHealthIndicator,
  DeliveriesModule,
  type DeliveriesOptions,
  type Delivery,
  DeliveryChannel,
  type DeliveryEvent,
  DeliveryRecorder,
  failed,
  succeeded,
} from 'nest-deliveries';
import { BackchannelLogoutModule, sessionRevoked } from 'nest-deliveries/backchannel-logout';
import { email, emailAddress, EmailChannel, emailChannel, EmailModule } from 'nest-deliveries/email';
import { OutboundHttpModule } from 'nest-deliveries/outbound-http';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { eventType, WebhookKeyring, Webhooks, WebhooksModule, WebhookStorageKey } from 'nest-deliveries/webhooks';
import { Pool, type PoolClient } from 'pg';
import packageJson from '../../../package.json';
import { createTestCa } from '../../support/certificates';
import { from, receipt, templates } from '../../support/channels/email-kinds';
import { startRawRelay } from '../../email/support/raw-relay';
import { until } from '../../support/until';
import { startTestReceiver } from '../../support/receiver';

// An application that uses `pg`, and every entry point of this package. Prints what it saw as JSON.

for (const door of Object.keys(packageJson.exports)) {
  if (door !== './package.json') require(join('nest-deliveries', door));
}

const connection = process.env.DATABASE_URL!;
const pool = new Pool({ connectionString: connection });

/** Runs `work` in a transaction, as an application with `pg` does. */
async function inTransaction<T>(work: (tx: PoolClient) => Promise<T>): Promise<T> {
  const tx = await pool.connect();
  try {
    await tx.query('BEGIN');
    const result = await work(tx);
    await tx.query('COMMIT');
    return result;
  } finally {
    tx.release();
  }
}

@DeliveryChannel({ name: 'letter', maxAge: '1d' })
class Letters implements ChannelHandler<string> {
  async deliveries({ type, payload }: DeliveryEvent, tx: PoolClient) {
    if (type !== 'letter_written') return [];
    const { rows } = await tx.query<{ address: string }>('SELECT address FROM people WHERE name = $1', [payload]);
    return rows.map(({ address }) => ({ destination: address, payload: payload as string }));
  }

  send({ payload }: Delivery<string>) {
    return Promise.resolve(payload === 'nobody' ? failed('unknown') : succeeded());
  }

  async onFailed({ payload }: Delivery<string>, tx: PoolClient) {
    await tx.query('DELETE FROM people WHERE name = $1', [payload]);
  }
}

@DeliveryChannel(emailChannel)
class Receipts extends EmailChannel<string> {
  deliveries({ type, payload }: DeliveryEvent) {
    return type === 'ordered' ? [{ destination: 'a customer', payload: payload as string }] : [];
  }

  message({ payload: customer }: Delivery<string>) {
    const [link, items] = ['https://shop.example/orders/1', [{ name: 'Tea', gift: false }]];
    return email(receipt, emailAddress('ada@example.com'), { customer, message: 'It is on its way.', link, items });
  }
}

/** The modules that both applications have. */
const modules = (more: DeliveriesOptions = {}) => [
  ScheduleModule.forRoot(),
  DeliveriesModule.forRoot({ connection, pollInterval: 50, metrics: false, ...more }),
];

const eventTypes = { ordered: eventType<object>({ description: 'An order', example: {} }) };

async function main(): Promise<void> {
  await pool.query(
    "CREATE TABLE people (name text, address text); INSERT INTO people VALUES ('ada', 'Ada''s'), ('nobody', '-')",
  );
  const relay = await startRawRelay();
  const ca = await createTestCa();
  const receiver = await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'] }));
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });

  @Module({
    imports: [
      ...modules({ admin: { guards: [{ canActivate: () => true }], isOperator: () => true } }),
      OutboundHttpModule.forRoot({ isGlobal: true }),
      EmailModule.forRoot({ url: `smtp://127.0.0.1:${relay.port}`, from, kinds: [receipt], templates }),
      WebhooksModule.forRoot({
        keyring: new WebhookKeyring(new WebhookStorageKey('key', randomBytes(32))),
        eventTypes,
        http: { testMode: { ca: ca.certificate } },
      }),
      BackchannelLogoutModule.forRoot({
        issuer: 'https://accounts.example',
        signingKeys: () => [{ kid: 'k1', alg: 'RS256', privateKey }],
        clientsOf: () => [{ clientId: 'c1', logoutUri: 'https://client.example/logout' }],
      }),
    ],
    providers: [Letters, Receipts],
  })
  class AppModule {}

  const app = await NestFactory.create(AppModule, { logger: ['fatal'] });
  await app.listen(0, '127.0.0.1');
  const recorder = app.get(DeliveryRecorder);
  const webhooks: Webhooks<typeof eventTypes> = app.get(Webhooks);
  await webhooks.of('shop').create({ url: receiver.url });
  await inTransaction(async (tx) => {
    await recorder.record(tx, { type: 'letter_written', payload: 'ada' });
    await recorder.record(tx, { type: 'letter_written', payload: 'nobody' });
    await recorder.record(tx, { type: 'ordered', payload: 'Ada' });
    await recorder.record(tx, sessionRevoked({ sub: 'ada', sid: 's' }));
    await webhooks.publish(tx, { tenant: 'shop', type: 'ordered', data: {}, key: 'order-1' });
  });
  await recorder.transaction((tx) => recorder.record(tx, { type: 'letter_written', payload: 'ada' }));
  const outcomes = await until('all but the logout have ended', async () => {
    const { rows } = await pool.query<{ outcome: string }>(
      `SELECT concat(channel, ' ', status) AS outcome FROM deliveries.deliveries WHERE channel <> 'backchannel_logout' ORDER BY 1`,
    );
    return rows.every(({ outcome }) => !outcome.endsWith('pending')) && rows.map(({ outcome }) => outcome);
  });
  const url = `${await app.getUrl()}/admin/deliveries`;
  const [dashboard, api] = await Promise.all([fetch(url), fetch(`${url}/api/deliveries?channel=letter`)]);
  const { rows: people } = await pool.query('SELECT name FROM people');
  const { deliveries: health } = await app.get(DeliveriesHealthIndicator).readiness();
  await app.close();

  const tested = await Test.createTestingModule({
    imports: [...modules(), DeliveriesTestingModule],
    providers: [Letters],
  }).compile();
  await tested.init();
  const tester = tested.get(DeliveriesTester);
  await tester.recorder.transaction((tx) => tester.recorder.record(tx, { type: 'letter_written', payload: 'ada' }));
  const drained = await tester.drain({ channel: Letters });
  await tested.close();

  relay.close().catch(() => undefined);
  receiver.close();
  await pool.end();
  const seen = {
    outcomes,
    emails: relay.messages.length,
    webhooks: receiver.arrivals.length,
    pages: [dashboard.status, api.status],
    listed: ((await api.json()) as { deliveries: unknown[] }).deliveries.length,
    people,
    health: health.status,
    drained: drained.map(({ outcome }) => outcome),
  };
  process.stdout.write(JSON.stringify(seen));
}

void main();
