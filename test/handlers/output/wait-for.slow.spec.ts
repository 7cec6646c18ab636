import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Controller, Get, Param } from '@nestjs/common';
import { MailerModule } from '@nestjs-modules/mailer';
import {
  DeliveryDrainer,
  DeliveryNotFoundError,
  DeliveryOperations,
  type Handling,
  InvalidRequestError,
  retry,
} from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { Waits } from '../../../libs/operations/src/reading/wait/waits';
import { startRelay } from '../../support/servers/relay';
import { compileDeliveriesApp, rarePolls } from '../../support/deliveries-app';
import { gate, until } from '../../support/until';
import { clockOf, noWorkers, sendAll } from '../../support/handlers/jobs';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { type Asked, by, exportAsked, type Job, statusReads, useExports, useStatements } from './support';

const fixture = useExports();
const reads = useStatements(statusReads);

// A wait that is over gives its last read less than a second. Here every read is meant to answer, also on a busy
// machine. wait-for-outages.slow.spec.ts tests those that don't.
beforeAll(() => {
  const readInTime = Waits.prototype['readInTime'];
  Waits.prototype['readInTime'] = function (this: Waits, wait, isWhole, graceMs) {
    return readInTime.call(this, wait, isWhole, 40 * graceMs);
  };
});
const echo = ({ set, payload }: Job) => set(payload);
const recipient = ({ accountId }: Asked) => ({ accountId });
const withoutWorkers = fixture.shareExports({}, { ...noWorkers, runsOperations: false });

it('resolves with exactly these fields when the handler has ended', async () => {
  const app = await fixture.startExports(echo, {}, { providers: [handlerOf(exportAsked, { name: 'export-audit' })] });
  const found = await app.endOf(await app.ask());
  expect(found).toStrictEqual({
    id: (await fixture.deliveries()).find(({ lane }) => lane === 'export')!.id,
    status: 'succeeded',
    state: null,
    attempts: 1,
    error: null,
    output: { accountId: 'ada' },
    payload: { accountId: 'ada' },
  });
});

it('waits through retries, and resolves with the code of a failure but not its message', async () => {
  const fail = () => Promise.reject(Object.assign(new Error('db.internal is down'), { code: 'ECONNREFUSED' }));
  const app = await fixture.startExports(fail, { maxAttempts: 3 }, { errorDetails: true });
  const found = await app.endOf(await app.ask());
  expect(found).toMatchObject({ status: 'failed', attempts: 3, error: (await fixture.deliveries())[0]!.error });
  expect(JSON.stringify(found)).not.toContain('db.internal');
});

it('has no error after an interruption, but that of a failed attempt while it waits for a retry', async () => {
  const began = gate();
  const hang = ({ signal }: Job) => (began.open(), sleep(60_000, undefined, { signal }));
  const old = await fixture.startExports(hang, {}, { shutdownGrace: 10 });
  const eventId = await old.ask();
  await began.passed;
  await old.close();
  const end = gate();
  fixture.keep({ close: async () => end.open() });
  const app = await fixture.startExports(() => end.passed.then(() => retry(503)), { retry: ['1h'] });
  await until('it runs again', async () => (await app.statusOf(eventId)).attempts === 2);
  expect(await fixture.deliveries()).toMatchObject([{ error: 'shutdown' }]);
  expect(await app.statusOf(eventId)).toMatchObject({ status: 'pending', error: null });
  end.open();
  await until('it has failed', async () => (await app.statusOf(eventId)).state !== 'running');
  expect(await app.statusOf(eventId)).toMatchObject({ status: 'pending', error: '503' });
});

it('resolves when the delivery is cancelled, and never runs the handler', async () => {
  const run = jest.fn();
  const app = withoutWorkers(run);
  const eventId = await app.ask();
  const waiting = app.endOf(eventId);
  await until('it has polled', () => reads.count > 2);
  await app.operations.cancel((await app.statusOf(eventId)).id, by);
  expect(await waiting).toMatchObject({ status: 'cancelled', attempts: 0, payload: { accountId: 'ada' } });
  expect(run).not.toHaveBeenCalled();
});

