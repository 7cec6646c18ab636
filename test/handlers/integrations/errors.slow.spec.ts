import { once as emitted } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import knex from 'knex';
import { cancelled, failed, postponed, retry, skipped, succeeded } from 'nest-deliveries';
import { createTransport } from 'nodemailer';
import { Pool } from 'pg';
import { Subject } from 'rxjs';
import { Lease } from '../../../libs/queue/src/workers/send/call-lease';
import { openPrisma } from '../../support/clients/prisma';
import { rarePolls } from '../../support/deliveries-app';
import { handlerOf, orderPaid, orders, useHandlers } from '../../support/handlers/handlers';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import { controlSendTimeout } from '../../support/waits';
import { emailHandlerOf, mailer, once } from './support';

const fixture = useHandlers();
const storedErrors = (count: number) =>
  until('the attempts are stored', async () => {
    const rows = await fixture.database.query<{ error: string }>('SELECT * FROM deliveries.delivery_attempts');
    return rows.length >= count && rows;
  });

function openPool(options = {}): Pool {
  const pool = new Pool({ connectionString: fixture.database.url, ...options });
  fixture.keep({ close: () => pool.end() });
  return pool;
}

describe('a thrown value', () => {
  const withHandlers = fixture.shareHandler((work) => {
    const handlers = [handlerOf(orderPaid, { name: 'crm' }, work), emailHandlerOf('receipt', work)];
    return fixture.start(handlers, { ...once, ...rarePolls, errorDetails: true, imports: mailer() });
  });
  const throwing = (value: unknown) => () => Promise.reject(value);
  const saying = (...lines: string[]) => throwing(new Error(lines.join('\n')));

  async function insertTwice(): Promise<void> {
    const db = drizzle({ client: openPool({ max: 1 }) });
    await db.execute(sql`CREATE TEMP TABLE logins (hash text PRIMARY KEY)`);
    await db.execute(sql`INSERT INTO logins VALUES (${'CANARY'}), (${'CANARY'})`);
  }

  async function sendToResettingRelay(): Promise<void> {
    const relay = createServer((socket) => socket.on('data', () => socket.resetAndDestroy()).write('220 ready\r\n'));
    await emitted(relay.listen(0, '127.0.0.1'), 'listening');
    await createTransport({ host: '127.0.0.1', port: (relay.address() as AddressInfo).port })
      .sendMail({ from: 'a@example.com', to: 'b@example.com' })
      .finally(() => relay.close());
  }

  const wrappedTwice = new Error('No sync', {
    cause: new TypeError('fetch failed', { cause: { code: 'ENOTFOUND' } }),
  });
  const credentials = saying(
    'postgres://app:CANARY@db/shop redis://:CAN@CANARY@cache amqp://a:CANARY/x#@mq https://CANARY@git.example/x',
    'https://crm.example:8443/@ada?page=2&api_key=CANARY&sig=CANARY host=db password=CANARY',
    'Authorization: Bearer CANARY.0123 {"client_secret":"a CANARY"} Invalid token: expired',
  );

  it.each<[string, () => unknown, RegExp, string]>([
    ['an object', throwing({ status: 503, message: 'Busy', body: 'CANARY' }), /Busy \(status 503\)/, 'object'],
    ['no message', throwing({ statusCode: 402, token: 'CANARY' }), /statusCode, token.*status 402/, 'object'],
    ['a string', throwing('Closed\u001B[2J'), /Closed�\[2J/, 'string'],
    ['credentials', credentials, /@db\/shop.*crm\.example:8443\/@ada\?page=2.*token: expired/s, 'Error'],
    ['a password that is cut', saying(`https://a:${'CANARY'.repeat(9_000)}@b`), /https:/, 'Error'],
    ['8 MB', saying('x'.repeat(8_000_000)), /xxx…\n +at .*errors\.slow\.spec\.ts:\d+:\d+/, 'Error'],
    ['a query of Drizzle', insertTwice, /INSERT INTO logins.*23505.*duplicate key/s, 'DrizzleQueryError'],
    ['a socket of nodemailer', sendToResettingRelay, /ECONNRESET/, 'ESOCKET'],
    ['a deep cause', throwing(wrappedTwice), /No sync \(code ENOTFOUND\)/, 'ENOTFOUND'],
  ])('with %s is reported briefly, with its code and without secrets', async (_, work, line, error) => {
    const app = withHandlers(work);
    await record(app, ...orders(1));
    expect(await storedErrors(2)).toMatchObject([{ error }, { error }]);
    expect(fixture.errors.join().length).toBeLessThan(12_000);
    expect(fixture.errors).toEqual([expect.stringMatching(line), expect.stringMatching(line)]);
    const shown = await Promise.all((await fixture.deliveries()).map(({ id }) => app.operations.show(id)));
    expect(JSON.stringify([fixture.errors, shown, await storedErrors(2)])).not.toContain('CANARY');
  });
});

it('counts an outcome without parentheses as a success only if it stands for one', async () => {
  const returned = { cancelled, failed, other: () => 0, postponed, retry, skipped, succeeded };
  const handlers = Object.entries(returned).map(([name, value]) =>
    handlerOf(orderPaid, { name, maxAttempts: 1 }, () => value),
  );
  await record(await fixture.start(handlers, once), ...orders(1));
  const done = (await fixture.ended()).filter(({ status }) => status === 'succeeded');
  expect(done.map(({ lane }) => lane)).toEqual(['other', 'skipped', 'succeeded']);
  expect(fixture.errors).toContainEqual(expect.stringMatching(/^Handler "retry" .*Write return retry\(…\)/));
});

describe('an observable that has not ended', () => {
  async function subscribed(options: object, settings = {}) {
    const results = new Subject<void>();
    const handle = jest.fn(() => results);
    const handler = handlerOf(orderPaid, { name: 'feed', ...options }, handle);
    const app = await fixture.start([handler], { ...once, shutdownGrace: 100, ...settings });
    await record(app, ...orders(1));
    await until('it is called', () => handle.mock.calls.length > 0);
    return { app, results };
  }

  it('is unsubscribed when the application closes', async () => {
    const { app, results } = await subscribed({});
    await app.close();
    app.close = async () => undefined;
    expect(results.observed).toBe(false);
  });

  it.each([true, false])('is unsubscribed when its timeout is stored, transactional: %s', async (transactional) => {
    const timeOut = controlSendTimeout();
    const { results } = await subscribed({ transactional });
    // The worker waits for a late result until the last second of the lease.
    const left = jest.spyOn(Lease.prototype, 'left').mockReturnValue(1_000);
    fixture.onCleanup(() => left.mockRestore());
    await timeOut();
    expect(await storedErrors(1)).toMatchObject([{ error: 'timeout' }]);
    expect(results.observed).toBe(false);
  });

  it('can still succeed after the timeout, while the lease holds', async () => {
    const { results } = await subscribed({}, { sendTimeout: 100 });
    await until('it is reported as late', () => fixture.warnings.length > 0);
    results.complete();
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
  });
});

describe('an exhausted pool', () => {
  const ledger = (sendTimeout: '1s' | '20s') =>
    handlerOf(orderPaid, { name: 'ledger', transactional: true, sendTimeout });
  const recordFirst = async (handler: unknown) => record(await fixture.start([handler], { workers: 0 }), ...orders(1));

  const reported = async () => ({
    stored: await storedErrors(1),
    log: [...fixture.warnings, ...fixture.errors].join(),
  });
  const named = {
    stored: [{ error: 'pool_timeout' }],
    log: expect.stringMatching(/^(?!.*sendTimeout)Handler "ledger" .*connection.*pool/s),
  };

  it('of TypeORM is named if the transaction never begins', async () => {
    const handler = ledger('1s');
    const { dataSource } = await fixture.start([handler], once, 1);
    const runner = dataSource.createQueryRunner();
    await runner.connect();
    fixture.keep({ close: () => runner.release() });
    await recordFirst(handler);
    expect(await reported()).toMatchObject(named);
  });

  it.each<[string, () => { transaction(run: any): Promise<unknown> }]>([
    ['pg', () => drizzle({ client: openPool({ max: 1, connectionTimeoutMillis: 1_500 }) })],
    [
      'Knex',
      () => {
        const pool = { min: 0, max: 1 };
        const db = knex({
          client: 'pg',
          connection: fixture.database.url,
          pool,
          acquireConnectionTimeout: 1_500,
          log: { warn: () => undefined },
        });
        const transaction = (run: () => Promise<unknown>) => db.transaction(run);
        return fixture.keep({ transaction, close: () => db.destroy() });
      },
    ],
    [
      'Prisma',
      () => {
        const db = openPrisma(fixture.database.url, require, undefined, 1);
        const transaction = (run: any) => db.$transaction(run, { timeout: 60_000 });
        return fixture.keep({ transaction, close: () => db.$disconnect() });
      },
    ],
  ])('of %s is named if the client gives up first', async (_, open) => {
    const [db, handler] = [open(), ledger('20s')];
    await fixture.start([handler], { ...once, transaction: (run) => db.transaction(run) });
    let release: ((value?: unknown) => void) | undefined;
    const held = db.transaction(() => new Promise((resolve) => (release = resolve)));
    await until('the only connection is taken', () => release !== undefined);
    fixture.keep({ close: () => (release!(), held) });
    await recordFirst(handler);
    expect(await reported()).toMatchObject(named);
  });
});
