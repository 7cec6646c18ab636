// Types the guide into one shell, from `nest new` to its last command, with the newest packages of the registry. Only
// the ports, the database server, and the sources of the Nest CLI and the tarball differ from the printed commands.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { packPackage, root } from '../package/consumer/support/tarball';
import { useApp } from '../support/fixture';
import { databaseUrl } from '../support/test-database';
import { until } from '../support/until';
import { applyBlock, fileOf, guideBlocks } from './guide-blocks';
import { accepts, startShell } from './shell';
import { freePorts } from '../support/free-ports';

const fixture = useApp({ empty: true });
const { database } = fixture;

/** The port of each background job, by the shell variable that has its process id. */
const printedPorts: Record<string, number> = { app: 3000, relay: 2525, crm: 4000, warehouse: 4001, customer: 4002 };

interface Result {
  /** A part of the block's commands. */
  readonly after: string;
  readonly prints: RegExp;
  /** Whether the guide says that the result takes a while, so that a reader repeats the commands. */
  readonly isPolled?: boolean;
}

/** What the guide tells its reader to expect, in order. */
const results: readonly Result[] = [
  { after: 'handle=ada', prints: /ECONNREFUSED/ },
  { after: 'list --handler crm', prints: /succeeded.* crm /, isPolled: true },
  { after: 'email=ada@', prints: /To: ada@example.com/ },
  { after: 'npm test', prints: /pass 2$/m },
  { after: 'doctor', prints: /"database":"up"[^]*No problems found/ },
  { after: 'touch refuse', prints: /No such mailbox/ },
  { after: 'situation', prints: /failed +.*550/ },
  { after: 'retry $id', prints: /To: grace@example.com/ },
  { after: 'touch refuse', prints: /No such mailbox[^]*No such mailbox/ },
  { after: '$api/deliveries?handler', prints: /"lastError":"550".*"lastError":"550"/, isPolled: true },
  { after: '$api/search', prints: /"status":"failed"/ },
  { after: '$id/retry', prints: /To: grace@example.com/ },
  { after: '$api/operations', prints: /"count":1[^]*To: grace@example.com/ },
  {
    after: '/metrics',
    prints: /"down".*ECONNREFUSED[^]*pending{channel="warehouse"} 1[^]*receivers_failing{channel="warehouse"} 1/,
    isPolled: true,
  },
  { after: '/health/warehouse', prints: /"warehouse":{"status":"up"}/, isPolled: true },
  { after: '/shipments', prints: /Verified order.shipped for ord_1/ },
  { after: '/api/webhooks/messages', prints: /Refused: [^]*"type":"order.shipped"/ },
];

/** The environment of a new terminal, without the variables and programs that Jest and `npm run` add. */
function readersEnvironment(): NodeJS.ProcessEnv {
  const added = /^(NODE_ENV|NODE_OPTIONS|DATABASE_URL|JEST_.*|FORCE_COLOR|npm_config_local_prefix|npm_(?!config).*)$/;
  const kept = Object.entries(process.env).filter(([name]) => !added.test(name));
  const folders = process.env.PATH!.split(delimiter).filter((folder) => !folder.includes('node_modules'));
  return {
    ...Object.fromEntries(kept),
    PATH: folders.join(delimiter),
    NO_COLOR: '1',
    npm_config_audit: 'false',
    npm_config_yes: 'false',
  };
}

async function openTerminal() {
  const folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-guide-'));
  fixture.onCleanup(() => rmSync(folder, { recursive: true, force: true }));
  for (const suffix of ['test', 'production']) {
    fixture.onCleanup(() => database.query(`DROP DATABASE IF EXISTS ${database.name}_${suffix} WITH (FORCE)`));
  }
  const tarball = await packPackage();
  const printed = Object.values(printedPorts);
  const free = await freePorts(printed.length);
  const portFor = (port: number): number => free[printed.indexOf(port)] ?? port;
  mkdirSync(join(root, '.data'), { recursive: true });
  const shell = fixture.keep(
    startShell(folder, { ...readersEnvironment(), PORT: String(portFor(3000)) }, join(root, '.data/guide.log')),
  );

  const adapt = (code: string): string =>
    code
      .replaceAll(/\b\d{4}\b/g, (port) => String(portFor(Number(port))))
      .replaceAll(/postgres:\/\/\S+\/shop(\w*)/g, (_, suffix) => databaseUrl(database.url, database.name + suffix))
      .replace('CREATE DATABASE shop', `CREATE DATABASE ${database.name}`)
      // `npx` may download nothing here. This copy of the CLI is deleted, so that it can't replace the application's.
      .replace(/^npx @nestjs\/cli .*/m, 'npm install --no-save --prefix . @nestjs/cli\n$&\nrm -r node_modules')
      .replace(/^docker run .*/m, 'true')
      .replace(/^\(cd \/path\/to\/nest-deliveries .*/m, `cp ${tarball.path} "$shop"`);

  /** Types commands, and waits for the servers that they start and for their result. */
  async function type(commands: string, result?: Result): Promise<void> {
    const start = shell.output().length;
    const hasPrinted = (text: RegExp): boolean => text.test(shell.output().slice(start));
    await shell.type(adapt(commands));
    for (const [, job] of commands.matchAll(/& (\w+)=\$!/g)) {
      if (job === 'app') await until('the application has started', () => hasPrinted(/successfully started/), 60_000);
      await until(`${job} listens`, () => accepts(portFor(printedPorts[job!]!)));
    }
    if (!result) return;
    await until(
      `.data/guide.log has ${result.prints} after ${commands}`,
      async () => {
        if (result.isPolled && !hasPrinted(result.prints)) await delay(3_000).then(() => shell.type(adapt(commands)));
        return hasPrinted(result.prints);
      },
      40_000,
    );
  }

  return { application: join(folder, 'shop'), adapt, type };
}

test('the guide works in one shell, and leaves an application that passes `npm test` and runs with `npm start`', async () => {
  const { application, adapt, type } = await openTerminal();
  const awaited = [...results];

  for (const block of guideBlocks) {
    const file = fileOf(block);
    if (file) {
      const path = join(application, file);
      const source = existsSync(path) ? readFileSync(path, 'utf8') : '';
      writeFileSync(path, applyBlock({ ...block, code: adapt(block.code) }, source));
    } else if (block.language === 'sh') {
      await type(block.code, awaited[0] && block.code.includes(awaited[0].after) ? awaited.shift() : undefined);
    }
  }

  expect(awaited).toEqual([]);
  // `wait` returns only if the guide has stopped all of its background jobs.
  await type('wait; npm test', { after: 'npm test', prints: /pass 2$/m });
  await type('npm start & app=$!');
  expect((await fetch(adapt('http://127.0.0.1:3000/health/ready'))).status).toBe(200);
  const { paths } = (await (await fetch(adapt('http://127.0.0.1:3000/swagger-json'))).json()) as { paths: object };
  expect(paths).toMatchObject({ '/admin/deliveries/api/receivers': { get: { security: [{ basic: [] }] } } });
  expect(await fixture.rows(`status <> 'succeeded'`)).toEqual([]);
});
