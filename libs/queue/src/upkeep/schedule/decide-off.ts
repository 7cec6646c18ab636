// Decides whether a schedule was switched off everywhere, or whether its worker is only down.
//
// A process reports the schedules that it has off, and never moves a cursor that is on. If it runs the handler, it asks
// this file about once a minute whether such processes have replaced those that had it on. The old workers count as
// replaced if all of this holds:
//
// - Their successors belong to the same application, run the handler, and have the schedule off.
// - The old workers stopped before the successors started. In a rolling deployment, they had run for 15 minutes by
//   then, and stopped within 15 more.
// - The last of them didn't crash. Without shutdown hooks, a successor must start within about 15 minutes of its end.
//
// A web server that runs handlers is mistaken for a successor if it is added within 15 minutes of the worker's stop, or
// if it is the first and comes later.
//
// Web servers that had it off beside the workers fail these rules, and look just like the successors. So they are
// counted. The workers also count as replaced if the last didn't crash, and there is one more process with the schedule
// off for each of them: both 15 minutes after their end, and now among the processes that have run for 15 minutes. This
// overrides `doubted_at`. It can't be decided sooner, because a deployment adds web servers for a while too, and the
// next worker would then skip a tick.
//
// The process stores the answer without changing the cursor's version, so it can't make another process lose a move.
//
// - `off_at`: Nothing is late. A worker that starts later begins with the next tick. One that had started before only
//   removes the mark, and catches up.
// - `doubted_at`: The schedule can't be marked as off until it has ticked 15 minutes later. The rows of processes are
//   deleted after a day, and this outlasts them.
import { hourMs, secondMs } from '../../../../utils/src';
import { deploymentOverlapSeconds } from '../../channels/applications/mismatch';
import type { OffBy } from '../../channels/registry/known-handlers';
import type { Peer, StoredCursor } from './schedule-rows';

/** How long old and new processes may run side by side during a deployment, in ms. */
const deploymentOverlapMs = deploymentOverlapSeconds * secondMs;

/** How long after a worker's end the rows of all processes that ran beside it are certain to exist, in ms. */
const peerHistoryMs = 12 * hourMs;

/** This process, which runs the handler and has its schedule off. */
type LocalProcess = Peer & { readonly offBy: OffBy };

/** Returns when the first of the processes started. */
const earliestStart = (peers: readonly Peer[]): number => Math.min(...peers.map(({ startedAt }) => startedAt));
/** Returns the latest time at which one of the processes may have been running. */
const latestEnd = (peers: readonly Peer[]): number => Math.max(...peers.map(({ until }) => until));
/** Returns the process that ended last. */
const lastToEnd = (peers: readonly Peer[]): Peer => peers.reduce((a, b) => (b.until > a.until ? b : a));
/** Counts the processes that were running at a time. */
const countRunningAt = (peers: readonly Peer[], time: number): number =>
  peers.filter(({ startedAt, until }) => startedAt <= time && time <= until).length;

/**
 * Decides whether a schedule was switched off everywhere, or its worker is only down. The top of this file has the
 * rules.
 *
 * @param others the other processes that have run the handler within a day
 * @returns the mark to store, if any
 */
