// - A handler misses events: Outside production, it appears at once if two different applications are involved. It also
//   appears if a handler without `latestOnly` left the API before its worker subscribed. After a subscription, it stays
//   until a replay has covered the missed events, except with `latestOnly`. If the recording process has ended, the
//   replay alone ends it.
// - A channel misses events: An application lacks its class, and records events that cause no delivery at all.
// - Two environments: Live processes with different schemas for their own tables run the same handler or channel, or
//   processes with and without `NODE_ENV=production` both send.
// - A handler seems to replace another: Within one application, a name has taken the place of another for the same
//   event, and the abandoned name still has a subscription or pending deliveries. It ends a day after the last process
//   with that name has stopped.
// - No process has the handler: Deliveries behind a failure or a retry of their key, or on hold, don't count.
import { secondMs } from '../../../../utils/src';
import { handlerChannels, handlerNameOf, preparedOf } from '../../core/delivery/handler-rows';
import {
  coveringReplaySql,
  type HandlerDestination,
  type MismatchFacts,
  factsSql,
  type ReportedHandler,
  type ReportedProcess,
  type UnsubscribedHandler,
} from './mismatches.sql';
import { queuedEmailHandler } from '../../core/built-in-channels/email-rows';
import type { SqlRunner } from '../../database/connections/named-sql';
import { findMissingChannels, type MissingChannel } from './missing-channels';
import { findRenames, type Rename } from './renames';

/** A way in which the applications on one database don't fit together. */
export interface Mismatch {
  /**
   * - `missed_events`: processes record events without a handler that others run and that doesn't subscribe by itself, or
   *   did so until it subscribed; or they record events without a channel class that others send
   * - `shared_tables`: two environments take each other's deliveries, or two applications each other's queued emails
   * - `missing_handler`: deliveries wait for a handler that no live process has
   * - `renamed_handler`: another name has taken the place of a handler that still has a subscription or deliveries
   */
  readonly kind: 'missed_events' | 'shared_tables' | 'missing_handler' | 'renamed_handler';
  /** Identifies the mismatch, so that it is logged only once. The key stays the same while the mismatch lasts. */
  readonly key: string;
  readonly problem: string;
  readonly action: string;
  readonly since: Date;
  /** The handler's channel, which is never an incoming channel. */
  readonly channel?: string;
  readonly handler?: string;
  readonly destination?: string;
  /** How many deliveries wait, for `missing_handler`. From 500 on, there may be more. */
  readonly waiting?: number;
  /** The names that have replaced the handler, for `renamed_handler`. */
  readonly successors?: readonly string[];
}

/** How long old and new processes may run side by side during a deployment without a warning, in seconds. */
export const deploymentOverlapSeconds = 15 * 60;

/** SQL condition: the role may call {@link findMismatches}. */
export const mayReadProcesses = (schema: string): string =>
  ['delivery_processes', 'delivery_handlers', 'deliveries', 'delivery_pauses', 'delivery_lanes', 'delivery_replays']
    .map((table) => `has_table_privilege('${schema}.${table}', 'SELECT')`)
    .concat(`has_function_privilege('${schema}.stored_environment()', 'EXECUTE')`)
    .join(' AND ');

/**
 * Like {@link findMismatches}, but returns an empty list if the role lacks the rights. The transaction stays usable.
 *
 * @param schema the schema, quoted for SQL
 */
export async function readMismatches(run: SqlRunner, schema: string): Promise<Mismatch[]> {
  const [row] = await run<{ may: boolean }>(`SELECT ${mayReadProcesses(schema)} AS may`);
  return row!.may ? findMismatches(run, schema) : [];
}

