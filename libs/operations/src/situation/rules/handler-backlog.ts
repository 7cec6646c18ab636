import { preparedOf } from '../../../../queue/src';
import { backlogOf, backlogDecrease } from './backlog';
import type { ChannelFacts, Facts, LaggingFacts, WaitingWork } from '../facts/facts';
import { minuteMs, sumBy } from './finding';
import { groupByHandler } from '../facts/own-work';
import type { Backlog } from '../situation';

// Workers sample only the backlog of a whole channel. Its trend may come from handlers that have finished since.

/** In ms. Between shorter runs, the claims take too large a part of the time. */
const minMeasurableRunMs = 1_000;
/** The counts of a lane are written up to a minute later than the samples. */
const unreportedAttemptsFactor = 1.5;

type ChannelDueCounts = Pick<ChannelFacts, 'channel' | 'minutes' | 'due'>;

/** How long a handler needs for what waits now, by the duration of its own runs, in ms. */
function drainTimeMs(works: readonly WaitingWork[]): number | undefined {
  const [waiting, running] = [sumBy(works, (entry) => entry.waiting), sumBy(works, (entry) => entry.running)];
  const took = works[0]?.averageMs ?? 0;
  const isPlanned = works.some(({ error, plan }) => error !== null || (plan?.perSecond ?? null) !== null);
  return took < minMeasurableRunMs || running === 0 || isPlanned ? undefined : (waiting * took) / running;
}

const endsWithin = ({ goneAt }: Backlog, ms: number, now: Date): boolean =>
  goneAt !== null && goneAt.getTime() < now.getTime() + ms;

const dominatesChannel = ({ waiting }: LaggingFacts, { due }: ChannelDueCounts): boolean => Math.abs(waiting - due) <= due / 10;

/** How the backlog of a handler or another lane develops. Null if nothing of its own tells. */
export function laneBacklog(lane: LaggingFacts, channel: ChannelDueCounts, { waiting, now }: Facts): Backlog | null {
  const works = waiting.filter((entry) => preparedOf(entry.channel) === lane.channel && entry.handler === lane.lane);
  const needed = drainTimeMs(works);
  if (needed !== undefined && works.every(({ newest }) => now.getTime() - newest.getTime() >= minuteMs)) {
    const due = sumBy(works, (entry) => entry.waiting);
    return { due, perMinute: -Math.ceil((due * minuteMs) / needed), goneAt: new Date(now.getTime() + needed) };
  }
  const { minutes, due } = channel;
  if (!dominatesChannel(lane, channel) || backlogDecrease(minutes, due, now) > lane.attempts * unreportedAttemptsFactor) return null;
  const trend = backlogOf(minutes, due, now);
  return endsWithin(trend, needed ?? 0, now) ? null : trend;
}

/** How the backlog of a channel develops. It lasts at least as long as that of its slowest handler. */
export function channelBacklog(channel: ChannelDueCounts, facts: Facts): Backlog {
  const { minutes, due } = channel;
  const unknown = { due, perMinute: null, goneAt: null };
  const main = facts.lagging.find((entry) => entry.channel === channel.channel && dominatesChannel(entry, channel));
  if (main) return { ...(laneBacklog(main, channel, facts) ?? unknown), due };
  const trend = backlogOf(minutes, due, facts.now);
  const handlers = groupByHandler(facts.waiting.filter((entry) => preparedOf(entry.channel) === channel.channel));
  return handlers.some((works) => endsWithin(trend, drainTimeMs(works) ?? 0, facts.now)) ? unknown : trend;
}