export function decideOff(
  local: LocalProcess,
  cursor: StoredCursor,
  others: readonly Peer[],
): 'off' | 'doubted' | undefined {
  const now = local.until;
  const on = others.filter(({ offBy }) => offBy === null);
  const recentlyOn = on.filter(({ until }) => until > latestEnd(on) - deploymentOverlapMs);
  // A process with `schedules: false` says nothing about the workers that now have `disabled`.
  const countsAsOff = (offBy: OffBy | null): boolean => offBy === 'disabled' || offBy === local.offBy;
  const off = [local, ...others.filter(({ offBy }) => countsAsOff(offBy))];
  const wasReplacedIn = (application: string): boolean => {
    const before = recentlyOn.filter((peer) => peer.application === application);
    const after = off.filter((peer) => peer.application === application);
    return after.length > 0 && (before.length === 0 || looksReplaced(before, after));
  };

  const isSameApplication = ({ application }: Peer): boolean => application === local.application;
  const isOnSomewhere = on.some(({ isLive }) => isLive);
  // The `doubted` marks of a web server date from before the successors came, so they don't count here.
  const haveWorkersEnded = on.length > 0 && !isOnSomewhere && recentlyOn.every(isSameApplication);
  if (haveWorkersEnded && hasSuccessorForEachWorker(recentlyOn, off.filter(isSameApplication), now)) return 'off';

  const { doubtedAt, doubtedFor, lastAt } = cursor;
  const isDoubtedSince = (time: number): boolean => doubtedAt !== null && doubtedAt > time && countsAsOff(doubtedFor);
  const lastTickAt = lastAt ?? 0;
  // This process may be a web server beside the workers. One mark after each tick is enough to remember that.
  if (!wasReplacedIn(local.application)) return isDoubtedSince(lastTickAt) ? undefined : 'doubted';
  // A doubt lasts until the schedule has ticked a deployment's length after it.
  const isStillDoubted = isDoubtedSince(lastTickAt - deploymentOverlapMs);
  if (isOnSomewhere || isStillDoubted) return undefined;
  // Each application that has lately had the schedule on must have replaced its workers.
  if (on.length > 0) return recentlyOn.every(({ application }) => wasReplacedIn(application)) ? 'off' : undefined;
  // The rows of processes are deleted after a day, so only a fresh start shows that this one never ran beside a worker.
  const isFresh = earliestStart(off) > now - deploymentOverlapMs;
  // An application that only records may have stored the schedule a moment ago.
  const isNew = lastAt === null && cursor.declaredAt > now - deploymentOverlapMs;
  return isFresh && (isNew || cursor.application === local.application) ? 'off' : undefined;
}

/**
 * Whether the processes of an application that have the schedule off have replaced those that had it on, or are doing
 * so.
 */
function looksReplaced(on: readonly Peer[], off: readonly Peer[]): boolean {
  const from = earliestStart(on);
  const until = latestEnd(on);
  const lastWorker = lastToEnd(on);
  // Without shutdown hooks, a stop looks like a crash. Only a successor that starts at that time tells them apart.
  if (lastWorker.isSilent && (lastWorker.hasHooks || earliestStart(off) > until + deploymentOverlapMs)) return false;

  // A process that the workers have themselves replaced didn't run beside them.
  const isPredecessor = (peer: Peer): boolean =>
    peer.startedAt <= from - deploymentOverlapMs && peer.until < from + deploymentOverlapMs && peer.until <= until;
  const overlapping = off.filter((peer) => peer.startedAt < until && peer.until > from && !isPredecessor(peer));
  if (overlapping.length === 0) return true;
  // The overlap must look like a rolling deployment: it began late, was brief, and no worker started during it.
  const overlapStart = earliestStart(overlapping);
  return (
    overlapStart >= from + deploymentOverlapMs &&
    until < overlapStart + deploymentOverlapMs &&
    on.every(({ startedAt }) => startedAt < overlapStart)
  );
}

/**
 * Whether web servers that had the schedule off all along were joined by a successor for each worker. A deployment of
 * the web servers adds processes too, so only those count that outlast it.
 */
function hasSuccessorForEachWorker(on: readonly Peer[], off: readonly Peer[], now: number): boolean {
  const { until, isSilent, hasHooks } = lastToEnd(on);
  if ((isSilent && hasHooks) || now > until + peerHistoryMs) return false;

  // Successors may start before the workers stop, unless the deployment that brought the workers was still under way.
  const deployedAt = earliestStart(on) + deploymentOverlapMs;
  const beforeSuccessors = until - deploymentOverlapMs >= deployedAt ? until - deploymentOverlapMs : until;
  // Web servers that scale up to a number that they have had before are no successors.
  const starts = off.map(({ startedAt }) => startedAt).filter((time) => time >= deployedAt && time < beforeSuccessors);
  const webServers = Math.max(...[beforeSuccessors, ...starts].map((time) => countRunningAt(off, time)));
  if (webServers === 0) return false;

  const expected = webServers + Math.max(1, countRunningAt(on, beforeSuccessors));
  const lasting = off.filter(({ isLive, startedAt }) => isLive && startedAt <= now - deploymentOverlapMs);
  return countRunningAt(off, until + deploymentOverlapMs) >= expected && lasting.length >= expected;
}