/** Compares the reports of all processes, and returns each way in which their applications don't fit together. */
export async function findMismatches(run: SqlRunner, schema: string): Promise<Mismatch[]> {
  const rows = await run<MismatchFacts>(factsSql(schema));
  const facts = rows[0]!;
  const isReplayed = async ({ handler: { channel, name, type }, first, last }: MissedPeriod): Promise<boolean> => {
    if (last === Infinity) return false;
    const replays = await run(coveringReplaySql, {
      channel,
      handler: name,
      type,
      from: epochSecondsToDate(first),
      until: epochSecondsToDate(last),
    });
    return replays.length > 0;
  };
  const gaps = findSubscriptionGaps(facts);
  const gapMisses = gaps.map((gap): MissedEvents => ({ period: gap, mismatch: describeSubscriptionGap(gap, facts) }));
  const misses: Mismatch[] = [];
  for (const { period, mismatch } of [...findMissedEvents(facts), ...gapMisses]) {
    if (!(await isReplayed(period))) misses.push(mismatch);
  }
  const renames = findRenames(facts, deploymentOverlapSeconds).map(describeRename);
  return [
    ...findSharedTables(facts, schema),
    ...findSharedEmails(facts, schema),
    ...findMixedEnvironments(facts),
    ...misses,
    ...findMissingChannels(facts, deploymentOverlapSeconds).map(describeMissingChannel),
    ...renames,
    ...findMissingHandlers(facts),
  ];
}

/**
 * The period in which events were recorded that a handler didn't get, in seconds since 1970. `last` is infinite while a
 * process that records them is live.
 */
interface MissedPeriod {
  readonly handler: ReportedHandler;
  readonly first: number;
  readonly last: number;
}

/** A period of missed events, with the mismatch to report unless a replay has covered that period. */
interface MissedEvents {
  readonly period: MissedPeriod;
  readonly mismatch: Mismatch;
}

/** When a process first and last recorded an event type, in seconds since 1970. */
interface Recording {
  readonly process: ReportedProcess;
  readonly first: number;
  readonly last: number;
}

/** Returns the key of a handler's destination in maps and sets. */
const destinationKey = ({ channel, destination }: HandlerDestination): string => `${channel} ${destination}`;
/** Puts a name in quotes for a warning. */
const quoteName = (name: string | null): string => JSON.stringify(name);
const epochSecondsToDate = (seconds: number): Date => new Date(seconds * secondMs);

/** Returns the advice to replay a handler's events from a time. It asks for a dry run if timing matters. */
function replayAdvice(handler: ReportedHandler, from: number, timed: MismatchFacts['timed']): string {
  const command = `npx nest-deliveries replay --handler ${handler.name} --channel ${handler.channel} --from ${epochSecondsToDate(from).toISOString()}`;
  return timed.some((other) => destinationKey(other) === destinationKey(handler))
    ? `a replay, but first read the warnings of "${command} --dry-run", because the events may come too late or out of order`
    : `"${command}"`;
}

/** Returns when each of the processes recorded a handler's event type, and leaves out those that never did. */
function findRecordings(processes: readonly ReportedProcess[], handler: ReportedHandler): Recording[] {
  const type = handler.type!;
  return processes.flatMap((process) => {
    const times = Object.hasOwn(process.recorded, type) ? process.recorded[type] : undefined;
    return times ? { process, first: process.startedAt + times.first, last: process.startedAt + times.last } : [];
  });
}

/**
 * Whether a handler subscribes by itself if this process records its events, as `review_subscriptions` decides it.
 *
 * @param withHandler the processes that have the handler
 */
function subscribesFor(
  { application, isProduction }: ReportedProcess,
  stored: UnsubscribedHandler | undefined,
  withHandler: readonly ReportedProcess[],
  onlyProduction: boolean,
): boolean {
  if (stored?.subscribe !== 'automatic' || stored.applications.includes(application)) return false;
  const counts = (isInProduction: boolean | null): boolean => isInProduction === true || !onlyProduction;
  const hasHadHandler = withHandler.some((other) => other.application === application && counts(other.isProduction));
  return !hasHadHandler && counts(stored.isProduction) && counts(isProduction);
}

/**
 * Finds the running handlers that miss the events of processes without their code, and that no automatic subscription
 * helps. Those processes belong to an application that has had the handler, or are outside production on its tables.
 */
