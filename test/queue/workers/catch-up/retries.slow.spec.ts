import { Logger } from '@nestjs/common';
import {
  type AroundHandler,
  deliveryEvent,
  type DeliveryHandlerOptions,
  failed,
  postponed,
  retry,
} from 'nest-deliveries';
import { WebhookConfig, WebhookDestination } from 'nest-deliveries/webhooks';
import { QueueState } from '../../../../libs/operations/src/judging/situation/queue-state';
import { handlerOf } from '../../../support/handlers/handlers';
import type { DeliveriesApp } from '../../../support/deliveries-app';
import { useApp } from '../../../support/fixture';
import { startTestReceiver } from '../../../support/receiver';
import { flushReports } from '../../../support/reports';
import { gate, until } from '../../../support/until';
import { publish } from '../../../support/webhooks/ordered-messages';
import { SenderApp } from '../../../support/webhooks/sender-app';
import { newKeyring, newSigningKey, startWebhooksApp } from '../../../support/webhooks/webhooks-app';
import { enqueue } from '../../../support/channels/enqueue';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { awaitFailing, passMinutes, range } from './support';

const fixture = useApp();
const { database } = fixture;
const job = deliveryEvent<number>('job');
const backoff = { first: '20m', max: '20m' } as const;

/** What the handler does with each job. */
let answer: (number: number) => unknown;
/** The jobs that the handler has got since the outage ended. */
let calls: number[];

/** Makes each backoff 19 minutes, so that no retry becomes due by itself. Nest can't start an application meanwhile. */
const fixBackoff = () => jest.spyOn(Math, 'random').mockReturnValue(17 / 18);
afterEach(() => jest.restoreAllMocks());

async function start(options: Partial<DeliveryHandlerOptions<number>> = {}) {
  answer = () => retry(503);
  calls = [];
  const handler = handlerOf(job, { name: 'crm', ...options }, (number) => {
    calls.push(number);
    return answer(number);
  });
  const app = await fixture.start([handler], { retry: backoff, pollInterval: 200, logAttempts: 'none' });
  fixBackoff();
  return app;
}

const emit = (app: DeliveriesApp, numbers: number[]) => app.recorder.emit(numbers.map((number) => job(number)));
const waiting = async () => (await fixture.rows(`status = 'pending' AND due_at > now() + interval '5 min'`)).length;
const awaitWaiting = (count: number) => until(`${count} deliveries wait`, async () => (await waiting()) === count);

/** Lets these jobs fail, or wait as `answer` says. */
async function fail(app: DeliveriesApp, numbers: number[]): Promise<void> {
  const count = (await waiting()) + numbers.length;
  await emit(app, numbers);
  await awaitWaiting(count);
  await flushReports(app.module);
}

/** Ends the outage with the success of job -1. By default, that is after the shortest backoff. */
async function recover(app: DeliveriesApp, later: typeof answer = () => undefined, minutes = 2): Promise<void> {
  await awaitFailing(database, 1);
  await passMinutes(database, minutes);
  calls = [];
  answer = (number) => (number === -1 ? undefined : later(number));
  await emit(app, [-1]);
}

async function offers({ module, operations }: DeliveriesApp) {
  module.get(QueueState).forget();
  const situation = await operations.situation();
  return [situation, ...situation.further].filter(({ kind }) => kind === 'answers_again');
}

/** Waits until the end of an outage is stored, and returns the receivers with which a process has begun to catch up. */
async function awaitOutageEnd(app: Pick<DeliveriesApp, 'module'>): Promise<unknown[]> {
  await until('the outage has ended', async () => {
    await flushReports(app.module);
    return (await database.query('SELECT FROM deliveries.delivery_outages')).length > 0;
  });
  return database.query('SELECT FROM deliveries.delivery_receivers WHERE catching_up_until IS NOT NULL');
}

it.each<[string, Partial<DeliveryHandlerOptions<number>>]>([
  ['no further option', {}],
  ['tenants', { tenant: (number) => `tenant-${Math.floor(number / 4)}` }],
  ['a priority', { priority: () => 3 }],
  ['an ordering key', { orderingKey: (number) => `key-${9 - number}` }],
  ['latestOnly', { latestOnly: (number) => `key-${9 - number}` }],
])('the retries of a handler with %s follow as regular attempts, oldest first', async (_, options) => {
  const app = await start({ concurrency: 1, ...options });
  for (const number of range(5)) await fail(app, [number]);
  await recover(app);

  expect((await fixture.ended()).map(({ attempts }) => attempts)).toEqual([2, 2, 2, 2, 2, 1]);
  expect(calls.slice(0, 3)).toEqual([-1, 0, 1]);
  expect(await fixture.rows('attempts_at_retry > 0')).toEqual([]);
});

