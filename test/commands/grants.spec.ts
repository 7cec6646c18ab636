import { escapeIdentifier } from 'pg';
import { useApp } from '../support/fixture';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { runBin } from '../support/operators/commands';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;

const grants = (...args: string[]) => runBin(['grants', ...args], { DATABASE_URL: undefined });

/** Creates a role, runs what `grants` prints for it, and returns its URL. */
async function urlOfRole(role: string, ...flags: string[]): Promise<string> {
  const quoted = escapeIdentifier(role);
  await database.query(`CREATE ROLE ${quoted} LOGIN PASSWORD 'test'; ${(await grants(role, ...flags)).stdout}`);
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${quoted}; DROP ROLE ${quoted}`));
  return Object.assign(new URL(database.url), { username: role, password: 'test' }).href;
}

it('prints the rights with which one role records, and another runs a handler with a rate', async () => {
  const crm = handlerOf(orderPaid, { name: 'crm', perSecond: 100 });
  const webUrl = await urlOfRole(`Web "${database.name}"`, '--records-only');
  const workerUrl = await urlOfRole(`worker-${database.name}`);
  const web = await fixture.startAt(webUrl, [crm], {
    migrate: false,
    workers: 0,
    cleanUpInterval: false,
    metrics: false,
  });
  await fixture.startAt(workerUrl, [crm], { migrate: false });

  await web.recorder.emit(orderPaid({ orderId: '1' }));
  expect(await fixture.ended()).toMatchObject([{ lane: 'crm', status: 'succeeded' }]);
  await expect(web.dataSource.query('SELECT payload FROM deliveries.deliveries')).rejects.toThrow('permission denied');
});

it('names the schema of --schema, also if that is a keyword', async () => {
  const { stdout } = await grants('shop', '--schema', 'user');
  expect(stdout).toContain('GRANT SELECT ON "user".schema_migrations TO "shop";');
  expect(stdout).not.toMatch(/deliveries"?\./);
});

it.each([
  ['public', '"public" means all roles'],
  ['', '1 to 63 bytes'],
  ['ü'.repeat(32), '1 to 63 bytes'],
  ['web\n', 'no control characters'],
])('refuses the role %j', async (role, reason) => {
  expect(await grants(role)).toMatchObject({ code: 2, stdout: '', stderr: expect.stringContaining(reason) });
});
