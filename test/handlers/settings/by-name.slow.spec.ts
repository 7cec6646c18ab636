import { Injectable, type Type } from '@nestjs/common';
import { ConfigModule, ConfigService } from '@nestjs/config';
import {
  DeliveriesModule,
  type DeliveriesOptions,
  DeliveriesOptionsError,
  DeliveryHandler,
  DeliveryOperations,
  DeliveryWorkers,
} from 'nest-deliveries';
import { hostDatabase, startApp, testPace } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { emailHandlerOf, useApplications } from '../../support/handlers/named-applications';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';

type ByName = NonNullable<DeliveriesOptions['handlers']>['byName'];

const settingsOf = async (operations: DeliveryOperations) =>
  Object.fromEntries((await operations.handlers()).map(({ name, settings }) => [name, settings]));

describe('handlers.byName', () => {
  const fixture = useApplications();
  const start = (providers: Type[], byName: ByName) => fixture.start('shop', providers, { handlers: { byName } });

  it('overrides each option with texts from ConfigService, and nothing with a missing variable', async () => {
    const env = {
      EXPORTS: ' 3 ',
      RATE: '"0.5"',
      TIMEOUT: '2 min',
      ATTEMPTS: '4',
      FIRST: '1m',
      AGE: '1w',
      LATE: '7200000',
    };
    const fromEnv = (config: ConfigService, prefix = '') => ({
      concurrency: config.get(`${prefix}EXPORTS`),
      perSecond: config.get(`${prefix}RATE`),
      sendTimeout: config.get(`${prefix}TIMEOUT`),
      maxAttempts: config.get(`${prefix}ATTEMPTS`),
      retry: { first: config.get(`${prefix}FIRST`) },
      maxAge: config.get(`${prefix}AGE`),
      lateAfter: config.get(`${prefix}LATE`),
    });
    const declared = {
      concurrency: 1,
      perSecond: 9,
      sendTimeout: 9_000,
      maxAttempts: 2,
      maxAge: 90_000,
      lateAfter: 9_000,
    };
    const app = await startApp({
      imports: [
        hostDatabase(fixture.database.url),
        ConfigModule.forRoot({ isGlobal: true, ignoreEnvFile: true, load: [() => env] }),
        DeliveriesModule.forRootAsync({
          inject: [ConfigService],
          useFactory: (config: ConfigService) => ({
            ...testPace,
            handlers: { byName: { export: fromEnv(config), video: fromEnv(config, 'UNSET_') } },
          }),
        }),
      ],
      providers: [
        handlerOf(orderPaid, { name: 'export', ...declared, retry: { first: '1s', max: '2h' } }),
        handlerOf(orderPaid, { name: 'video', ...declared, retry: ['5s'] }),
      ],
    });
    fixture.onCleanup(() => app.close());

    expect(await settingsOf(app.get(DeliveryOperations))).toMatchObject({
      export: {
        concurrency: 3,
        perSecond: 0.5,
        sendTimeout: 120_000,
        maxAttempts: 4,
        retry: { first: 60_000, max: 7_200_000 },
        maxAge: 604_800_000,
        lateAfter: 7_200_000,
      },
      video: { ...declared, retry: [5_000] },
    });
  });

  it("applies '*' only to handlers without an entry, and never to email handlers", async () => {
    const { withEmail } = await fixture.mail();
    const names = ['own', 'empty', 'unset', 'constructor'];
    const { operations } = await fixture.start(
      'shop',
      [...names.map((name) => handlerOf(orderPaid, { name })), emailHandlerOf('receipt')],
      {
        ...withEmail(),
        handlers: { byName: { '*': { perSecond: 7 }, own: { maxAttempts: 2 }, empty: {}, unset: undefined } },
      },
    );
    const rates = Object.entries(await settingsOf(operations)).map(([name, { perSecond }]) => [name, perSecond]);
    expect(Object.fromEntries(rates)).toEqual({ unset: 7, constructor: 7 });
  });

  it('makes the workers follow the entry instead of the decorator', async () => {
    const slow = gate();
    let [running, most] = [0, 0];
    const { recorder } = await start(
      [
        handlerOf(orderPaid, { name: 'export', concurrency: 100 }, async () => {
          most = Math.max(most, (running += 1));
          await slow.passed;
          running -= 1;
        }),
        handlerOf(
          orderPaid,
          { name: 'crm', sendTimeout: '1h', retry: ['1h'] },
          (_, { signal }) =>
            new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
        ),
      ],
      { export: { concurrency: 2 }, crm: { sendTimeout: 50, retry: { first: 1 }, maxAttempts: 2 } },
    );
    await recorder.emit(orders(5));
    await fixture.reach(5, 'failed');
    slow.open();
    await fixture.reach(5);
    expect(most).toBe(2);
    expect(await fixture.rows(`status = 'failed' AND attempts = 2`)).toHaveLength(5);
  });

  it("stops the start for an email handler's name, and in an application without handlers", async () => {
    const { withEmail } = await fixture.mail();
    const options = { ...withEmail(), handlers: { byName: { receipt: { concurrency: 0 } } } };
    await expect(fixture.start('shop', [emailHandlerOf('receipt')], options)).rejects.toThrow(
      `names "receipt", which is an @EmailHandler. All of those share their settings. Set them in channels['email.handlers']`,
    );
    await expect(start([], { video: {} })).rejects.toThrow(DeliveriesOptionsError);
  });

  it('starts if a test has replaced the class of a named handler with a mock', async () => {
    @Injectable()
    class Videos {
      @DeliveryHandler(orderPaid, { name: 'video' })
      render() {}
    }
    const app = await startApp({
      imports: [
        hostDatabase(fixture.database.url),
        DeliveriesModule.forRoot({ ...testPace, handlers: { byName: { video: { concurrency: 2 } } } }),
      ],
      providers: [Videos],
      overrides: [[Videos, { render: jest.fn() }]],
    });
    fixture.onCleanup(() => app.close());
    expect(await app.get(DeliveryOperations).handlers()).toEqual([]);
  });

  it("is what the error for run: ['video'] shows", async () => {
    await expect(fixture.start('shop', [handlerOf(orderPaid, { name: 'video' })], { run: ['video'] })).rejects.toThrow(
      `write handlers: { byName: { '*': { concurrency: 0 }, 'video': { concurrency: 2 } } }`,
    );
  });
});

