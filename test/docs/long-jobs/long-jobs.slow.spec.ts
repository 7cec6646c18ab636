// oxlint-disable jest/expect-expect -- the guide's tests use Node's assertions
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Module } from '@nestjs/common';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { Test } from '@nestjs/testing';
import { DeliveriesModule, type DeliveryOperations, type Handling } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule, stubRecorder } from 'nest-deliveries/testing';
import { useHandlers } from '../../support/handlers/handlers';
import { compileDeliveriesApp, shortLease, type TestOptions } from '../../support/deliveries-app';
import { gate, until } from '../../support/until';
import { Exports } from './exports';
import { ExportsController } from './exports.controller';
import { importAsked, Imports } from './imports';
import { OrderFiles } from './order-files';

const page = readFileSync(join(__dirname, '../../../docs/handlers/long-jobs.md'), 'utf8');
const stage = useHandlers();

async function start(options: TestOptions = { imports: [DeliveriesTestingModule] }, platform = 'Express') {
  const module = await compileDeliveriesApp(stage.database.url, [Exports, OrderFiles, Imports], {
    controllers: [ExportsController],
    ...options,
  });
  const app = stage.keep(
    platform === 'Fastify'
      ? module.createNestApplication(new FastifyAdapter(), { logger: false })
      : module.createNestApplication({ logger: false }),
  );
  await app.listen(0, '127.0.0.1');
  const url = await app.getUrl();
  const files = app.get(OrderFiles);
  const writePart = files.writePart.bind(files);
  const parts: number[] = [];
  return {
    app,
    parts,
    exports: app.get(Exports),
    statusOf: async (account: string, id: string, method = 'GET') =>
      (await fetch(`${url}/exports/${id}`, { method, headers: { account } })).status,
    beforePart: (hook: (part: number) => unknown): void => {
      files.writePart = async (...given) => (parts.push(given[2]), await hook(given[2]), writePart(...given));
    },
  };
}

it('begins with an example of at most 40 lines', () => {
  expect(/^```ts\n(.*?)\n```$/ms.exec(page)![1]!.split('\n').length).toBeLessThanOrEqual(40);
});

describe('the export', () => {
  it.each(['Express', 'Fastify'])('shows its progress and its result only to its owner on %s', async (platform) => {
    const { app, exports, statusOf, beforePart } = await start(undefined, platform);
    const id = await exports.start('ada');
    const seen: unknown[] = [];
    beforePart(async () => seen.push((await exports.find('ada', id)).progress?.percent));
    await app.get(DeliveriesTester).drain();

    expect(seen).toEqual([undefined, 25, 50, 75]);
    const { status, progress, deliveryId } = await exports.find('ada', id);
    expect([status, progress?.file]).toEqual(['succeeded', `ada/${deliveryId}.csv`]);
    expect(await statusOf('ada', id)).toBe(200);
    expect(await statusOf('grace', id)).toBe(404);
    for (const unknown of [randomUUID(), 'latest']) expect(await statusOf('ada', unknown)).toBe(404);
    expect(await statusOf('ada', id, 'DELETE')).toBe(409);
  });

  it("shows why it failed, and resumes after an operator's retry", async () => {
    class DiskFullError extends Error {}
    const { app, exports, parts, beforePart } = await start();
    const tester = app.get(DeliveriesTester);
    const id = await exports.start('ada');
    beforePart((part) => part === 3 && Promise.reject(new DiskFullError('on /mnt/exports')));
    await tester.settled();
    const job = await exports.find('ada', id);
    expect(job).toMatchObject({ status: 'failed', error: 'DiskFullError', progress: { percent: 50 } });
    await exports.cancel('ada', id);
    expect(await exports.find('ada', id)).toMatchObject({ status: 'failed' });

    beforePart(() => undefined);
    await tester.operations.retry(job.deliveryId, { actor: 'operator' });
    await tester.settled();
    expect(await exports.find('ada', id)).toMatchObject({ status: 'succeeded', error: null });
    expect(parts).toEqual([1, 2, 3, 3, 3, 3, 3, 3, 4]);
  });

  it('stops when its owner cancels it', async () => {
    const { exports, parts, statusOf, beforePart } = await start(shortLease);
    const running = jest.spyOn(exports, 'run');
    const [halted, aborted] = [gate(), gate()];
    beforePart((part) => part === 2 && (halted.open(), aborted.passed));
    const id = await exports.start('ada');
    await halted.passed;
    expect(await statusOf('grace', id, 'DELETE')).toBe(404);
    expect(await statusOf('ada', id, 'DELETE')).toBe(200);
    // A second click, or a repeated request.
    expect(await statusOf('ada', id, 'DELETE')).toBe(200);
    const { signal } = running.mock.calls[0]![1];
    if (!signal.aborted) await once(signal, 'abort');
    aborted.open();

    await expect(running.mock.results[0]!.value).rejects.toThrow('cancelled');
    expect(parts).toEqual([1, 2]);
    expect(await exports.find('ada', id)).toMatchObject({ status: 'cancelled', progress: { percent: 25 } });
  });
});