it('takes one statement with a timeout of 0, and reads an id as people paste it', async () => {
  const app = withoutWorkers(echo);
  const pasted = ` ${(await app.ask()).toUpperCase()}\n`;
  expect(await app.statusOf(pasted)).toMatchObject({ status: 'pending', state: 'due', payload: { accountId: 'ada' } });
  expect(reads.count).toBe(1);
});

describe('resolves with `pending` and the newest progress', () => {
  const withHandler = fixture.shareExports({}, rarePolls);

  async function start() {
    const end = gate();
    fixture.keep({ close: async () => end.open() });
    const jobs: Job[] = [];
    const app = withHandler((job) => (jobs.push(job), end.passed));
    const eventId = await app.ask();
    const job = await until('the handler runs', () => jobs[0]);
    return { app, eventId, job, end: end.open };
  }
  const running = { status: 'pending', state: 'running', output: 'newest', payload: { accountId: 'ada' } };

  it('at the timeout, and not before it', async () => {
    const { app, eventId, job, end } = await start();
    const began = performance.now();
    // The timeout can't pass before the progress is stored.
    const clock = jest.spyOn(performance, 'now').mockReturnValue(began);
    reads.before = async () => reads.count === 2 && job.set('newest').finally(() => clock.mockRestore());
    expect(await app.statusOf(eventId, 1_000)).toMatchObject(running);
    expect(performance.now() - began).toBeGreaterThanOrEqual(1_000);
    // With pauses of 25 ms throughout, there would be 40.
    expect(reads.count).toBeLessThan(20);
    end();
  });

  it('when its signal aborts, or has aborted', async () => {
    const { app, eventId, job, end } = await start();
    const client = new AbortController();
    const wait = () => app.operations.waitFor(eventId, 'export', { timeout: '30d', signal: client.signal });
    const waiting = Array.from({ length: 20 }, wait);
    await until('they have polled', () => reads.count > 2);
    await job.set('newest');
    client.abort();
    expect(await Promise.all([...waiting, wait()])).toMatchObject(Array(21).fill(running));
    end();
  });

  it('at a shutdown, which the request that waits does not hold up', async () => {
    const { eventId, job, end } = await start();
    @Controller()
    class Exports {
      constructor(private readonly operations: DeliveryOperations) {}

      @Get(':id')
      wait(@Param('id') id: string) {
        return this.operations.waitFor(id, 'export', { timeout: '1h' });
      }
    }
    const api = (
      await compileDeliveriesApp(fixture.database.url, [], { controllers: [Exports] })
    ).createNestApplication();
    await api.listen(0, '127.0.0.1');
    const answer = fetch(`${await api.getUrl()}/${eventId}`, { headers: { connection: 'close' } });
    await until('it has polled', () => reads.count > 2);
    await job.set('newest');
    await api.close();
    expect(await (await answer).json()).toMatchObject(running);
    end();
  });
});

describe('if PostgreSQL fails', () => {
  const reset = () => Promise.reject(Object.assign(new Error('reset'), { code: 'ECONNRESET' }));

  it('goes on waiting, and resolves with what it last saw at the timeout', async () => {
    const app = withoutWorkers(echo);
    const eventId = await app.ask();
    reads.before = async () => reads.count > 1 && reset();
    expect(await app.statusOf(eventId, 200)).toMatchObject({ status: 'pending', payload: { accountId: 'ada' } });

    reads.count = 0;
    const waiting = app.endOf(eventId);
    await until('polls have failed', () => reads.count > 3);
    reads.before = undefined;
    await sendAll(app);
    expect(await waiting).toMatchObject({ status: 'succeeded' });
  });

  it('throws with a timeout of 0', async () => {
    const app = withoutWorkers(echo);
    reads.before = reset;
    await expect(app.statusOf(await app.ask())).rejects.toThrow('reset');
  });
});

