// Events that a worker could miss with default options, because another application records them.
import { Injectable, type Type } from '@nestjs/common';
import { deliveryEvent, DeliveryRecorder } from 'nest-deliveries';
import { ProcessReports } from '../../../libs/queue/src';
import { Letters } from '../../support/channels/letters';
import { record } from '../../support/fixture';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { report, subscribe, useApplications } from '../../support/handlers/named-applications';
import { runBin } from '../../support/operators/commands';
import { firstLine } from '../../support/operators/first-line';

const fixture = useApplications();
const paid = (orderId: string) => orderPaid({ orderId });
const ran: string[] = [];
const crm = handlerOf(orderPaid, { name: 'crm' }, ({ orderId }) => void ran.push(orderId));
beforeEach(() => void (ran.length = 0));

describe('a job that exits at once', () => {
  /** Starts a job whose timers never send a report, as if it exited after its last `await`. */
  async function startJob(providers?: Type[]) {
    const background = jest.spyOn(ProcessReports.prototype, 'continueInBackground').mockImplementation();
    return fixture.start('job', providers).finally(() => background.mockRestore());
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
      await expect(startJob([Job])).rejects.toThrow('exit');
      await report(worker);
      await fixture.reach(1);
      expect(ran).toEqual(['1']);
    },
  );

  it("gives the event of a transaction that overlaps the worker's first start with its next run", async () => {
    const job = await startJob();
    const worker = await fixture.start('worker', [crm]);
    await record(job, paid('1'));
    await record(await startJob(), paid('2'));
    await report(worker);
    await fixture.reach(2);
    expect(ran.toSorted()).toEqual(['1', '2']);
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
