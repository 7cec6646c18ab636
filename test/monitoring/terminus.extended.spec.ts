import { Controller, Get, Inject, type INestApplication, type Type } from '@nestjs/common';
import type * as Terminus from '@nestjs/terminus';
import { DeliveriesHealthIndicator, DeliveryWorkers } from 'nest-deliveries';
import { EmailHealthIndicator, EmailModule } from 'nest-deliveries/email';
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { from, receipt, templates } from '../support/channels/email-kinds';
import { compileDeliveriesApp } from '../support/deliveries-app';
import { startTcpProxy, type TcpProxy } from '../support/tcp-proxy';
import { createTestDatabase, type TestDatabase } from '../support/test-database';
import { until } from '../support/until';
import { longOnly } from '../support/long-run';

const run = promisify(execFile);
const folder = resolve('.data/terminus');
const olderVersions = ['10.0.1', ...longOnly('10.3.0'), '11.1.1'];
const packageOf = (version: string): string => (version === '12' ? '@nestjs/terminus' : `terminus-${version}`);

let database: TestDatabase;

// The older versions get this repository's NestJS. `tools.long.spec.ts` runs each beside the NestJS of its time.
beforeAll(async () => {
  const aliases = olderVersions.map((version) => [packageOf(version), `npm:@nestjs/terminus@${version}`]);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ dependencies: Object.fromEntries(aliases) }));
  const flags = ['--legacy-peer-deps', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund'];
  await run('npm', ['install', ...flags], { cwd: folder });
  database = await createTestDatabase();
});
afterAll(() => database.drop());

function healthController({ HealthCheckService }: typeof Terminus): Type {
  @Controller('health')
  class HealthController {
    constructor(
      @Inject(HealthCheckService) private readonly health: Terminus.HealthCheckService,
      private readonly deliveries: DeliveriesHealthIndicator,
      private readonly email: EmailHealthIndicator,
    ) {}

    @Get('live')
    live() {
      return this.health.check([() => this.deliveries.liveness()]);
    }

    @Get('ready')
    ready() {
      return this.health.check([() => this.deliveries.readiness(), () => this.email.check()]);
    }

    @Get('as-up')
    asUp() {
      return this.health.check([
        async () => ({ ...(await this.deliveries.readiness('queue', { degradedAs: 'up' })) }),
        () => this.email.check('email', { degradedAs: 'up' }),
      ]);
    }

    @Get('foreign')
    foreign() {
      return this.health.check([() => ({ cache: { status: 'down' } })]);
    }
  }
  return HealthController;
}

describe.each([...olderVersions, '12'])('with Terminus %s', (version) => {
  let proxy: TcpProxy;
  let app: INestApplication;

  beforeAll(async () => {
    const terminus = createRequire(join(folder, 'package.json'))(packageOf(version)) as typeof Terminus;
    const { hostname, port, pathname, username } = new URL(database.url);
    proxy = await startTcpProxy({ host: hostname, port: Number(port) });
    const module = await compileDeliveriesApp(`postgres://${username}@127.0.0.1:${proxy.port}${pathname}`, [], {
      listen: false,
      // Without a relay, the emails' indicator is degraded.
      imports: [terminus.TerminusModule, EmailModule.forRoot({ from, kinds: [receipt], templates })],
      controllers: [healthController(terminus)],
    });
    app = module.createNestApplication({ forceCloseConnections: true });
    await app.listen(0, '127.0.0.1');
  });

  afterAll(async () => {
    proxy.accept();
    await app.close();
    await proxy.close();
  });

  async function probe(path: string): Promise<{ code: number; body: unknown }> {
    const response = await fetch(`${await app.getUrl()}/health/${path}`);
    return { code: response.status, body: await response.json() };
  }

  test('a degraded indicator answers 200, and gives its reason', async () => {
    const email = { relay: 'none: every delivery is cancelled' };
    const status = version.startsWith('11') ? 'up' : 'degraded';
    expect(await probe('ready')).toMatchObject({
      code: 200,
      body: { details: { deliveries: { status: 'up' }, email: { ...email, status } } },
    });
    expect(await probe('as-up')).toMatchObject({ code: 200, body: { info: { email: { ...email, status: 'up' } } } });
  });

  test('liveness answers 503 while a worker is stuck', async () => {
    expect(await probe('live')).toMatchObject({ code: 200 });
    const pulses = jest.spyOn(app.get(DeliveryWorkers), 'pulses');
    pulses.mockReturnValue([{ channel: 'mail', inFlight: 0, sincePoll: 600_000, claiming: 0 }]);
    const answer = await probe('live');
    pulses.mockRestore();
    const deliveries = { status: 'down', stuck: [expect.stringContaining('mail')] };
    expect(answer).toEqual({
      code: 503,
      body: { status: 'error', info: {}, error: { deliveries }, details: { deliveries } },
    });
  });

  test('other indicators keep the answer that this version gives them', async () => {
    expect(await probe('foreign')).toMatchObject({ code: version.startsWith('10') ? 200 : 503 });
  });

  test('readiness answers 503 while PostgreSQL is gone, and a direct call still returns', async () => {
    proxy.refuse();
    proxy.cut();
    const indicator = app.get(DeliveriesHealthIndicator);
    await until('it is down', async () => (await indicator.readiness()).deliveries.status === 'down');
    expect(await probe('ready')).toMatchObject({
      code: 503,
      body: { status: 'error', error: { deliveries: { status: 'down' } }, info: { email: {} } },
    });
    expect(await probe('as-up')).toMatchObject({ code: 503, body: { error: { queue: { status: 'down' } } } });
    expect(await probe('live')).toMatchObject({ code: 200 });
  });
});

test('the indicators compile with each version, with and without degradedAs', async () => {
  const guide = readFileSync('test/docs/guides/health.controller.ts', 'utf8');
  const calls = `
    import type { EmailHealthIndicator } from 'nest-deliveries/email';
    declare const health: HealthCheckService;
    declare const deliveries: DeliveriesHealthIndicator;
    declare const email: EmailHealthIndicator;
    void health.check([() => deliveries.readiness(), () => email.check()]);
    void health.check([() => deliveries.readiness('queue'), () => email.check('relay')]);
    void health.check([() => email.check('email', { degradedAs: 'up' })]);
    export const status = async (): Promise<'up' | 'degraded'> => (await email.check()).email.status;
    export const declared: 'up' | 'degraded' = ({} as Awaited<ReturnType<typeof email.check>>)['email']!.status;`;
  const files = [...olderVersions, '12'].map((version) => {
    writeFileSync(join(folder, `${version}.ts`), guide.replace('@nestjs/terminus', packageOf(version)) + calls);
    return `${version}.ts`;
  });
  const compilerOptions = { noEmit: true, incremental: false, rootDir: '../..' };
  const config = { extends: '../../tsconfig.json', compilerOptions, files, include: [] };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config));
  const { stdout } = await run(resolve('node_modules/.bin/tsc'), ['-p', folder]).catch(
    (error: { stdout: string }) => error,
  );
  expect(stdout).toBe('');
});