function findMissedEvents(facts: MismatchFacts): MissedEvents[] {
  const { now, processes, builds, subscribed, latestOnly, timed } = facts;
  const storedByKey = new Map(facts.unsubscribed.map((stored) => [destinationKey(stored), stored]));
  const keysByBuild = new Map(
    Object.entries(builds).map(([build, handlers]) => [build, new Set(handlers.map(destinationKey))]),
  );
  const liveBuilds = new Set(processes.filter(({ isLive }) => isLive).map(({ build }) => build));
  const running = [...liveBuilds].flatMap((build) => builds[build]!).filter(({ runs, type }) => runs && type !== null);
  const unsubscribed = new Map(running.map((handler) => [destinationKey(handler), handler]));
  for (const subscription of subscribed) unsubscribed.delete(destinationKey(subscription));

  return [...unsubscribed].flatMap(([key, handler]) => {
    const stored = storedByKey.get(key);
    if (stored?.subscribe === false) return [];
    const hasHandler = ({ build }: ReportedProcess): boolean => keysByBuild.get(build)?.has(key) === true;
    const withHandler = processes.filter(hasHandler);
    const withoutHandler = processes.filter(
      (process) =>
        !hasHandler(process) && !subscribesFor(process, stored, withHandler, facts.environment === 'production'),
    );
    const handlerApplications = withHandler.filter(({ isLive }) => isLive).map(({ application }) => application);
    const applications = new Set(withoutHandler.map(({ application }) => application));

    return [...applications].flatMap((application): MissedEvents[] => {
      const recorders = withoutHandler.filter((process) => process.application === application);
      const period = findMissedPeriod(handler, application, recorders, withHandler);
      const warnsAtOnce =
        !handlerApplications.includes(application) && !recorders.some(({ isProduction }) => isProduction);
      if (!period || (!warnsAtOnce && now - period.first < deploymentOverlapSeconds)) return [];
      const handledSince = Math.min(withHandler[0]!.startedAt, stored?.startedAt ?? Infinity);
      const repair = latestOnly.some((other) => destinationKey(other) === key)
        ? "record the newest event of each key again, because a handler with latestOnly can't be replayed"
        : `give it the missed events with ${replayAdvice(handler, handledSince, timed)}`;
      return [
        { period, mismatch: describeMissedEvents(handler, handlerApplications[0]!, application, period.first, repair) },
      ];
    });
  });
}

/**
 * Returns the period in which an application recorded events that a handler didn't get. Returns undefined if it
 * recorded none, or if it has the handler by now.
 *
 * @param withoutHandler the application's processes that lack the handler
 * @param withHandler the processes of all applications that have the handler, of which at least one is live
 */
function findMissedPeriod(
  handler: ReportedHandler,
  application: string,
  withoutHandler: readonly ReportedProcess[],
  withHandler: readonly ReportedProcess[],
): MissedPeriod | undefined {
  const repairedAt = withHandler.findLast((process) => process.application === application)?.startedAt;
  const current = withoutHandler.filter(({ isLive, startedAt }) => isLive || startedAt > (repairedAt ?? 0));
  // Within one application, an earlier deployment of the handler may have been rolled back.
  const handledSince = withHandler.find(({ isLive }) => isLive || repairedAt === undefined)!.startedAt;
  const recordings = findRecordings(current, handler).filter(
    ({ process, last }) => process.isLive || last > handledSince,
  );
  if (recordings.length === 0) return undefined;
  const starts = recordings.map(({ first }) => first);
  const ends = recordings.map(({ process, last }) => (process.isLive ? Infinity : last));
  return { handler, first: Math.max(handledSince, Math.min(...starts)), last: Math.max(...ends) };
}

/** Ends the sentence about events that the application `recorder` records without some code of the application `home`. */
const describeRecorder = (home: string, recorder: string): string =>
  home === recorder
    ? 'its other processes record, because they lack its code. Applications with the same package name and entry ' +
      'script count as one, so this looks like a deployment that has not ended.'
    : `${quoteName(recorder)} records, because that application lacks its code.`;

