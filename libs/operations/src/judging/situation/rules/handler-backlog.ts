import { preparedOf } from '../../../../../queue/src';
import { minuteMs } from '../../../../../utils/src';
import type { ChannelFacts, Facts, LaggingFacts, WaitingWork } from '../facts/facts';
import { sumBy } from '../lists';
import type { Backlog } from '../situation';
import { backlogDecrease, estimateBacklog } from './backlog-trend';
import { ageMs } from './finding';
import { groupByHandler } from './handler-work';

// Workers sample only the backlog of a whole channel. Its trend may come from handlers that have finished since.

/** Runs shorter than this allow no estimate, because the claims between them take too large a part of the time. */
const minMeasurableRunMs = 1_000;
/** The margin on a lane's count of attempts, which is written up to a minute later than the samples of the backlog. */
const unreportedAttemptsFactor = 1.5;

/** The number of due deliveries of a channel, now and in each minute of the last hour. */
type ChannelDueCounts = Pick<ChannelFacts, 'channel' | 'minutes' | 'due'>;

/** Estimates how long a handler needs for what waits now, if the duration of its runs can tell. */
function drainTimeMs(works: readonly WaitingWork[]): number | undefined {
  const waiting = sumBy(works, (work) => work.waiting);
  const running = sumBy(works, (work) => work.running);
  const runMs = works[0]?.averageMs ?? 0;
  const failsOrIsRateLimited = works.some(
    ({ error, plan }) => error !== null || (plan?.perSecond ?? plan?.waitlists ?? null) !== null,
  );
  if (runMs < minMeasurableRunMs || running === 0 || failsOrIsRateLimited) return undefined;
  return (waiting * runMs) / running;
}

/** Whether a backlog is estimated to be gone in less than `ms`. */
const endsWithin = ({ goneAt }: Backlog, ms: number, now: Date): boolean =>
  goneAt !== null && goneAt.getTime() < now.getTime() + ms;

/** Whether the backlog of a lane is within 10 % of that of its whole channel. */
const dominatesChannel = ({ waiting }: LaggingFacts, { due }: ChannelDueCounts): boolean =>
  Math.abs(waiting - due) <= due / 10;

/** Estimates how the backlog of a handler or another lane develops. Null if the lane has no evidence for that. */
export function laneBacklog(lane: LaggingFacts, channel: ChannelDueCounts, { waiting, now }: Facts): Backlog | null {
  const works = waiting.filter((work) => preparedOf(work.channel) === lane.channel && work.handler === lane.lane);
  const drainMs = drainTimeMs(works);
  const getsNewWork = works.some(({ newest }) => ageMs(newest, now) < minuteMs);
  if (drainMs !== undefined && !getsNewWork) {
    const due = sumBy(works, (work) => work.waiting);
    return { due, perMinute: -Math.ceil((due * minuteMs) / drainMs), goneAt: new Date(now.getTime() + drainMs) };
  }
  const { minutes, due } = channel;
  if (!dominatesChannel(lane, channel)) return null;
  // If the backlog has fallen by more than this lane's attempts, other lanes have caused the trend.
  if (backlogDecrease(minutes, due, now) > lane.attempts * unreportedAttemptsFactor) return null;
  const trend = estimateBacklog(minutes, due, now);
  return endsWithin(trend, drainMs ?? 0, now) ? null : trend;
}

/** Estimates how the backlog of a channel develops. It lasts at least as long as that of its slowest handler. */
export function channelBacklog(channel: ChannelDueCounts, facts: Facts): Backlog {
  const { minutes, due } = channel;
  const unknownTrend = { due, perMinute: null, goneAt: null };
  const mainLane = facts.lagging.find((lane) => lane.channel === channel.channel && dominatesChannel(lane, channel));
  if (mainLane) return { ...(laneBacklog(mainLane, channel, facts) ?? unknownTrend), due };
  const trend = estimateBacklog(minutes, due, facts.now);
  const handlers = groupByHandler(facts.waiting.filter((work) => preparedOf(work.channel) === channel.channel));
  const isTooOptimistic = handlers.some((works) => endsWithin(trend, drainTimeMs(works) ?? 0, facts.now));
  return isTooOptimistic ? unknownTrend : trend;
}
