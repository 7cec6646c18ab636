import assert from 'node:assert/strict';
import { afterEach, beforeEach, test } from 'node:test';
import { Test, type TestingModule } from '@nestjs/testing';
import { DeliveriesTester, DeliveriesTestingModule, startReceiver } from 'nest-deliveries/testing';
import { AccountsService } from './accounts.service';
import { AppModule } from './app.module';

assert.match(process.env.DATABASE_URL ?? '', /_test$/, 'These tests delete data, so use a test database.');

let app: TestingModule;
let deliveries: DeliveriesTester;

beforeEach(async () => {
  app = await Test.createTestingModule({ imports: [AppModule, DeliveriesTestingModule] }).compile();
  deliveries = app.get(DeliveriesTester);
  await deliveries.reset();
  await app.init();
});

afterEach(() => app.close());

test('tells the CRM about an account, even after an outage', async (t) => {
  const crm = await startReceiver();
  t.after(() => crm.close());
  process.env.CRM_URL = crm.url;

  crm.always(503);
  const { id: accountId } = await app.get(AccountsService).create('ada', 'ada@example.com');
  await deliveries.drain({ until: '1h' });
  assert.ok(crm.requests.length > 5);

  crm.always(204);
  await deliveries.drain({ until: '2h' });
  const [delivery] = await deliveries.recordedFor('crm', { payload: { accountId } });
  assert.equal(delivery?.status, 'succeeded');
  assert.deepEqual(crm.requests.at(-1)?.json(), { accountId });
});

test('queues a welcome email', async () => {
  await app.get(AccountsService).create('ada', 'ada@example.com');

  const [email] = await deliveries.queuedEmails();
  assert.equal(email?.to, 'ada@example.com');
  assert.equal(email.text, 'Hello ada!');
});