it.each([{}, { orderingKey: 'key' }])('only the lane of a channel that is back catches up (%j)', async (keyed) => {
  const fax = scriptedChannel({ name: 'fax', maxAge: '1d', retry: backoff });
  const app = await fixture.start([fax.type], { logAttempts: 'none' });
  fixBackoff();
  fax.on('call', () => retry(503));
  for (const lane of ['back', 'down']) {
    for (const number of range(3)) {
      const key = keyed.orderingKey && { orderingKey: `${lane}-${number}` };
      await enqueue(app, fax, [{ script: 'call' }], { lane, tenant: 'acme', ...key });
    }
  }
  await awaitWaiting(6);
  await awaitFailing(database, 2);
  await passMinutes(database, 2);
  fax.on('call', () => ({ type: 'succeeded' }));
  await enqueue(app, fax, [{}], { lane: 'back', tenant: 'acme' });
  await fixture.reach(4);

  expect(await fixture.rows(`status = 'pending'`)).toMatchObject(Array(3).fill({ lane: 'down', attempts: 1 }));
  expect(await waiting()).toBe(3);
});

describe('the number of an attempt', () => {
  /** Lets three deliveries wait after this many attempts, and returns when the early attempts have failed too. */
  async function catchUp(attempts: number, succeedOnce: () => Promise<unknown>): Promise<void> {
    await awaitWaiting(3);
    await awaitFailing(database, 1);
    await database.query('UPDATE deliveries.deliveries SET attempts = $1', [attempts]);
    await database.query('UPDATE deliveries.delivery_attempts SET number = $1', [attempts]);
    await passMinutes(database, 2);
    await succeedOnce();
    await awaitAttempts(attempts + 1);
  }
  const awaitAttempts = (number: number) =>
    until(`attempt ${number} has ended`, async () => {
      const rows = await database.query('SELECT FROM deliveries.delivery_attempts WHERE number = $1', [number]);
      return rows.length === 3;
    });

  it.each([
    [12, 12, 13],
    [1, 2, 2],
  ])('after %i attempts, is %i for an early one and %i for the next', async (attempts, early, next) => {
    const numbers: number[] = [];
    const inAround: number[] = [];
    const handler = handlerOf(job, { name: 'crm' }, (number, { attempt }) => {
      if (number === -1) return undefined;
      numbers.push(attempt);
      return attempt >= 13 ? failed('gave_up') : retry(503);
    });
    const around: AroundHandler = ({ payload, attempt }, run) => (payload !== -1 && inAround.push(attempt), run());
    const app = await fixture.start([handler], { retry: backoff, pollInterval: 200, handlers: { around } });
    fixBackoff();
    await emit(app, range(3));

    await catchUp(attempts, () => emit(app, [-1]));
    expect(await fixture.rows(`status = 'failed'`)).toEqual([]);
    await passMinutes(database, 20);
    await awaitAttempts(attempts + 2);

    expect(numbers).toEqual([1, early, next].flatMap((number) => [number, number, number]));
    expect(inAround).toEqual(numbers);
  });

  it('leaves out early attempts for a channel too', async () => {
    const fax = scriptedChannel({ name: 'fax', maxAge: '1d', retry: backoff });
    const app = await fixture.start([fax.type]);
    fixBackoff();
    fax.on('call', (_, { number }) => (number >= 13 ? failed('gave_up') : retry(503)));
    for (const _ of range(3)) await enqueue(app, fax, [{ script: 'call' }], { lane: 'office' });

    await catchUp(12, () => enqueue(app, fax, [{}], { lane: 'office' }));

    expect(await fixture.rows(`status = 'pending'`)).toHaveLength(3);
  });
});

it('a postponement, a delay and a retry from before the outage keep their times', async () => {
  const notBefore = (number: number) => (number === 3 ? new Date(Date.now() + 900_000) : null);
  const app = await start({ notBefore });
  await fail(app, [0]);
  answer = () => undefined;
  await emit(app, [-2]);
  await fixture.reach(1);
  await flushReports(app.module);
  await passMinutes(database, 2);

  answer = () => postponed('15m', { onlyThis: true });
  await fail(app, [2, 3]);
  answer = () => retry(503);
  await fail(app, [4, 5, 6]);
  await recover(app);
  await fixture.reach(5);

  expect(calls.toSorted((a, b) => a - b)).toEqual([-1, 4, 5, 6]);
  expect(await waiting()).toBe(3);
});

