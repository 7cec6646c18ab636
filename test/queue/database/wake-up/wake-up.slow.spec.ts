import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import { Client } from 'pg';
import { WakeUps } from '../../../../libs/queue/src';
import { Listener, listenerPace, type ListenerPace } from '../../../../libs/queue/src/database/wake-up/listener';
import {
  decodeNotification,
  encodeNotification,
  notificationChannel,
} from '../../../../libs/queue/src/database/wake-up/notification';
import { enqueue, enqueueOne } from '../../../support/channels/enqueue';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { type Line, lineTo } from '../../../support/database/proxy';
import { type ScriptedChannel, scriptedChannel } from '../../../support/channels/scripted-channel';
import { type DeliveriesApp, startDeliveriesApp, type TestOptions } from '../../../support/deliveries-app';
import { type DeafLine, deafLineTo } from './deaf-line';

let apps: DeliveriesApp[] = [];
let line: Line | undefined;
let deaf: DeafLine | undefined;
let listeners: Listener[] = [];

/** No polls during the test, so every delivery is sent because of a wake-up. */
const noPolls: TestOptions = { pollInterval: '1h', wakeUps: true };

const { database } = useApp({
  async tearDown() {
    jest.restoreAllMocks();
    line?.thaw();
    await Promise.all(listeners.map((listener) => listener.stop()));
    await Promise.all(apps.map((app) => app.close()));
    await line?.close();
    await deaf?.close();
    [apps, listeners, line, deaf] = [[], [], undefined, undefined];
  },
});

const mail = (): ScriptedChannel =>
  scriptedChannel({ name: 'mail', maxAge: '1d', workers: 1, concurrency: 2, sendTimeout: '20s', lease: '60s' });

async function start(channel: ScriptedChannel, options: TestOptions): Promise<DeliveriesApp> {
  const app = await startDeliveriesApp(database.url, [channel.type], options);
  apps.push(app);
  return app;
}

const stateOf = (app: DeliveriesApp) => app.module.get(WakeUps).state;

/** Starts an application and waits until it is listening and has finished its initial claims. */
async function startIdle(channel: ScriptedChannel, options: TestOptions = noPolls): Promise<DeliveriesApp> {
  const app = await start(channel, options);
  await until('it listens', () => options.listen === false || stateOf(app) === 'listening');
  const before = channel.calls.length;
  await enqueueOne(app, channel, {});
  await until('it has looked', () => channel.calls.length > before && channel.inFlight().length === 0);
  channel.calls.length = 0;
  return app;
}

test('a poll finds what was committed while PostgreSQL did not respond to the workers', async () => {
  const channel = mail();
  line = await lineTo(database.url);
  const { connection } = line;
  const app = await startIdle(channel, { pollInterval: 50, wakeUps: true, listen: false, connection });
  const client = new Client({ connectionString: database.url });
  await client.connect();
  line.refuse();
  line.cut();
  await client.query('BEGIN');
  await app.recorder.enqueue(client, channel.type, { destination: 'x', payload: {} });
  await client.query('COMMIT');
  await client.end();
  expect(channel.calls).toEqual([]);
  line.accept();
  await until('it is sent', () => channel.calls.length === 1);
});

describe('wake-ups within a process', () => {
  it.each([
    ['without a key or lane', {}],
    ['in a lane', { lane: 'a' }],
    ['with a key', { orderingKey: 'k' }],
    ['with a dedupe key', { dedupeKey: 'd' }],
  ])('a commit wakes the workers for a delivery %s', async (_, more) => {
    const channel = mail();
    const app = await startIdle(channel, { ...noPolls, listen: false });
    await enqueueOne(app, channel, {}, more);
    await until('it is sent', () => channel.calls.length === 1);
    expect(stateOf(app)).toBe('off');
  });

  it('every kind of commit wakes the workers, but a rollback, a savepoint or a scheduled delivery does not', async () => {
    const channel = mail();
    const app = await startIdle(channel);
    const woken = jest.spyOn(WakeUps.prototype, 'committed');
    const draft = { destination: 'test', payload: {} };
    const { recorder, dataSource } = app;

    await dataSource.transaction(async (tx) => {
      await recorder.enqueue(tx, channel.type, draft);
      await tx.transaction((inner) => recorder.enqueue(inner, channel.type, draft));
      expect(woken).not.toHaveBeenCalled();
    });
    await until('what was committed is sent', () => channel.calls.length === 2);
    expect(woken.mock.calls).toMatchObject([[[{ channel: 'mail', path: 'plain', count: 2 }]]]);

    const runner = dataSource.createQueryRunner();
    await runner.startTransaction();
    await recorder.enqueue(runner, channel.type, draft);
    await runner.rollbackTransaction();
    await runner.startTransaction();
    await recorder.enqueue(runner, channel.type, { ...draft, notBefore: new Date(Date.now() + 3_600_000) });
    await runner.commitTransaction();
    expect(woken).toHaveBeenCalledTimes(1);
    await runner.startTransaction();
    await recorder.enqueue(runner, channel.type, { ...draft, lane: 'a' });
    await runner.commitTransaction();
    await runner.release();
    await until('it is sent', () => channel.calls.length === 3);
    expect(woken.mock.calls.slice(1)).toMatchObject([[[{ channel: 'mail', path: 'lane', count: 1 }]]]);
  });
});

