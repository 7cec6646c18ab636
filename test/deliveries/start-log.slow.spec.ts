import { type INestApplication, Injectable, Logger, type OnModuleInit, type Type } from '@nestjs/common';
import { RouterModule } from '@nestjs/core';
import { DeliveriesModule, DeliveryChannel, succeeded } from 'nest-deliveries';
import { QueueSeam } from '../../libs/queue/src';
import { runCommand } from '../support/operators/commands';
import { queueImports } from '../support/channels/email-queue';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { compileDeliveriesApp, startApp, type TestOptions } from '../support/deliveries-app';
import { useApp } from '../support/fixture';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const admin = { guards: [{ canActivate: () => true }], isOperator: () => true };

let log: jest.SpyInstance;
beforeEach(() => void (log = jest.spyOn(Logger.prototype, 'log')));
afterEach(() => log.mockRestore());

const startLines = (): string[] =>
  log.mock.calls.map(([line]) => String(line)).filter((line) => line.startsWith('Started'));

const onlyRecords = '. This process has no workers, so it only records.';

const handlerNamed = (name: string): Type => handlerOf(orderPaid, { name });

function channelNamed(name: string): Type {
  @DeliveryChannel({ name, maxAge: '1h' })
  class Channel {
    deliveries = () => [];
    send = async () => succeeded();
  }
  return Channel;
}

/** Starts a server, and returns its origin. */
async function serve(options: TestOptions, setUp?: (app: INestApplication) => unknown): Promise<string> {
  const module = await compileDeliveriesApp(database.url, [handlerNamed('crm')], { workers: 0, ...options });
  const app = fixture.keep(module.createNestApplication({ forceCloseConnections: true }));
  setUp?.(app);
  await app.listen(0, '127.0.0.1');
  return app.getUrl();
}

it('names the handlers and the channels, also those that a start-up hook has opened', async () => {
  @Injectable()
  class Opener implements OnModuleInit {
    constructor(private readonly channels: QueueSeam) {}
    onModuleInit(): void {
      this.channels.open({ name: 'billing', maxAge: '1h' }, { send: async () => succeeded() });
    }
  }
  await fixture.start([handlerNamed('ledger'), handlerNamed('crm'), channelNamed('warehouse'), Opener], {
    imports: queueImports(),
  });

  expect(startLines()).toEqual([
    'Started with 3 handlers (crm, email-queue, ledger) and 2 channels (billing, warehouse)',
  ]);
});

it.each([
  [10, 11, 'Started with 10 handlers (a, b, c, d, e, f, g, h, i, j) and 11 channels'],
  [11, 10, 'Started with 11 handlers and 10 channels (A, B, C, D, E, F, G, H, I, J)'],
  [0, 1, 'Started with 1 channel (A)'],
  [0, 0, 'Started with no handlers or channels'],
])('names up to ten and counts more: %i handlers and %i channels', async (handlerCount, channelCount, line) => {
  const handlers = 'abcdefghijk'.split('', handlerCount).map(handlerNamed);
  const channels = 'ABCDEFGHIJK'.split('', channelCount).map(channelNamed);
  await fixture.start([...handlers, ...channels], { workers: 0 });

  expect(startLines()).toEqual([handlerCount + channelCount > 0 ? line + onlyRecords : line]);
});

it('says that a process with run: [] only records', async () => {
  await fixture.start([handlerNamed('crm')], { run: [] });

  expect(startLines()).toEqual([`Started with 1 handler (crm)${onlyRecords}`]);
});

it.each<[TestOptions, string]>([
  [{ run: ['handlers'] }, '2 handlers (crm, ledger)'],
  [{ run: ['email.handlers', 'warehouse'] }, '1 handler (email-queue) and 1 channel (warehouse)'],
  [{ handlers: { byName: { crm: { concurrency: 0 } } } }, '2 handlers (email-queue, ledger) and 1 channel (warehouse)'],
])('names only what a process with %j runs', async (options, names) => {
  const providers = [handlerNamed('ledger'), handlerNamed('crm'), channelNamed('warehouse')];
  await fixture.start(providers, { imports: queueImports(), ...options });

  expect(startLines()).toEqual([`Started with ${names}`]);
});

const mounted = { imports: [RouterModule.register([{ path: 'internal', module: DeliveriesModule }])] };

it.each<[string, TestOptions, Parameters<INestApplication['setGlobalPrefix']> | undefined]>([
  ['/admin/deliveries', {}, undefined],
  ['/api/ops/queue', { admin: { ...admin, path: 'ops/queue' } }, ['api']],
  ['/admin/deliveries', {}, ['api', { exclude: ['admin/deliveries/{*path}'] }]],
  ['/api/internal/admin/deliveries', mounted, ['api']],
])('names the path %s, at which the dashboard opens', async (path, options, prefix) => {
  const origin = await serve({ admin, ...options }, (app) => prefix && app.setGlobalPrefix(...prefix));

  expect(startLines()).toEqual([`Started with 1 handler (crm) and the dashboard at ${path}${onlyRecords}`]);
  const page = await fetch(origin + path, { headers: { accept: 'text/html' } });
  expect([page.status, new URL(page.url).pathname]).toEqual([200, `${path}/now`]);
});

it('names no dashboard if there is only the API, or no HTTP server', async () => {
  await serve({ admin: { ...admin, dashboard: false } });
  await fixture.start([handlerNamed('crm')], { admin, workers: 0 });

  expect(startLines()).toEqual(Array(2).fill(`Started with 1 handler (crm)${onlyRecords}`));
});

it('has a line for each module, with its name', async () => {
  const options = { connection: database.url, workers: 0 };
  const imports = [DeliveriesModule.forRoot(options), DeliveriesModule.forRoot({ ...options, name: 'billing' })];
  fixture.keep(await startApp({ imports, providers: [channelNamed('warehouse')] }));

  expect(startLines().toSorted()).toEqual([
    'Started "billing" with no handlers or channels',
    `Started with 1 channel (warehouse)${onlyRecords}`,
  ]);
});

it('is not logged by a command', async () => {
  const { stdout } = await runCommand(['list', '--count'], database.url);

  expect([stdout, startLines()]).toEqual(['0\n', []]);
});