it.each<[string, Partial<DeliveryHandlerOptions<number>>]>([
  ['a list of delays', { retry: ['19m'] }],
  ['maxAttempts', { maxAttempts: 5 }],
])('the retries of a handler with %s keep their times, and the dashboard offers to send them', async (_, options) => {
  const app = await start(options);
  await fail(app, range(3));
  await recover(app);

  expect(await awaitOutageEnd(app)).toEqual([]);
  expect(await offers(app)).toMatchObject([{ waiting: 3 }]);
  expect(await fixture.rows('backoff_due_at IS NOT NULL')).toEqual([]);
});

it('only the ordered webhook endpoint that is back catches up', async () => {
  const deliveries = { channels: { webhooks: { retry: backoff } }, pollInterval: 200 };
  const sender = fixture.keep(await SenderApp.start(database.url, { workers: true, deliveries }));
  fixBackoff();
  const [back, down] = [await sender.customer({ ordered: true }), await sender.customer({ ordered: true })];
  for (const customer of [back, down]) {
    customer.receiver.answer(() => 500);
    await publish(sender, customer, 'a1', 'b1', 'c1');
  }
  await awaitWaiting(6);
  await flushReports(sender.app);
  await awaitFailing(database, 2);
  await passMinutes(database, 2);

  back.receiver.answer(() => 204);
  await publish(sender, back, 'd1');

  await fixture.reach(4);
  expect(await waiting()).toBe(3);
  expect(down.receiver.arrivals).toHaveLength(3);
});

it('the retries of the webhook outbox keep their times', async () => {
  const receiver = fixture.keep(await startTestReceiver());
  receiver.answer(() => 503);
  const app = fixture.keep(await startWebhooksApp(database.url, { keyring: newKeyring() }));
  const destination = WebhookDestination.loopbackTest(receiver.url);
  const config = new WebhookConfig({ namespace: 'school', destination, quota: 10 });
  const outbox = await app.outboxes.open(config, newSigningKey());
  await app.dataSource.transaction((tx) => outbox.enqueue(tx, 'key', 'type', Buffer.from('{}')));

  const [retried] = await until('it has failed', async () => {
    const rows = await fixture.rows('last_error IS NOT NULL');
    return rows.length > 0 && rows;
  });
  expect(retried).toMatchObject({ status: 'pending', backoff_due_at: null });
});

it('no retry comes sooner than a tenth of retry.first after its attempt', async () => {
  const app = await start();
  await fail(app, range(3));
  await recover(app, undefined, 1);
  await awaitWaiting(2);

  const delays = await database.query(`
    SELECT (d.due_at - a.ended_at)::text AS delay
      FROM deliveries.deliveries d JOIN deliveries.delivery_attempts a ON a.delivery_id = d.id
     WHERE d.due_at < d.backoff_due_at`);
  expect(delays).toEqual([{ delay: '00:02:00' }]);
});

it('a retry still follows after an extra attempt has failed during the outage', async () => {
  const app = await start();
  await fail(app, range(3));
  await app.operations.sendNow({ channel: 'handlers', lane: 'crm' }, { actor: 'ada' });
  await until('it has failed', async () => (await fixture.rows('attempts = 2 AND claim_token IS NULL')).length);
  await recover(app);

  expect(await fixture.ended()).toMatchObject(Array(4).fill({ status: 'succeeded' }));
});

it('an early attempt does not lengthen a later backoff beyond maxAge', async () => {
  // The backoffs are 7.6, 15.2 and 30.3 minutes, so only the third would end after this age.
  const app = await start({ retry: { first: '8m', max: '1h' }, maxAge: '30m' });
  const endedAttempts = (count: number) =>
    until(`attempt ${count} has ended`, async () => {
      const [row] = await fixture.rows(`payload = '1' AND attempts = ${count} AND claim_token IS NULL`);
      return row;
    });
  await fail(app, [0, 1]);
  await passMinutes(database, 1);
  answer = (number) => (number === 0 ? undefined : retry(503));
  await database.query(
    `UPDATE deliveries.deliveries SET attempts = 3, due_at = now(), backoff_due_at = NULL WHERE payload = '0'`,
  );
  await endedAttempts(2);

  await passMinutes(database, 7);

  expect(await endedAttempts(3)).toMatchObject({ status: 'pending' });
});

