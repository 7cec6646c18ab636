// The bench uses this file too: import nothing of Jest.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { findProgram } from '../find-program';
import { until } from '../until';
import { freePorts, freePort } from '../free-ports';

/**
 * Debian's /usr/sbin/rabbitmq-server is a wrapper that only root and the user rabbitmq may run. To test another
 * version, set `TEST_RABBITMQ` to its script, and put its Erlang first in `PATH`.
 */
export const rabbitMqProgram = findProgram(
  process.env.TEST_RABBITMQ ?? '/usr/lib/rabbitmq/bin/rabbitmq-server',
  'rabbitmq-server',
);
export const natsProgram = findProgram('nats-server');
export const redisProgram = findProgram('redis-server');

/** A broker on 127.0.0.1, with its data in a temporary folder. */
export interface Server {
  readonly port: number;
  /**
   * Of a user with all rights. The user `limited` has the same password, and may only publish to destinations with
   * `allowed`.
   */
  readonly url: string;
  /** SIGKILL. */
  kill(): Promise<void>;
  /** Starts it again, with the same port and data. */
  start(): Promise<void>;
  /** Kills it and deletes its data. */
  remove(): Promise<void>;
}

/** In ms. RabbitMQ takes over ten seconds of CPU time to start. */
export const startLimit = 300_000;
export const password = 's3cret/pass';
/** Both servers refuse larger messages. */
export const largestMessage = 100_000;

/** A child that runs until it is killed, or until this process exits. */
class Program {
  private child: ChildProcess | undefined;
  private readonly killNow = (): void => void this.child?.kill('SIGKILL');

  constructor(
    private readonly command: readonly [string, ...string[]],
    private readonly ready: RegExp,
    private readonly env?: NodeJS.ProcessEnv,
  ) {}

  async start(): Promise<void> {
    const [file, ...args] = this.command;
    const child = spawn(file, args, { env: this.env, cwd: this.env?.HOME, stdio: ['ignore', 'pipe', 'pipe'] });
    this.child = child;
    process.once('exit', this.killNow);
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += String(chunk)));
    await until(`${file} has started`, () => this.ready.test(output) || child.exitCode !== null, startLimit);
    if (child.exitCode !== null) throw new Error(`${file} has exited:\n${output}`);
  }

  async kill(): Promise<void> {
    process.off('exit', this.killNow);
    if (this.child?.kill('SIGKILL')) await once(this.child, 'exit');
  }
}

async function serve(scheme: string, port: number, folder: string, main: Program, helper?: Program): Promise<Server> {
  const remove = async (): Promise<void> => {
    await main.kill();
    await helper?.kill();
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  };
  try {
    await helper?.start();
    await main.start();
  } catch (error) {
    await remove();
    throw error;
  }
  const url = `${scheme}://app:${encodeURIComponent(password)}@127.0.0.1:${port}`;
  return { port, url, kill: () => main.kill(), start: () => main.start(), remove };
}

/** @param options.storage the server's limit in bytes */
export async function startNats({ jetStream = true, storage = 0 } = {}): Promise<Server> {
  const folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-nats-'));
  const port = await freePort();
  const users = [
    { user: 'app', password },
    { user: 'limited', password, permissions: { publish: ['*.allowed'] } },
  ];
  const settings = {
    listen: `127.0.0.1:${port}`,
    max_payload: largestMessage,
    authorization: { users },
    ...(jetStream && { jetstream: { store_dir: folder, ...(storage > 0 && { max_file_store: storage }) } }),
  };
  const file = join(folder, 'nats.conf');
  writeFileSync(file, JSON.stringify(settings, null, 2));
  return serve('nats', port, folder, new Program([natsProgram!, '-c', file], /Server is ready/));
}

/** Starts a Redis without a password, so use its `port` and not its `url`. It stores nothing. */
export async function startRedis(): Promise<Server> {
  const folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-redis-'));
  const port = await freePort();
  const command = [
    redisProgram!,
    '--bind',
    '127.0.0.1',
    '--port',
    String(port),
    '--dir',
    folder,
    '--save',
    '',
  ] as const;
  return serve('redis', port, folder, new Program(command, /Ready to accept connections/));
}

export interface RabbitMqServer extends Server {
  /** Runs rabbitmqctl. */
  control(...args: string[]): Promise<unknown>;
}

export async function startRabbitMq(): Promise<RabbitMqServer> {
  const folder = mkdtempSync(join(tmpdir(), 'nest-deliveries-rabbitmq-'));
  const [port, nodePort, epmdPort] = (await freePorts(3)) as [number, number, number];
  const write = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const settings = [
    `listeners.tcp.1 = 127.0.0.1:${port}`,
    `max_message_size = ${largestMessage}`,
    `load_definitions = ${write('definitions.json', JSON.stringify(definitions()))}`,
  ];
  // Erlang's own port is on loopback too. Idle schedulers don't spin, which would slow down other tests.
  const erlang =
    '-kernel inet_dist_use_interface {127,0,0,1} -start_epmd false +sbwt none +sbwtdcpu none +sbwtdio none';
  const env = {
    PATH: process.env.PATH,
    LANG: 'C.UTF-8',
    HOME: folder,
    ERL_EPMD_ADDRESS: '127.0.0.1',
    ERL_EPMD_PORT: String(epmdPort),
    // Makes the script replace itself with the server, so that signals reach it.
    RUNNING_UNDER_SYSTEMD: 'true',
    RABBITMQ_NODENAME: 'test@localhost',
    RABBITMQ_DIST_PORT: String(nodePort),
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: erlang,
    RABBITMQ_CTL_ERL_ARGS: erlang,
    RABBITMQ_CONF_ENV_FILE: write('rabbitmq-env.conf', ''),
    RABBITMQ_CONFIG_FILE: write('rabbitmq.conf', `${settings.join('\n')}\n`),
    RABBITMQ_ADVANCED_CONFIG_FILE: write('advanced.config', '[].\n'),
    RABBITMQ_ENABLED_PLUGINS_FILE: write('enabled_plugins', '[].\n'),
    RABBITMQ_MNESIA_BASE: join(folder, 'data'),
    RABBITMQ_LOG_BASE: join(folder, 'log'),
    RABBITMQ_LOGS: '-',
  };
  // Without one that is running, RabbitMQ starts Erlang's port mapper as a daemon that outlives it.
  const epmd = new Program(['epmd', '-d'], /epmd running/, env);
  const server = await serve('amqp', port, folder, new Program([rabbitMqProgram!], /startup complete/, env), epmd);
  const control = join(dirname(rabbitMqProgram!), 'rabbitmqctl');
  return { ...server, control: (...args) => promisify(execFile)(control, args, { env, cwd: folder }) };
}

function definitions(): object {
  const salt = Buffer.from('salt');
  const hash = Buffer.concat([salt, createHash('sha256').update(salt).update(password).digest()]).toString('base64');
  const names = ['app', 'limited', 'reader'];
  return {
    vhosts: [{ name: '/' }],
    users: names.map((name) => ({
      name,
      password_hash: hash,
      hashing_algorithm: 'rabbit_password_hashing_sha256',
      tags: '',
    })),
    permissions: names.map((user) => {
      const others = user === 'reader' ? '^$' : '.*';
      return { user, vhost: '/', configure: others, write: others, read: '.*' };
    }),
    topic_permissions: [{ user: 'limited', vhost: '/', exchange: 'amq.topic', write: 'allowed', read: '.*' }],
  };
}