describe('a mistake in handlers.byName', () => {
  const fixture = useApp({ database: 'shared' });

  it.each<[unknown, string]>([
    [{ vidoe: {} }, 'handlers.byName names "vidoe", which is no handler of this application (did you mean "video"?)'],
    [
      { video: { concurrency: '' } },
      'handlers.byName.video.concurrency must be a whole number from 0 to 10000; got ""',
    ],
    [{ video: { concurrency: Number(undefined) } }, 'got NaN'],
    [{ video: { concurrency: null } }, 'handlers.byName.video.concurrency must have a value; got null'],
    [{ video: { concurrency: '21' } }, 'handlers.byName.video.concurrency must be at most 20, the number of attempts'],
    [
      { video: {}, '*': { perSecond: '1,5' } },
      'handlers.byName.*.perSecond must be a number from 0.0001 to 10000; got "1,5"',
    ],
    [{ video: { retry: { first: '2h', max: '1h' } } }, 'handlers.byName.video.retry.first must be at most retry.max'],
    [{ video: { retry: [] } }, 'handlers.byName.video.retry must be a list of 1 to 100 elements; got []'],
    [
      { '*': { maxAttempts: 4 } },
      'at most 3, because there is no attempt after the last delay in the retry of Handler "video" in its @',
    ],
    [
      { video: { retry: ['1s'] } },
      'at most 2, because there is no attempt after the last delay in the retry of Handler "video" in handlers.byName',
    ],
    [{ video: { transactional: true } }, 'handlers.byName.video: there is no option "transactional"'],
    [{ video: 0 }, 'handlers.byName.video: options must be an object; got 0'],
    [['video'], 'handlers.byName must be an object'],
  ])('stops the start for %j', async (byName, message) => {
    const video = handlerOf(orderPaid, { name: 'video', retry: ['1s', '2s'], maxAttempts: 3 });
    await expect(fixture.start([video], { handlers: { byName: byName as ByName } })).rejects.toThrow(message);
  });
});

describe('setConcurrency', () => {
  const fixture = useApplications();

  it('raises the limit without a poll, and lowers it without interrupting an attempt', async () => {
    const gates = [gate(), gate()];
    const runningAtStart: number[] = [];
    let running = 0;
    const video = handlerOf(orderPaid, { name: 'video', concurrency: 1 }, async ({ orderId }, { signal }) => {
      runningAtStart.push((running += 1));
      await gates[Number(orderId) < 4 ? 0 : 1]!.passed;
      signal.throwIfAborted();
      running -= 1;
    });
    const { recorder, workers } = await fixture.start('shop', [video], {
      pollInterval: '1h',
      wakeUps: true,
      listen: false,
    });
    for (const order of orders(9)) await recorder.emit(order);
    await until('one runs', () => running === 1);

    workers.setConcurrency('video', 4);
    await until('four run', () => running === 4);
    workers.setConcurrency('video', '2' as never);
    gates[0]!.open();
    await fixture.reach(4);
    await until('two run', () => running === 2);
    gates[1]!.open();
    await fixture.reach(9);
    expect(Math.max(...runningAtStart.slice(4))).toBe(2);
    expect(await fixture.rows('attempts = 1')).toHaveLength(9);
  });

  it('limits a handler without a limit, also if it is called while Nest creates providers, and reports the change', async () => {
    const early = {
      provide: 'early',
      inject: [DeliveryWorkers],
      useFactory: (workers: DeliveryWorkers) => workers.setConcurrency('video', 3) ?? true,
    };
    const { workers, operations } = await fixture.start('shop', [
      handlerOf(orderPaid, { name: 'video' }),
      early as never,
    ]);
    expect(await settingsOf(operations)).toMatchObject({ video: { concurrency: 3 } });

    workers.setConcurrency('video', 20);
    const sql = `SELECT FROM deliveries.delivery_handlers WHERE settings->'shown'->>'concurrency' = '20'`;
    await until('it is reported', async () => (await fixture.database.query(sql)).length);
    const admin = await fixture.start('admin');
    expect(await settingsOf(admin.operations)).toMatchObject({ video: { concurrency: 20 } });
  });

  it('throws for a number out of range, and for a handler that does not run here', async () => {
    const handlers = ['video', 'export'].map((name) => handlerOf(orderPaid, { name }));
    const { workers } = await fixture.start('shop', handlers, { handlers: { byName: { export: { concurrency: 0 } } } });
    for (const number of [0, 1.5, '', undefined]) {
      expect(() => workers.setConcurrency('video', number as never)).toThrow(
        'concurrency must be a whole number from 1',
      );
    }
    expect(() => workers.setConcurrency('video', 21)).toThrow('must be at most 20');
    expect(() => workers.setConcurrency('vidoe', 1)).toThrow('did you mean "video"?');
    expect(() => workers.setConcurrency('export', 1)).toThrow('handlers.byName gives it concurrency: 0');
    for (const options of [{ run: [] }, { workers: 0 }]) {
      const api = await fixture.start('api', handlers, options);
      expect(() => api.workers.setConcurrency('video', 1)).toThrow('handler must run in this process; got "video"');
    }
  });
});
