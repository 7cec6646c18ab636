import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { currentVersion } from 'nest-deliveries/migrations';
import { until } from '../../support/until';
import { startPgBouncer, testWithPgBouncer } from '../../support/servers/pgbouncer';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { runTs, spawnTs } from '../../support/ts-child';
import type { Started } from './support/migrating-main';

// This must not happen: replicas that start together on an empty database fail with duplicate relations, or each apply
// the migrations. test/application/demo/application.e2e.spec.ts holds six processes and the command at the worst
// moment, and kills a command halfway. This test repeats unsynchronized starts many times, also with an upgrade to
// apply.

const children: ChildProcess[] = [];

afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
});

/** Six processes that have loaded all modules, so that they act on the next message at the same time. */
const sixProcesses = (env: Record<string, string> = {}): ChildProcess[] => {
  const six = Array.from({ length: 6 }, () =>
    spawnTs(join(__dirname, 'support/migrating-main.ts'), { env, stdio: ['ignore', 'ignore', 'inherit', 'ipc'] }),
  );
  children.push(...six);
  return six;
};

async function startOn(url: string, process: ChildProcess): Promise<Started> {
  const answer = once(process, 'message') as Promise<[Started]>;
  process.send(url);
  return (await answer)[0];
}

const versions = async (database: TestDatabase): Promise<unknown[]> =>
  (await database.query('SELECT version FROM deliveries.schema_migrations ORDER BY version')).map(
    ({ version }) => version,
  );

const current = Array.from({ length: currentVersion }, (_, index) => index + 1);

it('six processes and `migrate` start on an empty database, 20 times: one migrates, and all start', async () => {
  const six = sixProcesses();
  for (let round = 1; round <= 20; round += 1) {
    const database = await createTestDatabase({ empty: true });
    const command = runTs('src/cli.ts', { args: ['migrate'], env: { DATABASE_URL: database.url } });
    const starts = await Promise.all(six.map((process) => startOn(database.url, process)));
    expect({ round, starts }).toEqual({ round, starts: six.map(() => 'up') });
    expect(await command).toMatchObject({ code: 0, stderr: '' });
    expect(await versions(database)).toEqual(current);
    await database.drop();
  }
});

it('six processes start on the previous schema with 200,000 rows, and the first is killed halfway: one migrates, and all start', async () => {
  const nextRelease = { NODE_OPTIONS: `--require ${join(__dirname, 'support/next-release.cjs')}` };
  const database = await createTestDatabase();
  await database.query(
    `INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, due_at, created_at)
     SELECT gen_random_uuid(), gen_random_uuid(), 'mail', 'test', '{}', clock_timestamp(), clock_timestamp()
       FROM generate_series(1, 200000)`,
  );
  const migrate = (): ChildProcess =>
    spawnTs('src/cli.ts', { args: ['migrate'], env: { DATABASE_URL: database.url, ...nextRelease }, stdio: 'ignore' });

  const killed = migrate();
  await until(
    'it is in the middle of the rows',
    async () =>
      (
        await database.query(
          `SELECT FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'UPDATE%release%'`,
        )
      ).length > 0,
    30_000,
  );
  killed.kill('SIGKILL');

  const six = sixProcesses(nextRelease);
  const command = migrate();
  const starts = await Promise.all(six.map((process) => startOn(database.url, process)));
  expect(starts).toEqual(six.map(() => 'up'));
  expect(command.exitCode ?? ((await once(command, 'exit')) as [number])[0]).toBe(0);
  expect(await versions(database)).toEqual([...current, currentVersion + 1]);
  expect(await database.query('SELECT release, count(*)::integer FROM deliveries.deliveries GROUP BY release')).toEqual(
    [{ release: 2, count: 200_000 }],
  );
  await database.drop();
});

testWithPgBouncer(
  'six processes start on an empty database behind PgBouncer in transaction mode: one migrates, and all start',
  async () => {
    const six = sixProcesses();
    for (let round = 1; round <= 3; round += 1) {
      const database = await createTestDatabase({ empty: true });
      const bouncer = await startPgBouncer(database.url);
      const command = runTs('src/cli.ts', { args: ['migrate'], env: { DATABASE_URL: bouncer.url } });
      const starts = await Promise.all(six.map((process) => startOn(bouncer.url, process)));
      const { code, stderr } = await command;
      // oxlint-disable-next-line jest/no-standalone-expect -- testWithPgBouncer declares a test
      expect({ round, starts, code, stderr, versions: await versions(database) }).toEqual({
        round,
        starts: six.map(() => 'up'),
        code: 0,
        stderr: '',
        versions: current,
      });
      await bouncer.close();
      await database.drop();
    }
  },
);
