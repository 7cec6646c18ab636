import { Global, Inject, Injectable, Logger, Module, type ModuleMetadata, type Provider } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import {
  DeliveriesModule,
  type DeliveriesOptions,
  DeliveryChannel,
  type DeliveryEvent,
  deliveryEvent,
  DeliveryHandler,
  DeliveryOperations,
  DeliveryRecorder,
  succeeded,
} from 'nest-deliveries';
import { QueueSeam } from '../../../libs/queue/src';
import { hostDatabase, startApp, testPace } from '../../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { longOnly } from '../../support/long-run';

const noted = deliveryEvent<string>('noted');
const note = (recorder: DeliveryRecorder, text: string): Promise<unknown> =>
  recorder.transaction((tx) => recorder.record(tx, noted(text)));

let database: TestDatabase;
let app: Awaited<ReturnType<typeof startApp>> | undefined;
let refusal: unknown;
let handled: string[];
let warnings: string[];

beforeEach(() => {
  [app, refusal, handled, warnings] = [undefined, undefined, [], []];
  jest.spyOn(Logger.prototype, 'warn').mockImplementation((text) => void warnings.push(String(text)));
});

afterEach(async () => {
  await app?.close();
  await database.drop();
});

/** Starts an application, records the event `later`, and waits until everything was attempted. */
async function run(
  { imports = [], providers }: ModuleMetadata,
  options: DeliveriesOptions = {},
  client = 'TypeORM',
): Promise<void> {
  database = await createTestDatabase({ empty: options.migrate });
  const [host, connection] = client === 'pg' ? [[], database.url] : [[hostDatabase(database.url)], undefined];
  const deliveries = DeliveriesModule.forRoot({ ...testPace, connection, ...options });
  app = await startApp({ imports: [...host, ...imports, deliveries], providers });
  await note(app.get(DeliveryRecorder), 'later');
  const open = `SELECT FROM deliveries.deliveries WHERE status = 'pending' AND last_error IS NULL`;
  await until('everything was attempted', async () => (await database.query(open)).length === 0);
  handled.sort();
}

/** Nest creates whatever injects `list` only after `work`. */
const factory = (token: any, work: (injected: any) => unknown): Provider => ({
  provide: 'list',
  inject: [token],
  useFactory: async (injected: unknown) => {
    await Promise.resolve(work(injected)).catch((error: unknown) => (refusal = error));
    return handled;
  },
});
const recordsEarly = factory(DeliveryRecorder, (recorder) => note(recorder, 'early'));

@Injectable()
class Notes {
  constructor(@Inject('list') private readonly list: string[]) {}

  @DeliveryHandler(noted, { name: 'notes' })
  add(text: string): void {
    this.list.push(text);
  }
}

@DeliveryChannel({ name: 'board', maxAge: '1d' })
class Board {
  constructor(@Inject('list') private readonly list: string[]) {}
  deliveries = ({ payload }: DeliveryEvent) => [{ destination: 'board', payload }];
  send = async ({ payload }: { payload: unknown }) => (this.list.push(payload as string), succeeded());
}

const made = (provide: any, Class: new (list: string[]) => object): Provider => ({
  provide,
  inject: ['list'],
  useFactory: (list: string[]) => new Class(list),
});