it('a bad payload returns to its old time, instead of failing at its maxAge, and the others follow', async () => {
  // A new backoff of 19 minutes would end after this age.
  const app = await start({ maxAge: '20m' });
  for (const number of range(5)) await fail(app, [number]);
  await recover(app, (number) => (number === 0 ? retry(500) : undefined));
  await fixture.reach(5);

  const [bad] = await fixture.rows(`last_error = '500'`);
  expect(bad).toMatchObject({ status: 'pending', attempts: 2 });
  expect(await waiting()).toBe(1);
});

it('only during a catch-up, a refused job whose backoff would pass its maxAge gets a shorter one', async () => {
  const app = await start({ maxAge: '1170s' });
  await fail(app, range(3));
  // This makes each backoff almost 20 minutes.
  jest.spyOn(Math, 'random').mockReturnValue(0.999);
  await emit(app, [10]);
  await fixture.reach(1, 'failed');

  await recover(app, (number) => (number === 11 ? retry(529) : undefined));
  await fixture.reach(4);
  await emit(app, [11]);
  await until('the job is refused', async () => (await fixture.rows(`last_error = '529'`)).length === 1);

  expect(await fixture.rows(`last_error = '529'`)).toMatchObject([{ status: 'pending' }]);
  expect(await fixture.rows(`last_error = '529' AND due_at < created_at + interval '11 min'`)).toHaveLength(1);
});

it('a backoff that would pass maxAge is also shortened if all early attempts have failed', async () => {
  const app = await start({ maxAge: '1170s' });
  await fail(app, range(3));
  await recover(app, (number) => retry(number === 11 ? 529 : 503));
  await until('an early attempt has failed', async () => {
    return (await fixture.rows('attempts = 2 AND claim_token IS NULL')).length > 0;
  });

  // This makes each backoff almost 20 minutes.
  jest.spyOn(Math, 'random').mockReturnValue(0.999);
  await emit(app, [11]);
  await until('the job is refused', async () => (await fixture.rows(`last_error = '529'`)).length === 1);

  expect(await fixture.rows(`last_error = '529'`)).toMatchObject([{ status: 'pending' }]);
});

it('stops when the receiver fails again, and goes on after its next success', async () => {
  const app = await start();
  await fail(app, range(30));
  await recover(app, () => retry(500));
  await until('three have failed again', async () => (await fixture.rows(`last_error = '500'`)).length >= 3);
  const hasEnded = 'SELECT FROM deliveries.delivery_receivers WHERE catching_up_until < now()';
  await until('the catch-up has stopped', async () => (await database.query(hasEnded)).length > 0, 60_000);
  const failedAgain = (await fixture.rows(`last_error = '500'`)).length;
  expect(failedAgain).toBeLessThanOrEqual(10);

  answer = () => undefined;
  await emit(app, [-2]);
  await fixture.reach(32 - failedAgain);
  expect(await fixture.rows(`last_error = '503'`)).toEqual([]);
});

/** Lets the first job have failed three times, and makes it due. The failures so far count as no outage. */
async function retryFirstLate(): Promise<void> {
  await passMinutes(database, 2);
  await database.query('UPDATE deliveries.delivery_receivers SET failing_since = NULL, failures = 0');
  await database.query(`UPDATE deliveries.deliveries SET attempts = 3, due_at = now()
                         WHERE id = (SELECT id FROM deliveries.deliveries WHERE status = 'pending'
                                      ORDER BY payload::text::integer LIMIT 1)`);
}

it.each<[string, Partial<DeliveryHandlerOptions<number>>]>([
  ['no further option', {}],
  ['priorities', { priority: (number) => 1 + number }],
  ['ordering keys', { orderingKey: String }],
])('a late success frees the retries with its error, in a handler with %s', async (_, options) => {
  const app = await start(options);
  answer = (number) => retry(number < 4 ? 503 : 500);
  await fail(app, range(6));
  answer = () => undefined;
  await retryFirstLate();
  await fixture.reach(4);

  expect(await fixture.rows(`status = 'pending'`)).toMatchObject(Array(2).fill({ last_error: '500', attempts: 1 }));
  expect(await waiting()).toBe(2);
});

