import { once } from 'node:events';
import { record } from '../../support/fixture';
import { spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import { useReplays } from '../changing/replay/support';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';

const fixture = useReplays();

async function startWorker(...args: string[]) {
  const child = spawnTs('test/operations/judging/restarted.child.ts', {
    args: [fixture.database.url, ...args],
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  const exited = once(child, 'close');
  const said: string[] = [];
  child.on('message', (text: string) => said.push(text));
  const kill = (signal: NodeJS.Signals): Promise<unknown> => (child.kill(signal), exited);
  const is = (state: string) => until(`the worker is ${state}`, () => said.includes(state), 60_000);
  fixture.keep({ close: () => kill('SIGKILL') });
  await is('started');
  return { kill, is, warnings: () => said.filter((text) => text.includes(' ')) };
}

const endLease = () => fixture.database.query('UPDATE deliveries.deliveries SET lease_expires_at = now()');

beforeEach(async () => {
  await record(await fixture.start([handlerOf(orderPaid, { name: 'export' })], { run: [] }), ...orders(1));
});

it('names the missing shutdown hooks in the log, the first line and doctor', async () => {
  const first = await startWorker();
  await first.is('running');
  expect(first.warnings()).toEqual([]);
  await first.kill('SIGTERM');

  const second = await startWorker();
  const [lease] = await fixture.database.query<{ end: Date }>(
    'SELECT lease_expires_at AS end FROM deliveries.deliveries',
  );
  expect(second.warnings()).toEqual([
    expect.stringMatching(
      `That interrupted handler "export" \\(1 delivery\\).*${lease!.end.toISOString()}.*enableShutdownHooks`,
    ),
  ]);
  await endLease();
  await second.is('running');
  expect(second.warnings()[1]).toMatch(/"export" runs again.*enableShutdownHooks/);
  await second.kill('SIGTERM');

  await endLease();
  await fixture.database.query(`UPDATE deliveries.deliveries SET waiting_since = now() - interval '2 minutes'`);
  for (const command of ['situation', 'doctor']) {
    const { stdout } = await fixture.command(command);
    expect(stdout).toMatch(/Workers without shutdown hooks.*export.*app\.enableShutdownHooks\(\)/s);
    expect(stdout).not.toContain('memory');
  }
});

it('names the missing hooks although earlier processes had them, and not their shutdown as an error', async () => {
  const reported = (hooks: boolean) =>
    until('the worker has reported', () =>
      fixture.count(`delivery_processes WHERE channels <> '{}' AND has_shutdown_hooks = ${hooks}`),
    );
  const graceful = await startWorker('hooks');
  await graceful.is('running');
  await reported(true);
  await graceful.kill('SIGTERM');
  const abrupt = await startWorker();
  await abrupt.is('running');
  await reported(false);
  await abrupt.kill('SIGTERM');
  // As after four more such restarts.
  await fixture.database.query(
    `UPDATE deliveries.deliveries SET attempts = attempts + 4, crashes = 4, waiting_since = now() - interval '2 minutes'`,
  );
  await endLease();
  expect(await fixture.count(`deliveries WHERE last_error = 'shutdown'`)).toBe(1);
  for (const command of ['situation', 'doctor']) {
    expect((await fixture.command(command)).stdout).toMatch(/^(?!.*keeps failing).*app\.enableShutdownHooks\(\)/s);
  }

  // With an expired lease, the worker's first claim would race its search for interrupted deliveries.
  await fixture.database.query(`UPDATE deliveries.deliveries SET lease_expires_at = now() + interval '5 minutes'`);
  const repaired = await startWorker('hooks');
  expect(repaired.warnings()[0]).toMatch(/interrupted handler "export".*enableShutdownHooks/);
  await endLease();
  await repaired.is('running');
  await repaired.kill('SIGTERM');
  expect(repaired.warnings()).toContainEqual(expect.stringContaining('1 delivery is still being sent'));
  expect(await fixture.count(`deliveries WHERE status = 'pending' AND claim_token IS NULL`)).toBe(1);
});

it('reports neither a live neighbour as ended, nor missing hooks for a process that has them', async () => {
  const first = await startWorker('hooks');
  await first.is('running');
  const neighbour = await startWorker('hooks');
  expect(neighbour.warnings()).toEqual([]);
  await until(
    'both have reported their hooks',
    async () => (await fixture.count('delivery_processes WHERE has_shutdown_hooks')) === 2,
  );
  await first.kill('SIGKILL');

  const next = await startWorker('hooks');
  expect(next.warnings()).toEqual([
    expect.stringMatching(/^(?!.*enableShutdownHooks).*may have interrupted handler "export"/),
  ]);
  await fixture.database.query(
    `UPDATE deliveries.deliveries SET crashes = 1, waiting_since = now() - interval '2 minutes'`,
  );
  await endLease();
  expect((await fixture.command('situation')).stdout).toMatch(/Workers keep crashing.*lack of memory/s);
});
