import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from 'pg';
import type { Figures } from '../../part';
import { randomTimes } from '../arrivals';
import { atOnce, type HandlerOptions, monotonic, percentile } from '../contender';
import { cpuMeter, cpuOf } from '../cpu';
import { Delays } from '../delays';
import { type Activity, type Member, startMember } from '../member';
import { waitForTurn } from '../turn';
import { analyze, tail, type Turn } from './orders';
import type { Setting } from './scenario';
import { holdSnapshot } from './snapshot';

/**
 * An application whose processes store orders and run a handler for each. This process only directs them. The
 * contenders run side by side.
 */
export interface Fleet {
  readonly kind: 'fleet';
  readonly processes: Processes;
  readonly options?: Pick<HandlerOptions, 'types' | 'isTransactional' | 'batchSize'>;
  /** Not measured. */
  readonly warmUp: readonly FleetTurn[];
  readonly turns: readonly FleetTurn[];
}

export interface Processes {
  /** They store orders and run no handler. */
  readonly recorders?: number;
  /** They run handlers and store no order. */
  readonly workers?: number;
  /** They do both. */
  readonly replicas?: number;
}

export interface FleetTurn extends Turn {
  /** How long the handler waits, as if for another service, in ms. Default 0. */
  readonly takes?: number;
  /** Nothing arrives. Instead, the jobs are stored while all processes are suspended. */
  readonly isBacklog?: boolean;
  /** Another session takes a snapshot before this turn, and holds it until the last turn has ended. */
  readonly beginsBackup?: boolean;
}

/** The time in ms that the processes get to receive their orders, and between two questions whether all have arrived. */
const step = 50;
const patience = 120_000;
/** The time in ms between two questions whether the last outcome of a backlog is stored. */
const drainCheckIntervalMs = 5;

