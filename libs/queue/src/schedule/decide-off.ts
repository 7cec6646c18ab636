import { deployment as deploymentInSeconds } from '../applications/mismatches';
import type { OffBy } from '../channel/known-handlers';
import type { Peer, StoredCursor } from './schedule.sql';

/** How long old and new processes may run side by side, in ms. */
const deployment = deploymentInSeconds * 1_000;

/** Time after a worker's end for which the rows of all processes that ran beside it are surely kept, in ms. */
const remembered = 12 * 3_600_000;

/** This process, which runs the handler and has its schedule off. */
type Own = Peer & { readonly offBy: OffBy };

const firstStart = (peers: readonly Peer[]): number => Math.min(...peers.map(({ startedAt }) => startedAt));
const lastEnd = (peers: readonly Peer[]): number => Math.max(...peers.map(({ until }) => until));
const finalOf = (peers: readonly Peer[]): Peer => peers.reduce((a, b) => (b.until > a.until ? b : a));
const countAt = (peers: readonly Peer[], time: number): number =>
  peers.filter(({ startedAt, until }) => startedAt <= time && time <= until).length;

/**
 * Tells a schedule that was switched off from one whose worker is down. "Switching off" in README.md has the rules.
 *
 * @param others the other processes that have run the handler within a day
 * @returns the mark to store, if any
 */
export function decideOff(own: Own, cursor: StoredCursor, others: readonly Peer[]): 'off' | 'doubted' | undefined {
  const on = others.filter(({ offBy }) => offBy === null);
  const last = on.filter(({ until }) => until > lastEnd(on) - deployment);
  // A process with `schedules: false` says nothing about the workers that now have `disabled`.
  const counts = (offBy: OffBy | null): boolean => offBy === 'disabled' || offBy === own.offBy;
  const off = [own, ...others.filter(({ offBy }) => counts(offBy))];
  const wasReplacedIn = (application: string): boolean => {
    const [before, after] = [last, off].map((peers) => peers.filter((each) => each.application === application));
    return after!.length > 0 && (before!.length === 0 || looksReplaced(before!, after!));
  };

  const isOwn = ({ application }: Peer): boolean => application === own.application;
  // The doubts of a web server date from before the successors came, so they don't count here.
  const hasEnded = on.length > 0 && !on.some(({ isLive }) => isLive);
  if (hasEnded && last.every(isOwn) && hasGrownBy(last, off.filter(isOwn), own.until)) return 'off';

  const { doubtedAt, doubtedFor, lastAt } = cursor;
  const isDoubtedSince = (time: number): boolean => doubtedAt !== null && doubtedAt > time && counts(doubtedFor);
  if (!wasReplacedIn(own.application)) return isDoubtedSince(lastAt ?? 0) ? undefined : 'doubted';
  if (on.some(({ isLive }) => isLive) || isDoubtedSince((lastAt ?? 0) - deployment)) return undefined;
  if (on.length > 0) return last.every(({ application }) => wasReplacedIn(application)) ? 'off' : undefined;
  // The rows of processes are deleted after a day, so only a fresh start shows that this one never ran beside a worker.
  const isFresh = firstStart(off) > own.until - deployment;
  // An application that only records may have stored the schedule a moment ago.
  const isNew = lastAt === null && cursor.declaredAt > own.until - deployment;
  return isFresh && (isNew || cursor.application === own.application) ? 'off' : undefined;
}

/**
 * Whether the processes of an application that have the schedule off have taken the place of those that had it on, or
 * are doing so.
 */
function looksReplaced(on: readonly Peer[], off: readonly Peer[]): boolean {
  const [from, until] = [firstStart(on), lastEnd(on)];
  const final = finalOf(on);
  // Without shutdown hooks, a stop looks like a crash. Only a successor that starts at that time tells them apart.
  if (final.isSilent && (final.hasHooks || firstStart(off) > until + deployment)) return false;

  const isPredecessor = (each: Peer): boolean =>
    each.startedAt <= from - deployment && each.until < from + deployment && each.until <= until;
  const beside = off.filter((each) => each.startedAt < until && each.until > from && !isPredecessor(each));
  if (beside.length === 0) return true;
  const since = firstStart(beside);
  return since >= from + deployment && until < since + deployment && on.every(({ startedAt }) => startedAt < since);
}

/**
 * Whether web servers that had the schedule off all along were joined by a successor for each worker. A deployment of
 * the web servers adds processes too, so only those count that outlast it.
 */
function hasGrownBy(on: readonly Peer[], off: readonly Peer[], now: number): boolean {
  const { until, isSilent, hasHooks } = finalOf(on);
  if ((isSilent && hasHooks) || now > until + remembered) return false;

  // Successors may start before the workers stop, unless the deployment that brought the workers was still under way.
  const settled = firstStart(on) + deployment;
  const before = until - deployment >= settled ? until - deployment : until;
  // Web servers that scale up to a number that they have had before are no successors.
  const starts = off.map(({ startedAt }) => startedAt).filter((time) => time >= settled && time < before);
  const webServers = Math.max(...[before, ...starts].map((time) => countAt(off, time)));
  if (webServers === 0) return false;

  const expected = webServers + Math.max(1, countAt(on, before));
  const lasting = off.filter(({ isLive, startedAt }) => isLive && startedAt <= now - deployment);
  return countAt(off, until + deployment) >= expected && lasting.length >= expected;
}
