// Events that a worker could miss with default options, because another application records them.
import { AsyncLocalStorage } from 'node:async_hooks';
import { Injectable, type Type } from '@nestjs/common';
import { deliveryEvent, DeliveryRecorder } from 'nest-deliveries';
import { Client } from 'pg';
import { ProcessReports } from '../../../libs/queue/src';
import { Letters } from '../../support/channels/letters';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { report, subscribe, useApplications } from '../../support/handlers/named-applications';
import { runBin } from '../../support/operators/commands';
import { firstLine } from '../../support/operators/first-line';
import { until } from '../../support/until';

const fixture = useApplications();
const paid = (orderId: string) => orderPaid({ orderId });
const ran: string[] = [];
const crm = handlerOf(orderPaid, { name: 'crm' }, ({ orderId }) => void ran.push(orderId));
beforeEach(() => void (ran.length = 0));

describe('a job that exits at once', () => {
  /** Starts a job whose timers never send a report, as if it exited after its last `await`. */
  async function startJob(providers?: Type[], name = 'job') {
    const job = await fixture.start(name, providers);
    jest.spyOn(job.module.get(ProcessReports)['loop'], 'wake').mockImplementation();
    return job;
  }

  it('gives the worker the event of its transaction', async () => {
    const worker = await fixture.start('worker', [crm]);
    await record(await startJob(), paid('1'));
    await report(worker);
    await fixture.reach(1);
    expect(ran).toEqual(['1']);
  });

  it('gives its event to a worker that has started after the job', async () => {
    const job = await startJob();
    const worker = await fixture.start('worker', [crm]);
    await job.recorder.emit(paid('1'));
    await report(worker);
    await fixture.reach(1);
    expect(ran).toEqual(['1']);
  });

  it.each(['onModuleInit', 'onApplicationBootstrap'])(
    'gives the worker the event of a transaction in %s',
    async (hook) => {
      @Injectable()
      class Job {
        constructor(private readonly recorder: DeliveryRecorder) {}
        async [hook]() {
          await record({ recorder: this.recorder }, paid('1'));
          // A start that fails sends no further report either.
          throw new Error('exit');
        }
      }
      const worker = await fixture.start('worker', [crm]);
      // The fixture closes the job, which an exit wouldn't.
      jest.spyOn(ProcessReports.prototype, 'beforeApplicationShutdown').mockResolvedValueOnce();
      jest.spyOn(ProcessReports.prototype, 'continueInBackground').mockImplementationOnce(() => undefined);
      await expect(startJob([Job])).rejects.toThrow('exit');
      await report(worker);
      await fixture.reach(1);
      expect(ran).toEqual(['1']);
    },
  );

  describe("and that was running at the worker's first start", () => {
    const own = (options = {}) => [handlerOf(orderPaid, { name: 'own', ...options }, () => undefined)];
    const ordered = own({ orderingKey: () => 'key' });
    const inTransaction = (job: DeliveriesApp) => record(job, paid('1'));
    const inBatch = ({ recorder }: DeliveriesApp) => recorder.transaction(() => recorder.emit(paid('1')));
    const alone = ({ recorder }: DeliveriesApp) => recorder.emit(paid('1'));
    const subscriptions = () => fixture.database.query('SELECT FROM deliveries.delivery_handlers WHERE subscribed');
    const calls = async (count: number) => (await until('the worker has run', () => ran.length >= count), ran);

    it.each([
      ['in a transaction', [], inTransaction],
      ['by itself, for a handler of its own too', own(), alone],
      ['with an ordering key', ordered, inTransaction],
      ['with an ordering key, in a batch', ordered, inBatch],
      ['with a dedupe key', own({ dedupeKey: () => 'key' }), inTransaction],
    ])('gives the worker an event that it records %s', async (_, providers, recordIn) => {
      const job = await startJob(providers);
      const worker = await fixture.start('worker', [crm]);
      await recordIn(job);
      await report(worker);
      expect(await calls(1)).toEqual(['1']);
    });

    it('gives the worker the event of an older snapshot, also after a rollback', async () => {
      const job = await startJob();
      await expect(
        job.recorder.transaction(() =>
          job.recorder.emit(paid('rolled back')).then(() => Promise.reject(new Error('no'))),
        ),
      ).rejects.toThrow('no');
      const outside = AsyncLocalStorage.snapshot();
      const worker = await job.dataSource.transaction('SERIALIZABLE', async (tx) => {
        await tx.query('SELECT');
        const started = await outside(() => fixture.start('worker', [crm]));
        await job.recorder.record(tx, paid('1'));
        return started;
      });
      await report(worker);
      expect(await calls(1)).toEqual(['1']);
    });

    it('stores a note with the statement of the event, until a report has its type', async () => {
      const job = await startJob();
      const query = jest.spyOn(Client.prototype, 'query');
      await inTransaction(job);
      await report(job);
      await inTransaction(job);
      const texts = query.mock.calls.map(([statement]: any[]) => String(statement.text ?? statement));
      expect(texts.filter((text) => /note_recording|record_many/.test(text))).toEqual([
        expect.stringMatching(/note_recording\(.*record_many/),
        expect.not.stringContaining('note_recording'),
      ]);
    });

    /** Starts the worker for the first time, ten seconds after a job has recorded and reported an event. */
    async function startAfterReport() {
      const job = await startJob();
      await job.recorder.emit(paid('before'));
      await fixture.advance('10s');
      return { job, worker: await fixture.start('worker', [crm]) };
    }

    it('gives the worker an event of a type that it has reported before', async () => {
      const { job, worker } = await startAfterReport();
      await inTransaction(job);
      await fixture.advance('3m');
      await report(worker);
      expect(await calls(1)).toEqual(['1']);
    });

    it('gives it that event if no process runs for days', async () => {
      const { job, worker } = await startAfterReport();
      await inTransaction(job);
      await worker.close();
      await fixture.advance('3d');
      await fixture.start('worker', [crm]);
      expect(await calls(1)).toEqual(['1']);
    });

    it('gives it that event if a later application causes the subscription', async () => {
      const { job } = await startAfterReport();
      await inTransaction(job);
      await fixture.advance('10s');
      await (await startJob([], 'api')).recorder.emit(paid('2'));
      expect((await calls(2)).toSorted()).toEqual(['1', '2']);
    });

    it('gives it an event of a type whose report is minutes old', async () => {
      const job = await startJob();
      await job.recorder.emit(paid('before'));
      await fixture.advance('10m');
      const worker = await fixture.start('worker', [crm]);
      const now = performance.now.bind(performance);
      const clock = jest.spyOn(performance, 'now').mockImplementation(() => now() + 600_000);
      await inTransaction(job).finally(() => clock.mockRestore());
      await report(worker);
      expect(await calls(1)).toEqual(['1']);
    });

    it('leaves no subscription if it has shut down without a further event', async () => {
      const { job, worker } = await startAfterReport();
      await report(worker);
      await job.close();
      await fixture.advance('5m');
      await report(worker);
      expect(await subscriptions()).toEqual([]);
    });

    it('leaves no subscription, and no note, if it is an older release of the same application', async () => {
      const old = await startJob([], 'worker');
      const worker = await fixture.start('worker', [crm]);
      await inTransaction(old);
      await fixture.advance('5m');
      await report(worker);
      expect(await subscriptions()).toEqual([]);
      expect(await fixture.database.query('SELECT FROM deliveries.delivery_recordings')).toEqual([]);
    });
  });

  it('gives its event to a worker that has been down for days, and stays down for days', async () => {
    await (await fixture.start('worker', [crm])).close();
    await fixture.advance('3d');
    await record(await startJob(), paid('1'));
    await fixture.advance('3d');
    await fixture.start('worker', [crm]);
    await fixture.reach(1);
    expect(ran).toEqual(['1']);
  });
});

it('names two applications with one entry script, and its replay recovers the events of days', async () => {
  const deploy = async (options = {}) => [await fixture.start('shop', [crm], options), await fixture.start('shop')];
  let [worker, api] = await deploy();
  await record(api!, paid('first day'));
  await record(worker!, paid('own'));
  await fixture.reach(1);
  for (const app of [worker!, api!]) await app.close();
  await fixture.advance('2d');
  [worker, api] = await deploy();
  await record(api!, paid('third day'));
  await report(api!);
  await fixture.advance('16m');
  await report(api!, worker!);

  const line = await firstLine(fixture.database);
  expect(line).toMatch(/crm misses events.*same package name and entry script.*subscribe: true/);
  await worker!.close();
  await fixture.start('shop', [crm], subscribe);
  await record(api!, paid('subscribed'));
  await runBin(/"npx nest-deliveries (replay [^"]+)"/.exec(line)![1]!.split(' '), {
    DATABASE_URL: fixture.database.url,
  });
  await fixture.reach(4);
  expect(ran.toSorted()).toEqual(['first day', 'own', 'subscribed', 'third day']);
});