const describeMissingChannel = ({ channel, home, recorder, type, since }: MissingChannel): Mismatch => ({
  kind: 'missed_events',
  key: `channel:${channel} ${recorder}`,
  problem: `Channel ${quoteName(channel)} of ${quoteName(home)} does not get the events ${quoteName(type)} that ${describeRecorder(home, recorder)}`,
  action:
    "Import its module where the events are recorded, with run: [] if that process shouldn't send. Then record the " +
    "missed events again, because a channel can't be replayed. If they aren't meant for this channel, nothing takes " +
    'them, so give them a handler or stop recording them.',
  since: epochSecondsToDate(since),
  channel,
});

/** Builds the mismatch for a handler of the application `home` that doesn't get the events that `recorder` records. */
const describeMissedEvents = (
  { channel, name, destination, type }: ReportedHandler,
  home: string,
  recorder: string,
  since: number,
  repair: string,
): Mismatch => ({
  kind: 'missed_events',
  key: `missed:${channel} ${destination} ${recorder}`,
  problem:
    `Handler ${quoteName(name)} of ${quoteName(home)} does not get the events ${quoteName(type)} that ` +
    describeRecorder(home, recorder),
  action:
    'Set handlers: { subscribe: true } where the handler runs, or import its module where the events are recorded. ' +
    `Then ${repair}.`,
  since: epochSecondsToDate(since),
  channel,
  handler: name,
  destination,
});

/**
 * A period in which processes without a handler recorded its events, after the handler first ran and before its present
 * subscription began.
 */
interface SubscriptionGap extends MissedPeriod {
  /** When the first process with the handler started, as far as the reports show, in seconds since 1970. */
  readonly handledSince: number;
}

/**
 * Finds the periods in which handlers that are now subscribed missed events. A gap is only known while the rows of its
 * processes exist. Handlers with `latestOnly` are left out, because no replay can close their gaps, and so are those
 * whose subscription has given them what they had missed.
 */
function findSubscriptionGaps({ processes, builds, subscribed, latestOnly }: MismatchFacts): SubscriptionGap[] {
  const replayable = new Set(subscribed.filter(({ missedSince }) => missedSince === null).map(destinationKey));
  for (const handler of latestOnly) replayable.delete(destinationKey(handler));
  const handlersByBuild = new Map<string, Map<string, ReportedHandler>>();
  for (const [build, handlers] of Object.entries(builds)) {
    handlersByBuild.set(build, new Map(handlers.map((handler) => [destinationKey(handler), handler])));
  }
  return [...replayable].flatMap(
    (key) => findGap(processes, ({ build }) => handlersByBuild.get(build)?.get(key)) ?? [],
  );
}

/**
 * Returns the period in which one handler missed events before its subscription began, if there is one.
 *
 * @param findHandler returns the handler as a process has reported it, or undefined if the process lacks it
 */
function findGap(
  processes: readonly ReportedProcess[],
  findHandler: (process: ReportedProcess) => ReportedHandler | undefined,
): SubscriptionGap | undefined {
  const subscriber = processes.find((process) => findHandler(process)?.subscribed);
  const handler = subscriber && findHandler(subscriber);
  if (!subscriber || !handler) return undefined;
  const runners = processes.filter((process) => process.startedAt < subscriber.startedAt && findHandler(process)?.runs);
  const earlier =
    runners.find(({ application }) => application === subscriber.application) ??
    runners.findLast(({ isLive }) => !isLive);
  if (!earlier) return undefined;

  // If the handler has moved to another application, only the processes that dropped it count. For other processes, its
  // subscription may be older than the rows show.
  const hasMoved = earlier.application !== subscriber.application;
  const hasDroppedHandler = ({ application, startedAt }: ReportedProcess): boolean =>
    application === earlier.application && startedAt > earlier.startedAt;
  const recorders = processes.filter((process) => !findHandler(process) && (!hasMoved || hasDroppedHandler(process)));
  const periods = findRecordings(recorders, handler)
    .map(({ process, first, last }) => ({
      first: Math.max(earlier.startedAt, first),
      last: Math.min(subscriber.startedAt, last),
      toleratedSeconds: process.application === subscriber.application ? deploymentOverlapSeconds : 0,
    }))
    .filter(({ first, last, toleratedSeconds }) => last >= Math.max(first, earlier.startedAt + toleratedSeconds));
  if (periods.length === 0) return undefined;
  const first = Math.min(...periods.map((period) => period.first));
  const last = Math.max(...periods.map((period) => period.last));
  return { handler, handledSince: earlier.startedAt, first, last };
}

