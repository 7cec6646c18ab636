// Counts the statements of work that is never leased. It uses only the public API, so that it also runs on a release.
import 'reflect-metadata';
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, DeliveryRecorder } from 'nest-deliveries';
import { WebhookKeyring, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import { Client } from 'pg';
import { until } from '../../support/until';

const [url, receiver] = process.argv.slice(2) as [string, string];
const paid = deliveryEvent('paid');
const observer = new Client(url);

class Crm {
  @DeliveryHandler(paid, { name: 'crm' })
  update(): void {}
}

@Module({
  imports: [
    DeliveriesModule.forRoot({
      connection: url,
      migrate: true,
      run: ['webhooks'],
      pollInterval: '1h',
      metrics: false,
      cleanUpInterval: false,
    }),
    WebhooksModule.forRoot({
      keyring: WebhookKeyring.from(`one:${randomBytes(32).toString('base64')}`),
      eventTypes: { sale: { description: 'A sale', example: {} } },
      http: { testMode: true },
    }),
  ],
  providers: [Crm],
})
class Root {}

const sent: string[] = [];
const query = Reflect.get(Client.prototype, 'query');
Reflect.set(Client.prototype, 'query', function (this: Client, ...given: any[]): unknown {
  if (this !== observer) sent.push(given[0].name ?? '');
  return Reflect.apply(query, this, given);
});

/** The fewest of several runs, because background work and new connections only add statements. */
async function statementsOf(work: () => Promise<unknown>, hasEnded: () => unknown): Promise<number> {
  const counts: number[] = [];
  while (counts.length < 6) {
    sent.length = 0;
    await work();
    await until('the work has ended', hasEnded);
    await delay(20);
    // The log of requests is written on a timer.
    counts.push(sent.filter((name) => name !== 'webhooks_attempts').length);
  }
  return Math.min(...counts);
}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(Root, { logger: ['error'] });
  await observer.connect();
  const [recorder, webhooks] = [app.get(DeliveryRecorder), app.get(Webhooks)];
  await webhooks.of('shop').create({ url: receiver });
  const hasNotified = (): boolean => sent.includes('deliveries_notify');
  const waiting = `SELECT FROM deliveries.deliveries WHERE channel = 'webhooks' AND status <> 'succeeded'`;
  process.send!({
    webhook: await statementsOf(
      () => recorder.transaction((tx) => webhooks.publish(tx, { tenant: 'shop', type: 'sale', data: {} })),
      async () => (await observer.query(waiting)).rowCount === 0,
    ),
    emit: await statementsOf(() => recorder.emit(paid()), hasNotified),
    record: await statementsOf(() => recorder.transaction((tx) => recorder.record(tx, paid())), hasNotified),
  });
  await Promise.all([app.close(), observer.end()]);
}

void main();
