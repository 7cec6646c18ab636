import type { WorkerStatement } from '../database/worker-database';
import { handlerChannels, handlerNameOf, isIncoming, preparedOf } from '../delivery/handler-rows';
import {
  coveringReplaySql,
  type Destination,
  type Facts,
  factsSql,
  type ReportedHandler,
  type ReportedProcess,
} from './mismatches.sql';
import { findRenames, type Rename } from './renames';

/** A way in which the applications on one database don't fit together. */
export interface Mismatch {
  /**
   * - `missed_events`: an application records events without a handler that another one runs, or did so until it
   *   subscribed
   * - `shared_tables`: two environments take each other's deliveries
   * - `missing_handler`: deliveries wait for a handler that no live process has
   * - `renamed_handler`: another name has taken the place of a handler that still has a subscription or deliveries
   */
  readonly kind: 'missed_events' | 'shared_tables' | 'missing_handler' | 'renamed_handler';
  /** Stays the same while the mismatch lasts. */
  readonly key: string;
  readonly problem: string;
  readonly action: string;
  readonly since: Date;
  /** Never an incoming channel. */
  readonly channel?: string;
  readonly handler?: string;
  readonly destination?: string;
  /** Of `missing_handler`. From 500 on, there may be more. */
  readonly waiting?: number;
  /** Of `missing_handler`: the deliveries have not been prepared. */
  readonly isIncoming?: boolean;
  /** Of `renamed_handler`: the names that have taken its place. */
  readonly successors?: readonly string[];
}

/** How long old and new processes may run side by side without a warning, in seconds. */
export const deployment = 15 * 60;

/** Those workers don't report, so a rollback to them looks like downtime. */
export const tooOldToPrepare = "Workers of nest-deliveries 1.0.0 can't run these deliveries.";

/** SQL condition: the role may call {@link findMismatches}. */
export const mayReadProcesses = (schema: string): string =>
  ['delivery_processes', 'delivery_handlers', 'deliveries', 'delivery_pauses', 'delivery_lanes']
    .map((table) => `has_table_privilege('${schema}.${table}', 'SELECT')`)
    .join(' AND ');

/**
 * Returns none if the role lacks the rights, and leaves the transaction usable.
 *
 * @param schema quoted
 */
export async function readMismatches(run: WorkerStatement, schema: string): Promise<Mismatch[]> {
  const [row] = await run<{ may: boolean }>(`SELECT ${mayReadProcesses(schema)} AS may`);
  return row!.may ? findMismatches(run, schema) : [];
}

export async function findMismatches(run: WorkerStatement, schema: string): Promise<Mismatch[]> {
  const [facts] = await run<Facts>(factsSql(schema));
  const isReplayed = async ({ handler: { channel, name, type }, first, last }: Period): Promise<boolean> =>
    facts!.mayReadReplays &&
    last < Infinity &&
    (await run(coveringReplaySql(schema), [channel, name, type, dateOf(first), dateOf(last)])).length > 0;
  const gaps = (facts!.mayReadReplays ? gapsOf(facts!) : []).map((gap): Miss => [gap, notReplayed(gap, facts!)]);
  const misses: Mismatch[] = [];
  for (const [period, mismatch] of [...missedEvents(facts!), ...gaps]) {
    if (!(await isReplayed(period))) misses.push(mismatch);
  }
  const renames = findRenames(facts!, deployment).map(renamed);
  return [...sharedTables(facts!, schema), ...misses, ...renames, ...missingHandlers(facts!)];
}

/**
 * When the events were recorded that a handler didn't get. `last` is infinite while a process that records them is
 * live.
 */
interface Period {
  readonly handler: ReportedHandler;
  readonly first: number;
  readonly last: number;
}

type Miss = readonly [Period, Mismatch];

const keyOf = ({ channel, destination }: Destination): string => `${channel} ${destination}`;
const quoted = (name: string | null): string => JSON.stringify(name);
const dateOf = (seconds: number): Date => new Date(seconds * 1_000);

function replayCommand(handler: ReportedHandler, from: number, timed: Facts['timed']): string {
  const command = `npx nest-deliveries replay --handler ${handler.name} --channel ${handler.channel} --from ${dateOf(from).toISOString()}`;
  return timed.some((each) => keyOf(each) === keyOf(handler))
    ? `a replay, but first read the warnings of "${command} --dry-run", because the events may come too late or out of order`
    : `"${command}"`;
}

