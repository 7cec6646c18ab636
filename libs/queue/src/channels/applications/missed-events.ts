// Finds the handlers without a subscription that miss events, because the processes that record those lack their code.
//
// A deployment causes that for a while, so the mismatch appears only after `deploymentOverlapSeconds`. Outside
// production, it appears at once if two different applications are involved.
import type { MismatchFacts, ReportedHandler, ReportedProcess, UnsubscribedHandler } from './mismatch-facts';
import {
  deploymentOverlapSeconds,
  describeRecorder,
  destinationKey,
  epochSecondsToDate,
  type Mismatch,
  quoteName,
} from './mismatch';
import { findRecordings, type MissedEvents, type MissedPeriod, replayAdvice } from './missed-periods';

/**
 * Finds the running handlers that miss the events of processes without their code, and that no automatic subscription
 * helps. Those processes belong to an application that has had the handler, or are outside production on its tables.
 */
export function findMissedEvents(facts: MismatchFacts): MissedEvents[] {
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
