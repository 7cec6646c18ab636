import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { jetstream } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import fc from 'fast-check';
import { WebhookKeyring, Webhooks } from 'nest-deliveries/webhooks';
import { OperationRunner } from '../../../libs/operations/src/changing/background/operation-runner';
import { natsBus } from '../../support/servers/buses';
import { natsProgram, password } from '../../support/servers/brokers';
import { discardAll, startPgBouncer } from '../../support/servers/pgbouncer';
import { createTestCa } from '../../support/certificates';
import { startDeliveriesApp } from '../../support/deliveries-app';
import { findProgram, isMissing } from '../../support/find-program';
import { startMailSink } from '../../support/mail-sink';
import { startTcpProxy } from '../../support/tcp-proxy';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { spawnTs } from '../../support/ts-child';
import { patient, until } from '../../support/until';
import { startSlowingClock } from '../../support/waits';
import { startTestReceiver } from '../../support/receiver';
import { oneEventType, startWebhooksApp } from '../../support/webhooks/webhooks-app';
import { booked, handlerTimeout, lease, type Payment, type WorkerSetup } from './setup';

// Payments go through the inbox, a transactional handler, an ordered webhook, a broker and an email, in several processes that are
// killed, frozen, cut off and replaced. A second application subscribes to the bookings and suffers the same faults, while earlier
// bookings are replayed to it. Only the receivers and the application's tables say what happened.

const accounts = [0, 1, 2, 3, 4, 5];
/** Accounts whose payments were all booked before the second application subscribed, and the numbers of those. */
const [closedAccounts, pastNumbers] = [[10, 11, 12], Array.from({ length: 60 }, (_, n) => n)];
const faults = ['kill', 'freeze', 'silence', 'replace'] as const;
/** The server's margin, and the time that the statements before the hang can take on a busy machine. In ms. */
const lockSlack = 1_500;
/** The pause between two payments of an account. CI has the same faults as the long run, but less traffic. */
const paymentIntervalMs = process.env.TEST_LONG ? 500 : 2_000;
/** The processes of the application that books payments. */
const workerCount = process.env.TEST_LONG ? 3 : 2;

/** A message at a receiver. A repeat has the same id. */
type Arrival = Payment & { readonly id: string };
type Closing = (() => unknown)[];

interface Circumstances {
  /** Behind PgBouncer, which restarts once, and whose server connections get `DISCARD ALL` before each fault. */
  readonly pooled?: boolean;
  /** Whether the test has the machine to itself, so that it can also limit how long a recovery takes. */
  readonly isAlone?: boolean;
}

