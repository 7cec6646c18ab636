import { type DynamicModule, Injectable, Module, type Provider } from '@nestjs/common';
import { Interval, ScheduleModule, SchedulerRegistry } from '@nestjs/schedule';
import type { TestingModule } from '@nestjs/testing';
import {
  DeliveriesModule,
  type DeliveriesOptions,
  DeliveryOperations,
  DeliveryRecorder,
  succeeded,
} from 'nest-deliveries';
import { OutboundHttp, OutboundHttpModule } from 'nest-deliveries/outbound-http';
import { setTimeout as sleep } from 'node:timers/promises';
import { ProcessReports } from '../../libs/queue/src/channels/applications/process-reports';
import { captureLog } from '../support/captured-log';
import { enqueue } from '../support/channels/enqueue';
import { scriptedChannel } from '../support/channels/scripted-channel';
import { startApp, testPace } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { gate, until } from '../support/until';

let app: TestingModule;

const { database } = useApp({ tearDown: () => app.close() });

async function start(providers: Provider[], imports: DynamicModule[] = [], options: DeliveriesOptions = {}) {
  const deliveries = DeliveriesModule.forRoot({ ...testPace, connection: database.url, ...options });
  app = await startApp({ imports: [deliveries, ...imports], providers });
  return { recorder: app.get(DeliveryRecorder) };
}

@Module({})
class Feature {}

describe('ScheduleModule', () => {
  it('is not needed for polls', async () => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d' });
    await enqueue(await start([channel.type]), channel, [{}], { notBefore: new Date(Date.now() + 200) });
    await until('a poll has found it', () => channel.calls.length === 1);
    expect(() => app.get(SchedulerRegistry)).toThrow('SchedulerRegistry');
  });

  it('is used if a feature module imports it', async () => {
    @Injectable()
    class Jobs {
      @Interval('job', 3_600_000)
      job() {}
    }
    const { type } = scriptedChannel({ name: 'mail', maxAge: '1d' });
    await start([type], [{ module: Feature, imports: [ScheduleModule.forRoot()], providers: [Jobs] }]);
    const intervals = app.get(SchedulerRegistry).getIntervals();
    expect(intervals).toEqual(expect.arrayContaining(['job', 'deliveries:deliveries:poll:mail']));
  });
});

it.each(['root', 'feature', 'global'])(
  'takes no delivery once the shutdown has begun, and ends its sends before a provider of a %s module is destroyed',
  async (place) => {
    const channel = scriptedChannel({
      name: 'mail',
      maxAge: '1d',
      workers: 1,
      concurrency: 2,
      sendTimeout: '20s',
      lease: '1m',
    });
    const { passed, open } = gate();
    channel.on('gated', () => passed.then(succeeded));
    const inFlightAtDestroy: number[] = [];
    const onModuleDestroy = () => {
      inFlightAtDestroy.push(channel.inFlight().length);
      // A pool takes a while to close.
      return sleep(200);
    };
    const pool = { provide: 'pool', useValue: { onModuleDestroy } };
    const feature = { module: Feature, providers: [pool], global: place === 'global' };
    const started = await (place === 'root' ? start([channel.type, pool]) : start([channel.type], [feature]));
    await enqueue(
      started,
      channel,
      Array.from({ length: 20 }, () => ({ script: 'gated' })),
    );
    await until('both slots are in use', () => channel.inFlight().length === 2);
    const closed = app.close();
    await sleep(20);
    open();
    await closed;
    expect([channel.calls.length, inFlightAtDestroy[0]]).toEqual([2, 0]);
  },
);

it.each(['root', 'nested'])(
  'records in every lifecycle hook of a %s module, and sends only after the start',
  async (place) => {
    const channel = scriptedChannel({ name: 'mail', maxAge: '1d' });
    const hooks = [
      'onModuleInit',
      'onApplicationBootstrap',
      'onModuleDestroy',
      'beforeApplicationShutdown',
      'onApplicationShutdown',
    ];
    const seen: [stored: number, sent: number][] = [];
    const useFactory = (recorder: DeliveryRecorder, operations: DeliveryOperations): object => {
      const hook = async (): Promise<void> => {
        await recorder.transaction((tx) =>
          recorder.enqueue(tx, channel.type, [{ destination: 'a reader', payload: {} }]),
        );
        seen.push([(await operations.count({ channel: 'mail' })).count, channel.calls.length]);
      };
      return Object.fromEntries(hooks.map((name) => [name, hook]));
    };
    const user = { provide: 'user', inject: [DeliveryRecorder, DeliveryOperations], useFactory };
    const nested = { module: Feature, imports: [{ module: Feature, providers: [user] }] };
    const options = { schema: 'created_at_start' };
    await (place === 'root' ? start([channel.type, user], [], options) : start([channel.type], [nested], options));
    await until('those of the start are sent', () => channel.calls.length === 2);
    const closed = app;
    app = await startApp({});
    await closed.close();
    expect(seen).toEqual([
      [1, 0],
      [2, 0],
      [3, 2],
      [4, 2],
      [5, 2],
    ]);
    await expect(closed.get(DeliveryOperations).count({ channel: 'mail' })).rejects.toThrow('pool');
  },
);

it('does not start without its tables if migrate is off', async () => {
  app = await startApp({});
  await expect(start([], [], { schema: 'missing', migrate: false })).rejects.toMatchObject({
    name: 'SchemaBehindError',
  });
});

it.each(['dataSource', 'admin'])('refuses %s from the factory of forRootAsync', async (name) => {
  app = await startApp({});
  const imports = [DeliveriesModule.forRootAsync({ useFactory: () => ({ [name]: {} }) })];
  await expect(startApp({ imports })).rejects.toThrow(`${name} must be known before`);
});

it('gives each OutboundHttpModule its own client, since their address policies can differ', async () => {
  const feature = (name: string): DynamicModule => ({
    module: Feature,
    imports: [OutboundHttpModule.forRoot()],
    providers: [{ provide: name, useExisting: OutboundHttp }],
  });
  app = await startApp({ imports: [feature('partners'), feature('customers')] });
  expect(app.get('partners') === app.get('customers')).toBe(false);
});

describe('an event without deliveries', () => {
  const warnings = async (providers: Provider[], options: DeliveriesOptions) => {
    const { recorder } = await start(providers, [], options);
    const log = captureLog();
    for (const type of ['order_paid', 'order_paid']) await recorder.transaction((tx) => recorder.record(tx, { type }));
    await app.get(ProcessReports).report();
    return log;
  };
  const { type } = scriptedChannel({ name: 'mail', maxAge: '1d' });

  it('causes one warning in an application without channels', async () => {
    expect(await warnings([], {})).toEqual([expect.stringMatching(/"order_paid" caused no delivery.*\(none\)/)]);
  });

  it.each([{ run: [] }, { workers: 0 }])('causes one warning in an application with %j', async (options) => {
    expect(await warnings([type], options)).toEqual([expect.stringMatching(/\(mail\).*in another application gets/)]);
  });

  it('causes no warning in an application that sends', async () => {
    expect(await warnings([type], {})).toEqual([]);
  });
});