it('a stopped catch-up does not keep another tenant’s retries waiting', async () => {
  const app = await start({ tenant: (number) => (number < 20 ? 'acme' : 'globex') });
  await fail(app, range(25));
  answer = (number) => (number === 0 || number >= 20 ? undefined : retry(503));
  await retryFirstLate();
  await until('three have failed again', async () => (await fixture.rows('attempts = 2')).length >= 3);

  await database.query(`UPDATE deliveries.deliveries SET attempts = 3, due_at = now() WHERE payload::text = '20'`);
  await fixture.reach(6);
  expect((await fixture.rows(`status = 'pending' AND attempts = 1`)).length).toBeGreaterThan(5);
});

it('an operator’s retry lets a failed delivery come early again', async () => {
  const app = await start();
  answer = () => failed('gone');
  await emit(app, [0]);
  await fixture.reach(1, 'failed');
  await database.query('UPDATE deliveries.deliveries SET early_attempts = 4');
  answer = () => retry(503);
  const [{ id }] = await fixture.rows();
  await app.operations.retry(id, { actor: 'ada' });
  await awaitWaiting(1);
  await fail(app, [1, 2, 3]);
  await recover(app);

  expect(await fixture.ended()).toMatchObject(Array(5).fill({ status: 'succeeded' }));
});

it('the dashboard asks for no click while another round is to come', async () => {
  const app = await start();
  await fail(app, range(3));
  await recover(app, (number) => (number === 0 ? retry(500) : undefined));
  await fixture.reach(3);
  await emit(app, [-1]);
  await fixture.reach(4);
  await flushReports(app.module);

  expect(await waiting()).toBe(1);
  expect(await offers(app)).toEqual([]);
});

it('an attempt that hung when the outage ended follows too', async () => {
  const app = await start({ retry: { first: 10, max: '20m' }, notBefore: () => new Date(Date.now() + 3_600_000) });
  const hanging = gate();
  answer = (number) => (number === 3 ? hanging.passed.then(() => retry(504)) : retry(503));
  await emit(app, range(4));
  // After many attempts, the backoff is long although its floor is short.
  await database.query('UPDATE deliveries.deliveries SET attempts = 30, due_at = now(), waiting_since = now()');
  await awaitWaiting(3);
  await until('the fourth hangs', () => calls.includes(3));
  await awaitFailing(database, 1);
  answer = () => undefined;
  await app.operations.sendNow({ channel: 'handlers', lane: 'crm' }, { actor: 'ada' });
  await fixture.reach(3).finally(hanging.open);

  await until('it has followed', async () => (await fixture.rows(`status = 'succeeded'`)).length === 4, 60_000);
  expect(calls.filter((number) => number === 3)).toHaveLength(2);
});

it('a pause holds the retries back, and they follow when it ends', async () => {
  const app = await start();
  const lane = { channel: 'handlers', lane: 'crm' };
  await fail(app, range(5));
  await awaitFailing(database, 1);
  await passMinutes(database, 2);
  answer = () => app.operations.pause(lane, { actor: 'ada' }).then(() => undefined);
  await emit(app, [-1]);
  await awaitWaiting(4);
  expect(await fixture.rows('attempts = 1')).toHaveLength(6);

  answer = () => undefined;
  await app.operations.resume(lane, { actor: 'ada' });
  await fixture.reach(6);
});

it('the dashboard asks for no click during a catch-up, but does when its process has gone', async () => {
  const app = await start({ concurrency: 1 });
  await fail(app, range(20));
  const running = gate();
  await recover(app, () => running.passed);
  await until('a retry runs', () => calls.length > 1);
  const during = await offers(app).finally(running.open);
  await app.close();
  expect(during).toEqual([]);

  jest.restoreAllMocks();
  const outsider = await fixture.start([], { run: [] });
  await passMinutes(database, 1);
  expect(await offers(outsider)).toMatchObject([{ waiting: await waiting() }]);
});

it('warns if it may not move the retries, and leaves them', async () => {
  const warn = jest.spyOn(Logger.prototype, 'warn').mockImplementation();
  const app = await start();
  await fail(app, range(3));
  await database.query('ALTER TABLE deliveries.delivery_receivers ADD CHECK (catching_up_until IS NULL)');
  await recover(app);

  await until('it warns', () => warn.mock.calls.some(([line]) => /brought forward \(23514\)/.test(String(line))));
  expect(await waiting()).toBe(3);
});
