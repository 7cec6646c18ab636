import { randomBytes } from 'node:crypto';
import { MailerModule } from '@nestjs-modules/mailer';
import { type INestApplicationContext, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { EmailModule } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Webhooks } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';
import { hostDatabase, startApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { until } from '../support/until';
import { Newsletter, Service } from './existing-application/listeners';
import { safeForScripts, SignUps } from './existing-application/stages';
import { Credits } from './fragments/guide';
import { Invoices, Orders } from './fragments/readme';
import { type eventTypes, publishPayment, Receipts, webhookImports } from './fragments/readme-senders';
import { accountCreated } from './quick-start/events';

// Runs the first and the last stage of docs/adopting.md, and the README's handler, email and webhook.

describe('seed scripts', () => {
  const { database, keep } = useApp();
  afterEach(() => void delete process.env.RECORD_ONLY);

  async function startAppModule(add: Service['add']): Promise<INestApplicationContext> {
    @Module({
      imports: [hostDatabase(database.url), ...safeForScripts()],
      providers: [SignUps, Newsletter, { provide: Service, useValue: { add } }],
    })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    return keep(app);
  }

  test.each(['1', 'true'])('a seed script with RECORD_ONLY=%s leaves its events to the application', async (value) => {
    const [inScript, inApplication] = [jest.fn(), jest.fn()];
    process.env.RECORD_ONLY = value;
    const script = await startAppModule(inScript);
    await script.get(SignUps).announce({ id: 'ada' }, 'en');
    const operations = script.get(DeliveryOperations);
    await until('the script has reported', async () => (await operations.processes()).length > 0);
    expect(await operations.processes()).toMatchObject([{ channels: [] }]);

    delete process.env.RECORD_ONLY;
    await startAppModule(inApplication);
    const succeeded = `SELECT FROM deliveries.deliveries WHERE status = 'succeeded'`;
    await until('the handler has succeeded', async () => (await database.query(succeeded)).length > 0);

    expect(inApplication.mock.calls).toEqual([['ada']]);
    expect(inScript).not.toHaveBeenCalled();
  });

  test.each(['', '0', 'false'])('an application with RECORD_ONLY=%s runs its handlers', async (value) => {
    process.env.RECORD_ONLY = value;
    const operations = (await startAppModule(jest.fn())).get(DeliveryOperations);
    await until('the application has reported', async () => (await operations.processes()).length > 0);
    expect(await operations.processes()).toMatchObject([{ channels: ['handlers'] }]);
  });
});

describe('jobs, emails and webhooks', () => {
  const { database, keep, share } = useApp({ database: 'shared' });
  const write = jest.fn();
  const send = jest.fn((mail: { data: object }, done: (error: null, info: object) => void) => done(null, mail.data));
  const shop = share(async () => {
    process.env.WEBHOOK_KEYS = `2026-09:${randomBytes(32).toString('base64')}`;
    const imports = [
      hostDatabase(database.url),
      DeliveriesModule.forRoot(),
      DeliveriesTestingModule,
      EmailModule.forRoot({ encryptionKeys: `1:${randomBytes(32).toString('base64')}` }),
      MailerModule.forRoot({ transport: { name: 'test', version: '1', send }, defaults: { from: 'hi@shop.example' } }),
      ...webhookImports(),
    ];
    const providers = [Credits, Orders, Receipts, { provide: Invoices, useValue: { write } }];
    return keep(await startApp({ imports, providers }));
  });

  // Nothing is sent to the webhook's endpoint, because no worker runs, and this deletes its delivery.
  afterEach(() => shop().get(DeliveriesTester).reset());
  afterAll(() => void delete process.env.WEBHOOK_KEYS);

  test('the transactional handler writes once, although its first commit fails', async () => {
    await database.query(`
    CREATE TABLE credits (account_id text, amount int, attempt serial);
    CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'The first commit fails'; END $$;
    CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON credits INITIALLY DEFERRED
      FOR EACH ROW WHEN (NEW.attempt = 1) EXECUTE FUNCTION refuse()`);
    const app = shop();

    await app.get(DeliveryRecorder).emit(accountCreated({ accountId: 'ada' }));
    await app.get(DeliveriesTester).settled();

    expect(await database.query('TABLE credits')).toEqual([{ account_id: 'ada', amount: 100, attempt: 2 }]);
  });

  test('the handler writes the invoice of a paid order', async () => {
    await database.query(`CREATE TABLE orders AS SELECT 'ord_1' AS id, false AS paid`);
    const app = shop();

    await app.get(Orders).pay('ord_1');
    await app.get(DeliveriesTester).settled();

    expect(await database.query('TABLE orders')).toEqual([{ id: 'ord_1', paid: true }]);
    expect(write.mock.calls).toEqual([['ord_1']]);
  });

  test('the queued receipt is sent through the mailer', async () => {
    const app = shop();

    await app.get(DataSource).transaction((tx) => app.get(Receipts).send(tx, 'ada@example.com', 'ord_1'));
    await app.get(DeliveriesTester).settled();

    expect(send.mock.calls.map(([mail]) => mail.data)).toMatchObject([
      { to: 'ada@example.com', template: 'receipt', context: { orderId: 'ord_1' } },
    ]);
  });

  test("the webhook is recorded for its customer's endpoint", async () => {
    const app = shop();
    const webhooks = app.get<Webhooks<typeof eventTypes>>(Webhooks);
    await webhooks.of('ada').create({ url: 'https://customer.example/hooks', eventTypes: ['order.paid'] });

    await app.get(DataSource).transaction((tx) => publishPayment(webhooks, tx, 'ada', 'ord_1'));

    const { items } = await webhooks.of('ada').messages();
    expect(items).toMatchObject([{ type: 'order.paid' }]);
  });
});
