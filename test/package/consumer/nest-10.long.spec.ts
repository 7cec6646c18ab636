// @starts-first
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createTestDatabase } from '../../support/test-database';
import { testedPeers } from './support/combinations';
import { lowest } from '../../support/lowest-version';
import { expectNest10ToWork, makeNest10Application, nest10 } from './support/nest-10';
import { packPackage, root, type Tarball } from './support/tarball';

const run = promisify(execFile);

let folder: string;
let tarball: Tarball;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-nest-10-'));
  tarball = await packPackage();
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

const nestAt = (version: string): Record<string, string> =>
  Object.fromEntries(
    ['common', 'core', 'platform-express', 'platform-fastify', 'testing'].map((name) => [`@nestjs/${name}`, version]),
  );

const peers = ['@nestjs-modules/mailer', '@nestjs/schedule', '@nestjs/swagger', 'nodemailer', 'pg'] as const;

const first = {
  ...nest10,
  ...nestAt(lowest(testedPeers['@nestjs/core'])),
  ...Object.fromEntries(peers.map((name) => [name, lowest(testedPeers[name])])),
  '@nestjs/config': '3.0.0',
  '@nestjs/terminus': '10.0.1',
  '@nestjs/typeorm': '10.0.0',
  '@willsoto/nestjs-prometheus': '5.2.0',
  'prom-client': '14.2.0',
  'reflect-metadata': '0.1.13',
  typeorm: lowest(testedPeers.typeorm),
};

const last = {
  ...nest10,
  ...nestAt('10'),
  '@nestjs/cli': '10',
  '@nestjs/config': '3',
  '@nestjs/schedule': '4',
  '@nestjs/swagger': '8',
  '@nestjs/terminus': '10',
  '@nestjs/typeorm': '10',
  '@willsoto/nestjs-prometheus': '6',
  'class-transformer': '0.5',
  'prom-client': '15',
  'reflect-metadata': '0.2',
  typeorm: '0.3.20',
  typescript: '5.7',
};

/** The specs that depend most on Nest and its platforms. */
const forAll = [
  'deliveries/host-application',
  'admin/guards',
  'admin/open-api',
  'monitoring/health',
  'tenant/api-authentication',
  'generated-handler',
];
/** These need NestJS 10.2. */
const forLast = [
  'admin/admin-api',
  'inbox/hosts',
  'inbox/http',
  'pages/interceptors',
  'receiving/receive',
  'webhook-portal/forms',
];

const commandLine = `
  const { DeliveriesModule } = require('nest-deliveries');
  const { DeliveriesCommandModule, runCommands } = require('nest-deliveries/commands');
  const imports = [DeliveriesModule.forRoot({ connection: process.env.DATABASE_URL }), DeliveriesCommandModule.forRoot()];
  class CliModule {}
  require('@nestjs/common').Module({ imports })(CliModule);
  runCommands(CliModule);`;

describe.each([
  ['first', first, forAll],
  ['last', last, [...forAll, ...forLast]],
])('the %s release of NestJS 10, with the peers of its time', (name, versions, specs) => {
  let cwd: string;
  beforeAll(() => makeNest10Application((cwd = join(folder, name)), tarball.path, versions));

  test.each(['express', 'fastify'] as const)('runs an application on %s', async (platform) => {
    await expectNest10ToWork(cwd, platform);
  });

  test('runs the commands', async () => {
    const database = await createTestDatabase();
    writeFileSync(join(cwd, 'cli.js'), commandLine);
    const env = { DATABASE_URL: database.url };
    const { stdout } = await run(process.execPath, ['cli.js', 'list', '--json'], { cwd, env });
    await database.drop();
    expect(JSON.parse(stdout)).toEqual({ deliveries: [] });
  });

  test('passes the specs of lifecycle, routes and health checks', async () => {
    const config = join(__dirname, 'support/other-peers.config.cjs');
    const env = { ...process.env, TEST_LONG: undefined, TEST_PEERS: cwd };
    const { stderr } = await run(join(root, 'node_modules/.bin/jest'), ['-i', '-c', config, ...specs], {
      cwd: root,
      env,
    });
    expect(stderr).toContain(`${specs.length} passed, ${specs.length} total`);
  });
});