function missedEvents({ now, processes, builds, subscribed, latestOnly, timed }: Facts): Miss[] {
  const keys = new Map(Object.entries(builds).map(([build, handlers]) => [build, new Set(handlers.map(keyOf))]));
  const liveBuilds = new Set(processes.filter(({ isLive }) => isLive).map(({ build }) => build));
  const running = [...liveBuilds].flatMap((build) => builds[build]!).filter(({ runs, type }) => runs && type !== null);
  const unsubscribed = new Map(running.map((handler) => [keyOf(handler), handler]));
  for (const each of subscribed) unsubscribed.delete(keyOf(each));

  return [...unsubscribed].flatMap(([key, handler]) => {
    const having = processes.filter(({ build }) => keys.get(build)!.has(key));
    const lacking = processes.filter(({ build }) => !keys.get(build)!.has(key));
    const homes = having.filter(({ isLive }) => isLive).map(({ application }) => application);
    return [...new Set(lacking.map(({ application }) => application))].flatMap((application): Miss[] => {
      const own = lacking.filter((each) => each.application === application);
      const period = missedPeriod(handler, own, having);
      const isAtOnce = !homes.includes(application) && !own.some(({ isProduction }) => isProduction);
      if (!period || (!isAtOnce && now - period.first < deployment)) return [];
      const repair = latestOnly.some((each) => keyOf(each) === key)
        ? "record the newest event of each key again, because a handler with latestOnly can't be replayed"
        : `give it the missed events with ${replayCommand(handler, having[0]!.startedAt, timed)}`;
      return [[period, missed(handler, homes[0]!, application, period.first, repair)]];
    });
  });
}

/**
 * When an application has recorded events that a handler didn't get; undefined if it hasn't, or has been repaired.
 *
 * @param lacking its processes without the handler
 * @param having the processes of all applications with the handler, of which at least one is live
 */
function missedPeriod(
  handler: ReportedHandler,
  lacking: readonly ReportedProcess[],
  having: readonly ReportedProcess[],
): Period | undefined {
  const type = handler.type!;
  const repairedAt = having.findLast(({ application }) => application === lacking[0]!.application)?.startedAt;
  const current = lacking.filter(({ isLive, startedAt }) => isLive || startedAt > (repairedAt ?? 0));
  // Within one application, an earlier deployment of the handler may have been rolled back.
  const handledSince = having.find(({ isLive }) => isLive || repairedAt === undefined)!.startedAt;
  const recorders = current
    .filter(({ recorded }) => Object.hasOwn(recorded, type))
    .filter(({ isLive, startedAt, recorded }) => isLive || startedAt + recorded[type]!.last > handledSince);
  if (recorders.length === 0) return undefined;
  const starts = recorders.map(({ startedAt, recorded }) => startedAt + recorded[type]!.first);
  const ends = recorders.map(({ isLive, startedAt, recorded }) =>
    isLive ? Infinity : startedAt + recorded[type]!.last,
  );
  return { handler, first: Math.max(handledSince, Math.min(...starts)), last: Math.max(...ends) };
}

const missed = (
  { channel, name, destination, type }: ReportedHandler,
  home: string,
  recorder: string,
  since: number,
  repair: string,
): Mismatch => ({
  kind: 'missed_events',
  key: `missed:${channel} ${destination} ${recorder}`,
  problem:
    `Handler ${quoted(name)} of ${quoted(home)} does not get the events ${quoted(type)} that ` +
    `${home === recorder ? 'its other processes record, because they lack' : `${quoted(recorder)} records, because that application lacks`} its code.`,
  action:
    'Set handlers: { subscribe: true } where the handler runs, or import its module where the events are recorded. ' +
    `Then ${repair}.`,
  since: dateOf(since),
  channel,
  handler: name,
  destination,
});

/**
 * A period in which processes without a handler recorded its events, after it first ran and before its present
 * subscription.
 */
interface Gap extends Period {
  readonly handledSince: number;
}

/**
 * They are known for as long as the rows of those processes. Handlers with `latestOnly` are left out, since no replay
 * can close theirs.
 */
function gapsOf({ processes, builds, subscribed, latestOnly }: Facts): Gap[] {
  const replayable = new Set(subscribed.map(keyOf));
  for (const each of latestOnly) replayable.delete(keyOf(each));
  const byBuild = new Map(
    Object.entries(builds).map(([build, handlers]) => [build, new Map(handlers.map((each) => [keyOf(each), each]))]),
  );
  return [...replayable].flatMap((key) => {
    const handlerIn = ({ build }: ReportedProcess): ReportedHandler | undefined => byBuild.get(build)!.get(key);
    const subscriber = processes.find((each) => handlerIn(each)?.subscribed);
    if (!subscriber) return [];
    const runners = processes.filter((each) => each.startedAt < subscriber.startedAt && handlerIn(each)?.runs);
    const earlier =
      runners.find(({ application }) => application === subscriber.application) ??
      runners.findLast(({ isLive }) => !isLive);
    if (!earlier) return [];
    // If it has moved, only the processes that dropped it count. For others, its subscription may be older than the
    // rows show.
    const hasMoved = earlier.application !== subscriber.application;
    const handler = handlerIn(subscriber)!;
    const periods = processes
      .filter((each) => !handlerIn(each) && Object.hasOwn(each.recorded, handler.type!))
      .filter((each) => !hasMoved || (each.application === earlier.application && each.startedAt > earlier.startedAt))
      .map(({ application, startedAt, recorded }) => ({
        first: Math.max(earlier.startedAt, startedAt + recorded[handler.type!]!.first),
        last: Math.min(subscriber.startedAt, startedAt + recorded[handler.type!]!.last),
        tolerated: application === subscriber.application ? deployment : 0,
      }))
      .filter(({ first, last, tolerated }) => last >= Math.max(first, earlier.startedAt + tolerated));
    if (periods.length === 0) return [];
    const first = Math.min(...periods.map((each) => each.first));
    return [{ handler, handledSince: earlier.startedAt, first, last: Math.max(...periods.map((each) => each.last)) }];
  });
}