describe('throws DeliveryNotFoundError', () => {
  it('for unknown events and handlers and for text that is no id, without failing the others of its poll', async () => {
    const app = withoutWorkers(echo);
    const eventId = await app.ask();
    const { id: deliveryId } = await app.statusOf(eventId);
    const wrong = [randomUUID(), deliveryId, '', 'latest', `'; --`, 'a\0', undefined as never];
    const answers = await Promise.allSettled([
      app.statusOf(eventId),
      ...wrong.map((id) => app.endOf(id)),
      ...['exports', 'expor', ''].map((name) => app.operations.waitFor(eventId, name, { timeout: '1h' })),
    ]);
    const notFound = { reason: expect.any(DeliveryNotFoundError) };
    expect(answers).toMatchObject([{ value: { id: deliveryId } }, ...Array(10).fill(notFound)]);
  });

  it('with the nearest name for a handler that no process has', async () => {
    // The shared application's report is gone, because each test deletes the stored handlers.
    const eventId = await (await fixture.startExports(echo, {}, noWorkers)).ask();
    const { operations } = await fixture.start([], noWorkers);
    const wait = (id: string, name: string) => operations.waitFor(id, name, { timeout: 0 });
    await expect(wait(eventId, 'exprot')).rejects.toThrow('No known handler has this name (did you mean "export"?).');
    expect(reads.count).toBe(1);
    await expect(wait(randomUUID(), 'export')).rejects.toThrow('"export". Check both');
  });

  it('before the commit, and says so', async () => {
    const app = withoutWorkers(echo);
    const early = app.recorder.transaction(async () => app.endOf(await app.ask()));
    await expect(early).rejects.toThrow(/for handler "export".*after the commit/);
  });

  it('if the delivery is purged during the wait', async () => {
    const app = await fixture.startExports(echo, { recipient }, noWorkers);
    const waiting = app.endOf(await app.ask()).catch((error: unknown) => error);
    await until('it has polled', () => reads.count > 2);
    await app.recorder.transaction((tx) => app.operations.purge(tx, 'handlers', { recipient: { accountId: 'ada' } }));
    expect(await waiting).toBeInstanceOf(DeliveryNotFoundError);
  });
});

it('refuses invalid arguments before any statement', async () => {
  const { operations } = withoutWorkers(echo);
  for (const [handler, options, message] of [
    ['export', undefined, 'timeout must be milliseconds or a string'],
    ['export', { timeout: -1 }, 'timeout must be'],
    ['export', { timeout: 'soon' }, 'timeout must be'],
    ['export', { timeout: 0, signal: new AbortController() }, 'signal must be an AbortSignal'],
    [exportAsked, { timeout: 0 }, 'handler must be text'],
    ['a\0', { timeout: 0 }, 'handler must not contain NUL'],
  ] as const) {
    const refused = operations.waitFor(randomUUID(), handler as never, options as never);
    await expect(refused).rejects.toThrow(InvalidRequestError);
    await expect(refused).rejects.toThrow(message);
  }
  expect(reads.count).toBe(0);
});

describe('with latestOnly', () => {
  const latestOnly = ({ accountId }: Asked) => accountId;

  it('follows a chain of replacements to the delivery that does the work', async () => {
    const app = await fixture.startExports(echo, { latestOnly, delay: '1m' }, noWorkers);
    const first = await app.ask({ version: 1 });
    const waiting = app.endOf(first);
    for (const version of [2, 3, 4]) {
      await clockOf(app).advance('40s');
      await app.ask({ version });
      expect(await app.statusOf(first)).toMatchObject({ status: 'pending', payload: { version } });
      await sendAll(app);
    }
    expect(await fixture.deliveries()).toMatchObject([
      { error: 'replaced' },
      { error: 'replaced' },
      {},
      { attempts: 0 },
    ]);
    await clockOf(app).advance('1m');
    await sendAll(app);
    const last = {
      id: (await fixture.deliveries())[3]!.id,
      error: null,
      payload: { version: 4 },
      output: { version: 4 },
    };
    expect(await waiting).toMatchObject(last);
    reads.count = 0;
    expect(await app.statusOf(first)).toMatchObject(last);
    expect(reads.count).toBe(1);
  });

  it('returns a replaced delivery with its reason if its successor is not stored', async () => {
    const app = await fixture.startExports(echo, { latestOnly, recipient: ({ version }) => ({ version }) }, noWorkers);
    const first = await app.ask({ version: 1 });
    await app.ask({ version: 2 });
    await app.recorder.transaction((tx) => app.operations.purge(tx, 'handlers', { recipient: { version: 2 } }));
    expect(await app.endOf(first)).toMatchObject({ status: 'succeeded', error: 'replaced', payload: { version: 1 } });
  });

  it('stays with a delivery that was already running', async () => {
    const end = gate();
    const app = await fixture.startExports((job) => echo(job).then(() => end.passed), { latestOnly });
    const first = await app.ask({ version: 1 });
    await until('it runs', async () => (await app.statusOf(first)).output);
    await app.ask({ version: 2 });
    expect(await app.statusOf(first)).toMatchObject({ state: 'running', payload: { version: 1 } });
    end.open();
    expect(await app.endOf(first)).toMatchObject({ status: 'succeeded', output: { version: 1 } });
  });
});

