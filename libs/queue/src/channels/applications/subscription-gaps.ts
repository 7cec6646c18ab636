// Finds the handlers that have subscribed by now, but have missed events before, as when a handler left the API before
// its worker subscribed. The mismatch stays until a replay has covered those events.
import type { MismatchFacts, ReportedHandler, ReportedProcess } from './mismatch-facts';
import { deploymentOverlapSeconds, destinationKey, epochSecondsToDate, type Mismatch, quoteName } from './mismatch';
import { findRecordings, type MissedEvents, type MissedPeriod, replayAdvice } from './missed-periods';

/**
 * A period in which processes without a handler recorded its events, after the handler first ran and before its present
 * subscription began.
 */
interface SubscriptionGap extends MissedPeriod {
  /** When the first process with the handler started, as far as the reports show, in seconds since 1970. */
  readonly handledSince: number;
}

/** Returns a mismatch for each gap before a subscription. */
export const findMissedBeforeSubscriptions = (facts: MismatchFacts): MissedEvents[] =>
  findSubscriptionGaps(facts).map((gap) => ({ period: gap, mismatch: describeSubscriptionGap(gap, facts) }));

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