/** Builds the mismatch for a subscribed handler that may still lack events from before its subscription. */
function describeSubscriptionGap(
  { handler, handledSince, first }: SubscriptionGap,
  { subscribed, timed }: MismatchFacts,
): Mismatch {
  const stored = subscribed.find((other) => destinationKey(other) === destinationKey(handler))!;
  return {
    kind: 'missed_events',
    key: `gap:${destinationKey(handler)}`,
    problem: `Handler ${quoteName(handler.name)} has subscribed, but may still lack events ${quoteName(handler.type)} that were recorded before that.`,
    action: `Give it those with ${replayAdvice(handler, Math.min(handledSince, stored.startedAt), timed)}.`,
    since: epochSecondsToDate(first),
    channel: handler.channel,
    handler: handler.name,
    destination: handler.destination,
  };
}

/** Builds the mismatch for a handler that seems to have been renamed, with advice on keeping either name. */
function describeRename({
  application,
  channel,
  oldName,
  successors,
  isSubscribed,
  isUndone,
  since,
}: Rename): Mismatch {
  const quotedOldName = quoteName(oldName);
  const quotedNewNames = successors.map(quoteName).join(' or ');
  const retireAdvice =
    `${isSubscribed ? `run "npx nest-deliveries unsubscribe ${oldName}" and ` : ''}cancel its deliveries. ` +
    `That drops the work that only ${quotedOldName} has, such as reminders, so check what waits first.`;
  const repeatWarning = isSubscribed
    ? `If ${quotedOldName} returns, it repeats every event that ${quotedNewNames} has handled meanwhile. `
    : '';
  return {
    kind: 'renamed_handler',
    key: `renamed:${channel} ${oldName}`,
    problem:
      `Handler ${quotedNewNames} seems to replace ${quotedOldName} in ${quoteName(application)}. Each name is a separate handler: ` +
      `waiting deliveries stay with ${quotedOldName}${isSubscribed ? ', and both get every event, even while one is stopped' : ''}.`,
    action: isUndone
      ? `Keep ${quotedNewNames}, which is the earlier name. To retire ${quotedOldName}, ${retireAdvice}`
      : `${repeatWarning}To go back to ${quotedOldName} safely, follow docs/handlers/several-applications.md#undo-a-rename. If ${quotedOldName} is meant to end, ${retireAdvice}`,
    since: epochSecondsToDate(since),
    channel,
    handler: oldName,
    successors,
  };
}

/**
 * Finds live applications with different schemas of their own that run the same handler or channel. They are probably
 * two environments that share the queue's tables by mistake.
 */
function findSharedTables({ processes, builds }: MismatchFacts, tables: string): Mismatch[] {
  const found = new Map<string, Mismatch>();
  /** The first process that runs each handler or channel. */
  const runners = new Map<string, ReportedProcess>();
  const describeApplication = ({ application, schema }: ReportedProcess): string =>
    `${quoteName(application)} with the schema ${quoteName(schema)}`;
  for (const process of processes.filter(({ isLive, schema }) => isLive && schema !== null)) {
    const work = [
      ...builds[process.build]!.filter(({ runs }) => runs).map(({ name }) => `handler ${quoteName(name)}`),
      ...process.channels.filter((name) => !handlerChannels.includes(name)).map((name) => `channel ${quoteName(name)}`),
    ];
    for (const description of work) {
      const other = runners.get(description) ?? process;
      runners.set(description, other);
      const key = `shared:${[other.schema!, process.schema!].toSorted().join(' ')}`;
      if (other.schema === process.schema || found.has(key)) continue;
      found.set(key, {
        kind: 'shared_tables',
        key,
        problem: `${describeApplication(other)} and ${describeApplication(process)} both run the ${description} on the tables in ${tables}, so they take each other's deliveries.`,
        action: 'Give each environment its own tables with the option schema of DeliveriesModule.',
        since: epochSecondsToDate(process.startedAt),
      });
    }
  }
  return [...found.values()];
}

