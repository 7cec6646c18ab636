import { randomUUID } from 'node:crypto';
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises';
import { Logger } from '@nestjs/common';
import {
  DeliveryOperations,
  DeliveryRecorder,
  failed,
  gaveUp,
  InvalidRequestError,
  postponed,
  skipped,
} from 'nest-deliveries';
import { received } from 'nest-deliveries/webhooks';
import { Client } from 'pg';
import { firstInCi, longOnly } from '../../support/long-run';
import { memoryInUse } from '../../support/memory';
import { gate, until } from '../../support/until';
import { allClients, driverCount } from '../all-clients';
import { startWith } from '../../support/clients/plain-app';
import { invoicePaid, post, startInboxApp } from '../../support/webhooks/inbox-app';
import { clockOf } from '../../support/handlers/jobs';
import { handlerOf, increment, orderPaid } from '../../support/handlers/handlers';
import { by, type ExportApp, exportAsked, type Job, outputWrites, useExports, useStatements } from './support';

const fixture = useExports();
const writes = useStatements(outputWrites);
beforeEach(() => void jest.spyOn(Logger.prototype, 'warn').mockClear());
const warnings = () => jest.spyOn(Logger.prototype, 'warn').mock.calls.map(([text]) => String(text));

/** Starts an export that runs until the test ends it. */
async function runningJob(start: (run: (job: Job) => unknown) => ExportApp | Promise<ExportApp>) {
  const jobs: Job[] = [];
  const end = gate();
  const app = await start((job) => (jobs.push(job), end.passed));
  const eventId = await app.ask();
  return { app, eventId, jobs, job: await until('the handler runs', () => jobs[0]), end: end.open };
}

describe('with the default options, setOutput', () => {
  const withHandler = fixture.shareExports();

  it('shows each value while the handler runs, and keeps the last one as the result', async () => {
    const { app, eventId, job, end } = await runningJob(withHandler);
    expect(await app.statusOf(eventId)).toMatchObject({ state: 'running', output: null });
    for (const output of [{ percent: 40, note: 'only now' }, 0, false, '', 'it\'s "ü" \\ $1 {a,b}', null, [1, null]]) {
      await job.set(output);
      expect((await app.statusOf(eventId)).output).toEqual(output);
    }
    expect(writes.count).toBe(7);
    await job.set({ at: new Date(0), file: undefined });
    end();
    const { status, output } = await app.endOf(eventId);
    expect({ status, output }).toEqual({ status: 'succeeded', output: { at: '1970-01-01T00:00:00.000Z' } });
  });

  it('stores no return value, and sends no statement without an output', async () => {
    const app = withHandler(() => ({ token: 'secret' }));
    expect(await app.endOf(await app.ask())).toMatchObject({ status: 'succeeded', output: null });
    expect(writes.count).toBe(0);
  });

  it('does nothing after a cancel', async () => {
    const { app, eventId, job, end } = await runningJob(withHandler);
    await job.set('before');
    await app.operations.cancel(job.delivery.id, by);
    for (let n = 0; n < 5; n += 1) await job.set('after');
    expect(await app.statusOf(eventId)).toMatchObject({ status: 'cancelled', output: 'before' });
    expect(writes.count).toBe(2);
    end();
  });

  it('does nothing after a takeover, even by the same process', async () => {
    const { app, job, jobs, end } = await runningJob(withHandler);
    await clockOf(app).advance('1m');
    await (await until('the second attempt runs', () => jobs[1])).set('new');
    await job.set('old');
    expect(await fixture.storedOutput(job.delivery)).toBe('new');
    end();
  });

  it('does nothing after the handler has returned', async () => {
    const { app, eventId, job, end } = await runningJob(withHandler);
    end();
    await app.endOf(eventId);
    await job.set('late');
    expect(writes.count).toBe(0);
  });

  it('refuses what is too large or no JSON, and keeps the earlier value', async () => {
    const { job, end } = await runningJob(withHandler);
    const circle: Record<string, unknown> = {};
    circle.self = circle;
    const largest = 'x'.repeat(256 * 1_024 - 2);
    await job.set(largest);
    for (const [output, message] of [
      [`${largest}x`, 'output must be at most 262144 bytes of JSON; got 262145'],
      [undefined, 'output must be JSON; got undefined (use null for no value)'],
      [{ percent: 0 / 0 }, 'output.percent must be a finite number; got NaN'],
      [{ rows: [1n] }, 'output.rows[0] must be JSON; got a bigint'],
      [{ seen: new Set() }, 'output.seen must be a plain object or an array'],
      ['a\0', 'output must not contain U+0000'],
      [circle, 'output.self must not contain itself'],
    ] as const) {
      await expect(job.set(output)).rejects.toThrow(InvalidRequestError);
      await expect(job.set(output)).rejects.toThrow(message);
    }
    expect(await fixture.storedOutput(job.delivery)).toBe(largest);
    end();
  });

  it('refuses anything but the delivery that the handler got', async () => {
    const { app, job, end } = await runningJob(withHandler);
    for (const given of [{ ...job.delivery }, job.delivery.id, job, undefined]) {
      await expect(app.operations.setOutput(given as never, 1)).rejects.toThrow('delivery must be the object that');
    }
    end();
  });

  it('says to pass the delivery if it gets its id', async () => {
    const refused = withHandler().operations.setOutput(randomUUID() as never, { percent: 1 });

    await expect(refused).rejects.toThrow('not its id. Write setOutput(delivery, …)');
  });

  it('on a locked row blocks neither its handler nor the outputs of others', async () => {
    const { app, eventId, job, jobs, end } = await runningJob(withHandler);
    const locker = new Client(fixture.database.url);
    await locker.connect();
    fixture.keep({ close: () => locker.end() });
    await locker.query(`BEGIN; SELECT FROM deliveries.deliveries FOR UPDATE`);
    await app.ask();
    const other = await until('the other handler runs', () => jobs[1]);
    await Promise.all([job.set('locked'), other.set('free')]);
    expect([await fixture.storedOutput(job.delivery), await fixture.storedOutput(other.delivery)]).toEqual([
      null,
      'free',
    ]);
    end();
    await locker.query('COMMIT');
    expect(await app.endOf(eventId)).toMatchObject({ status: 'succeeded', output: 'locked' });
  });

  it('under load takes one connection for all handlers, and stores the last value of each', async () => {
    const app = withHandler(async ({ set, payload }) => {
      for (let row = 1; row <= 50; row += 1, await delay(1)) void set({ ...payload, row });
    });
    const versions = Array.from({ length: 20 }, (_, version) => version);
    const ends = await Promise.all(versions.map(async (version) => app.endOf(await app.ask({ version }))));
    expect(ends).toMatchObject(versions.map((version) => ({ output: { version, row: 50 } })));
    expect(writes.mostAtOnce).toBe(1);
  });
});