it('reads the newest delivery after a replay, which starts without an output', async () => {
  const app = await fixture.startExports(({ set, delivery }) => set(delivery.id), {}, noWorkers);
  const eventId = await app.ask();
  await sendAll(app);
  const first = await app.statusOf(eventId);
  await app.operations.replay({ handler: 'export', eventId, again: true }, by);
  await until('the replay has queued it', async () => (await fixture.deliveries()).length === 2);
  const replayed = await app.statusOf(eventId);
  expect(replayed).toMatchObject({ status: 'pending', output: null });
  await sendAll(app);
  expect(await app.statusOf(eventId)).toMatchObject({ id: replayed.id, status: 'succeeded', output: replayed.id });
  expect((await app.operations.show(first.id)).output).toBe(first.id);
});

it('waits for an email handler, unless a @DeliveryHandler with its name has the event too', async () => {
  class Notices {
    @EmailHandler([exportAsked, orderPaid], { name: 'export' })
    notice(_: unknown, { delivery }: Handling) {
      void app.operations.setOutput(delivery, 'of the email');
      return { from: 'shop@shop.example', to: 'ada@shop.example', subject: 'Export', text: 'Ready' };
    }
  }
  const relay = fixture.keep(await startRelay({}));
  const imports = [MailerModule.forRoot({ transport: { host: '127.0.0.1', port: relay.port } }), EmailModule.forRoot()];
  const app = await fixture.startExports(echo, {}, { providers: [Notices], imports });
  const { eventId } = await app.recorder.emit(orderPaid({ orderId: '1' }));
  expect(await app.endOf(eventId)).toMatchObject({ status: 'succeeded', output: 'of the email' });
  expect(await app.endOf(await app.ask())).toMatchObject({ output: { accountId: 'ada' } });
});

it('answers a thousand waits with one statement for each poll, and leaves connections for operators', async () => {
  const app = await fixture.startExports(echo, {}, noWorkers);
  const events = Array.from({ length: 1_000 }, (_, version) => exportAsked({ accountId: 'ada', version }));
  const recorded = await app.recorder.emit(events);
  const waiting = Promise.all(recorded.map(({ eventId }) => app.statusOf(eventId, 120_000)));
  await until('they have polled', () => reads.count > 5);

  const stuck = gate();
  reads.before = () => stuck.passed;
  await until('a poll is under way', () => reads.underWay);
  expect((await app.operations.list()).deliveries).not.toHaveLength(0);
  expect(await app.operations.channelStates()).toMatchObject([{ waiting: 1_000 }]);
  stuck.open();

  expect(new Set(reads.sizes)).toEqual(new Set([1_000]));
  await app.module.get(DeliveryDrainer).drain();
  expect((await waiting).map(({ output }) => output)).toEqual(events.map(({ payload }) => payload));
  expect(reads.mostAtOnce).toBe(1);
});

it('waits for a subscribed handler, for which emit returns no delivery', async () => {
  const worker = await fixture.startExports(echo, {}, { ...noWorkers, handlers: { subscribe: true } });
  const api = await fixture.start([]);
  const { eventId, deliveries } = await api.recorder.emit(exportAsked({ accountId: 'ada' }));
  expect(deliveries).toEqual([]);
  const waiting = api.operations.waitFor(eventId, 'export', { timeout: '30s' });
  await until('it has polled', () => reads.count > 2);
  await sendAll(worker);
  expect(await waiting).toMatchObject({ status: 'succeeded', output: { accountId: 'ada' } });
});
