/* oxlint-disable jest/expect-expect -- `expectWorking` has the assertions */
import 'reflect-metadata';
import { ScheduleModule } from '@nestjs/schedule';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesHealthIndicator, DeliveriesModule, type DeliveriesOptions, DeliveryRecorder } from 'nest-deliveries';
import { runCommand } from '../../commands/support';
import { enqueueOne } from '../faults/support/enqueue';
import { scriptedChannel } from '../faults/support/scripted-channel';
import { compileApp, testPace } from '../../support/deliveries-app';
import { createTestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { startTlsServer, type TlsServer } from './tls-server';

let server: TlsServer;
let withPassword: string;

beforeAll(async () => {
  server = await startTlsServer();
  withPassword = server.url.replace('@', `:${server.password}@`);
});

afterAll(() => server.stop());

/** Starts an application, and waits until it has sent a delivery and its listener is in this state. */
async function expectWorking(options: DeliveriesOptions, dataSource?: object, listen = 'listening'): Promise<void> {
  const mail = scriptedChannel({ name: 'mail', maxAge: '1d' });
  const module = await compileApp({
    imports: [
      ...(dataSource ? [TypeOrmModule.forRoot({ type: 'postgres', retryAttempts: 0, ...dataSource })] : []),
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ ...testPace, migrate: true, ...options }),
    ],
    providers: [mail.type],
  });
  try {
    await module.init();
    const id = await enqueueOne({ recorder: module.get(DeliveryRecorder) }, mail, {});
    await until('it is sent', () => mail.calls.some((call) => call.id === id));
    const health = module.get(DeliveriesHealthIndicator);
    await until(`the listener is ${listen}`, async () => (await health.readiness()).deliveries['listen'] === listen);
  } finally {
    await module.close();
  }
}

test('a URL with sslrootcert is enough', () => expectWorking({ connection: server.fullUrl }));

test.each(['', '?sslmode=verify-full'])('listen.connection with the URL …%s inherits ssl and the password', (query) =>
  expectWorking({ listen: { connection: server.url + query } }, { url: withPassword, ssl: { ca: server.ca } }),
);

test('a password function and an authority beside a URL are used', async () => {
  const connection = {
    connectionString: `${server.url}?sslmode=verify-full`,
    ssl: { ca: server.ca },
    password: async () => server.password,
  };
  await expectWorking({ connection, listen: { connection: server.url } });
});

test('a password function in the option connection replaces the password in the URL of the DataSource', async () => {
  const password = jest.fn(() => server.password);
  await expectWorking({ connection: { password } }, { url: withPassword, ssl: { ca: server.ca } });
  expect(password).toHaveBeenCalled();
});

test('listen.connection to a server without TLS connects, although the module uses TLS', async () => {
  // Another server, so notifications don't arrive.
  const plain = await createTestDatabase();
  try {
    await expectWorking({ connection: server.fullUrl, listen: { connection: plain.url } }, undefined, 'deaf');
  } finally {
    await plain.drop();
  }
});

test('sslmode=verify-full is not weakened by the options beside it', async () => {
  const connection = { connectionString: `${withPassword}?sslmode=verify-full`, ssl: { rejectUnauthorized: false } };
  await expect(expectWorking({ connection })).rejects.toThrow(/unknown authority.*sslrootcert/);
});

test.each([
  ['no TLS', () => withPassword, /without TLS.*sslmode=verify-full/],
  ['an unknown authority', () => `${withPassword}?sslmode=verify-full`, /unknown authority.*sslrootcert/],
] as const)('migrate and doctor name the setting for %s', async (_what, url, advice) => {
  const [migrate, doctor] = [await runCommand(['migrate'], url()), await runCommand(['doctor'], url())];
  expect(migrate).toMatchObject({ code: 1, stderr: expect.stringMatching(advice) });
  expect(doctor).toMatchObject({ code: 1, stdout: expect.stringMatching(new RegExp(advice, 's')) });
  expect(migrate.stderr + doctor.stdout).not.toContain(server.password);
});

test('migrate works with sslrootcert, and doctor names a wrong password', async () => {
  expect(await runCommand(['migrate'], server.fullUrl)).toMatchObject({ code: 0 });
  expect(await runCommand(['doctor'], server.fullUrl)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('with TLS'),
  });
  const wrong = await runCommand(['doctor'], server.fullUrl.replace(server.password, 'another'));
  expect(wrong).toMatchObject({ code: 1, stdout: expect.stringContaining('rejects the login') });
});
