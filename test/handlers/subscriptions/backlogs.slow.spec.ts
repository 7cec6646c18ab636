/* oxlint-disable jest/no-standalone-expect -- testWithPgBouncer declares a test */
import { randomBytes } from 'node:crypto';
import type { Type } from '@nestjs/common';
import { DeliveryDrainer, type DeliveryHandlerOptions } from 'nest-deliveries';
import { email, emailAddress, EmailHandler } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Client } from 'pg';
import { WorkerDatabase } from '../../../libs/queue/src/database/connections/worker-database';
import { receipt } from '../../support/channels/email-kinds';
import { startPgBouncer, testWithPgBouncer } from '../../support/servers/pgbouncer';
import type { DeliveriesApp, TestOptions } from '../../support/deliveries-app';
import { grantsOf } from '../../support/documented-grants';
import { record } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';
import { backlog, callOff, remind, type Reminder, reminderMoved, reminderOptions, reminderSet } from './reminders';
import { report, subscribe, useApplications } from '../../support/handlers/named-applications';

const fixture = useApplications();
const byHand = { ...subscribe, workers: 0 };
const bothEvents = [reminderSet, reminderMoved];
let sent: string[];
beforeEach(() => (sent = []));

const note = ({ id, at, person }: Reminder) => void (at !== null && sent.push(person ?? id));
const reminders = (
  events: typeof bothEvents = [reminderSet],
  options: DeliveryHandlerOptions<Reminder> = reminderOptions,
) => handlerOf(events, options, note);

class EmailReminders {
  @EmailHandler(reminderSet, reminderOptions)
  write(reminder: Reminder) {
    note(reminder);
    const values = { customer: 'Ada', message: 'Soon.', link: 'https://shop.example', items: [] };
    return email(receipt, emailAddress('ada@customer.example'), values);
  }
}

const drain = (app: DeliveriesApp) => app.module.get(DeliveryDrainer).drain({ cleanUp: false });
const prepare = (app: DeliveriesApp) => app.workers.sendDue();
const purge = (app: DeliveriesApp, person: string) =>
  app.recorder.transaction((tx) => app.operations.purge(tx, 'handlers', { recipient: { person } }));
const caughtUp = () =>
  until(
    'nothing is due',
    async () => (await fixture.rows(`status = 'pending' AND waiting_since <= now()`)).length === 0,
  );

/**
 * Leaves two prepared reminders, and no worker.
 *
 * @returns the API
 */
async function stopWithReminders(handler: Type = reminders(), options: TestOptions = {}): Promise<DeliveriesApp> {
  const [worker, api] = [
    await fixture.start('worker', [handler], { ...byHand, ...options }),
    await fixture.start('api'),
  ];
  await record(api, remind('kept'), remind('off'));
  await prepare(worker);
  await worker.close();
  return api;
}

async function callOffInDowntime(handler?: Type, options?: TestOptions): Promise<DeliveriesApp> {
  const api = await stopWithReminders(handler, options);
  await record(api, ...backlog(), callOff('off'));
  await fixture.advance('2h');
  return api;
}

/** Acts like another worker that is slow to prepare the reminders, until the returned function is called. */
async function stallPreparation(): Promise<() => Promise<void>> {
  const client = new Client(fixture.database.url);
  await client.connect();
  fixture.onCleanup(() => client.end());
  await client.query('BEGIN');
  const lock = `SELECT deliveries.try_preparing('handlers', 'reminder') AS locked`;
  await until('it has the lock', async () => (await client.query(lock)).rows[0].locked);
  return async () => void (await client.query('COMMIT'));
}

/** Resolves when a worker has run or postponed the overdue reminder. */
const claimed = (id: string) =>
  until(`"${id}" was claimed`, async () => {
    const moved = `status <> 'pending' OR due_at > now() - interval '1 min'`;
    return (await fixture.rows(`channel = 'handlers' AND payload->>'id' = '${id}' AND (${moved})`)).length > 0;
  });

