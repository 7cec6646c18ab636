import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { until } from '../../support/until';
import { freePort } from '../../support/free-ports';

const master = '/usr/lib/postfix/sbin/master';

/** Debian's Postfix is installed, and may be started: its master process needs root. */
export const hasPostfix = existsSync(master) && process.getuid?.() === 0;

export interface Postfix {
  readonly port: number;
  /** Replaces its rules for recipients, each a regular expression and a reply. New connections follow them. */
  setRules(rules: readonly string[]): void;
  /** The messages that it has accepted. */
  queued(): Promise<{ recipients: string[]; source: string }[]>;
  close(): Promise<void>;
}

/**
 * Starts Postfix on loopback, with its own configuration and queue. It accepts recipients at example.com only. It has
 * no queue manager and no delivery agent, so accepted messages stay in the queue.
 *
 * @param options.postscreen greets after six seconds, which is postscreen's default
 */
export async function startPostfix({ postscreen = false } = {}): Promise<Postfix> {
  const [root, port] = [mkdtempSync(join(tmpdir(), 'postfix-')), await freePort()];
  const [config, queue, log] = [join(root, 'config'), join(root, 'queue'), join(root, 'log')];
  const rulesFile = join(root, 'recipients');
  const setRules = (rules: readonly string[]) => writeFileSync(rulesFile, `${rules.join('\n')}\n`);
  setRules([]);
  chmodSync(root, 0o755);
  for (const folder of [config, queue]) mkdirSync(folder);
  const settings = {
    compatibility_level: '3.6',
    queue_directory: queue,
    data_directory: join(root, 'data'),
    maillog_file: log,
    maillog_file_prefixes: root,
    myhostname: 'relay.example',
    inet_interfaces: '127.0.0.1',
    inet_protocols: 'ipv4',
    mydestination: '',
    mynetworks: '',
    alias_maps: '',
    relay_domains: 'example.com',
    smtpd_relay_restrictions: 'reject_unauth_destination',
    smtpd_recipient_restrictions: `check_recipient_access regexp:${rulesFile}`,
    // Each connection gets a new process, which reads the rules again.
    max_use: '1',
    smtpd_peername_lookup: 'no',
    in_flow_delay: '0',
    postscreen_cache_map: '',
  };
  const services = [
    ...(postscreen
      ? [`127.0.0.1:${port} inet n - n - 1 postscreen`, 'smtpd pass - - n - - smtpd']
      : [`127.0.0.1:${port} inet n - n - - smtpd`]),
    'cleanup unix n - n - 0 cleanup',
    'rewrite unix - - n - - trivial-rewrite',
    'proxymap unix - - n - - proxymap',
    'anvil unix - - n - 1 anvil',
    'postlog unix-dgram n - n - 1 postlogd',
  ];
  const lines = Object.entries(settings).map(([name, value]) => `${name} = ${value}`);
  writeFileSync(join(config, 'main.cf'), `${lines.join('\n')}\n`);
  writeFileSync(join(config, 'master.cf'), `${services.join('\n')}\n`);
  const run = async (program: string, ...args: string[]) =>
    (await promisify(execFile)(`/usr/sbin/${program}`, ['-c', config, ...args])).stdout;
  // Creates the folders of the queue.
  await run('postfix', 'check');
  // In its own process group, which it ends when it stops.
  const child = spawn(master, ['-c', config, '-d'], { stdio: 'ignore', detached: true });
  const ended = once(child, 'exit');
  await until('Postfix has started', () => existsSync(log) && readFileSync(log, 'utf8').includes('daemon started'));
  const read = async (file: string) => ({
    recipients: Array.from((await run('postcat', '-e', file)).matchAll(/^recipient: (.*)$/gm), ([, to]) => to!),
    source: await run('postcat', '-hb', file),
  });
  const incoming = join(queue, 'incoming');
  return {
    port,
    setRules,
    queued: () => Promise.all(readdirSync(incoming).map((name) => read(join(incoming, name)))),
    async close() {
      child.kill();
      await ended;
      rmSync(root, { recursive: true });
    },
  };
}
