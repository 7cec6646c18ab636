import { fork } from 'node:child_process';
import { on, once } from 'node:events';
import { readSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { callAt } from './arrivals';
import { openClient } from './clients';
import { atOnce, type Contender, type Handle, type HandlerOptions, monotonic } from './contender';
import { countStatements } from './statements';
import type { Handled } from './worker-process';

/** One process of an application that has several. */
export interface Member {
  /** Resolves when all orders are committed. */
  store(share: Share): Promise<Activity>;
  collect(): Promise<Activity>;
  /** Blocks the process, so that it neither polls nor takes jobs. */
  suspend(): Promise<void>;
  resume(): void;
  stop(): Promise<void>;
}

/** The orders of a turn that go to one process. */
export interface Share {
  readonly numbers: readonly number[];
  /** When each one arrives. Undefined for as many as possible. */
  readonly times: readonly number[] | undefined;
  /** How long the handler takes from now on, in ms. */
  readonly takes: number;
}

/** What a process has done since its last answer. */
export interface Activity {
  readonly recorded: Handled;
  readonly handled: Handled;
  /** In ms. */
  readonly cpu: number;
  readonly statements: number;
}

type Request = Share | 'collect' | 'suspend';

/** Connections for the orders. */
const clients = 8;

export async function startMember(name: string, url: string, options: HandlerOptions): Promise<Member> {
  const child = fork(process.argv[1]!, ['member', name, url, JSON.stringify(options)], {
    stdio: ['pipe', 'inherit', 'inherit', 'ipc'],
  });
  const exited = once(child, 'exit');
  const answer = async (): Promise<Activity> => {
    const ended = exited.then(() => Promise.reject(new Error(`A process of ${name} has ended.`)));
    return (await Promise.race([once(child, 'message'), ended]))[0] as Activity;
  };
  const ask = (request: Request): Promise<Activity> => {
    child.send(request);
    return answer();
  };
  await answer();
  return {
    store: ask,
    collect: () => ask('collect'),
    async suspend() {
      await ask('suspend');
    },
    resume: () => void child.stdin!.write('.'),
    async stop() {
      child.disconnect();
      await exited;
    },
  };
}

/** Entry point of that process; runs until the parent disconnects. */
export async function runMember(contender: Contender, url: string, options: HandlerOptions): Promise<void> {
  const recorded: [n: number, at: number][] = [];
  const handled: [n: number, at: number][] = [];
  let takes = 0;
  const handle: Handle = (n) => {
    handled.push([n, monotonic()]);
    return takes > 0 ? sleep(takes) : undefined;
  };
  const statements = await countStatements();
  const client = await openClient('pg', url, clients);
  const shop = await contender.shop!(url, { ...options, kind: 'handlers', handle }, 0);

  const order = async (n: number): Promise<void> => {
    await client.transaction(async (tx) => {
      await tx.query('INSERT INTO business (note) VALUES ($1)', [`note ${n}`]);
      recorded.push([n, monotonic()]);
      await shop.publish!(tx, '', n);
    });
  };

  let before = { cpu: process.cpuUsage(), statements: 0 };
  const answer = (): Promise<unknown> => {
    const { user, system } = process.cpuUsage(before.cpu);
    const activity: Activity = {
      recorded: recorded.splice(0),
      handled: handled.splice(0),
      cpu: (user + system) / 1_000,
      statements: statements.count() - before.statements,
    };
    before = { cpu: process.cpuUsage(), statements: statements.count() };
    return new Promise((resolve) => process.send!(activity, resolve));
  };

  const requests = on(process, 'message', { close: ['disconnect'] }) as AsyncIterable<[Request]>;
  await answer();
  for await (const [request] of requests) {
    if (typeof request === 'object') {
      const { numbers, times } = request;
      takes = request.takes;
      if (times) await callAt(times, (index) => order(numbers[index]!));
      else await atOnce(clients, numbers.length, (index) => order(numbers[index]!));
    }
    await answer();
    if (request === 'suspend') readSync(0, Buffer.alloc(1));
  }
  await Promise.all([shop.stop(), client.close()]);
}
