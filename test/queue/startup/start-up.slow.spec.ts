import { Inject, Injectable, Scope, type DynamicModule, type Provider, type Type } from '@nestjs/common';
import { REQUEST } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { getDataSourceToken } from '@nestjs/typeorm';
import {
  ChannelDefinitionError,
  DeliveriesModule,
  DeliveriesOptionsError,
  DeliveryChannel,
  DeliveryRecorder,
  SchemaBehindError,
  succeeded,
  type ChannelHandler,
  type DeliveriesOptions,
  type DeliveryChannelOptions,
  type DeliveryDraft,
  type Outcome,
} from 'nest-deliveries';
import { currentVersion, deliveriesMigrations } from 'nest-deliveries/migrations';
import { DataSource } from 'typeorm';
import { migrationSteps } from '../../../migrations/deliveries/steps';
import { hostDatabase, startApp, startDeliveriesApp, testPace, type DeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { Letters, letter } from '../../support/channels/letters';
import { until } from '../../support/until';
import { longOnly } from '../../support/long-run';

class Channel implements ChannelHandler {
  readonly constructed: boolean = true;
  deliveries(): DeliveryDraft[] {
    return [];
  }
  send(): Promise<Outcome> {
    return Promise.resolve(succeeded());
  }
}

/** A channel class with this name and decorator options. */
function channel(name: string, options: object | undefined, base: Type<object> = Channel): Type {
  const made = { [name]: class extends base {} }[name]!;
  DeliveryChannel(options as DeliveryChannelOptions)(made);
  return made;
}
const email = (base?: Type<object>): Type => channel('EmailChannel', { name: 'email', maxAge: '1d' }, base);

/** A DataSource that never connects, for starts that fail before they query PostgreSQL. */
const unused = { provide: DataSource, useValue: new DataSource({ type: 'postgres' }) };
class HostModule {
  readonly isTheHosts = true;
}
const host = (...providers: Exclude<Provider, Type>[]): DynamicModule => ({
  module: HostModule,
  global: true,
  providers,
  exports: providers.map(({ provide }) => provide),
});

/** The error of a start that fails before it queries the database. */
async function failure(
  channels: Provider[],
  deliveries: DynamicModule | object = {},
  imports: (DynamicModule | Type)[] = [ScheduleModule.forRoot(), host(unused)],
): Promise<{ error: Error; code: unknown; message: string }> {
  const module = 'module' in deliveries ? deliveries : DeliveriesModule.forRoot(deliveries);
  const error = await startApp({ imports: [...imports, module], providers: channels }).then(
    () => new Error('it started'),
    (thrown: Error) => thrown,
  );
  return { error, code: (error as { code?: unknown }).code, message: error.message };
}

describe('channel classes', () => {
  const refused = async (...channels: Provider[]): Promise<string> => {
    const { error, code, message } = await failure(channels);
    expect([error, code]).toEqual([expect.any(ChannelDefinitionError), 'DELIVERIES_CHANNEL_DEFINITION']);
    return message;
  };

  it('must have unique names', async () => {
    expect(await refused(email(), channel('OtherChannel', { name: 'email', maxAge: '1h' }))).toBe(
      'OtherChannel and EmailChannel are both channels named "email". Rename one, because each would send the deliveries of the other.',
    );
  });

  it.each(['', 'a b', 'a\0', 'é', 'x'.repeat(161), undefined, 5])('must have valid names: %j', async (name) => {
    expect(await refused(channel('EmailChannel', { name, maxAge: '1d' }))).toBe(
      `Channel class EmailChannel: name must be 1 to 160 of A-Z a-z 0-9 . _ : - and is stored with each delivery; got ${JSON.stringify(name)}. Rename it.`,
    );
  });

  it('must have options', async () => {
    expect(await refused(channel('EmailChannel', undefined))).toMatch(
      /^Channel class EmailChannel: name must be .* got undefined\./,
    );
  });

  class Deliveries {
    deliveries = (): DeliveryDraft[] => [];
  }
  class Sends {
    send = (): Promise<Outcome> => Promise.resolve(succeeded());
  }
  it.each([
    ['deliveries', Sends],
    ['send', Deliveries],
  ])('must have the method %s', async (method, base) => {
    expect(await refused(email(base))).toBe(
      `Channel class EmailChannel (channel "email") lacks the method ${method}(). Implement the interface ChannelHandler.`,
    );
  });

  @Injectable()
  class OfRequest extends Channel {
    constructor(@Inject(REQUEST) readonly request: unknown) {
      super();
    }
  }
  const scoped = (scope: Scope, order: 'above' | 'below'): Type => {
    const made = class EmailChannel extends Channel {};
    const decorators = [Injectable({ scope }), DeliveryChannel({ name: 'email', maxAge: '1d' })];
    for (const decorate of order === 'below' ? decorators : decorators.toReversed()) decorate(made);
    return made;
  };
  const asksForRequest = class EmailChannel extends OfRequest {};
  DeliveryChannel({ name: 'email', maxAge: '1d' })(asksForRequest);

  it.each([
    ['with an @Injectable above', scoped(Scope.REQUEST, 'above'), 'request-scoped (or depends on something that is)'],
    ['with an @Injectable below', scoped(Scope.REQUEST, 'below'), 'request-scoped (or depends on something that is)'],
    ['with a request-scoped dependency', asksForRequest, 'request-scoped (or depends on something that is)'],
    ['transient', scoped(Scope.TRANSIENT, 'above'), 'transient'],
  ])('must be singletons, not %s', async (_, of, is) => {
    expect(await refused(of)).toBe(
      `EmailChannel is ${is}, but a channel lives as long as the application. Make it and its dependencies singletons, and put data of a request into the draft.`,
    );
  });
});

describe('options', () => {
  const refused = async (channels: Provider[], options: DynamicModule | object): Promise<string> => {
    const { error, code, message } = await failure(channels, options);
    expect([error, code]).toEqual([expect.any(DeliveriesOptionsError), 'DELIVERIES_OPTIONS']);
    return message;
  };
  const settled = (settings: object): Type => channel('EmailChannel', { name: 'email', maxAge: '1d', ...settings });

  it('must include maxAge for each channel', async () => {
    expect(await refused([settled({ maxAge: undefined })], {})).toBe(
      "Channel class EmailChannel: maxAge must be the time after which a delivery is no longer worth sending; got undefined. Write, for example, maxAge: '1d'.",
    );
    expect(await refused([settled({ maxAge: '1 month' })], {})).toContain('maxAge must be a duration');
  });

  it.each([
    [
      'a class',
      [settled({ timeout: 5 })],
      {},
      'Channel class EmailChannel: there is no option "timeout"; the nearest is "sendTimeout". Known are: maxAge,',
    ],
    [
      'the module',
      [],
      { polInterval: 5 },
      'DeliveriesModule: there is no option "polInterval"; the nearest is "pollInterval". Known are: schema,',
    ],
    [
      'channels',
      [email()],
      { channels: { email: { sendTimeOut: 5 } } },
      'DeliveriesModule: channels["email"]: there is no option "sendTimeOut"; the nearest is "sendTimeout". Known are: maxAge,',
    ],
    [
      'retry',
      [],
      { retry: { maximum: 5 } },
      'DeliveriesModule: retry: there is no option "maximum"; the nearest is "max". Known are: first, max.',
    ],
  ])('unknown ones of %s are rejected with the nearest known name', async (_, channels, options, message) => {
    expect(await refused(channels, options)).toContain(message);
  });

  it.each([
    [
      'a class',
      [settled({ concurrency: 0 })],
      {},
      'Channel class EmailChannel: concurrency must be a whole number from 1 to 10000; got 0. Choose one in that range.',
    ],
    [
      'channels',
      [email()],
      { channels: { email: { workers: 1.5 } } },
      'DeliveriesModule: channels["email"]: workers must be a whole number from 0 to 100; got 1.5. Choose one in that range.',
    ],
    [
      'the module',
      [],
      { sendTimeout: 'ten s' },
      `DeliveriesModule: sendTimeout must be a duration from 1 ms to 86400000 ms; got "ten s". Write milliseconds or a string such as '10s', '5m', '1h' or '7d'.`,
    ],
  ])('those of %s are rejected if out of range', async (_, channels, options, message) => {
    expect(await refused(channels, options)).toBe(message);
  });

  it.each([
    ['a class', [settled({ sendTimeout: '56s' })], {}, 61_000, 60_000],
    ['the module', [email()], { lease: '14s' }, 15_000, 14_000],
    ['channels', [email()], { channels: { email: { sendTimeout: '1s', lease: '5999ms' } } }, 6_000, 5_999],
  ])(
    'the lease must be longer than the send timeout and the write of the outcome: %s',
    async (_, channels, options, atLeast, got) => {
      expect(await refused(channels, options)).toBe(
        `Channel class EmailChannel: lease must be at least sendTimeout and 5 seconds (${atLeast} ms), so that an outcome is written while the claim still holds; got ${got}. Raise lease or lower sendTimeout.`,
      );
    },
  );

  it.each([
    ['run', { run: ['email', 'emial'] }],
    ['channels', { channels: { emial: { workers: 1 } } }],
  ])('can’t name an unknown channel: %s', async (option, options) => {
    expect(await refused([email()], options)).toBe(
      `DeliveriesModule: ${option} names channel "emial", which no class of this application declares. Known channels: email. Correct the name.`,
    );
  });

  it('are also checked if they come from a factory', async () => {
    const wrong = { useFactory: () => ({ workers: -1 }) };
    expect(await refused([], DeliveriesModule.forRootAsync(wrong))).toMatch(/^DeliveriesModule: workers must be/);
    const late = { useFactory: () => ({ dataSource: 'ledger' }) as DeliveriesOptions };
    expect(await refused([], DeliveriesModule.forRootAsync(late))).toBe(
      'DeliveriesModule: dataSource must be known before the factory of forRootAsync runs; got "ledger". Put it next to useFactory.',
    );
  });
});

describe('the module requires', () => {
  const schedule = ScheduleModule.forRoot();
  const messageOf = async (deliveries: object, imports: DynamicModule[]): Promise<string> => {
    const { error, message } = await failure([email()], deliveries, imports);
    expect(error).toBeInstanceOf(DeliveriesOptionsError);
    return message;
  };

  it('is a DataSource or a connection', async () => {
    const message = await messageOf({}, [schedule]);
    expect(message).toMatch(/neither a connection nor a DataSource/);
    expect(message).toContain('connection: process.env.DATABASE_URL');
    expect(message).toContain('TypeOrmModule.forRoot(…)');
  });

  it.each([
    ['the class DataSource', { dataSource: DataSource }],
    ['"ledgerDataSource"', { dataSource: getDataSourceToken('ledger') }],
    ['"Symbol(ledger)"', { dataSource: Symbol('ledger') }],
  ])('a DataSource: %s', async (sought, options) => {
    expect(await messageOf(options, [schedule])).toBe(
      `DeliveriesModule: dataSource must be the injection token of a TypeORM DataSource; nothing is provided under ${sought}. Import TypeOrmModule.forRoot(…) in the root module, or pass dataSource: getDataSourceToken('name') for a named one.`,
    );
  });

  it.each([
    [{ options: { type: 'mysql' } }, 'one of type "mysql"'],
    ['an address', 'something else'],
  ])('a DataSource for PostgreSQL, even without channels: %j', async (useValue, got) => {
    expect(await messageOf({ dataSource: 'ledger' }, [schedule, host({ provide: 'ledger', useValue })])).toBe(
      `DeliveriesModule: dataSource must be a TypeORM DataSource of type "postgres", because deliveries are recorded in the application's PostgreSQL transactions; got ${got}. Pass its injection token, such as getDataSourceToken('name').`,
    );
  });
});

describe('the schema', () => {
  const { database } = useApp({ database: 'shared', empty: true });
  const opened: { close(): Promise<unknown> }[] = [];

  beforeAll(async () => {
    // Tables of the application with the same names.
    await database.query('CREATE TABLE public.deliveries (id int); CREATE TABLE public.events (id int)');
  });
  afterEach(async () => {
    await Promise.all(opened.splice(0).map((each) => each.close()));
  });

  const start = async (schema: string, options: DeliveriesOptions = {}): Promise<DeliveriesApp> => {
    const app = await startDeliveriesApp(database.url, [Letters], { schema, ...options });
    opened.push(app);
    return app;
  };
  async function hostDataSource(schema: string, table = `host_of_${schema}`): Promise<DataSource> {
    const migrations = deliveriesMigrations({ schema });
    const made = new DataSource({ type: 'postgres', url: database.url, migrations, migrationsTableName: table });
    await made.initialize();
    opened.push({ close: () => made.destroy() });
    return made;
  }
  const applied = (schema: string): Promise<object[]> =>
    database.query(`SELECT version, name, applied_at::text FROM ${schema}.schema_migrations ORDER BY version`);
  const everyStepOnce = migrationSteps.map(({ version, name }) => ({ version, name }));
  /** Records a letter and returns what arrived. */
  async function delivered({ recorder, module }: Pick<DeliveriesApp, 'recorder' | 'module'>): Promise<string[]> {
    await recorder.transaction((tx) => recorder.record(tx, { type: 'letters_written', payload: ['hello'] }));
    const letters = module.get(Letters);
    await until('the letter arrives', () => letters.arrived.length > 0);
    return letters.texts();
  }

  it.each(['all', 'none', ...longOnly('each')] as const)(
    'can be created by the application’s migrations in transaction mode %s',
    async (transaction) => {
      const schema = `by_host_${transaction}`;
      const made = await (await hostDataSource(schema)).runMigrations({ transaction });
      expect(made.map(({ name }) => name)).toEqual(migrationSteps.map(({ name }) => name));
      const before = await applied(schema);
      expect(before).toMatchObject(everyStepOnce);
      expect(await delivered(await start(schema))).toEqual(['hello']);
      expect(await applied(schema)).toEqual(before);
    },
  );

  it('can be created by the module first and by the application’s migrations later', async () => {
    await start('by_module');
    const before = await applied('by_module');
    expect(before).toMatchObject(everyStepOnce);
    const dataSource = await hostDataSource('by_module');
    expect(await dataSource.runMigrations()).toHaveLength(currentVersion);
    expect(await applied('by_module')).toEqual(before);
    expect(await dataSource.runMigrations()).toEqual([]);
  });

  it('can be migrated by two applications at once, regardless of the default isolation level', async () => {
    await database.query(`ALTER DATABASE ${database.name} SET default_transaction_isolation = 'repeatable read'`);
    try {
      const hosts = [await hostDataSource('twice', 'host_one'), await hostDataSource('twice', 'host_two')];
      await Promise.all(hosts.map((each) => each.runMigrations({ transaction: 'none' })));
      expect(await applied('twice')).toMatchObject(everyStepOnce);
    } finally {
      await database.query(`ALTER DATABASE ${database.name} RESET default_transaction_isolation`);
    }
  });

  it('is separate from the application’s own tables named deliveries and events', async () => {
    expect(await delivered(await start('deliveries'))).toEqual(['hello']);
    expect(await database.query('SELECT FROM public.deliveries')).toEqual([]);
    expect(await database.query('SELECT FROM public.events')).toEqual([]);
  });

  it.each([
    ['missing', '', 'has no tables of nest-deliveries'],
    ['behind', 'CREATE SCHEMA behind; CREATE TABLE behind.schema_migrations (version int)', 'is at version 0'],
  ])('must not be %s at startup, and the error names two solutions', async (schema, prepare, found) => {
    await database.query(prepare);
    const started = start(schema, { migrate: false });
    await expect(started).rejects.toThrow(SchemaBehindError);
    await expect(started).rejects.toThrow(
      new RegExp(
        `^Schema "${schema}" ${found}.*\\. Set the option migrate: true .*, or run "npx nest-deliveries migrate"\\.$`,
      ),
    );
  });

  it('can be newer than the module, as in a rolling deployment', async () => {
    await (await start('newer')).close();
    await database.query(`INSERT INTO newer.schema_migrations VALUES (${currentVersion + 1}, 'Later')`);
    expect(await delivered(await start('newer'))).toEqual(['hello']);
  });

  it('accepts options from a factory, a DataSource by token, and a channel from any kind of provider', async () => {
    const settings = { provide: 'settings', useValue: { ...testPace, schema: 'by_factory' } };
    const built = await startApp({
      imports: [
        hostDatabase(database.url, { name: 'ledger' }),
        ScheduleModule.forRoot(),
        DeliveriesModule.forRootAsync({
          imports: [host(settings)],
          inject: ['settings'],
          dataSource: getDataSourceToken('ledger'),
          useFactory: (given: DeliveriesOptions) => Promise.resolve(given),
        }),
      ],
      providers: [{ provide: Letters, useFactory: () => Promise.resolve(new Letters()) }],
    });
    opened.push(built);
    expect(await delivered({ recorder: built.get(DeliveryRecorder), module: built })).toEqual(['hello']);
    expect(await database.query('SELECT FROM by_factory.deliveries')).toHaveLength(1);
  });

  it('allows tests to override a channel’s handler', async () => {
    const texts: unknown[] = [];
    const instead: ChannelHandler = {
      deliveries: () => [letter('from the test')],
      send: ({ payload }) => (texts.push(payload), Promise.resolve(succeeded())),
    };
    const built = await startApp({
      imports: [
        hostDatabase(database.url),
        ScheduleModule.forRoot(),
        DeliveriesModule.forRoot({ ...testPace, schema: 'overridden' }),
      ],
      providers: [Letters],
      overrides: [[Letters, instead]],
    });
    opened.push(built);
    const recorder = built.get(DeliveryRecorder);
    await recorder.transaction((tx) => recorder.record(tx, { type: 'anything' }));
    await until('it arrives', () => texts.length === 1);
    expect(texts).toEqual([{ text: 'from the test' }]);
  });
});
