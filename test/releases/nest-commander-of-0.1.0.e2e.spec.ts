import { useApp } from '../support/fixture';
import { runTs } from '../support/ts-child';

const { database } = useApp({ database: 'shared' });

const run = (program: string, ...args: string[]) =>
  runTs('test/releases/support/command-line-of-0.1.0.ts', {
    args,
    env: { PROGRAM: program, DATABASE_URL: database.url },
  });

test("runCommands offers the application's nest-commander commands beside its own", async () => {
  expect(await run('shop', 'greet', 'Ada')).toMatchObject({ code: 0, stdout: 'Hello, Ada\n' });
  expect(await run('shop', 'search')).toMatchObject({ code: 0, stdout: 'The search of the shop\n' });
  const listed = await run('shop', 'list', '--status', 'failed', '--json');
  expect([listed.code, JSON.parse(listed.stdout)]).toEqual([0, { deliveries: [] }]);
  expect((await run('shop', '--help')).stdout).toMatch(/^Usage: shop [^]*greet[^]*migrate/);
}, 120_000);

test('CommandFactory runs the commands, with their exit codes', async () => {
  expect(await run('factory', 'migrate', '--status')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('"outbox"'),
  });
  expect(await run('factory', 'migrate')).toMatchObject({ code: 0, stderr: '' });
  expect(await database.query('SELECT FROM outbox.deliveries')).toEqual([]);
  expect(await run('factory', 'migrate', '--unknown')).toMatchObject({ code: 2 });
}, 120_000);
