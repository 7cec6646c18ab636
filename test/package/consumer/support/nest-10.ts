import { execFile, spawn } from 'node:child_process';
import { createHmac, randomBytes } from 'node:crypto';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { startRelay } from '../../../support/servers/relay';
import { createTestDatabase } from '../../../support/test-database';
import { endOf } from '../../../support/ts-child';
import { until } from '../../../support/until';
import { root } from './tarball';

type Versions = Readonly<Record<string, string>>;

/** A small application on the last release of NestJS 10. It lacks `@nestjs/schedule` and `pg`, so npm must add them. */
export const nest10: Versions = {
  '@nestjs-modules/mailer': '2.0.2',
  '@nestjs/common': '10.4.22',
  '@nestjs/core': '10.4.22',
  '@nestjs/platform-express': '10.4.22',
  '@types/node': '20.3.1',
  // The mailer needs it but doesn't declare it.
  lodash: '4.18.1',
  nodemailer: '6.9.16',
  'reflect-metadata': '0.1.14',
  rxjs: '7.8.1',
  typescript: '5.1.3',
};

/** As in `nest new --strict` of that time. */
const compilerOptions = {
  module: 'commonjs',
  target: 'ES2021',
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
  strictNullChecks: true,
  noImplicitAny: true,
  skipLibCheck: true,
  outDir: 'dist',
};

/**
 * Installs the tarball, runs `nest add`, turns on the dashboard, and compiles. Without an own Nest CLI, it uses this
 * repository's.
 */
export async function makeNest10Application(folder: string, tarball: string, dependencies: Versions): Promise<void> {
  const run = (command: string, ...args: string[]): Promise<unknown> =>
    promisify(execFile)(command, args, { cwd: folder }).catch((error: Error & { stdout: string }) => {
      throw new Error(error.message + error.stdout);
    });
  const write = (name: string, content: object): void => writeFileSync(join(folder, name), JSON.stringify(content));
  cpSync(join(__dirname, '../nest-10'), join(folder, 'src'), { recursive: true });
  write('package.json', { private: true, dependencies });
  write('tsconfig.json', { compilerOptions });
  write('nest-cli.json', { sourceRoot: 'src' });
  // These flags save time, and don't change how npm resolves peers.
  await run(
    'npm',
    'install',
    tarball,
    '--prefer-offline',
    '--ignore-scripts',
    '--omit=optional',
    '--no-audit',
    '--no-fund',
  );
  const nest = join('@nestjs/cli' in dependencies ? folder : root, 'node_modules/.bin/nest');
  await run(nest, 'add', 'nest-deliveries', '--skip-install');
  const module = join(folder, 'src/app.module.ts');
  const admin = `admin: { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'ada' }`;
  const options = `{ connection: process.env.DATABASE_URL, ${admin} }`;
  writeFileSync(module, readFileSync(module, 'utf8').replace(/(?<=DeliveriesModule\.forRoot\()[^)]*/, options));
  await run(nest, 'build');
}

/** Checks a handler, a schedule, an email, the inbox, the dashboard and the shutdown. */
export async function expectNest10ToWork(folder: string, platform: 'express' | 'fastify'): Promise<void> {
  const [database, relay] = [await createTestDatabase({ empty: true }), await startRelay()];
  const env = {
    PLATFORM: platform,
    DATABASE_URL: database.url,
    SMTP_URL: `smtp://127.0.0.1:${relay.port}`,
    WEBHOOK_KEYS: `a:${randomBytes(32).toString('base64')}`,
    GITHUB_SECRET: randomBytes(32).toString('hex'),
  };
  const child = spawn(process.execPath, ['dist/main.js'], {
    cwd: folder,
    env,
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  const ended = endOf(child);
  const messages: string[] = [];
  child.on('message', (message: string) => messages.push(message));
  const rowsOf = (handler: string) =>
    database.query<{ status: string }>(
      'SELECT status, attempts FROM deliveries.deliveries WHERE lane = $1 ORDER BY status',
      [handler],
    );
  try {
    await until('it listens and exports', () => messages.length === 2 || child.exitCode !== null, 90_000);
    if (child.exitCode !== null) throw new Error(`It ended early: ${JSON.stringify(await ended)}`);
    const url = messages.find((each) => each.startsWith('http'))!;

    // Larger than the parsers of Express accept.
    const body = new URLSearchParams({ payload: JSON.stringify({ text: 'x'.repeat(121_000) }) });
    const signature = createHmac('sha256', env.GITHUB_SECRET).update(String(body)).digest('hex');
    const headers = {
      'x-github-event': 'member',
      'x-github-delivery': '1',
      'x-hub-signature-256': `sha256=${signature}`,
    };
    const answer = await fetch(`${url}/hooks/github`, { method: 'POST', headers, body });
    expect(await answer.json()).toEqual({ state: 'stored' });
    for (const handler of ['members', 'report']) {
      await until(`${handler} has run`, async () =>
        (await rowsOf(handler)).some(({ status }) => status === 'succeeded'),
      );
    }
    expect(await until('the email has arrived', () => relay.received('ada@example.com')[0])).toContain(
      'Subject: Welcome',
    );
    const page = await fetch(`${url}/admin/deliveries/messages`);
    expect([page.status, await page.text()]).toEqual([200, expect.stringContaining('export_wanted')]);

    child.kill('SIGTERM');
    expect(await ended).toMatchObject({ stdout: 'received 121000 characters\nexported\ndestroyed\n', stderr: '' });
    const waiting = { status: 'pending', attempts: 0 };
    expect(await rowsOf('export')).toEqual([waiting, waiting, { status: 'succeeded', attempts: 1 }]);
  } finally {
    child.kill('SIGKILL');
    await relay.close();
    await database.drop();
  }
}
