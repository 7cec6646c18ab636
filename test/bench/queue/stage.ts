import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from 'pg';
import { startPostgres } from '../../../scripts/postgres/start-postgres';
import { setTimeout as sleep } from 'node:timers/promises';
import { OTHERS, quietCores, type Figures } from '../part';
import { ownBuild } from './builds';
import { postmasterOf, watchOthers } from './cpu';
import { Databases } from './databases';
import { type Network, type Route, routeTo } from './network';
import { installPeers, type Peers } from './peers';
import type { Preparation } from './preparation';
import type { Scenario } from './scenarios/scenario';
import { giveTurns, turnIsOver } from './turn';

/** The task of a contender in one run. */
export interface Order {
  readonly contender: string;
  readonly scenario: Scenario;
  readonly prepare?: Preparation;
  /** The folder of another build of the libraries and the bench. */
  readonly build?: string;
  readonly network?: Network;
}

/** Maximum time in ms to wait for other processes before a run. */
const patience = 2_000;
/** Time in ms over which the load is measured before a run. */
const glance = 200;

/** As in production: durable, and with enough memory for the working set. */
const settings = {
  fsync: 'on',
  synchronous_commit: 'on',
  full_page_writes: 'on',
  shared_buffers: '1GB',
  max_wal_size: '8GB',
  // Three applications with eight replicas each run side by side.
  max_connections: '500',
  // PostgreSQL divides this time among the bench's 20 databases, and always visits the new copy first. With the default of a minute, it
  // analyzed the table in every other run of two seconds.
  autovacuum_naptime: '20min',
};

/** The environment of the queue parts: a PostgreSQL server, and a separate process for each run of a contender. */
export class Stage {
  private constructor(
    private readonly peers: Peers,
    private readonly databases: Databases,
    private readonly leaveServer: () => Promise<void>,
    private readonly log: number,
    private readonly profiles: string | undefined,
    private readonly postmaster: number | undefined,
    /** Version and settings of the server. */
    readonly server: Readonly<Record<string, string>>,
  ) {}

  /**
   * @param logFile Receives the contenders' output
   * @param profiles A folder for the CPU profiles of their processes
   */
  static async open(logFile: string, profiles?: string): Promise<Stage> {
    const peers = installPeers();
    const given = process.env.BENCH_DATABASE_URL;
    const own = given === undefined ? await startPostgres({ settings }) : undefined;
    const url = own?.url ?? given!;
    mkdirSync(join(logFile, '..'), { recursive: true });
    const log = openSync(logFile, 'w');
    const databases = new Databases(url);
    const leave = (): Promise<void> => (own ? own.stop() : databases.dropAll());
    const { postmaster, described } = await describe(url);
    return new Stage(peers, databases, leave, log, profiles, postmaster, described);
  }

  /** URL of the server, for parts that create their own databases. */
  get url(): string {
    return this.databases.adminUrl;
  }

  get contenders(): Readonly<Record<string, string>> {
    return this.peers.versions;
  }

  /** @returns the name of the database that runs of this order copy */
  prepare({ contender, prepare = {}, build }: Omit<Order, 'scenario'>): Promise<string> {
    return this.databases.template(JSON.stringify([contender, prepare, build]), async (url) => {
      await answerOf(this.child('prepare', contender, { url }, prepare, build));
    });
  }

  async measure(order: Order): Promise<Figures> {
    const [figures] = await this.measureSideBySide([order]);
    return figures!;
  }

  /** Starts a process for each order. To time several, their scenarios must take turns. */
  async measureSideBySide(orders: readonly Order[]): Promise<Figures[]> {
    const urls: string[] = [];
    for (const order of orders) urls.push(await this.databases.copyOf(await this.prepare(order), urls.length));
    const routes = await Promise.all(orders.map(({ network }, n) => routeTo(urls[n]!, network)));
    await this.untilQuiet();
    const others = watchOthers(this.postmaster);
    const children = orders.map(({ contender, scenario, build }, n) =>
      this.child('measure', contender, routes[n]!, scenario, build),
    );
    giveTurns(children);
    const answers = children.map(answerOf);
    await Promise.allSettled(answers);
    // A pooler's CPU time counts as the bench's own once it has ended.
    await Promise.all(routes.map((route) => route.close()));
    return (await Promise.all(answers)).map((figures, n) => {
      if (!figures) throw new Error(`No result for ${JSON.stringify(orders[n])}`);
      return { ...figures, [OTHERS]: others() };
    });
  }

  /**
   * Drains several databases from one process.
   *
   * @returns the rate in each
   */
  async measureInTurns(contender: string, preparations: Readonly<Record<string, Preparation>>): Promise<Figures> {
    const copies = Object.entries(preparations).map(async ([name, prepare], index) => {
      const template = await this.prepare({ contender, prepare });
      return [name, await this.databases.copyOf(template, index + 1)] as const;
    });
    const urls = Object.fromEntries(await Promise.all(copies));
    const figures = await this.measure({ contender, scenario: { kind: 'turns', urls } });
    await this.databases.dropCopies();
    return figures;
  }

  async close(): Promise<void> {
    await this.leaveServer();
    closeSync(this.log);
  }

  /** Waits for short bursts of other load. Permanent load isn't waited for, but reported. */
  private async untilQuiet(): Promise<void> {
    for (let waited = 0; waited < patience; waited += glance) {
      const others = watchOthers(this.postmaster);
      await sleep(glance);
      if (!(others() > quietCores)) return;
    }
  }

  private child(
    role: string,
    contender: string,
    { url, listenUrl }: Omit<Route, 'close'>,
    order: object,
    build = ownBuild,
  ): ChildProcess {
    const args = [join(build, 'test/bench/queue/child.js'), role, contender, url, JSON.stringify(order)];
    if (listenUrl !== undefined) args.push(listenUrl);
    if (this.profiles !== undefined && role === 'measure') {
      const folder = join(this.profiles, build === ownBuild ? contender : `${contender}-before`);
      mkdirSync(folder, { recursive: true });
      // Processes that the child forks inherit these flags.
      args.unshift('--cpu-prof', `--cpu-prof-dir=${folder}`);
    }
    const env = { ...process.env, NODE_COMPILE_CACHE: join(__dirname, 'compile-cache') };
    return spawn(this.peers.node, args, { env, stdio: ['pipe', this.log, 'inherit', 'ipc'] });
  }
}

async function answerOf(child: ChildProcess): Promise<Figures | undefined> {
  let answer: Figures | undefined;
  child.on('message', (message) => {
    if (message !== turnIsOver) answer = message as Figures;
  });
  const code = await new Promise<number | null>((resolve) => child.on('close', resolve));
  if (code !== 0) throw new Error(`Failed: ${child.spawnargs.slice(2).join(' ')}`);
  return answer;
}

async function describe(url: string) {
  const client = new Client({ connectionString: url });
  await client.connect();
  try {
    const names = ['server_version', ...Object.keys(settings)];
    const { rows } = await client.query<{ name: string; value: string }>(
      'SELECT name, current_setting(name) AS value FROM unnest($1::text[]) AS name',
      [names],
    );
    return {
      described: Object.fromEntries(rows.map(({ name, value }) => [name, value])),
      postmaster: await postmasterOf(async (text, values) => (await client.query(text, values)).rows),
    };
  } finally {
    await client.end();
  }
}