/** Finds live processes that send with and without `NODE_ENV=production`, which keeps the tables from being marked. */
function findMixedEnvironments({ environment, processes }: MismatchFacts): Mismatch[] {
  const senders = processes.filter(({ isLive, maySend, channels }) => isLive && maySend && channels.length > 0);
  const inside = senders.find(({ isProduction }) => isProduction);
  const outside = senders.find(({ isProduction }) => !isProduction);
  if (!inside || !outside || environment === 'development') return [];
  return [
    {
      kind: 'shared_tables',
      key: 'environments',
      problem: `${quoteName(outside.application)} sends without NODE_ENV=production, and ${quoteName(inside.application)} sends with it.`,
      action:
        'Set that variable for every process of production, and give other environments their own database. ' +
        '"npx nest-deliveries processes" lists their hosts.',
      since: epochSecondsToDate(Math.max(inside.startedAt, outside.startedAt)),
    },
  ];
}

/**
 * Finds live processes that queue emails with different default senders. Every process that runs the built-in handler
 * takes all queued emails, and sends them as its own.
 */
function findSharedEmails({ now, processes, builds }: MismatchFacts, tables: string): Mismatch[] {
  const withSender = processes.filter(({ isLive, emailSender }) => isLive && emailSender !== null);
  const sender = withSender.find(({ build }) =>
    builds[build]!.some(({ name, runs }) => runs && name === queuedEmailHandler),
  );
  const sideBySideSince = (process: ReportedProcess): number => Math.max(process.startedAt, sender!.startedAt);
  // A deployment of one application may be changing the sender.
  const mayBeDeployment = (process: ReportedProcess): boolean =>
    process.isProduction &&
    process.application === sender!.application &&
    now - sideBySideSince(process) < deploymentOverlapSeconds;
  const other =
    sender && withSender.find((process) => process.emailSender !== sender.emailSender && !mayBeDeployment(process));
  if (!sender || !other) return [];
  const describeApplication = ({ application, emailSender }: ReportedProcess): string =>
    `${quoteName(application)} with the sender ${quoteName(emailSender)}`;
  return [
    {
      kind: 'shared_tables',
      key: `senders:${[sender.emailSender!, other.emailSender!].toSorted().join(' ')}`,
      problem:
        `${describeApplication(sender)} and ${describeApplication(other)} both queue emails in ${tables}, so one sends the ` +
        "other's emails, with its own sender, templates and relay.",
      action:
        'Give each application its own tables with the option schema of DeliveriesModule. If they are services of one ' +
        'application, give them the same default sender.',
      since: epochSecondsToDate(sideBySideSince(other)),
    },
  ];
}

/**
 * Returns a mismatch for each handler that has waiting deliveries but no live process. Its prepared and unprepared
 * deliveries count together.
 */
function findMissingHandlers({ unattended, subscribed }: MismatchFacts): Mismatch[] {
  const subscriptions = new Set(subscribed.map(destinationKey));
  const found = new Map<string, Mismatch>();
  for (const { channel: stored, destination, waiting, since } of unattended) {
    const channel = preparedOf(stored);
    const handler = handlerNameOf(destination);
    const key = destinationKey({ channel, destination });
    const unsubscribeAdvice = subscriptions.has(key) ? `, run "npx nest-deliveries unsubscribe ${handler}" and` : '';
    const older = found.get(key);
    found.set(key, {
      kind: 'missing_handler',
      key: `missing:${key}`,
      problem: `Deliveries wait for the handler ${quoteName(destination)}, which no running process has.`,
      action: `Start a worker that has it. If it was removed or renamed${unsubscribeAdvice || ', restore it or'} cancel its deliveries.`,
      since: older?.since ?? epochSecondsToDate(since),
      channel,
      handler,
      destination,
      waiting: waiting + (older?.waiting ?? 0),
    });
  }
  return [...found.values()];
}