describe('a reminder that was called off behind a backlog is not sent', () => {
  it('by a worker that returns, which needs no poll and no further attempt for the others', async () => {
    await callOffInDowntime();
    await fixture.start('worker', [reminders()], { ...subscribe, pollInterval: '1h', wakeUps: true });
    await caughtUp();
    expect([sent, fixture.log]).toEqual([['kept'], []]);
    expect((await fixture.rows()).slice(0, 2)).toMatchObject([
      { status: 'succeeded', attempts: 1 },
      { status: 'succeeded', attempts: 0, last_error: 'replaced' },
    ]);
  });

  it('by a running worker, whose other handlers go on meanwhile', async () => {
    const api = await stopWithReminders();
    const other = handlerOf(orderPaid, { name: 'index', latestOnly: ({ orderId }) => orderId });
    await fixture.start('worker', [reminders(), other], { handlers: { subscribe: true, concurrency: 1 } });
    const resume = await stallPreparation();
    await record(api, callOff('off'));
    await fixture.advance('2h');
    await claimed('off');
    expect(sent).toEqual([]);
    await record(api, ...orders(3));
    await fixture.reach(3);
    await resume();
    await caughtUp();
    expect(sent).toEqual(['kept']);
  });

  it('by the drain of an email handler, which sends the others before it ends', async () => {
    const { withEmail } = await fixture.mail();
    await callOffInDowntime(EmailReminders, withEmail());
    const worker = await fixture.start('worker', [EmailReminders], { ...byHand, ...withEmail() });
    expect([await drain(worker), sent]).toMatchObject([{ complete: true, succeeded: 2 }, ['kept']]);
  });

  it('by a drain, even if the call-off came after its time', async () => {
    const api = await stopWithReminders();
    const worker = await fixture.start('worker', [reminders()], byHand);
    await fixture.advance('2h');
    await record(api, ...backlog(450), callOff('off'));
    expect([await drain(worker), sent]).toMatchObject([{ complete: true }, ['kept']]);
  });

  it('by the testing kit', async () => {
    await callOffInDowntime();
    const worker = await fixture.start('worker', [reminders()], { ...subscribe, imports: [DeliveriesTestingModule] });
    const played = await worker.module.get(DeliveriesTester).drain();
    expect([played.map(({ outcome }) => outcome), sent]).toEqual([['succeeded', 'succeeded'], ['kept']]);
  });

  it('by an application to which the handler has moved', async () => {
    const api = await callOffInDowntime();
    const resume = await stallPreparation();
    await api.operations.pause({ channel: 'handlers' }, { actor: 'test' });
    const first = await fixture.start('api', [reminders()]);
    expect(await api.operations.unsubscribe('reminder', { actor: 'test' })).toMatchObject({ kept: [], cancelled: 0 });
    await first.close();
    await api.operations.resume({ channel: 'handlers' }, { actor: 'test' });
    await fixture.start('api', [reminders()]);
    await claimed('off');
    await resume();
    await caughtUp();
    expect(sent).toEqual(['kept']);
  });

  it('if another worker prepares the call-off just after the reminder was claimed', async () => {
    const api = await stopWithReminders();
    const [slow, other] = [
      await fixture.start('worker', [reminders()], byHand),
      await fixture.start('worker', [reminders()], byHand),
    ];
    await record(api, callOff('kept'), callOff('off'));
    await fixture.advance('2h');
    const resume = await stallPreparation();
    const database = slow.module.get(WorkerDatabase);
    const query = database.query.bind(database);
    jest.spyOn(database, 'query').mockImplementation(async (name, ...rest) => {
      if (name === 'deliveries_backlog') await resume().then(() => prepare(other));
      return query(name, ...rest);
    });
    await slow.workers.sendDue();
    await drain(other);
    expect([sent, await fixture.rows(`status <> 'succeeded'`)]).toEqual([[], []]);
  });

  it('if one transaction has recorded both', async () => {
    await fixture.start('worker', [reminders()], subscribe);
    await record(await fixture.start('api'), reminderSet({ id: 'off', at: 0 }), ...backlog(450), callOff('off'));
    await caughtUp();
    expect(sent).toEqual([]);
  });
});

