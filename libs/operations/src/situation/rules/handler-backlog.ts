import { preparedOf } from '../../../../queue/src';
import { backlogOf, fallOf } from './backlog';
import type { ChannelFacts, Facts, LaggingFacts, WaitingWork } from '../facts/facts';
import { minute, sumOf } from './finding';
import { byHandler } from '../facts/own-work';
import type { Backlog } from '../situation';

// Workers sample only the backlog of a whole channel. Its trend may come from handlers that have finished since.

/** In ms. Between shorter runs, the claims take too large a part of the time. */
const shortestRun = 1_000;
/** The counts of a lane are written up to a minute later than the samples. */
const unreported = 1.5;

type Due = Pick<ChannelFacts, 'channel' | 'minutes' | 'due'>;

/** How long a handler needs for what waits now, by the duration of its own runs, in ms. */
function timeNeeded(works: readonly WaitingWork[]): number | undefined {
  const [waiting, running] = [sumOf(works, (each) => each.waiting), sumOf(works, (each) => each.running)];
  const took = works[0]?.averageMs ?? 0;
  const isPlanned = works.some(({ error, plan }) => error !== null || (plan?.perSecond ?? null) !== null);
  return took < shortestRun || running === 0 || isPlanned ? undefined : (waiting * took) / running;
}

const isEarlier = ({ goneAt }: Backlog, ms: number, now: Date): boolean =>
  goneAt !== null && goneAt.getTime() < now.getTime() + ms;

const hasNearlyAll = ({ waiting }: LaggingFacts, { due }: Due): boolean => Math.abs(waiting - due) <= due / 10;

/** How the backlog of a handler or another lane develops. Null if nothing of its own tells. */
export function laneBacklog(lane: LaggingFacts, channel: Due, { waiting, now }: Facts): Backlog | null {
  const works = waiting.filter((each) => preparedOf(each.channel) === lane.channel && each.handler === lane.lane);
  const needed = timeNeeded(works);
  if (needed !== undefined && works.every(({ newest }) => now.getTime() - newest.getTime() >= minute)) {
    const due = sumOf(works, (each) => each.waiting);
    return { due, perMinute: -Math.ceil((due * minute) / needed), goneAt: new Date(now.getTime() + needed) };
  }
  const { minutes, due } = channel;
  if (!hasNearlyAll(lane, channel) || fallOf(minutes, due, now) > lane.attempts * unreported) return null;
  const trend = backlogOf(minutes, due, now);
  return isEarlier(trend, needed ?? 0, now) ? null : trend;
}

/** How the backlog of a channel develops. It lasts at least as long as that of its slowest handler. */
export function channelBacklog(channel: Due, facts: Facts): Backlog {
  const { minutes, due } = channel;
  const unknown = { due, perMinute: null, goneAt: null };
  const main = facts.lagging.find((each) => each.channel === channel.channel && hasNearlyAll(each, channel));
  if (main) return { ...(laneBacklog(main, channel, facts) ?? unknown), due };
  const trend = backlogOf(minutes, due, facts.now);
  const handlers = byHandler(facts.waiting.filter((each) => preparedOf(each.channel) === channel.channel));
  return handlers.some((works) => isEarlier(trend, timeNeeded(works) ?? 0, facts.now)) ? unknown : trend;
}
