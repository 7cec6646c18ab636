import { ScheduleModule } from '@nestjs/schedule';
import {
  DeliveriesHealthIndicator,
  DeliveriesModule,
  type DeliveriesOptions,
  DeliveryOperations,
} from 'nest-deliveries';
import { runTs } from '../../../support/ts-child';
import { compileApp, hostDatabase, testPace } from '../../../support/deliveries-app';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import { spyOnLog } from './spy-on-log';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { startGatekeeper } from './gatekeeper';

const fixture = useApp({ database: 'shared' });
afterEach(() => jest.restoreAllMocks());

/** Longer than the default limits: 5 s for a connection, and 6 s for the answer to a command. */
const wakeUpMs = 6_500;

async function sleepingDatabase(): Promise<string> {
  const gatekeeper = fixture.keep(await startGatekeeper(fixture.database.url));
  gatekeeper.sleep(wakeUpMs);
  return gatekeeper.url;
}

async function start(options: DeliveriesOptions, connectTimeoutMS?: number) {
  const module = await compileApp({
    imports: [
      ...(connectTimeoutMS ? [hostDatabase(fixture.database.url, { connectTimeoutMS })] : []),
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ ...testPace, migrate: true, ...options }),
    ],
    providers: [scriptedChannel({ name: 'mail', maxAge: '1d' }).type],
  });
  return fixture.keep(module).init();
}

// The cases of a test run side by side, because they mostly wait.
it('starts on a database that wakes slowly, if the settings allow for that', async () => {
  const starts = {
    option: async () =>
      start({ connection: { connectionString: await sleepingDatabase(), connectionTimeoutMillis: 90_000 } }),
    url: async () => start({ connection: `${await sleepingDatabase()}?connect_timeout=90` }),
    typeOrm: async () => start({ connection: await sleepingDatabase() }, 90_000),
    withoutSetting: async () => start({ connection: await sleepingDatabase() }),
  };
  const outcomes = Object.entries(starts).map(([name, run]) =>
    run().then(
      async (module) => [name, await module.get(DeliveryOperations).pauses()],
      (error: Error) => [name, error.message],
    ),
  );
  expect(Object.fromEntries(await Promise.all(outcomes))).toEqual({
    option: [],
    url: [],
    typeOrm: [],
    withoutSetting: expect.stringMatching(/^PostgreSQL did not respond within 5 s\./),
  });
});

it('lets commands and the listener wait as long', async () => {
  const log = spyOnLog();
  const bin = async (args: string[], env: object) => {
    const { code, stderr } = await runTs('libs/commands/src/bin.ts', { args, env: { ...env } });
    return { code, stderr };
  };
  const listen = async (): Promise<void> => {
    const connection = { connectionString: fixture.database.url, connectionTimeoutMillis: 90_000 };
    const module = await start({ connection, listen: { connection: await sleepingDatabase() } });
    const health = module.get(DeliveriesHealthIndicator);
    await until('it listens', async () => (await health.readiness()).deliveries['listen'] === 'listening');
  };
  const [migrate, stats] = await Promise.all([
    bin(['migrate'], { DATABASE_URL: `${await sleepingDatabase()}?connect_timeout=90` }),
    bin(['stats'], { DATABASE_URL: await sleepingDatabase(), PGCONNECT_TIMEOUT: '90' }),
    listen(),
  ]);
  expect([migrate, stats]).toEqual([0, 0].map((code) => ({ code, stderr: '' })));
  expect(log.filter((line) => line.startsWith('LISTEN lost'))).toEqual([]);
});