describe('wake-ups through NOTIFY', () => {
  it('a process without workers wakes the others after its commit, and never before', async () => {
    const channel = mail();
    await startIdle(channel);
    const recorder = await start(channel, { ...noPolls, run: [] });
    const held = gate();
    const recorded = gate();
    const transaction = recorder.recorder.transaction(async (tx) => {
      await recorder.recorder.enqueue(tx, channel.type, { destination: 'test', payload: {} });
      recorded.open();
      await held.passed;
    });
    await recorded.passed;
    const other = await enqueueOne(recorder, channel, { n: 1 }, { orderingKey: 'k' });
    await until('a later one that is committed is sent', () => channel.calls.length === 1);
    expect(channel.calls[0]!.id).toBe(other);
    held.open();
    await transaction;
    await until('the first one is sent after its commit', () => channel.calls.length === 2);
  });

  it('a process wakes the others if its slots are full or after a retry, but not for deliveries that it can send', async () => {
    const channel = mail();
    const helper = mail();
    const held = gate();
    for (const each of [channel, helper]) each.on('gated', () => held.passed.then(() => ({ type: 'succeeded' })));
    const app = await startIdle(channel);
    const heard: unknown[] = [];
    const listener = new Client({ connectionString: database.url });
    await listener.connect();
    listener.on('notification', ({ payload }) => {
      const notification = decodeNotification(payload);
      if ('work' in notification) heard.push(notification.work);
    });
    await listener.query(`LISTEN ${notificationChannel('deliveries')}`);
    await enqueueOne(app, channel, {});
    await until('it is sent here', () => channel.calls.length === 1);

    await startIdle(helper);
    const room = { channel: 'mail', path: 'plain', count: 1 };
    expect(heard.filter((work) => JSON.stringify(work).includes('ordered'))).toEqual([]);
    await enqueue(app, channel, [{ script: 'gated' }, { script: 'gated' }, { script: 'gated' }, { script: 'gated' }]);
    await until('the other process sends the rest', () => channel.inFlight().length + helper.inFlight().length === 4);
    await until('it was notified', () =>
      JSON.stringify(heard).includes(JSON.stringify({ ...room, count: 4 }).slice(0, -1)),
    );
    held.open();
    await until('all are done', () => channel.inFlight().length + helper.inFlight().length === 0);

    const later = await enqueueOne(app, channel, {}, { notBefore: new Date(Date.now() + 3_600_000) });
    await app.operations.cancel(later, { actor: 'ada' });
    const sent = channel.calls.length + helper.calls.length;
    await app.operations.retry(later, { actor: 'ada' });
    await until('a retry is due at once', () => channel.calls.length + helper.calls.length === sent + 1);
    await listener.end();
  });

  it('a long notification is shortened, and an unknown one wakes all channels', () => {
    const work = Array.from(
      { length: 100 },
      (_, n) => ({ channel: `${n}`.repeat(60), path: 'plain', count: 1 }) as const,
    );
    expect(decodeNotification(encodeNotification({ from: 'a', work: work.slice(0, 1) }))).toEqual({
      from: 'a',
      work: work.slice(0, 1),
    });
    expect(decodeNotification(encodeNotification({ from: 'a', work }))).toEqual({ from: 'a', work: 'any' });
    expect(decodeNotification(encodeNotification({ from: 'a', probe: 3 }))).toEqual({ from: 'a', probe: 3 });
    for (const stray of [
      undefined,
      '',
      'null',
      '5',
      '{"from":1}',
      '{"from":"a","work":[{"channel":1}]}',
      '{"from":"a"}',
      '{"from":"a","work":[{"channel":"a","path":"lane","count":1,"events":["}"]}]}',
      '{"from":"a","work":[{"channel":"a","path":"lane","count":1,"events":5}]}',
    ]) {
      expect(decodeNotification(stray)).toMatchObject({ work: 'any' });
    }
    expect(notificationChannel('a')).toBe('deliveries_a');
    expect(notificationChannel('x'.repeat(63)).length).toBeLessThanOrEqual(63);
    expect(notificationChannel('x'.repeat(63))).not.toBe(notificationChannel('y'.repeat(63)));
  });
});

