import { type INestApplicationContext, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { hostDatabase, startApp } from '../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { until } from '../support/until';
import { Newsletter, Service } from './existing-application/listeners';
import { safeForScripts, SignUps, WelcomeCredits } from './existing-application/stages';
import { announce, Sales } from './fragments/readme';
import { Partners } from './fragments/readme-channel';

// Runs the first and the last stage of the README and docs/start/existing-application.md, and the README's channel.

let database: TestDatabase;
const apps: INestApplicationContext[] = [];

beforeEach(async () => {
  database = await createTestDatabase();
});

afterEach(async () => {
  delete process.env.RECORD_ONLY;
  jest.restoreAllMocks();
  for (const app of apps.splice(0)) await app.close();
  await database.drop();
});

async function startAppModule(add: Service['add']): Promise<INestApplicationContext> {
  @Module({
    imports: [hostDatabase(database.url), ...safeForScripts()],
    providers: [SignUps, Newsletter, { provide: Service, useValue: { add } }],
  })
  class AppModule {}
  const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
  apps.push(app);
  return app;
}

test('a seed script with RECORD_ONLY stores its events, and leaves their handlers to the application', async () => {
  const [inScript, inApplication] = [jest.fn(), jest.fn()];
  process.env.RECORD_ONLY = '1';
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

test('the transactional handlers write once, although their first commit fails', async () => {
  await database.query(`
    CREATE TABLE credits (account_id text, amount int, attempt serial);
    CREATE TABLE sales (order_id text, attempt serial);
    CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'The first commit fails'; END $$`);
  for (const table of ['credits', 'sales']) {
    await database.query(`CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON ${table} INITIALLY DEFERRED
      FOR EACH ROW WHEN (NEW.attempt = 1) EXECUTE FUNCTION refuse()`);
  }
  const app = await startApp({
    imports: [hostDatabase(database.url), DeliveriesModule.forRoot(), DeliveriesTestingModule],
    providers: [SignUps, WelcomeCredits, Sales],
  });
  apps.push(app);

  await app.get(SignUps).announce({ id: 'ada' }, 'en');
  await announce(app.get(DeliveryRecorder), 'ord_1');
  await app.get(DeliveriesTester).settled();

  expect(await database.query('TABLE credits')).toEqual([{ account_id: 'ada', amount: 100, attempt: 2 }]);
  expect(await database.query('TABLE sales')).toEqual([{ order_id: 'ord_1', attempt: 2 }]);
});

test('the channel retries only the partner that has failed', async () => {
  const request = jest.spyOn(globalThis, 'fetch').mockImplementation(async () => new Response());
  request.mockResolvedValueOnce(new Response(null, { status: 503 }));
  const app = await startApp({
    imports: [hostDatabase(database.url), DeliveriesModule.forRoot(), DeliveriesTestingModule],
    providers: [Partners],
  });
  apps.push(app);

  await announce(app.get(DeliveryRecorder), 'ord_1');
  await app.get(DeliveriesTester).settled();

  const [first, second, ...retries] = request.mock.calls.map(([url]) => url);
  expect(new Set([first, second])).toEqual(
    new Set(['https://acme.example/orders/ord_1', 'https://globex.example/orders/ord_1']),
  );
  expect(retries).toEqual([first]);
});
