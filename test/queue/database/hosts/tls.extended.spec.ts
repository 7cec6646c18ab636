/* oxlint-disable jest/expect-expect -- `expectWorking` has the assertions */
import 'reflect-metadata';
import { X509Certificate } from 'node:crypto';
import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { ScheduleModule } from '@nestjs/schedule';
import type { TestingModule } from '@nestjs/testing';
import { TypeOrmModule } from '@nestjs/typeorm';
import {
  DeliveriesHealthIndicator,
  DeliveriesModule,
  type DeliveriesOptions,
  DeliveryOperations,
  DeliveryRecorder,
} from 'nest-deliveries';
import { DataSource } from 'typeorm';
import { runCommand } from '../../../support/operators/commands';
import { spyOnLog } from './spy-on-log';
import { enqueueOne } from '../../../support/channels/enqueue';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { compileApp, testPace } from '../../../support/deliveries-app';
import { createTestDatabase } from '../../../support/test-database';
import { runTs } from '../../../support/ts-child';
import { until } from '../../../support/until';
import { startTlsServer, type TlsServer } from './tls-server';
import { longOnly } from '../../../support/long-run';

let server: TlsServer;
let withPassword: string;

beforeAll(async () => {
  server = await startTlsServer();
  withPassword = server.url.replace('@', `:${server.password}@`);
});

afterAll(() => server.stop());
afterEach(() => jest.restoreAllMocks());