/** @returns the figures of each turn, named `<index of the turn> <figure>` */
export async function fleet(setting: Setting, { processes, options, warmUp, turns }: Fleet): Promise<Figures> {
  const { name, contender, url, query } = setting;
  const start = async (count = 0, onlyRecords = false): Promise<Member[]> => {
    const started: Member[] = [];
    while (started.length < count) started.push(await startMember(name, url, { ...options, onlyRecords }));
    return started;
  };
  const recorders = [...(await start(processes.replicas)), ...(await start(processes.recorders, true))];
  const members = [...recorders, ...(await start(processes.workers))];
  const filler = turns.some(({ isBacklog }) => isBacklog)
    ? await contender.shop!(url, { ...options, kind: 'handlers', handle: () => undefined, onlyRecords: true }, 0)
    : undefined;
  const collect = (): Promise<Activity[]> => Promise.all(members.map((member) => member.collect()));
  const [ownBackend] = await query<{ pid: number }>('SELECT pg_backend_pid() AS pid');
  let next = 0;
  const nextNumbers = (count: number): number[] => Array.from({ length: count }, () => next++);

  const whileSuspended = async (work: () => Promise<void> | void): Promise<void> => {
    await Promise.all(members.map((member) => member.suspend()));
    await work();
    for (const member of members) member.resume();
  };

  /** Hands the orders to the recorders in turn, as a load balancer does. */
  const store = ({ count, rate, takes = 0 }: FleetTurn, seed: number): Promise<Activity[]> => {
    const numbers = nextNumbers(count);
    const times = rate ? randomTimes(count, rate, seed, monotonic() + step) : undefined;
    return Promise.all(
      members.map((member, place) => {
        const isOwn = (_: number, index: number): boolean => index % recorders.length === place;
        return member.store({ numbers: numbers.filter(isOwn), times: times?.filter(isOwn), takes });
      }),
    );
  };

  const fill = async (count: number): Promise<void> => {
    await atOnce(2, count / 1_000, () => filler!.emitAll!(nextNumbers(1_000)));
    await query('VACUUM ANALYZE');
  };

  /**
   * Times a backlog from now until its last outcome is stored. The starts of its jobs alone would leave out what a
   * queue fetches before the first one, and what it stores after the last one.
   *
   * @returns the duration, and the server's CPU time for the questions of this function, both in ms
   */
  const timeBacklog = async (): Promise<{ durationMs: number; ownCpuMs: number }> => {
    const beganAt = monotonic();
    const cpuBefore = cpuOf(ownBackend!.pid);
    while (!(await contender.isDrained(query)) && monotonic() < beganAt + patience) await sleep(drainCheckIntervalMs);
    return { durationMs: monotonic() - beganAt, ownCpuMs: cpuOf(ownBackend!.pid) - cpuBefore };
  };

  /** Ends when everything has arrived and its outcome is stored. */
  const run = async (turn: FleetTurn, seed = 1): Promise<Figures> => {
    const { count, takes = 0 } = turn;
    const cpu = await cpuMeter(query);
    const activities: Activity[] = [];
    if (turn.isBacklog) {
      await store({ count: 0, takes }, seed);
      await whileSuspended(() => fill(count).then(() => cpu.start()));
    } else {
      await collect();
      cpu.start();
      activities.push(...(await store(turn, seed)));
    }
    const backlog = turn.isBacklog ? await timeBacklog() : undefined;
    const arrived = (): number => activities.reduce((sum, { handled }) => sum + handled.length, 0);
    for (const until = monotonic() + patience; arrived() < count && monotonic() < until;) {
      await sleep(tail);
      activities.push(...(await collect()));
    }
    await sleep(takes + tail);
    while (arrived() >= count && !(await contender.isDrained(query))) await sleep(step);
    activities.push(...(await collect()));
    const figures = figuresOf(count, activities, cpu.stop().postgres - (backlog?.ownCpuMs ?? 0));
    return backlog ? { ...figures, rate: (count * 1_000) / backlog.durationMs } : figures;
  };

  for (const turn of warmUp) {
    await run(turn);
    if (!turn.rate) await query(analyze);
  }

  const figures: Record<string, number> = {};
  let backup: Client | undefined;
  for (const [index, turn] of turns.entries()) {
    await whileSuspended(waitForTurn);
    if (turn.beginsBackup) backup ??= await holdSnapshot(url);
    // Reopens the connections that were closed during the turns of the others.
    await run({ count: 40 * members.length, rate: 300 });
    for (const [figure, value] of Object.entries(await run(turn, index + 2))) figures[`${index} ${figure}`] = value;
  }
  // Stopping takes CPU time, so it waits until the others have had their last turn.
  await whileSuspended(waitForTurn);
  await backup?.end();
  await Promise.all([...members, filler].map(async (each) => each?.stop()));
  return figures;
}

/** @param postgres its CPU time in ms */
function figuresOf(count: number, activities: readonly Activity[], postgres: number): Figures {
  const handled = activities.flatMap((each) => each.handled);
  const distinct = new Set(handled.map(([n]) => n)).size;
  if (distinct !== count || handled.length !== count) {
    throw new Error(`Expected one run for each of ${count} jobs; got ${handled.length} runs of ${distinct} jobs.`);
  }
  const delays = new Delays();
  for (const [n, at] of activities.flatMap((each) => each.recorded)) delays.onRecorded(n, 1, at);
  delays.onHandled(handled);
  const late = delays.between(-Infinity, Infinity);
  const sum = (figure: 'cpu' | 'statements'): number => activities.reduce((total, each) => total + each[figure], 0);
  return {
    ...(late.length > 0 && { p50: percentile(late, 50), p90: percentile(late, 90), p99: percentile(late, 99) }),
    'CPU of Node': (sum('cpu') * 1_000) / count,
    'CPU of PostgreSQL': (postgres * 1_000) / count,
    'CPU of both': ((sum('cpu') + postgres) * 1_000) / count,
    statements: sum('statements') / count,
  };
}