describe('with one attempt, setOutput', () => {
  const withHandler = fixture.shareExports({ maxAttempts: 1 });

  it.each([
    ['returns', () => undefined, { status: 'succeeded' }],
    ['fails', () => failed('no_orders'), { status: 'failed', error: 'no_orders' }],
    ['throws', () => Promise.reject(new Error('bug')), { status: 'failed' }],
    ['postpones', () => postponed('1h'), { status: 'pending' }],
  ])(
    'stores the last value, as it was at the call, before the outcome of a handler that %s',
    async (_, result, ends) => {
      writes.before = () => delay(100);
      const app = withHandler(async ({ set }) => {
        const output = { step: 1 };
        void set(output);
        await until('the first write is under way', () => writes.underWay);
        void set(Object.assign(output, { step: 2 }));
        output.step = 3;
        return result();
      });
      const eventId = await app.ask();
      await until('the handler runs', () => writes.count);
      const found = await until('the attempt has ended', async () => {
        const status = await app.statusOf(eventId);
        return status.state !== 'running' && status;
      });
      expect(found).toMatchObject({ ...ends, output: { step: 2 } });
    },
  );
});

it('lets the next attempt resume, after an error, a shutdown and a retry by an operator', async () => {
  const began: unknown[] = [];
  const run = async ({ set, delivery, attempt, signal }: Job) => {
    // An attempt can begin before the start has resolved.
    const { output } = await (await started).operations.show(delivery.id);
    began.push(output);
    if (attempt === 2) await until('the shutdown', () => signal.aborted);
    if (attempt === 4) return undefined;
    void set({ done: attempt });
    if (attempt === 3) return failed('disk_full');
    throw signal.reason ?? new Error('once');
  };
  let started = fixture.startExports(run, {}, { shutdownGrace: 10 });
  let current = await started;
  const eventId = await current.ask();
  await until('the second attempt runs', () => began.length === 2);
  await current.close();
  started = fixture.startExports(run, {}, { pollInterval: '1h' });
  current = await started;
  current.workers.wake();
  await current.operations.retry((await current.endOf(eventId)).id, by);
  current.workers.wake();
  expect(await current.endOf(eventId)).toMatchObject({ status: 'succeeded', output: { done: 3 } });
  expect(began).toEqual([null, { done: 1 }, { done: 2 }, { done: 3 }]);
});