/** Starts an application, and waits until it has sent a delivery and its listener is in this state. */
async function expectWorking(
  options: DeliveriesOptions,
  dataSource?: object,
  listen = 'listening',
  meanwhile?: (module: TestingModule) => Promise<unknown>,
): Promise<void> {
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
    await meanwhile?.(module);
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

test("the reserve logs in with the password function of the application's pool", async () => {
  const password = jest.fn(() => server.password);
  const { hostname: host, port, pathname } = new URL(server.url);
  const login = { host, port: Number(port), database: pathname.slice(1), username: 'postgres', password };
  const dataSource = { ...login, ssl: { ca: server.ca }, poolSize: 1 };

  await expectWorking({ connection: { password: server.password } }, dataSource, 'listening', async (module) => {
    const callsBefore = password.mock.calls.length;
    const recorder = module.get(DeliveryRecorder);
    await module.get(DataSource).transaction(() => recorder.outside(() => recorder.emit({ type: 'noted' })));
    expect(password).toHaveBeenCalledTimes(callsBefore + 1);
  });
});

describe.each<[string, () => unknown]>([
  ...longOnly<[string, () => unknown]>(['an error', () => new Error('The vault says CANARY')]),
  ['an error whose code looks like an SQLSTATE', () => Object.assign(new Error('CANARY'), { code: 'EPERM' })],
  ['a text', () => 'CANARY'],
])('a password function that throws %s is named', (_, createError) => {
  const named = /The function that provides the password for PostgreSQL has failed/;
  const connectionWith = (password: () => string) => ({
    connectionString: server.url,
    ssl: { ca: server.ca },
    password,
  });

  test('at the start', async () => {
    const error = createError();
    const connection = connectionWith(() => {
      throw error;
    });
    const log = spyOnLog();

    const thrown = await expectWorking({ connection }).catch((caught: Error) => caught);

    expect(typeof error === 'string' ? thrown?.cause : thrown).toBe(error);
    expect(log.filter((line) => named.test(line))).toHaveLength(1);
  });

  test('by the workers', async () => {
    let isBroken = false;
    const connection = connectionWith(() => {
      if (isBroken) throw createError();
      return server.password;
    });
    const log = spyOnLog();

    await expectWorking({ connection: { ...connection, maxUses: 2 } }, undefined, 'listening', async () => {
      isBroken = true;
      await until('it is named', () => log.some((line) => named.test(line)));
      isBroken = false;
      await until('it has recovered', () => log.some((line) => line.includes('responds again')));
    });

    expect(log.join()).not.toMatch(/does not respond|CANARY/);
  });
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

describe('sslrootcert=system', () => {
  test.each(['sslmode=verify-full&sslrootcert=system', 'sslrootcert=system', 'sslrootcert=system&sslmode=no-verify'])(
    'refuses a certificate that no authority of the system has signed: %s',
    async (query) => {
      const connection = { connectionString: `${withPassword}?${query}`, ssl: { rejectUnauthorized: false } };
      await expect(expectWorking({ connection })).rejects.toThrow(/unknown authority/);
    },
  );

  test('connects the commands, the workers and the listener if the system trusts the authority', async () => {
    await runCommand(['migrate'], server.fullUrl);
    const DATABASE_URL = `${withPassword}?sslmode=verify-full&sslrootcert=system`;
    const env = { DATABASE_URL, NODE_EXTRA_CA_CERTS: server.caFile };
    const { code, stdout } = await runTs('libs/commands/src/bin.ts', { args: ['doctor'], env });
    expect(stdout).toMatch(/with TLS\.[^]*Workers connect directly[^]*Notifications arrive/);
    expect(code).toBe(0);
  });

  test('works in listen.connection, and checks the name of the host', async () => {
    const log = spyOnLog();
    const connection = { connectionString: `${withPassword}?sslrootcert=system`, ssl: { ca: server.ca } };
    await expectWorking({ connection: server.fullUrl, listen: { connection } });
    const ssl = { ca: server.ca, servername: 'elsewhere.example', checkServerIdentity: () => undefined };
    const elsewhere = { connectionString: connection.connectionString.replace('localhost', '127.0.0.1'), ssl };
    await expect(expectWorking({ connection: elsewhere })).rejects.toThrow(/another host name/);
    expect(log.join()).not.toContain('ENOENT');
  });
});

describe('a file that is not PEM', () => {
  const notPem = /is not in the PEM format/;
  const fileWith = (content: string | Buffer): string => {
    writeFileSync(`${server.caFile}.other`, content);
    return `${server.caFile}.other`;
  };
  const withAuthority = (content: string | Buffer) => server.fullUrl.replace(server.caFile, fileWith(content));
  const besideUrl = (ssl: object) => ({ connectionString: withPassword, ssl });

  test.each<[string, () => DeliveriesOptions['connection']]>([
    ['sslrootcert in DER', () => withAuthority(new X509Certificate(server.ca).raw)],
    ['sslrootcert with a web page', () => withAuthority('<html>Sign in</html>')],
    ['sslcert', () => `${server.fullUrl}&sslcert=${fileWith('text')}`],
    ['sslkey', () => `${server.fullUrl}&sslkey=${fileWith('text')}`],
    ['a path in ssl.ca', () => besideUrl({ ca: server.caFile })],
    ['ssl.ca without its line breaks', () => besideUrl({ ca: [server.ca.replaceAll('\n', '\\n')] })],
  ])('is named as the cause: %s', async (_what, connection) => {
    await expect(expectWorking({ connection: connection() })).rejects.toThrow(notPem);
  });

  test('is named by doctor', async () => {
    const doctor = await runCommand(['doctor'], withAuthority('text'));
    expect(doctor).toMatchObject({ code: 1, stdout: expect.stringMatching(notPem) });
    expect(doctor.stdout).not.toContain('unknown authority');
  });

  test('is not blamed for a wrong password', async () => {
    const connection = {
      connectionString: server.url.replace('@', ':wrong@'),
      ssl: { ca: 'text', rejectUnauthorized: false },
    };
    await expect(expectWorking({ connection })).rejects.toThrow(/password authentication failed[^.]*$/);
  });
});

describe('a missing certificate file', () => {
  const lateFile = (): string => `${server.caFile}.late`;
  afterEach(() => rmSync(lateFile(), { force: true }));

  test('in listen.connection causes a warning, and the listener connects once the file is there', async () => {
    const log = spyOnLog();
    // The password is inherited.
    const connection = `${server.url}?sslmode=verify-full&sslrootcert=${lateFile()}`;
    await expectWorking({ connection: server.fullUrl, listen: { connection } }, undefined, 'listening', async () => {
      await until('it warns', () => log.some((line) => /^LISTEN .*ENOENT.* cannot be read.*sslrootcert/.test(line)));
      copyFileSync(server.caFile, lateFile());
    });
  });

  test('is reported by the workers if it vanishes, and fails only the requests of that time', async () => {
    const log = spyOnLog();
    copyFileSync(server.caFile, lateFile());
    // Each use closes the connection, so pools open the next one while they release the last.
    const connection = { connectionString: server.fullUrl.replace(server.caFile, lateFile()), maxUses: 1 };
    await expectWorking({ connection }, undefined, 'listening', async (module) => {
      const operations = module.get(DeliveryOperations);
      const requests = Array.from({ length: 8 }, () => operations.list({}));
      await Promise.race(requests);
      rmSync(lateFile());
      const failures = (await Promise.allSettled(requests)).filter((result) => result.status === 'rejected');
      expect(String(failures[0]?.reason)).toMatch(/ENOENT.*ca\.pem\.late.* cannot be read/);
      await until('it is reported', () => log.some((line) => /^A certificate or key file .* \(ENOENT\)/.test(line)));
      copyFileSync(server.caFile, lateFile());
      await operations.list({});
    });
  });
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

test('the command trusts PGSSLROOTCERT beside DATABASE_URL', async () => {
  const env = { DATABASE_URL: `${withPassword}?sslmode=verify-full`, PGSSLROOTCERT: server.caFile };
  expect(await runTs('libs/commands/src/bin.ts', { args: ['migrate'], env })).toMatchObject({ code: 0, stderr: '' });
});
