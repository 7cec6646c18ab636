import { Module } from '@nestjs/common';
import { DeliveriesModule, type DeliveriesOptions } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { WebhooksModule } from 'nest-deliveries/webhooks';
import { v7 as uuidv7 } from 'uuid';
import { enqueueOne } from '../support/channels/enqueue';
import { scriptedChannel } from '../support/channels/scripted-channel';
import { record, useApp } from '../support/fixture';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { runCommand } from '../support/operators/commands';
import { keyringOf } from '../support/webhooks/inbox-app';
import { SenderApp } from '../support/webhooks/sender-app';

const fixture = useApp();
const { database } = fixture;
const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
const providers = [mail.type, handlerOf(orderPaid, { name: 'crm' })];

const webhooksWith = (endpoints: object) =>
  WebhooksModule.forRoot({
    keyring: keyringOf('a'),
    eventTypes: { paid: { description: 'Paid', example: {} } },
    endpoints,
  });

/** Runs `clean-up` in a command line that has the application's channels, but other options. */
async function cleanUp(options: DeliveriesOptions = {}, endpoints = {}): Promise<void> {
  const deliveries = DeliveriesModule.forRoot({ connection: database.url, ...options });
  @Module({ imports: [deliveries, webhooksWith(endpoints), DeliveriesCommandModule.forRoot()], providers })
  class CliModule {}
  expect(await runCommand(['clean-up'], database.url, CliModule)).toMatchObject({ code: 0, stderr: '' });
}

const age = (days: number) =>
  database.query(`UPDATE deliveries.deliveries SET settled_at = now() - interval '${days} days'`);
const left = async () =>
  (
    await database.query<{ name: string }>(
      `SELECT channel || ' ' || status AS name FROM deliveries.deliveries ORDER BY 1`,
    )
  ).map(({ name }) => name);

it("keeps deliveries as long as the application's options say, also when it has stopped", async () => {
  const app = await fixture.start(providers, {
    retention: { succeeded: '60d', failed: 'manual' },
    channels: { mail: { retention: { succeeded: '90d' } } },
  });
  await record(app, orderPaid({ orderId: '1' }));
  await enqueueOne(app, mail, {});
  const failedId = await enqueueOne(app, mail, {});
  await fixture.ended();
  await app.close();
  await database.query(
    `UPDATE deliveries.deliveries SET status = 'failed', last_error = 'refused' WHERE id = '${failedId}'`,
  );

  await age(50);
  await cleanUp();
  expect(await left()).toEqual(['handlers succeeded', 'mail failed', 'mail succeeded']);

  await age(70);
  await cleanUp();
  expect(await left()).toEqual(['mail failed', 'mail succeeded']);

  await age(100);
  await cleanUp({ retention: { succeeded: '200d' } });
  expect(await left()).toEqual(['mail failed', 'mail succeeded']);
  await cleanUp();
  expect(await left()).toEqual(['mail failed']);
});

it("keeps customers' messages as long as the application does, until a deployment shortens that", async () => {
  const deploy = (keep: '7d' | '90d') =>
    SenderApp.start(database.url, { workers: true, webhooks: { endpoints: { keep } } });
  const messages = () => database.query('SELECT FROM deliveries.webhook_messages');
  const app = await deploy('90d');
  await (await app.customer()).publish();
  await fixture.ended();
  await app.close();
  await database.truncate('deliveries.deliveries');
  const oldId = uuidv7({ msecs: Date.now() - 60 * 86_400_000 });
  await database.query(`UPDATE deliveries.webhook_messages SET id = '${oldId}'`);

  expect(await messages()).toHaveLength(1);
  await cleanUp({}, { keep: '7d' });
  expect(await messages()).toHaveLength(1);

  await (await deploy('7d')).close();
  await cleanUp({}, { keep: '7d' });
  expect(await messages()).toHaveLength(0);
});