describe('a channel class', () => {
  const letters = deliveryEvent<string[]>('letters_written')(['a']);

  it('that only the worker has is a problem, until the API imports it too', async () => {
    await fixture.start('worker', [Letters]);
    const api = await fixture.start('api');
    await api.recorder.emit(letters);
    await report(api);
    expect(await firstLine(fixture.database)).toMatch(/letters misses events.*"letters_written".*apps\/api.*run: \[\]/);

    await api.close();
    const next = await fixture.start('api', [Letters], { run: [] });
    await next.recorder.emit([letters, paid('ignored')]);
    await report(next);
    await fixture.reach(1);
    expect(await firstLine(fixture.database)).not.toContain('misses events');
  });

  it('is no problem for events that a job recorded before the channel existed', async () => {
    const job = await fixture.start('job');
    await job.recorder.emit(letters);
    await job.close();
    await fixture.advance('8h');
    const shop = await fixture.start('shop', [Letters]);
    await fixture.advance('16m');
    await report(shop);
    expect(await firstLine(fixture.database)).not.toContain('misses events');
  });

  it('is no problem during the deployment that adds it, or for the events of a handler', async () => {
    const [old, next] = [await fixture.start('shop'), await fixture.start('shop', [Letters, crm], subscribe)];
    const api = await fixture.start('api');
    await old.recorder.emit(letters);
    await api.recorder.emit(paid('1'));
    await report(old, api);
    await fixture.advance('10m');
    await report(old, next, api);
    await old.close();
    await fixture.advance('10m');
    await report(next, api);
    expect(fixture.logged('does not get the events')).toEqual([]);
  });
});