describe('the import', () => {
  const lines = Array.from({ length: 550 }, (_, n) => `lamp ${n}`);
  beforeAll(() =>
    stage.database.query(`
      CREATE TABLE imports (id uuid PRIMARY KEY, lines text[] NOT NULL, done integer NOT NULL DEFAULT 0);
      CREATE TABLE products (name text)`),
  );

  it('commits each line once, although a step fails and two processes then run it', async () => {
    const { app } = await start();
    const tester = app.get(DeliveriesTester);
    const asked = { importId: randomUUID(), format: 'csv' };
    await stage.database.query('INSERT INTO imports (id, lines) VALUES ($1, $2)', [asked.importId, lines]);
    await stage.database.query(`ALTER TABLE imports ADD CONSTRAINT bug CHECK (done < 300)`);
    const { eventId } = await tester.recorder.emit(importAsked(asked));
    await until('an attempt has failed', async () => (await tester.drain()).length);
    await stage.database.query('ALTER TABLE imports DROP CONSTRAINT bug');

    const stalled = new Imports(tester.recorder, { setOutput: () => undefined } as never);
    await Promise.all([tester.settled(), stalled.run(asked, { signal: new AbortController().signal } as Handling)]);

    const names = (await stage.database.query<{ name: string }>('TABLE products')).map(({ name }) => name);
    expect(names.toSorted()).toEqual(lines.toSorted());
    const job = await tester.operations.waitFor(eventId, 'import', { timeout: 0 });
    expect(job).toMatchObject({ status: 'succeeded', output: { percent: 100 } });
  });

  it('tells its user why it failed', async () => {
    const tester = (await start()).app.get(DeliveriesTester);
    const { eventId } = await tester.recorder.emit(importAsked({ importId: randomUUID(), format: 'pdf' }));
    await tester.drain();
    expect(await tester.operations.waitFor(eventId, 'import', { timeout: 0 })).toMatchObject({
      status: 'failed',
      error: 'wrong_format',
      output: { problem: expect.stringContaining('as CSV') },
    });
  });
});

describe('the testing guide', () => {
  it('has a unit test of a handler that sets an output', async () => {
    const percents: number[] = [];
    const operations = {
      show: async () => ({ output: { percent: 50, part: 2 } }),
      setOutput: async (_: unknown, { percent }: { percent: number }) => void percents.push(percent),
    } as unknown as DeliveryOperations;
    const handling = { delivery: { id: '1' }, signal: new AbortController().signal } as Handling;

    await new Exports(stubRecorder(), operations, new OrderFiles()).run({ accountId: 'ada' }, handling);
    assert.deepEqual(percents, [75, 100]);
  });

  it('has a test of a request that waits', async () => {
    @Module({
      imports: [DeliveriesModule.forRoot({ connection: stage.database.url })],
      controllers: [ExportsController],
      providers: [Exports, OrderFiles],
    })
    class AppModule {}

    const imports = [AppModule, DeliveriesTestingModule.withWorkers()];
    const app = (await Test.createTestingModule({ imports }).compile()).createNestApplication();
    await app.listen(0, '127.0.0.1');

    stage.keep(app);

    const response = await fetch(`${await app.getUrl()}/exports`, { method: 'POST', headers: { account: 'ada' } });
    const job = (await response.json()) as { status: string; progress: { percent: number } };
    assert.equal(job.status, 'succeeded');
    assert.equal(job.progress.percent, 100);
  });
});
