import { randomBytes } from 'node:crypto';
import { DeliveriesModule, DeliveryChannel, type DeliveryEvent, succeeded } from 'nest-deliveries';
import { EmailHandler, EmailQueue, emailSent, queuedEmail } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Client } from 'pg';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { startApp, transact } from '../../support/deliveries-app';
import { grantsOf } from '../../support/documented-grants';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import { ada, keys, queueImports, type QueueOptions, reset, useQueue } from '../../support/channels/email-queue';

const fixture = useQueue();
const { database } = fixture;
const dedupeKey = `welcome/${ada}`;

async function start(options: QueueOptions = {}) {
  const app = await fixture.start({ ...options, imports: [DeliveriesTestingModule] });
  const stateOf = async (key: any, to = ada) =>
    (await app.emails.sendMail({ ...reset, to }, { dedupeKey: key })).deliveries[0]!.state;
  return { ...app, stateOf, tester: app.module.get(DeliveriesTester) };
}

const shared = fixture.share(() => start({ runsOperations: false }));

it('queues one email for twenty concurrent transactions, after a rollback has freed the key', async () => {
  const app = await fixture.startPlain([], { imports: [...queueImports(), DeliveriesTestingModule] }, 21);
  const emails = app.module.get(EmailQueue);
  const first = app.dataSource.createQueryRunner();
  fixture.onCleanup(() => first.release());
  await first.startTransaction();
  await emails.sendMail(reset, { tx: first.manager, dedupeKey });
  const calls = Array.from({ length: 20 }, (_, n) =>
    transact(n % 2 ? app.dataSource : app.recorder, (tx) =>
      emails.sendMail({ to: ada, text: `Hello ${n}` }, { tx, dedupeKey }),
    ),
  );
  const waiting = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'transactionid'`;
  await until('all wait for the key', async () => (await database.query(waiting)).length === 20);
  await first.rollbackTransaction();

  const results = await Promise.all(calls);
  const winner = results.findIndex(({ deliveries }) => deliveries[0]!.state === 'inserted');
  const { eventId, deliveries } = results.splice(winner, 1)[0]!;
  expect(results).toEqual(
    Array(19).fill({ eventId, deliveries: [{ ...deliveries[0], state: 'duplicate' }], queried: 0 }),
  );
  const tester = app.module.get(DeliveriesTester);
  expect(await tester.queuedEmails()).toMatchObject([{ text: `Hello ${winner}` }]);
  expect(await database.query('SELECT id FROM deliveries.events')).toEqual([{ id: eventId }]);
  expect(fixture.dump()).not.toContain(ada);
  expect(await tester.settled()).toMatchObject([{ eventId, status: 'succeeded', error: null }]);
});

it.each([false, true])('lets a retried handler send one email, with subscribe: %s', async (subscribe) => {
  const reaction = jest.fn();
  const receipt = handlerOf(orderPaid, { name: 'receipt' }, async (_, { delivery, attempt }) => {
    for (const group of ['first', 'second']) await app.emails.sendMail(reset, { dedupeKey: delivery.id, group });
    if (attempt < 3) throw new Error('The CRM is down');
  });
  const providers = [receipt, handlerOf(emailSent(queuedEmail, 'email-queue'), { name: 'sent' }, reaction)];
  const app = await start({ providers, handlers: { subscribe } });

  const { eventId } = await app.recorder.emit(orderPaid({ orderId: '1' }));
  await app.tester.settled();

  expect([app.sent.length, await fixture.stored()]).toEqual([1, 0]);
  expect(reaction.mock.calls.map(([{ payload }]) => payload.group)).toEqual(['first']);
  const { counts } = await app.operations.eventProgress(eventId, ['receipt', 'email-queue']);
  expect(counts).toMatchObject({ receipt: { succeeded: 1 }, 'email-queue': { succeeded: 1, skipped: 0 } });
});

it('frees the key when forget or clean-up deletes the delivery', async () => {
  const { emails, recorder, stateOf, tester, cleaner } = shared();
  await stateOf(dedupeKey);
  expect(await recorder.transaction((tx) => emails.forget(tx, ada))).toBe(1);
  expect(await stateOf(dedupeKey)).toBe('inserted');
  await tester.settled();
  expect(await stateOf(dedupeKey)).toBe('duplicate');
  await tester.clock.advance('100d');
  await cleaner.runOnce();
  expect(await stateOf(dedupeKey)).toBe('inserted');
});

it('queues one email for each first recipient of a key, also in concurrent calls', async () => {
  const { emails, recorder, tester } = shared();
  const queue = async (to: string) =>
    (await emails.sendMail({ ...reset, to }, { dedupeKey: 'order/1' })).deliveries[0]!;
  const recipients = [ada, 'bob@example.com', 'cleo@example.com'];
  const first = await queue(ada);
  await Promise.all([...recipients, ...recipients].map(queue));
  const queued = await tester.queuedEmails();
  expect(queued.map(({ to }) => String(to)).toSorted()).toEqual(recipients);
  expect(await queue('Ada <ADA@example.com>')).toEqual({ ...first, state: 'duplicate' });

  await recorder.transaction((tx) => emails.forget(tx, ada));
  expect([await queue('bob@example.com'), await queue(ada)]).toMatchObject([
    { state: 'duplicate' },
    { state: 'inserted' },
  ]);
  await tester.settled();
});

it("queues an email without an address once, beside the key's email to a recipient", async () => {
  const { emails, stateOf } = await start();
  // The transport's defaults can supply the address.
  const queueWithoutAddress = async () =>
    (await emails.sendMail({ subject: 'Report', text: 'Done' }, { dedupeKey: 'report/1' })).deliveries[0]!.state;

  expect(await stateOf('report/1')).toBe('inserted');
  expect([await queueWithoutAddress(), await queueWithoutAddress()]).toEqual(['inserted', 'duplicate']);
});

it('recognizes a repeat for as long as the encryption key of the first email is listed', async () => {
  const states = [];
  for (const encryptionKeys of [keys('a'), keys('b', 'a'), keys('b')]) {
    const { stateOf } = await start({ email: { encryptionKeys } });
    states.push(`${await stateOf(dedupeKey)} ${await stateOf(dedupeKey, 'bob@example.com')}`);
  }
  expect(states).toEqual(['inserted inserted', 'duplicate duplicate', 'inserted inserted']);
});

it('takes any text or integer as a key, and null for none', async () => {
  const { stateOf } = shared();
  for (const key of [7, null, null, 'a', 'A', 'x'.repeat(5_000)]) expect(await stateOf(key)).toBe('inserted');
  expect(await stateOf('7')).toBe('duplicate');
  for (const key of ['', NaN, {}, () => 'a']) await expect(stateOf(key)).rejects.toThrow(/dedupeKey must be/);
});

it('gives up if it can neither take the key nor find its delivery', async () => {
  const { stateOf } = shared();
  // To the call, a row that a trigger drops looks like a conflict with a delivery that was deleted at once.
  await database.query(`CREATE FUNCTION drop_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
    CREATE TRIGGER drop_row BEFORE INSERT ON deliveries.deliveries FOR EACH ROW EXECUTE FUNCTION drop_row()`);
  fixture.onCleanup(() => database.query('DROP FUNCTION drop_row CASCADE'));
  await expect(stateOf(dedupeKey)).rejects.toMatchObject({ code: 'DELIVERIES_DEDUPE_UNSETTLED' });
});

it('gives channels only the event of the first email', async () => {
  @DeliveryChannel({ name: 'audit', maxAge: '1d' })
  class Audit {
    deliveries({ type }: DeliveryEvent) {
      return [undefined, 'all'].map((orderingKey) => ({ destination: 'log', payload: type, orderingKey }));
    }
    async send() {
      return succeeded();
    }
  }
  const { stateOf, tester } = await start({ providers: [Audit] });
  await stateOf(dedupeKey);
  await stateOf(dedupeKey);
  expect((await tester.settled()).map(({ channel }) => channel)).toEqual(['email.handlers', 'audit', 'audit']);
});

it.each([
  ['application', ['rights']],
  ['web', ['rights-of-recording', 'rights-of-comparing']],
])('works for sendMail and @EmailHandler with pg and the documented role %s', async (documented, blocks) => {
  class Receipts {
    @EmailHandler(orderPaid, { name: 'receipt', dedupeKey: ({ orderId }) => orderId })
    letter() {
      return { ...reset, subject: 'Receipt' };
    }
  }
  const role = `${documented}_${randomBytes(4).toString('hex')}`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'test'`);
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  await database.query(blocks.flatMap((block) => grantsOf(block, documented, role)).join(';'));
  const connection = Object.assign(new URL(database.url), { username: role, password: 'test' }).href;
  const module = DeliveriesModule.forRoot({
    connection,
    migrate: false,
    workers: 0,
    metrics: false,
    cleanUpInterval: false,
  });
  const web = fixture.keep(await startApp({ imports: [module, ...queueImports()], providers: [Receipts] }));
  const tx = new Client(connection);
  await tx.connect();
  fixture.onCleanup(() => tx.end());

  for (const [subject, end] of [
    ['Undone', 'ROLLBACK'],
    ['First', 'COMMIT'],
    ['Repeat', 'COMMIT'],
  ] as const) {
    await tx.query('BEGIN');
    await web.get(EmailQueue).sendMail({ ...reset, subject }, { tx, dedupeKey });
    await tx.query(end);
    await record(web, orderPaid({ orderId: '1', accountId: subject }));
  }

  const worker = await start({ providers: [Receipts] });
  await worker.tester.settled();
  expect(worker.sent.map(({ subject }) => String(subject)).toSorted()).toEqual(['First', 'Receipt']);
  expect(await fixture.stored()).toBe(0);
});