const notReplayed = ({ handler, handledSince, first }: Gap, { timed }: Facts): Mismatch => ({
  kind: 'missed_events',
  key: `gap:${keyOf(handler)}`,
  problem: `Handler ${quoted(handler.name)} has subscribed, but may still lack events ${quoted(handler.type)} that were recorded before that.`,
  action: `Give it those with ${replayCommand(handler, handledSince, timed)}. If it ran before that time, choose an earlier one.`,
  since: dateOf(first),
  channel: handler.channel,
  handler: handler.name,
  destination: handler.destination,
});

function renamed({ application, channel, abandoned, successors, isSubscribed, isUndone, since }: Rename): Mismatch {
  const [old, next] = [quoted(abandoned), successors.map(quoted).join(' or ')];
  const retire =
    `${isSubscribed ? `run "npx nest-deliveries unsubscribe ${abandoned}" and ` : ''}cancel its deliveries. ` +
    `That drops the work that only ${old} has, such as reminders, so check what waits first.`;
  const repeats = isSubscribed ? `If ${old} returns, it repeats every event that ${next} has handled meanwhile. ` : '';
  return {
    kind: 'renamed_handler',
    key: `renamed:${channel} ${abandoned}`,
    problem:
      `Handler ${next} seems to replace ${old} in ${quoted(application)}. Each name is a separate handler: ` +
      `waiting deliveries stay with ${old}${isSubscribed ? ', and both get every event, even while one is stopped' : ''}.`,
    action: isUndone
      ? `Keep ${next}, which is the earlier name. To retire ${old}, ${retire}`
      : `${repeats}To go back to ${old} safely, follow docs/several-applications.md#undo-a-rename. If ${old} is meant to end, ${retire}`,
    since: dateOf(since),
    channel,
    handler: abandoned,
    successors,
  };
}

function sharedTables({ processes, builds }: Facts, tables: string): Mismatch[] {
  const found = new Map<string, Mismatch>();
  /** The first process that runs each handler or channel. */
  const runners = new Map<string, ReportedProcess>();
  const inWords = ({ application, schema }: ReportedProcess): string =>
    `${quoted(application)} with the schema ${quoted(schema)}`;
  for (const process of processes.filter(({ isLive, schema }) => isLive && schema !== null)) {
    const work = [
      ...builds[process.build]!.filter(({ runs }) => runs).map(({ name }) => `handler ${quoted(name)}`),
      ...process.channels.filter((name) => !handlerChannels.includes(name)).map((name) => `channel ${quoted(name)}`),
    ];
    for (const each of work) {
      const other = runners.get(each) ?? process;
      runners.set(each, other);
      const key = `shared:${[other.schema!, process.schema!].toSorted().join(' ')}`;
      if (other.schema === process.schema || found.has(key)) continue;
      found.set(key, {
        kind: 'shared_tables',
        key,
        problem: `${inWords(other)} and ${inWords(process)} both run the ${each} on the tables in ${tables}, so they take each other's deliveries.`,
        action: 'Give each environment its own tables with the option schema of DeliveriesModule.',
        since: dateOf(process.startedAt),
      });
    }
  }
  return [...found.values()];
}

function missingHandlers({ unattended, subscribed }: Facts): Mismatch[] {
  const subscriptions = new Set(subscribed.map(keyOf));
  const found = new Map<string, Mismatch>();
  for (const { channel: stored, destination, waiting, since } of unattended) {
    const [channel, handler] = [preparedOf(stored), handlerNameOf(destination)];
    const key = keyOf({ channel, destination });
    const ending = subscriptions.has(key) ? `, run "npx nest-deliveries unsubscribe ${handler}" and` : '';
    const older = found.get(key);
    const isUnprepared = isIncoming(stored) || older?.isIncoming === true;
    const release = isUnprepared ? ` ${tooOldToPrepare}` : '';
    found.set(key, {
      kind: 'missing_handler',
      key: `missing:${key}`,
      problem: `Deliveries wait for the handler ${quoted(destination)}, which no running process has.`,
      action: `Start a worker that has it.${release} If it was removed or renamed${ending || ', restore it or'} cancel its deliveries.`,
      since: older?.since ?? dateOf(since),
      channel,
      handler,
      destination,
      waiting: waiting + (older?.waiting ?? 0),
      isIncoming: isUnprepared,
    });
  }
  return [...found.values()];
}