async function startWorker(setup: WorkerSetup, closing: Closing, application = 'worker') {
  const url = new URL(setup.database);
  const proxy = await startTcpProxy({ host: url.hostname, port: Number(url.port) });
  url.port = String(proxy.port);
  const args = [JSON.stringify({ ...setup, database: url.href })];
  const child = spawnTs(`test/handlers/chain/${application}.child.ts`, {
    args,
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  const exited = once(child, 'exit');
  const end = (signal: NodeJS.Signals) => (child.kill(signal), exited);
  closing.push(() => end('SIGKILL').then(() => proxy.close()));
  const base = await new Promise<string>((resolve, reject) => {
    child.on('message', (message: any) => message.url && resolve(message.url));
    void exited.then(() => reject(new Error('A worker did not start')));
  });
  return { child, proxy, base, end };
}

/** Notes for how long each transaction keeps an account locked, by a clock that slows down with the machine. */
function watchLocks(database: TestDatabase, closing: Closing) {
  const locks = new Map<string, { from: number; to: number }>();
  const clock = startSlowingClock(async () => {
    const rows = await database.query<{ holder: string }>(
      'SELECT xmax::text AS holder FROM accounts WHERE id NOT IN (SELECT id FROM accounts FOR UPDATE SKIP LOCKED)',
    );
    for (const { holder } of rows) locks.set(holder, { from: locks.get(holder)?.from ?? clock.now(), to: clock.now() });
  });
  closing.push(clock.stop);
  return { now: clock.now, locks: () => [...locks.values()] };
}

/** The deliveries that have waited for the end of more than one lease since `$1`. */
const strandedTwice = `
SELECT delivery_id FROM deliveries.delivery_attempts WHERE outcome = 'crashed' AND ended_at > $1 GROUP BY 1 HAVING count(*) > 1`;

async function startReceivers(database: TestDatabase, closing: Closing) {
  const [ca, sink, nats] = await Promise.all([createTestCa(), startMailSink(), natsBus.start()]);
  const hooks = await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'] }));
  closing.push(() => (hooks.close(), Promise.all([sink.close(), nats.remove()])));
  const keys = `one:${randomBytes(32).toString('base64')}`;
  const options = {
    keyring: WebhookKeyring.from(keys),
    eventTypes: oneEventType,
    http: { testMode: { ca: ca.certificate } },
  };
  const app = await startWebhooksApp(database.url, options, { workers: 0 });
  await app.module.get(Webhooks).of('shop').create({ url: hooks.url, ordered: true });
  await app.close();

  await natsBus.declare(nats, 'payments');
  const connection = await connect({ servers: `127.0.0.1:${nats.port}`, user: 'app', pass: password });
  closing.push(() => connection.close());
  const published: Arrival[] = [];
  const consumer = await jetstream(connection).consumers.get('payments');
  await consumer.consume({
    callback: (each) => void published.push({ ...each.json<Payment>(), id: each.headers!.get('Nats-Msg-Id') }),
  });

  const arrivals = () => ({
    webhook: hooks.arrivals.map(({ body, headers }): Arrival => ({
      ...JSON.parse(String(body)).data,
      id: headers['webhook-id'],
    })),
    broker: published,
    email: sink.arrivals.map(({ to, messageId: id }): Arrival => {
      const [account, n] = to.split(/[.@]/).map(Number) as [number, number];
      return { account, n, id };
    }),
  });
  return { arrivals, setup: { database: database.url, nats: nats.url, smtp: sink.url, keys, ca: ca.certificate } };
}

/** The numbers of an account in the order of their arrival, without repeats under the same id. */
const numbersOf = (arrivals: readonly Arrival[], account: number) => [
  ...new Map(arrivals.filter((each) => each.account === account).map(({ id, n }) => [id, n])).values(),
];

async function play(seed: number, rounds: number, { pooled, isAlone }: Circumstances, closing: Closing) {
  const database = await createTestDatabase();
  closing.push(() => database.drop());
  await database.query(`
    CREATE TABLE accounts AS SELECT generate_series(0, ${accounts.length - 1}) AS id, 0 AS balance;
    CREATE TABLE ledger (id serial, account integer, n integer, version integer);
    CREATE TABLE statements (id serial, account integer, n integer);
    CREATE TABLE points (account integer, n integer);
    CREATE TABLE audit (account integer, n integer)`);
  const { arrivals, setup } = await startReceivers(database, closing);
  const bouncer = pooled ? await startPgBouncer(database.url, { serverConnections: 20 }) : undefined;
  if (bouncer) {
    closing.push(() => bouncer.close());
    setup.database = bouncer.url;
  }
  let version: WorkerSetup['version'] = 1;
  /** The most deliveries that one process has started without a claim. */
  let fromMemory = 0;
  const start = async () => {
    const worker = await startWorker({ ...setup, seed, version }, closing);
    worker.child.on('message', (message: any) => (fromMemory = Math.max(fromMemory, message.fromMemory)));
    return worker;
  };
  const workers = await Promise.all(Array.from({ length: workerCount }, start));
  // It leaves the work on the replay to the processes that fail.
  const operator = await startDeliveriesApp(database.url, []);
  closing.push(() => operator.close());
  await operator.module.get(OperationRunner).beforeApplicationShutdown();
  const past = pastNumbers.flatMap((n) => closedAccounts.map((account) => booked({ account, n })));
  await operator.recorder.transaction((tx) => operator.recorder.record(tx, past));
  const subscribe = () => startWorker({ ...setup, seed, version }, closing, 'subscriber');
  const subscribers = await Promise.all([subscribe(), subscribe()]);
  const { now, locks } = watchLocks(database, closing);

  /** For each account, how many payments all receivers have. */
  let through = accounts.map(() => 0);
  const counting = setInterval(() => {
    const all = Object.values(arrivals());
    through = accounts.map((account) => Math.min(...all.map((each) => numbersOf(each, account).length)));
  }, 200);
  closing.push(() => clearInterval(counting));

  // Like a real sender, it repeats a request until it is accepted. It stays only a few payments ahead, on any machine.
  const accepted = accounts.map(() => 0);
  const [paying, trying] = [new AbortController(), new AbortController()];
  const pay = async (account: number) => {
    for (let turn = account; !trying.signal.aborted; turn += 1) {
      const n = accepted[account]!;
      while (n - through[account]! > 4 && !trying.signal.aborted) await delay(100);
      const headers = { 'content-type': 'application/json', 'x-id': `${account}.${n}` };
      const request = {
        method: 'POST',
        headers,
        body: JSON.stringify({ account, n }),
        signal: AbortSignal.timeout(1_500),
      };
      const response = await fetch(workers[turn % workerCount]!.base, request).catch(() => undefined);
      await response?.body?.cancel();
      if (response?.ok) accepted[account] = n + 1;
      if (response?.ok && paying.signal.aborted) return;
      await delay(response?.ok ? paymentIntervalMs : 50);
    }
  };
  const payers = Promise.all(accounts.map(pay));
  closing.push(() => (trying.abort(), payers));

  const reaches = (counts: number[]) => through.every((count, account) => count >= counts[account]!);
  const waitFor = (what: string, counts: number[]) => {
    const limit = now() + patient(60_000);
    const isReached = () =>
      reaches(counts) || (now() > limit && Promise.reject(new Error(`Gave up waiting until ${what}`)));
    return until(what, isReached, 300_000).catch(async (error) => {
      const waiting = await database.query(
        "SELECT channel, status, last_error, count(*), max(attempts) FROM deliveries.deliveries WHERE status <> 'succeeded' GROUP BY 1, 2, 3",
      );
      throw new Error(`${error.message}: ${JSON.stringify({ counts, through, accepted, waiting })}`);
    });
  };
  // Its period includes bookings that the subscription has delivered too.
  await waitFor(
    'the first payments have arrived',
    accounts.map(() => 1),
  );
  const replay = await operator.operations.replay({ handler: 'statements' }, { actor: 'test', over: rounds * 40_000 });
  const isReplaying = async () => (await operator.operations.replayProgress(replay.id)).status === 'running';
  let faultsInReplay = 0;
  const cutOff: { from: number; to: number }[] = [];
  const plan = fc.array(fc.tuple(fc.shuffledSubarray([...faults], { minLength: 4 }), fc.nat(2)), {
    minLength: rounds,
    maxLength: rounds,
  });
  for (const [order, first] of fc.sample(plan, { seed, numRuns: 1, unbiased: true })[0]!) {
    for (const [index, fault] of order.entries()) {
      if (bouncer) await (index === 1 ? bouncer.restart() : discardAll(bouncer.url));
      const caughtUp = accepted.map((count) => count + 1);
      await waitFor(`the chain has caught up before the ${fault}`, caughtUp);
      if (await isReplaying()) faultsInReplay += 1;
      const subscriber = subscribers[index % 2]!;
      if (fault === 'replace') {
        subscribers[index % 2] = await subscriber.end('SIGTERM').then(subscribe);
        version = 2;
        for (const [place, old] of workers.entries()) {
          // Out of the rotation first, as behind a load balancer. A connection that stays in use keeps Node's server from closing.
          workers[place] = await start();
          void old.end('SIGTERM');
          await until('the old worker has exited', () => old.child.signalCode ?? old.child.exitCode !== null, 60_000);
        }
        continue;
      }
      const place = (first + index) % workerCount;
      const worker = workers[place]!;
      // In the middle of a transaction that has written.
      await once(worker.child, 'message');
      for (const { child, proxy } of [worker, subscriber]) {
        if (fault === 'silence') proxy.silence();
        else child.kill(fault === 'kill' ? 'SIGKILL' : 'SIGSTOP');
      }
      const [from, began] = [now(), new Date()];
      const next = accepted.map((count, account) => Math.min(count, through[account]! + 2) + 1);
      await waitFor(`every account moves again after the ${fault}`, next);
      const [to, took] = [now(), Date.now() - began.getTime()];
      expect({ fault, twice: await database.query(strandedTwice, [began]) }).toEqual({ fault, twice: [] });
      if (isAlone) expect([{ fault, took }].filter(() => took > 2 * lease)).toEqual([]);
      if (fault !== 'kill') cutOff.push({ from, to });
      if (fault === 'freeze') for (const { child } of [worker, subscriber]) child.kill('SIGCONT');
      if (fault === 'kill') {
        [workers[place], subscribers[index % 2]] = await Promise.all([
          worker.end('SIGKILL').then(start),
          subscriber.end('SIGKILL').then(subscribe),
        ]);
      }
    }
  }
  paying.abort();
  await waitFor('the last payments were accepted', [...accepted]);
  await payers;
  await waitFor('everything has arrived', accepted);
  const rowsOf = (from: string) => database.query<Payment>(`SELECT account, n FROM ${from}`);
  const audited = await rowsOf('ledger WHERE version = 2 ORDER BY 1, 2');
  await until('the new handler has caught up', async () => (await rowsOf('audit')).length >= audited.length);

  const all = accepted.map((count) => Array.from({ length: count }, (_, n) => n));
  const ledger = (await rowsOf('ledger ORDER BY id')).map((row, id) => ({ ...row, id: String(id) }));
  const { webhook, broker, email } = arrivals();
  const byAccount = (each: readonly Arrival[]) => accounts.map((account) => numbersOf(each, account));
  expect(byAccount(ledger)).toEqual(all);
  expect(await database.query('SELECT balance FROM accounts ORDER BY id')).toEqual(
    accepted.map((balance) => ({ balance })),
  );
  expect(byAccount(webhook)).toEqual(all);
  expect(byAccount(broker)).toEqual(all);
  expect(byAccount(email).map((numbers) => numbers.toSorted((a, b) => a - b))).toEqual(all);
  expect(audited.length).toBeGreaterThan(0);
  expect(await rowsOf('audit ORDER BY 1, 2')).toEqual(audited);
  await until('all points are written', async () => (await rowsOf('points')).length >= ledger.length);
  expect(await rowsOf('points ORDER BY 1, 2')).toEqual(await rowsOf('ledger ORDER BY 1, 2'));
  expect(fromMemory).toBeGreaterThan(0);

  await until('the replay is done', async () => !(await isReplaying()), 60_000);
  const unfinished = "SELECT FROM deliveries.deliveries WHERE lane = 'statements' AND status <> 'succeeded'";
  await until(
    'the second application has caught up',
    async () => (await database.query(unfinished)).length === 0,
    60_000,
  );
  const statements = (await rowsOf('statements ORDER BY id')).map((row, id) => ({ ...row, id: String(id) }));
  expect(byAccount(statements)).toEqual(all);
  for (const account of closedAccounts) expect(numbersOf(statements, account)).toEqual(pastNumbers);
  expect(faultsInReplay).toBeGreaterThan(0);

  const limitOf = (lock: { from: number; to: number }) =>
    (cutOff.some(({ from, to }) => lock.to >= from && lock.from <= to) ? 2 : 1) * handlerTimeout + lockSlack;
  expect(locks().filter((lock) => lock.to - lock.from > limitOf(lock))).toEqual([]);
  expect(locks().some(({ from, to }) => to - from > handlerTimeout / 2)).toBe(true);
}

/** @param rounds how often each fault happens */
export function testChain(seeds: number[], rounds: number, circumstances: Circumstances = {}): void {
  const lacksPooler = circumstances.pooled && isMissing('PgBouncer', findProgram('pgbouncer'), 'the chain behind it');
  const run = lacksPooler || isMissing('nats-server', natsProgram, 'the chain') ? test.skip : test;
  run.each(seeds)(
    'loses, doubles and reorders nothing, frees its locks and moves again (seed %d)',
    async (seed) => {
      const closing: Closing = [];
      try {
        await play(seed, rounds, circumstances, closing);
      } finally {
        for (const close of closing.toReversed()) await close();
      }
    },
    rounds * 600_000,
  );
}