testWithPgBouncer('call-offs and purges hold for a restricted role behind a pooler', async () => {
  const api = await callOffInDowntime();
  await record(api, remind('task', 'ada'), remind('task', 'bob'));
  await purge(api, 'bob');
  const role = `application_${randomBytes(4).toString('hex')}`;
  await fixture.database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'test'`);
  fixture.onCleanup(() => fixture.database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  await fixture.database.query(grantsOf('rights', 'application', role).join(';'));
  const url = Object.assign(new URL(fixture.database.url), { username: role, password: 'test' });
  const pooler = await startPgBouncer(url.href);
  fixture.onCleanup(() => pooler.close());
  const worker = await fixture.start(
    'worker',
    [reminders()],
    { ...subscribe, migrate: false, listen: false },
    pooler.url,
  );
  await caughtUp();
  expect([sent, await fixture.rows(`last_error = 'replaced'`)]).toMatchObject([['kept'], [{}, {}]]);
  expect(await purge(worker, 'ada')).toBe(1);
});

describe('a due reminder runs', () => {
  it('while events keep arriving, and some are always unprepared', async () => {
    const api = await stopWithReminders();
    await record(api, ...backlog(100));
    await fixture.advance('2h');
    const resume = await stallPreparation();
    const worker = await fixture.start('worker', [reminders()], subscribe);
    await claimed('kept');
    // The open transaction locks a key of the second step, so preparation gets no further than the first.
    const [recorded, commit] = [gate(), gate()];
    const open = worker.dataSource.transaction(async (tx) => {
      await worker.recorder.record(tx, remind('busy')).finally(recorded.open);
      await commit.passed;
    });
    fixture.onCleanup(() => (commit.open(), open));
    await recorded.passed;
    await record(api, remind('busy'));
    await resume();
    await until('both are sent', () => record(api, ...backlog(1)).then(() => sent.length === 2));
    expect(await fixture.rows(`channel = 'handlers.incoming' AND payload->>'id' = 'busy'`)).toHaveLength(1);
  });

  it('after PostgreSQL has refused the check for newer events, without losing an attempt', async () => {
    await stopWithReminders();
    await fixture.advance('2h');
    const worker = await fixture.start('worker', [reminders()], byHand);
    await fixture.database.query('ALTER TABLE deliveries.delivery_orderings RENAME purged_ordinal TO hidden');
    await drain(worker);
    expect([sent, fixture.logged('Handler "reminder" waits, because PostgreSQL refuses').length]).toEqual([[], 1]);
    await fixture.database.query('ALTER TABLE deliveries.delivery_orderings RENAME hidden TO purged_ordinal');
    await fixture.advance('1m');
    await drain(worker);
    expect(await fixture.rows()).toMatchObject(Array(2).fill({ status: 'succeeded', attempts: 1 }));
  });

  it('beside events that no process can prepare', async () => {
    const api = await stopWithReminders(reminders(bothEvents));
    await record(api, ...backlog(101, reminderMoved), ...backlog(), callOff('off'));
    await fixture.advance('2h');
    await drain(await fixture.start('worker', [reminders()], byHand));
    expect(sent).toEqual(['kept']);
  });

  it('after another version has prepared its events, for which a drain does not wait', async () => {
    const api = await stopWithReminders();
    const next = await fixture.start('worker', [reminders(bothEvents)], byHand);
    await drain(next);
    await record(api, reminderMoved({ id: 'off', at: null }));
    await fixture.advance('2h');
    await report(next);
    expect(await drain(await fixture.start('worker', [reminders()], byHand))).toMatchObject({ complete: true });
    expect(sent).toEqual([]);
    await fixture.advance('1m');
    await drain(next);
    expect(sent).toEqual(['kept']);
  });
});

describe('a reminder stays replaced when the person of the newer one is purged', () => {
  it.each([
    ['in the recording application', {}, true],
    ['after a subscriber has prepared it', subscribe, true],
    ['before a subscriber has prepared it', subscribe, false],
  ])('%s', async (_, options, isPrepared) => {
    const app = await fixture.start('worker', [reminders()], { ...options, workers: 0 });
    await record(app, remind('task', 'ada'), remind('task', 'bob'), remind('other', 'bob'), remind('other', 'eve'));
    if (isPrepared) await prepare(app);
    await purge(app, 'bob');
    await prepare(app);
    await fixture.advance('2h');
    await drain(app);
    expect(sent).toEqual(['eve']);
  });

  it('even if a worker has claimed it at that moment', async () => {
    const api = await stopWithReminders();
    await record(api, remind('off', 'bob'));
    await purge(api, 'bob');
    await fixture.database.query(
      `UPDATE deliveries.deliveries SET claim_token = gen_random_uuid(), lease_expires_at = now() + interval '1 min', attempts = 1
        WHERE channel = 'handlers'`,
    );
    const worker = await fixture.start('worker', [reminders()], byHand);
    await prepare(worker);
    await fixture.advance('2h');
    await drain(worker);
    expect([sent, await fixture.rows(`last_error = 'replaced'`)]).toMatchObject([['kept'], [{ status: 'succeeded' }]]);
  });
});

describe('events keep the order of their commits', () => {
  const newest = { ...reminderOptions, notBefore: undefined };
  const ordered = { name: 'reminder', orderingKey: () => 'all' };
  const set = (person: string, id = 'task') => reminderSet({ id, at: 0, person });
  const moved = (person: string, id = 'task') => reminderMoved({ id, at: 0, person });

  async function rollBack(options: DeliveryHandlerOptions<Reminder>): Promise<DeliveriesApp> {
    await (await fixture.start('worker', [reminders(bothEvents, options)], subscribe)).close();
    return fixture.start('worker', [reminders([reminderSet], options)], byHand);
  }

  async function cleanUpAfter60Days(app: DeliveriesApp): Promise<void> {
    await fixture.advance('60d');
    // Clean-up compares this ordinal with the clock too.
    await fixture.database.query('UPDATE deliveries.delivery_orderings SET last_ordinal = last_ordinal - 60 * 86400e6');
    await app.cleaner.runOnce();
  }

  it('when a version with one more event returns 60 days after its rollback', async () => {
    const old = await rollBack(newest);
    await record(old, moved('outdated'), set('newest'), set('first', 'other'), moved('second', 'other'));
    await drain(old);
    await cleanUpAfter60Days(old);
    await drain(await fixture.start('worker', [reminders(bothEvents, newest)], byHand));
    expect(sent.slice(2)).toEqual(['second']);
    expect(await fixture.rows(`last_error = 'replaced'`)).toMatchObject([{ status: 'succeeded' }]);
    await cleanUpAfter60Days(old);
    expect(await fixture.database.query('SELECT FROM deliveries.delivery_orderings')).toEqual([]);
  });

  it('when the event that was passed over is purged', async () => {
    const old = await rollBack(reminderOptions);
    await record(old, moved('bob'), remind('task', 'ada'));
    await prepare(old);
    await purge(old, 'bob');
    await fixture.advance('2h');
    await drain(await fixture.start('worker', [reminders(bothEvents)], byHand));
    expect(sent).toEqual(['ada']);
  });

  it('when an operator has retried an event between two that were passed over', async () => {
    const tenant = jest.fn(() => '');
    const old = await rollBack({ ...newest, tenant, keys: 'shared' });
    const api = await fixture.start('api');
    for (const event of [moved('outdated'), set('a'), set('b', 'other'), moved('newest', 'other')]) {
      await record(api, event);
    }
    await prepare(old);
    tenant.mockReturnValue('acme');
    for (const { id } of await fixture.rows(`status = 'failed'`)) await api.operations.retry(id, { actor: 'test' });
    await drain(old);
    await drain(await fixture.start('worker', [reminders(bothEvents, newest)], byHand));
    expect(sent.toSorted()).toEqual(['a', 'b', 'newest']);
  });

  it.each([
    ['latestOnly', newest, ['3']],
    ['orderingKey', ordered, ['1', '2', '3']],
  ])('when a handler with %s and a backlog moves into the recording application', async (_, options, expected) => {
    await (await fixture.start('worker', [reminders([reminderSet], options)], subscribe)).close();
    const api = await fixture.start('api', [reminders(bothEvents, options)], {
      workers: 0,
      handlers: { subscribe: false },
    });
    await drain(api);
    await record(api, set('1'));
    await record(api, moved('2'));
    await api.operations.unsubscribe('reminder', { actor: 'test' });
    await report(api);
    await record(api, set('3'));
    await record(await fixture.start('script'), set('not subscribed'));
    await drain(api);
    expect(sent).toEqual(expected);

    await record(api, set('direct'));
    expect(await fixture.rows(`status = 'pending'`)).toMatchObject([{ channel: 'handlers' }]);
    await report(api);
    expect(await fixture.database.query(`SELECT WHERE deliveries.has_subscribers('reminder_set')`)).toEqual([]);
  });

  it.each([
    ['the sequence starts again, as after logical replication', 'RESTART', 'RESTART'],
    ['the clock is behind the sequence', 'RESTART 9000000000000000', 'CACHE 1'],
  ])('when %s', async (_, before, between) => {
    const worker = await fixture.start('worker', [reminders([reminderSet], ordered)], byHand);
    await fixture.database.query(`ALTER SEQUENCE deliveries.incoming_order ${before}`);
    await record(worker, set('1'), set('2'), set('3'));
    await fixture.database.query(`ALTER SEQUENCE deliveries.incoming_order ${between}`);
    await record(await fixture.start('api'), set('4'), set('5'));
    await record(worker, set('6'));
    await drain(worker);
    expect(sent.join('')).toBe('123456');
  });

  it('when the database has left a server whose clock was ahead', async () => {
    const worker = await fixture.start('worker', [reminders([reminderSet], newest)], byHand);
    for (const start of ['9000000000000000', '1']) {
      await fixture.database.query(`ALTER SEQUENCE deliveries.incoming_order RESTART ${start}`);
      await record(worker, set(start));
      await drain(worker);
    }
    expect(sent).toHaveLength(2);
  });
});