describe('refuses', () => {
  it('a value that is not awaited with one warning, which has nothing of the value', async () => {
    const app = await fixture.startExports(async ({ set }) => {
      for (let n = 0; n < 3; n += 1) void set({ 'ada@example.com': Number.NaN });
      await nextTurn();
    });
    const { id, status } = await app.endOf(await app.ask());
    expect(status).toBe('succeeded');
    expect(warnings().filter((text) => text.includes('setOutput'))).toEqual([
      `setOutput stored nothing for delivery ${id}: the value must be a finite number; got NaN.`,
    ]);
  });

  it('a message of the inbox', async () => {
    const handler = handlerOf(
      received('stripe'),
      { name: 'credits', maxAttempts: 1 },
      (body, { delivery }): Promise<void> => app.get(DeliveryOperations).setOutput(delivery, body),
    );
    const app = fixture.keep(await startInboxApp(fixture.database.url, [handler]));
    await post(await app.getUrl(), 'stripe', invoicePaid());
    const [delivery] = await fixture.ended();
    expect(fixture.errors.join()).toContain('must not be a message of the inbox');
    expect(await fixture.storedOutput(delivery!)).toBeNull();
  });
});

describe('a write that fails', () => {
  it.each(['ECONNRESET', '42501'])('with %s is repeated before the success is stored', async (code) => {
    writes.before = async () => writes.count <= 3 && Promise.reject(Object.assign(new Error('refused'), { code }));
    const app = await fixture.startExports(({ set }) => void set('result'));
    expect(await app.endOf(await app.ask())).toMatchObject({ status: 'succeeded', attempts: 1, output: 'result' });
    expect(warnings().filter((text) => text.includes('refused its output (42501)'))).toHaveLength(+(code === '42501'));
  });

  it('until a shutdown leaves the delivery for another attempt', async () => {
    writes.before = () => Promise.reject(Object.assign(new Error('refused'), { code: '42501' }));
    const app = await fixture.startExports(({ set }) => void set('result'), {}, { shutdownGrace: 10 });
    await app.ask();
    await until('a write has failed', () => writes.count > 1);
    await app.close();
    expect(await fixture.deliveries()).toMatchObject([{ status: 'pending', error: 'shutdown' }]);
  });
});

describe('a transactional handler', () => {
  const transactional = { transactional: true };

  it.each(['READ COMMITTED', 'SERIALIZABLE', ...longOnly('REPEATABLE READ')] as const)(
    'has a result but no progress with %s',
    async (isolation) => {
      const { app, eventId, job, end } = await runningJob((run) =>
        fixture.startExports(run, { ...transactional, isolation }),
      );
      await job.tx.query(increment);
      await job.set({ percent: 40 });
      expect(await app.statusOf(eventId)).toMatchObject({ state: 'running', output: null });
      void job.set({ percent: 100 });
      end();
      expect(await app.endOf(eventId)).toMatchObject({ status: 'succeeded', attempts: 1, output: { percent: 100 } });
      expect([await fixture.counter(), writes.count]).toEqual([1, 0]);
    },
  );

  describe('of TypeORM', () => {
    const withHandler = fixture.shareExports(transactional);

    it('stores its output with a skip, and drops that of an attempt that is rolled back', async () => {
      const app = withHandler(async ({ set, payload, attempt }) => {
        if (attempt === 2) return undefined;
        await set('first');
        if (payload.version === 1) return skipped('empty');
        if (payload.version === 2) return failed('broken');
        throw new Error('once');
      });
      const ends = await Promise.all([1, 2, 3].map(async (version) => app.endOf(await app.ask({ version }))));
      expect(ends).toMatchObject([
        { status: 'succeeded', error: 'empty', output: 'first' },
        { status: 'failed', output: null },
        { status: 'succeeded', output: null },
      ]);
    });

    it('stores its output after it has switched to a role without rights on the queue', async () => {
      const app = withHandler(async ({ set, tx }) => {
        await tx.query('SET LOCAL ROLE pg_monitor');
        await set('result');
      });
      expect(await app.endOf(await app.ask())).toMatchObject({ status: 'succeeded', attempts: 1, output: 'result' });
    });
  });

  it('drops the output of a transaction that the option `transaction` has run again', async () => {
    let runs = 0;
    const transaction = (run: any) => app.dataSource.transaction(run).catch(() => app.dataSource.transaction(run));
    const app = await fixture.startExports(
      ({ set }) => (runs += 1) === 1 && set('rolled back').then(() => Promise.reject(new Error('conflict'))),
      transactional,
      { transaction },
    );
    expect(await app.endOf(await app.ask())).toMatchObject({ status: 'succeeded', attempts: 1, output: null });
    expect(runs).toBe(2);
  });

  it.each(firstInCi(allClients, driverCount))('stores any text with %s', async (_, open) => {
    const output = { text: `'; -- \\' $1 $& ? :name "ü" \\u0000`, list: [1.5] };
    const client = fixture.keep(await open(fixture.database.url));
    const handler = handlerOf(exportAsked, { name: 'export', ...transactional }, (__, { delivery }): Promise<void> =>
      app.get(DeliveryOperations).setOutput(delivery, output),
    );
    const app = fixture.keep(
      await startWith(fixture.database.url, [handler], { transaction: (run: any) => client.transaction(run) }),
    );
    const { eventId } = await app.get(DeliveryRecorder).emit(exportAsked({ accountId: 'ada' }));
    const found = await app.get(DeliveryOperations).waitFor(eventId, 'export', { timeout: '30s' });
    expect(found).toMatchObject({ status: 'succeeded', attempts: 1, output });
  });
});