describe('an event that a factory records', () => {
  it('reaches a handler that Nest creates later, with its dependencies', async () => {
    await run({ providers: [recordsEarly, Notes] });
    expect({ handled, refusal, warnings }).toEqual({ handled: ['early', 'later'], warnings: [] });
  });

  it('is handled or refused if the factory emits it before anything else exists', async () => {
    await run({ providers: [factory(DeliveryRecorder, (recorder) => recorder.emit(noted('early'))), Notes] });
    expect([
      { handled: ['early', 'later'] },
      { handled: ['later'], refusal: expect.objectContaining({ code: 'DELIVERIES_CHANNEL_DEFINITION' }) },
    ]).toContainEqual({ handled, refusal });
  });

  it('reaches a channel that exists already', async () => {
    await run({ providers: [recordsEarly, { provide: Board, useFactory: () => new Board(handled) }] });
    expect({ handled, refusal, warnings }).toEqual({ handled: ['early', 'later'], warnings: [] });
  });

  it.each([
    ['a channel', Board, 'Board'],
    ['a channel of a factory', made(Board, Board), 'Board'],
    ['a handler of a factory', made(Notes, Notes), 'Notes'],
  ])('is refused while %s is missing', async (_, provider, name) => {
    await run({ providers: [recordsEarly, provider] });
    expect(handled).toEqual(['later']);
    expect(String(refusal)).toMatch(new RegExp(`"noted".* ${name}.*onApplicationBootstrap`));
    expect(await database.query('SELECT FROM deliveries.events')).toHaveLength(1);
  });

  it.each([
    ['notes', Notes],
    ['board', Board],
  ])('stops the start if a factory turns out to provide "%s"', async (name, Class) => {
    await expect(run({ providers: [recordsEarly, made('unforeseeable', Class)] })).rejects.toThrow(
      new RegExp(`"noted".*"${name}".*onApplicationBootstrap`),
    );
  });

  const seeded = deliveryEvent('seeded');

  it('stops the start if it is not the first one', async () => {
    const recordsTwo = factory(DeliveryRecorder, (recorder: DeliveryRecorder) =>
      recorder.transaction((tx) => recorder.record(tx, [seeded(), noted('early')])),
    );
    await expect(run({ providers: [recordsTwo, made('unforeseeable', Notes)] })).rejects.toThrow(/"noted".*"notes"/);
  });

  it('is accepted if the later handler listens to other events', async () => {
    const recordsOther = factory(DeliveryRecorder, (recorder: DeliveryRecorder) =>
      recorder.transaction((tx) => recorder.record(tx, seeded())),
    );
    await run({ providers: [recordsOther, made('unforeseeable', Notes)] });
    expect({ handled, refusal }).toEqual({ handled: ['later'] });
  });
});

it.each([
  ['reads the queue', factory(DeliveryOperations, (operations: DeliveryOperations) => operations.channelStates())],
  [
    'opens a channel',
    factory(QueueSeam, (channels: QueueSeam) =>
      channels.open({ name: 'opened', maxAge: '1d' }, { send: async () => succeeded() }),
    ),
  ],
])('finds all channels and handlers after a factory that %s', async (_, early) => {
  await run({ providers: [early, Board, made('notes', Notes)] });
  expect({ handled, refusal, warnings }).toEqual({ handled: ['later', 'later'], warnings: [] });
});

describe.each([
  ['TypeORM', 'record'],
  ['TypeORM', 'emit'],
  ...longOnly<[string, string]>(['pg', 'record']),
  ['pg', 'emit'],
])('with %s, %s in onModuleInit of an earlier global module', (client, how) => {
  @Global()
  @Module({})
  class Seeds {
    constructor(private readonly moduleRef: ModuleRef) {}
    async onModuleInit(): Promise<void> {
      // From NestJS 12.8 on, a module that injected the recorder would start after ours.
      const recorder = this.moduleRef.get(DeliveryRecorder, { strict: false });
      const recorded = how === 'emit' ? recorder.emit(noted('early')) : note(recorder, 'early');
      await recorded.catch((error: unknown) => (refusal = error));
    }
  }
  const seeded = { imports: [Seeds], providers: [{ provide: 'list', useFactory: () => handled }, Notes] };

  it('is handled if the tables exist', async () => {
    await run(seeded, {}, client);
    expect({ handled, refusal }).toEqual({ handled: ['early', 'later'] });
  });

  it('is refused with advice on a new database', async () => {
    await run(seeded, { migrate: true }, client);
    expect(handled).toEqual(['later']);
    expect(refusal).toMatchObject({
      code: 'DELIVERIES_SCHEMA_BEHIND',
      message: expect.stringContaining('onApplicationBootstrap'),
    });
  });
});