describe('the LISTEN connection', () => {
  /** 50 times faster than in production. */
  const fast: ListenerPace = { pingIntervalMs: 300, timeoutMs: 200, maxReconnectDelayMs: 60, deafRetryDelayMs: 300 };
  /** With this timeout, a listener never replaces a connection that is only slow. */
  const longTimeoutMs = 600_000;

  interface Ear {
    readonly listener: Listener;
    /** Number of times it started to receive notifications. */
    readonly began: () => number;
    readonly heard: string[];
  }

  function listen(url: string, pace: ListenerPace): Ear {
    let began = 0;
    const heard: string[] = [];
    const listener = new Listener(
      () => ({ connectionString: url }),
      'deliveries_x',
      'me',
      (payload) => database.query('SELECT pg_notify($1, $2)', ['deliveries_x', payload]),
      ({ from }) => heard.push(from),
      () => (began += 1),
      pace,
    );
    listener.start();
    listeners.push(listener);
    return { listener, began: () => began, heard };
  }

  const say = (from: string) =>
    database.query('SELECT pg_notify($1, $2)', ['deliveries_x', encodeNotification({ from, work: 'any' })]);

  it('is replaced within 35 seconds in production, however it was lost', () => {
    const { pingIntervalMs, timeoutMs, maxReconnectDelayMs } = listenerPace;
    // The connection fails just after a probe: the next probe times out, then come a delay, a new connection and its first probe.
    expect(pingIntervalMs + timeoutMs + maxReconnectDelayMs + 2 * timeoutMs).toBeLessThanOrEqual(35_000);
  });

  it('can be stopped while it waits for its own notification, without keeping the process alive', async () => {
    // Only the listener's timers count. Earlier tests and Jest's reporters may start or end theirs at any time.
    const inListener = new AsyncLocalStorage<true>();
    const created: any[] = [];
    const hook = createHook({
      init: (_id, type, _cause, timer) => void (type === 'Timeout' && inListener.getStore() && created.push(timer)),
    });
    const timers = (): number => created.filter((timer) => timer.hasRef() && !timer['_destroyed']).length;
    let said = 0;
    const never = (): Promise<never> => {
      said += 1;
      return new Promise(() => undefined);
    };
    const hears = jest.fn();
    const listener = new Listener(
      () => ({ connectionString: database.url }),
      'deliveries_x',
      'me',
      never,
      hears,
      hears,
    );
    hook.enable();
    inListener.run(true, () => listener.start());
    await until('it has sent one', () => said === 1);
    const whileWaiting = timers();
    await inListener.run(true, () => listener.stop());
    hook.disable();
    expect(whileWaiting).toBeGreaterThan(0);
    expect(timers()).toBe(0);
    expect(hears).not.toHaveBeenCalled();
  });

  it('is replaced after it was terminated', async () => {
    const ear = listen(database.url, { ...fast, timeoutMs: longTimeoutMs });
    await until('it listens', () => ear.listener.state === 'listening');
    await database.query(
      `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'nest-deliveries listen' AND datname = current_database()`,
    );
    await until('it listens again, and all channels are polled', () => ear.began() === 2);
    await say('you');
    await until('the notification arrives', () => ear.heard.length > 0);
    expect(ear.heard).toEqual(['you']);
  });

  it('is replaced after it was frozen without being closed, while the server refuses new ones', async () => {
    line = await lineTo(database.url);
    const pace = { ...fast };
    const ear = listen(line.url, pace);
    await until('it listens', () => ear.listener.state === 'listening');
    const beganBefore = ear.began();
    line.refuse();
    line.freeze();
    await until('it notices', () => ear.listener.state === 'connecting');
    pace.timeoutMs = longTimeoutMs;
    line.thaw();
    await until('it tries again', () => line!.connections() === 0);
    expect(ear.began()).toBe(beganBefore);
    line.accept();
    await until('it listens again, and all channels are polled', () => ear.began() === beganBefore + 1);
    await say('you');
    await until('the notification arrives', () => ear.heard.includes('you'));
  });

  it('is reported as deaf behind a pooler that drops notifications, until they arrive again', async () => {
    deaf = await deafLineTo(database.url);
    const ear = listen(deaf.url, fast);
    await until('it is reported as deaf', () => ear.listener.state === 'deaf');
    expect(ear.began()).toBe(0);
    deaf.hear();
    await until('it listens', () => ear.listener.state === 'listening');
    deaf.deafen();
    await until('it is reported as deaf again', () => ear.listener.state === 'deaf');
  });

  it('is replaced in an application, which polls in the meantime', async () => {
    line = await lineTo(database.url);
    const channel = mail();
    const app = await start(channel, { listen: { connection: { connectionString: line.url } } });
    await until('it listens', () => stateOf(app) === 'listening');
    line.refuse();
    line.cut();
    await until('it reconnects', () => stateOf(app) === 'connecting');
    const recorder = await start(channel, { ...noPolls, run: [] });
    await enqueueOne(recorder, channel, {});
    await until('a poll finds it', () => channel.calls.length === 1);
    line.accept();
    await until('it listens again', () => stateOf(app) === 'listening');
    expect(channel.calls).toHaveLength(1);
  });
});
