// @starts-first
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { nest12 } from './support/combinations';
import { makeApplication } from './support/make-application';
import { packPackage, root } from './support/tarball';

// Builds the code blocks of the guide as a Nest monorepo, against the packed library.

const guide = readFileSync(join(root, 'docs/handlers/several-applications.md'), 'utf8');
const blockWith = (text: string) =>
  [...guide.matchAll(/^```ts\n(.*?)^```$/gms)].find(([, code]) => code!.includes(text))![1];

const imports = `
  import { Injectable, Logger, Module } from '@nestjs/common';
  import { NestFactory } from '@nestjs/core';
  import { DeliveriesModule, DeliveryHandler, DeliveryRecorder, type PayloadOf } from 'nest-deliveries';
  import { orderPaid } from '@app/events';`;

const project = (name: string) => ({
  type: 'application',
  root: `apps/${name}`,
  sourceRoot: `apps/${name}/src`,
  compilerOptions: { tsConfigPath: `apps/${name}/tsconfig.app.json` },
});

const tsconfig = (name: string) => ({
  extends: '../../tsconfig.json',
  compilerOptions: {
    rootDir: '../..',
    baseUrl: '../..',
    // The Nest CLI resolves paths from baseUrl.
    ignoreDeprecations: '6.0',
    outDir: `../../dist/apps/${name}`,
    paths: { '@app/events': ['libs/events/src'] },
  },
  include: ['src'],
});

const files = {
  'nest-cli.json': { monorepo: true, projects: { api: project('api'), worker: project('worker') } },
  'apps/api/tsconfig.app.json': tsconfig('api'),
  'apps/worker/tsconfig.app.json': tsconfig('worker'),
  'libs/events/src/index.ts': `import { deliveryEvent } from 'nest-deliveries';\n${blockWith('const orderPaid')}`,
  'apps/api/src/main.ts': `${imports}\n${blockWith('class ApiModule')}
    void NestFactory.createApplicationContext(ApiModule).then(async (app) => {
      for (const orderId of process.argv.slice(2)) await app.get(DeliveryRecorder).emit(orderPaid({ orderId }));
      await app.close();
    });`,
  'apps/worker/src/main.ts': `${imports}\n${blockWith('class WorkerModule')}
    void NestFactory.createApplicationContext(WorkerModule).then((app) => {
      app.enableShutdownHooks();
      console.log('The worker runs');
    });`,
};

const folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-monorepo-'));
const cwd = join(folder, 'shop');
let database: TestDatabase;
let worker: ChildProcess | undefined;
let output = '';

const place = () => ({ cwd, env: { ...process.env, DATABASE_URL: database.url } });
const run = async (program: string, ...args: string[]) => (await promisify(execFile)(program, args, place())).stdout;
const mainOf = (name: string) => `dist/apps/${name}/apps/${name}/src/main.js`;
const command = (...args: string[]) => run(join(cwd, 'node_modules/.bin/nest-deliveries'), ...args);
const ids = (prefix: string) => Array.from({ length: 20 }, (_, n) => `${prefix}-${n}`);
const pay = (prefix: string) => run(process.execPath, mainOf('api'), ...ids(prefix));
const indexed = () => [...output.matchAll(/Indexing order (\w+-\d+).*\n/g)].map(([, id]) => id!);

async function startWorker() {
  const from = output.length;
  worker = spawn(process.execPath, [mainOf('worker')], { ...place(), stdio: ['ignore', 'pipe', 'inherit'] });
  worker.stdout!.on('data', (text) => (output += text));
  await until('the worker runs', () => output.includes('The worker runs', from));
}

async function stopWorker() {
  if (worker?.kill()) await once(worker, 'close');
}

beforeAll(async () => {
  database = await createTestDatabase({ empty: true });
  await makeApplication(cwd, (await packPackage()).path, nest12('commonjs'));
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), typeof content === 'string' ? content : JSON.stringify(content));
  }
  for (const name of ['api', 'worker']) await run(join(root, 'node_modules/.bin/nest'), 'build', name);
});

afterAll(async () => {
  await stopWorker();
  await database.drop();
  rmSync(folder, { recursive: true, force: true });
});

test("the worker gets each of the API's events once: live, after downtime, and by a replay", async () => {
  await pay('early');
  await startWorker();
  await pay('live');
  await until('the live events have run', () => indexed().length >= 20);
  await stopWorker();
  await pay('meanwhile');
  await startWorker();
  await until('the worker has caught up', () => indexed().length >= 40);
  expect(await command('processes')).toMatch(/apps\/worker[^]*search-index/);

  const from = new Date(Date.now() - 3_600_000).toISOString();
  await command('replay', '--handler', 'search-index', '--from', from);
  await until('the early events have run', () => indexed().length >= 60);
  await stopWorker();
  expect(indexed().toSorted()).toEqual(['early', 'live', 'meanwhile'].flatMap(ids).toSorted());
  expect(await database.query('SELECT status, count(*)::int FROM deliveries.deliveries GROUP BY 1')).toEqual([
    { status: 'succeeded', count: 60 },
  ]);
});
