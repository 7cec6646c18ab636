import { DeliveriesHealthIndicator } from 'nest-deliveries';
import { DatabaseError } from 'pg';
import { Doctor } from '../../../../libs/operations/src/judging/doctor/doctor';
import { runCommand } from '../../../support/operators/commands';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import { spyOnLog } from './spy-on-log';
import { enqueueOne } from '../../../support/channels/enqueue';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { startGatekeeper } from './gatekeeper';

const fixture = useApp({ database: 'shared' });
afterEach(() => jest.restoreAllMocks());

const password = 'rotated-last-night';
const withPassword = (url: string): string => url.replace('@', `:${password}@`);

it.each([
  ["PgBouncer's wrong password", '08P01', 'SASL authentication failed', /rejects the login/],
  ["PgBouncer's unknown database", '08P01', 'no such database: shop', /database does not exist/],
  ["PgBouncer's limit", '08P01', 'no more connections allowed (max_client_conn)', /pooler has no free connection/],
  ["Supavisor's unknown user", 'XX000', 'Tenant or user not found', /rejects the login/],
  [
    "Supavisor's limit",
    'XX000',
    '(EMAXCONNSESSION) max clients reached in session mode',
    /pooler has no free connection/,
  ],
  ["Neon's quota", 'XX000', 'Your account or project has exceeded the compute time quota', /refuses the connection/],
  ["PostgreSQL's missing database", '3D000', 'database "shop" does not exist', /database does not exist/],
  ["PostgreSQL's missing right to connect", '42501', 'permission denied for database "shop"', /refuses the connection/],
  ['a refusal that repeats the password', '28P01', `${password} is wrong\u001b[2J`, /rejects the login/],
])('reports %s as a refusal with its message', async (_, code, message, problem) => {
  const gatekeeper = fixture.keep(await startGatekeeper(fixture.database.url));
  const log = spyOnLog();
  const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
  const app = await fixture.start([mail.type], { connection: withPassword(gatekeeper.url) });
  const quoted = message.replace(password, '***').replace('\u001b', '\\u001b');
  const linesWithMessage = (): string[] => log.filter((line) => line.includes(quoted));

  gatekeeper.refuse(code, message);

  const ofWorkers = await until('the workers report it', () =>
    linesWithMessage().find((line) => !line.startsWith('LISTEN')),
  );
  expect(ofWorkers).toMatch(problem);
  expect(ofWorkers).toContain(`(${code})`);
  const [finding] = await app.module.get(Doctor).examine();
  expect(finding).toMatchObject({ status: 'problem', text: expect.stringMatching(problem) });
  expect(finding!.text).toContain(quoted);
  expect(JSON.stringify(finding)).not.toContain('firewall');
  const health = await app.module.get(DeliveriesHealthIndicator).readiness();
  expect(health.deliveries).toMatchObject({ status: 'down', database: code });

  gatekeeper.admit();
  const id = await enqueueOne(app, mail, {});
  await until('it is sent', () => mail.calls.some((call) => call.id === id));
  expect(linesWithMessage().filter((line) => !line.startsWith('LISTEN'))).toHaveLength(1);
  expect(log.join()).not.toContain(password);
});

it.each([
  ['08P01', 'SASL authentication failed', /rejects the login: SASL authentication failed\. Correct the user or/],
  ['28P01', `${password} is wrong`, /rejects the login: \*\*\* is wrong\. Correct the user or/],
  ['3D000', 'database "shop" does not exist', /database does not exist: .*shop.*\. Correct its name/],
])("logs the cure for %s at the start, which rejects with the driver's error", async (code, message, line) => {
  const gatekeeper = fixture.keep(await startGatekeeper(fixture.database.url));
  gatekeeper.refuse(code, message);
  const log = spyOnLog();
  const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });

  const error = await fixture
    .start([mail.type], { connection: withPassword(gatekeeper.url) })
    .catch((thrown) => thrown);

  expect(error).toBeInstanceOf(DatabaseError);
  expect(error).toMatchObject({ code, message: message.replace(password, '***') });
  expect(log.filter((each) => each.includes(error.message))).toEqual([expect.stringMatching(line)]);
  expect(log.join()).not.toContain(password);
});

it('reports a server that is starting as one that does not respond', async () => {
  const gatekeeper = fixture.keep(await startGatekeeper(fixture.database.url));
  const log = spyOnLog();
  await fixture.start([scriptedChannel({ name: 'mail', maxAge: '1d' }).type], { connection: gatekeeper.url });
  gatekeeper.refuse('57P03', 'the database system is starting up');
  await until('it is reported', () => log.some((line) => line.startsWith('PostgreSQL does not respond')));
  expect(log.join()).not.toContain('refuses');
});

it("names the refusal of the listener's own connection", async () => {
  const gatekeeper = fixture.keep(await startGatekeeper(fixture.database.url));
  gatekeeper.refuse('08P01', 'SASL authentication failed');
  const log = spyOnLog();
  await fixture.start([scriptedChannel({ name: 'mail', maxAge: '1d' }).type], {
    listen: { connection: gatekeeper.url },
  });
  const warning = await until('it warns', () => log.find((line) => line.startsWith('LISTEN')));
  expect(warning).toMatch(/08P01: PostgreSQL rejects the login: SASL authentication failed/);
});

it.each(['migrate', 'stats'])('prints the refusal and what to do for the command %s', async (command) => {
  const gatekeeper = fixture.keep(await startGatekeeper(fixture.database.url));
  gatekeeper.refuse('08P01', 'SASL authentication failed');
  expect(await runCommand([command], withPassword(gatekeeper.url))).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/SASL authentication failed.*Correct the user or the password/),
  });
});