describe('under load', () => {
  it('keeps only the newest of 100,000 calls, while other handlers run', async () => {
    const { app, eventId, job, end } = await runningJob((run) =>
      fixture.startExports(run, { sendTimeout: '5m' }, { providers: [handlerOf(orderPaid, { name: 'other' })] }),
    );
    const slowWrite = gate();
    writes.before = () => slowWrite.passed;
    const line = 'x'.repeat(1_000);
    void job.set({ row: 0 });
    await until('the first write is under way', () => writes.underWay);
    const before = memoryInUse();
    for (let row = 1; row <= 100_000; row += 1) {
      void job.set({ row, line });
      if (row % 1_000 === 0) await nextTurn();
    }
    // The values have 100 MB, and a promise for each would take 5 MB.
    expect(memoryInUse() - before).toBeLessThan(3_000_000);
    const other = await app.recorder.emit(orderPaid({ orderId: '1' }));
    expect((await app.operations.waitFor(other.eventId, 'other', { timeout: '8s' })).status).toBe('succeeded');
    end();
    slowWrite.open();
    expect(await app.endOf(eventId)).toMatchObject({ status: 'succeeded', output: { row: 100_000 } });
    expect(writes.count).toBe(2);
  });
});

describe('no table has the output', () => {
  async function tablesWith(text: string): Promise<string[]> {
    const found = await fixture.database.query<{ name: string }>(
      `SELECT tablename AS name FROM pg_tables
        WHERE schemaname = 'deliveries' AND strpos(query_to_xml(format('TABLE deliveries.%I', tablename), false, false, '')::text, $1) > 0`,
      [text],
    );
    return found.map(({ name }) => name);
  }

  const recipient = ({ accountId }: { accountId: string }) => ({ accountId });
  const reaction = handlerOf(gaveUp(exportAsked, 'export'), { name: 'apology' });

  it('after a purge, also while the handler goes on', async () => {
    const { app, job, end } = await runningJob((run) => fixture.startExports(run, { recipient }));
    await job.set('personal');
    expect(await tablesWith('personal')).toEqual(['deliveries']);
    await app.recorder.transaction((tx) => app.operations.purge(tx, 'handlers', { recipient: { accountId: 'ada' } }));
    await job.set('personal again');
    end();
    await app.close();
    expect(await tablesWith('personal')).toEqual([]);
  });

  it('after the retention, and no log has it', async () => {
    const app = await fixture.startExports(
      ({ set, payload }) => set('personal').then(() => payload.version && Promise.reject(new Error('bug'))),
      { maxAttempts: 1 },
      { providers: [reaction], errorDetails: true },
    );
    for (const version of [0, 1]) await app.endOf(await app.ask({ version }));
    expect(await fixture.ended()).toHaveLength(3);
    expect(await tablesWith('personal')).toEqual(['deliveries']);
    await clockOf(app).advance('40d');
    await app.cleaner.runOnce();
    expect(await tablesWith('personal')).toEqual([]);
    expect([...fixture.errors, ...warnings()].join()).not.toContain('personal');
  });
});
