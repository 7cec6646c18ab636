import { readdirSync, readFileSync } from 'node:fs';
import type { Query } from './contender';

/** Measures the CPU time in ms that this process and the server use between `start` and `stop`. */
export interface CpuMeter {
  start(): void;
  /** @returns the sum of all periods so far */
  stop(): { readonly node: number; readonly postgres: number };
  /** Leaves out the server's time during `wait`. V8's background threads still count. */
  pause(wait: () => void): void;
}

/** Linux reports process times in ticks, 100 per second on every platform that Node supports. */
const msPerTick = 10;

/** The server's share is NaN if it runs on another machine or a system without /proc. */
export async function cpuMeter(query: Query): Promise<CpuMeter> {
  const postmaster = await postmasterOf(query);
  let node = process.cpuUsage();
  let postgres = 0;
  const total = { node: 0, postgres: 0 };
  const addNode = (since: NodeJS.CpuUsage): void => {
    const { user, system } = process.cpuUsage(since);
    total.node += (user + system) / 1_000;
  };
  const meter: CpuMeter = {
    start() {
      postgres = serverTicks(postmaster);
      node = process.cpuUsage();
    },
    stop() {
      addNode(node);
      total.postgres += (serverTicks(postmaster) - postgres) * msPerTick;
      return total;
    },
    pause(wait) {
      meter.stop();
      const before = process.cpuUsage();
      wait();
      addNode(before);
      meter.start();
    },
  };
  return meter;
}

/** Pid of the postmaster; undefined if it can't be determined. */
export async function postmasterOf(query: Query): Promise<number | undefined> {
  const [backend] = await query<{ pid: number }>('SELECT pg_backend_pid() AS pid');
  return statOf(backend!.pid)?.parent;
}

/**
 * Measures how many cores are busy with anything except this process, its ended children and the server. @returns A
 * function that returns the average since the start; NaN if unknown
 */
export function watchOthers(postmaster: number | undefined): () => number {
  const own = (): number => {
    const self = statOf(process.pid);
    return (self ? self.own + self.ended : Number.NaN) + serverTicks(postmaster);
  };
  const [busyBefore, ownBefore, began] = [busyTicks(), own(), performance.now()];
  return () => {
    const ticks = busyTicks() - busyBefore - (own() - ownBefore);
    return Math.max(0, (ticks * msPerTick) / (performance.now() - began));
  };
}

/**
 * Busy time of all cores: the first eight numbers of /proc/stat without the fourth and fifth, which are idle time
 * (proc(5)).
 */
function busyTicks(): number {
  try {
    const [user, nice, system, , , irq, softirq, steal] = readFileSync('/proc/stat', 'latin1')
      .split('\n')[0]!
      .split(/\s+/)
      .slice(1)
      .map(Number) as [number, number, number, number, number, number, number, number];
    return user + nice + system + irq + softirq + steal;
  } catch {
    return Number.NaN;
  }
}

/** Ticks of the server's running processes, and of ended ones, which Linux adds to their parent. */
function serverTicks(postmaster: number | undefined): number {
  const parent = postmaster === undefined ? undefined : statOf(postmaster);
  if (!parent) return Number.NaN;
  const children = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => statOf(pid)?.parent === postmaster);
  return children.reduce((sum, pid) => sum + (cpuOf(pid) || 0) / msPerTick, parent.own + parent.ended);
}

/** The CPU time in ms of a process with one thread; NaN if unknown. Ticks are too coarse for a few dozen deliveries. */
export function cpuOf(pid: number): number {
  try {
    return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'latin1'), 10) / 1e6;
  } catch {
    return (statOf(pid)?.own ?? Number.NaN) * msPerTick;
  }
}

function statOf(pid: number): { parent: number; own: number; ended: number } | undefined {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The name is in parentheses and may contain spaces. proc(5) counts fields from 1; the first one after the name is the third.
    const fields = text
      .slice(text.lastIndexOf(')') + 2)
      .split(' ')
      .map(Number);
    const field = (n: number): number => fields[n - 3] ?? 0;
    return { parent: field(4), own: field(14) + field(15), ended: field(16) + field(17) };
  } catch {
    return undefined;
  }
}
