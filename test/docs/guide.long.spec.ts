// Types the guide into its terminals, from `nest new` to its last command, with the newest packages of the registry.
// Only the ports, the database server, and the sources of the Nest CLI and the tarball differ from the printed commands.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { packPackage, root } from '../package/consumer/support/tarball';
import { useApp } from '../support/fixture';
import { databaseUrl } from '../support/test-database';
import { until } from '../support/until';
import { applyBlock, type Block, fileOf, guideBlocks } from './guide-blocks';
import { accepts, startInTerminal, startShell } from './shell';
import { freePorts } from '../support/free-ports';

const fixture = useApp({ empty: true });
const { database } = fixture;

/** The port of each background job, by the shell variable that has its process id. */
const jobPorts: Record<string, number> = { app: 3001, relay: 2525, crm: 4000, warehouse: 4001, customer: 4002 };
const watchModePort = 3000;
const dashboardPort = 4747;

interface Result {
  /** A part of the block's commands. */
  readonly after: string;
  readonly prints: RegExp;
  /** Whether the guide says that the result takes a while, so that a reader repeats the commands. */
  readonly isPolled?: boolean;
}

/** What the guide tells its reader to expect, in order. */
const results: readonly Result[] = [
  { after: 'handle=ada', prints: /The CRM got {"accountId"/ },
  { after: 'handle=admin', prints: /"statusCode":409/ },
  { after: 'handle=grace', prints: /ECONNREFUSED/ },
  { after: 'email=ada@', prints: /To: ada@example.com/ },
  { after: 'npm test', prints: /pass 2$/m },
  { after: 'doctor', prints: /"database":"up"[^]*No problems found/ },
  { after: 'touch refuse', prints: /No such mailbox[^]*No such mailbox/ },
  { after: 'situation', prints: /failed +.*550/ },
  { after: 'retry $id', prints: /To: grace@example.com/ },
  { after: '--dry-run', prints: /Retried 1 delivery/ },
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

/** The end of the log when the watch mode has compiled the last change, and restarted the application. */
const restarted = /Found 0 errors[^]*Starting Nest application[^]*successfully started/;

async function openTerminals() {
  const folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-guide-'));
  const application = join(folder, 'shop');
  fixture.onCleanup(() => rmSync(folder, { recursive: true, force: true }));
  for (const suffix of ['test', 'production']) {
    fixture.onCleanup(() => database.query(`DROP DATABASE IF EXISTS ${database.name}_${suffix} WITH (FORCE)`));
  }
  const tarball = await packPackage();
  const printed = [...Object.values(jobPorts), watchModePort, dashboardPort];
  const free = await freePorts(printed.length);
  const portFor = (port: number): number => free[printed.indexOf(port)] ?? port;
  mkdirSync(join(root, '.data'), { recursive: true });
  const logFile = join(root, '.data/guide.log');
  const env = { ...readersEnvironment(), PORT: String(portFor(watchModePort)) };
  const shell = fixture.keep(startShell(folder, env, logFile));
  const otherTerminals = new Map<string, ReturnType<typeof startInTerminal>>();
  const lastStartedPid = (): string =>
    [...shell.output().matchAll(/\[Nest] (\d+) .*successfully started/g)].at(-1)![1]!;

  const adapt = (code: string): string =>
    code
      .replace('nest-deliveries dashboard', `$& --port ${dashboardPort}`)
      .replaceAll(/\b\d{4}\b/g, (port) => String(portFor(Number(port))))
      .replaceAll(/postgres:\/\/\S+\/shop(\w*)/g, (_, suffix) => databaseUrl(database.url, database.name + suffix))
      .replace('CREATE DATABASE shop', `CREATE DATABASE ${database.name}`)
      // `npx` may download nothing here. This copy of the CLI is deleted, so that it can't replace the application's.
      .replace(/^npx @nestjs\/cli .*/m, 'npm install --no-save --prefix . @nestjs/cli\n$&\nrm -r node_modules')
      .replace(/^(docker run|\(cd \/path\/to\/nest-deliveries) .*/m, 'true')
      .replace('/path/to/nest-deliveries/nest-deliveries-*.tgz', tarball.path)
      // After the first release, the guide installs the package by its name.
      .replace(/(?<=^npm install )nest-deliveries(?= |$)/m, tarball.path)
      .replace('<pid>', lastStartedPid);

  /** Waits until the watch mode runs the files that were saved before the log had the length `start`. */
  const waitForRestart = (start: number) =>
    until(
      'the watch mode has restarted the application',
      () => restarted.test(shell.output().slice(start).split('Starting incremental compilation').at(-1)!),
      60_000,
    );

  /** Ends what runs in the second or third terminal, and starts a server there. */
  async function startServer(terminal: string, command: string): Promise<void> {
    await otherTerminals.get(terminal)?.pressCtrlC();
    const start = shell.output().length;
    otherTerminals.set(terminal, fixture.keep(startInTerminal(adapt(command), application, env, logFile)));
    if (command.includes('--watch')) await waitForRestart(start);
    else await until('the dashboard has printed its link', () => shell.output().includes('?token=', start));
  }

  /** Types commands, and waits for the servers that they start and for their result. */
  async function type(commands: string, result?: Result): Promise<void> {
    const terminal = /^# In (?:a|the) (\w+) terminal\n/.exec(commands)?.[1];
    if (terminal) return startServer(terminal, commands);
    const start = shell.output().length;
    const hasPrinted = (text: RegExp): boolean => text.test(shell.output().slice(start));
    await shell.type(adapt(commands));
    for (const [, job] of commands.matchAll(/& (\w+)=\$!/g)) {
      await until(`${job} listens`, () => accepts(portFor(jobPorts[job!]!)), 60_000);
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

  /** Saves the files of consecutive blocks, and waits for the watch mode if they affect it. */
  async function save(blocks: readonly Block[]): Promise<void> {
    const start = shell.output().length;
    for (const block of blocks) {
      const path = join(application, fileOf(block)!);
      const source = existsSync(path) ? readFileSync(path, 'utf8') : '';
      writeFileSync(path, applyBlock({ ...block, code: adapt(block.code) }, source));
    }
    if (!otherTerminals.has('second') || !blocks.some((block) => fileOf(block)!.startsWith('src/'))) return;
    await until('the watch mode has noticed the change', () => shell.output().includes('File change detected', start));
    await waitForRestart(shell.output().indexOf('File change detected', start));
  }

  /** Opens the link that the command `dashboard` has printed, and then one of its pages. */
  async function dashboardPage(path: string): Promise<string> {
    const [link] = /http:\S+\?token=\S+/.exec(shell.output())!;
    const signedIn = await fetch(link, { redirect: 'manual' });
    const [cookie] = signedIn.headers.get('set-cookie')!.split(';');
    const page = await fetch(new URL(`/nest-deliveries/${path}`, link), { headers: { cookie: cookie! } });
    return page.text();
  }

  const stopServers = () => Promise.all([...otherTerminals.values()].map((terminal) => terminal.pressCtrlC()));

  return { adapt, type, save, dashboardPage, stopServers, output: shell.output };
}

test('the guide works as printed, and leaves an application that passes `npm test` and runs with `npm start`', async () => {
  const { adapt, type, save, dashboardPage, stopServers, output } = await openTerminals();
  const awaited = [...results];
  const unsaved: Block[] = [];

  async function follow(blocks: readonly Block[]): Promise<void> {
    for (const block of blocks) {
      if (fileOf(block)) unsaved.push(block);
      if (block.language !== 'sh') continue;
      await save(unsaved.splice(0));
      await type(block.code, awaited[0] && block.code.includes(awaited[0].after) ? awaited.shift() : undefined);
    }
  }

  // The demonstration, before and after its crash
  const crash = guideBlocks.findIndex(({ code }) => code.startsWith('kill -9'));
  const restart = crash + 1;
  await follow(guideBlocks.slice(0, crash));
  const [ada, grace] = await database.query<{ id: string }>('SELECT id FROM account ORDER BY handle');
  const story = () => dashboardPage(`search?q=${grace!.id}`);
  expect(await story()).toMatch(/The story of[^]*1 delivery: 1 retrying[^]*account_created[^]*>crm</);
  await follow(guideBlocks.slice(crash, restart + 1));
  const accountsInCrm = () => [...output().matchAll(/The CRM got {"accountId":"(.+?)"/g)].map(([, id]) => id);
  await until('the CRM has both accounts', () => accountsInCrm().length > 1, 120_000);
  await fixture.reach(2, 'succeeded');
  expect(accountsInCrm()).toEqual([ada!.id, grace!.id]);
  expect(await story()).toContain('1 delivery: 1 succeeded');

  await follow(guideBlocks.slice(restart + 1));

  expect(awaited).toEqual([]);
  await stopServers();
  // `wait` returns only if the guide has stopped all of its background jobs.
  await type('wait; npm test', { after: 'npm test', prints: /pass 2$/m });
  await type('npm start &', { after: 'npm start', prints: /successfully started/ });
  await until('the application listens', () => accepts(Number(adapt('3000'))));
  expect((await fetch(adapt('http://127.0.0.1:3000/health/ready'))).status).toBe(200);
  const { paths } = (await (await fetch(adapt('http://127.0.0.1:3000/swagger-json'))).json()) as { paths: object };
  expect(paths).toMatchObject({ '/admin/deliveries/api/receivers': { get: { security: [{ basic: [] }] } } });
  expect(await fixture.rows(`status <> 'succeeded'`)).toEqual([]);
});
