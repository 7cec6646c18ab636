import { handlerNameOf, hasHandlers, hasLanePerHandler, preparedOf, type WorkerStatement } from '../../../../queue/src';
import type { DeliveryConditions } from '../../find/conditions';
import type { ChannelFacts, LostWork, WaitingWork, Work } from './facts';
import { about, earliest, type Finding, minute, sumOf, usuallyLateAfter } from '../rules/finding';
import { type Grouping, lostWorkSql, waitingCountsSql, waitingWorkSql } from './own-work.sql';

const groupingOf = (channel: string): Grouping =>
  hasLanePerHandler(channel) ? 'lane' : hasHandlers(channel) ? 'destination' : 'none';

/** Reads what each handler, and each channel without lanes, has given up. A healthy queue needs no statement. */
export function readLostWork(
  run: WorkerStatement,
  schema: string,
  channels: readonly ChannelFacts[],
): Promise<LostWork[]> {
  const withFailed = channels.filter(({ failed }) => failed > 0);
  return readWork(withFailed, (by, names) => run<LostWork>(lostWorkSql(schema, by), [names]));
}

/**
 * Reads the pending deliveries of each handler, and of each channel without lanes.
 *
 * @param count runs the statement that reads all of them, while `run` follows an index and stops early
 */
export async function readWaitingWork(
  run: WorkerStatement,
  count: WorkerStatement,
  schema: string,
  channels: readonly ChannelFacts[],
  now: Date,
): Promise<WaitingWork[]> {
  const hasOld = ({ oldest, hasStreaks, plans }: ChannelFacts): boolean =>
    hasStreaks || now.getTime() - (oldest ?? now).getTime() > Math.min(minute / 2, ...plans.map(lateAfterOf));
  const withOld = channels.filter(hasOld).map(({ channel }) => preparedOf(channel));
  const wanted = channels.filter(({ channel, pending }) => pending > 0 && withOld.includes(preparedOf(channel)));
  const works = await readWork(wanted, async (by, names) => {
    const [row] = await count<{ counts: string | null }>(waitingCountsSql(schema, by), [names]);
    return row?.counts ? run<WaitingWork>(waitingWorkSql(schema, by), [row.counts]) : [];
  });
  return works.map((work) => {
    const { plans } = wanted.find(({ channel }) => channel === work.channel)!;
    return { ...work, plan: plans.find(({ name }) => name === work.handler) };
  });
}

/** In ms. */
export const lateAfterOf = (plan: WaitingWork['plan']): number => plan?.lateAfter ?? usuallyLateAfter;

/** Without `lateAfter`, a running attempt doesn't count, for as long as its `sendTimeout` allows. */
export function isLate({ since, plan, areOldOnesRunning }: WaitingWork, now: Date): boolean {
  const allowed = plan?.lateAfter === null && areOldOnesRunning ? (plan.sendTimeout ?? 0) : 0;
  return now.getTime() - since.getTime() >= lateAfterOf(plan) + allowed;
}

/** Between attempts that are shorter than this, seats are often free for a moment, in ms. */
export const briefAttempt = 1_000;

/** Whether a handler runs as many attempts as its `globalConcurrency` allows, so that more workers wouldn't help. */
export function usesAllSeats({ plan, averageMs, running }: WaitingWork): boolean {
  if (!plan?.globalConcurrency) return false;
  const isBrisk = plan.makesProgress && (averageMs ?? Infinity) < briefAttempt;
  return isBrisk ? Math.max(1, running) >= plan.globalConcurrency / 2 : plan.takenSeats >= plan.globalConcurrency;
}

/** The work of each handler, which may be in its incoming channel too. The largest part comes first. */
export function byHandler(works: readonly WaitingWork[]): WaitingWork[][] {
  const groups = new Map<string, WaitingWork[]>();
  for (const work of works.toSorted((a, b) => b.waiting - a.waiting)) {
    const key = `${preparedOf(work.channel)} ${work.handler}`;
    if (work.handler !== null && !groups.get(key)?.push(work)) groups.set(key, [work]);
  }
  return [...groups.values()];
}

/** The parts that {@link aboutWork} selects together with this one. */
export const selectedWith = <Part extends Work>(work: Part, all: readonly Part[]): Part[] =>
  hasLanePerHandler(preparedOf(work.channel))
    ? all.filter(({ channel, key }) => key === work.key && preparedOf(channel) === preparedOf(work.channel))
    : [work];

async function readWork<Row extends Work>(
  channels: readonly ChannelFacts[],
  read: (by: Grouping, names: string[]) => Promise<Row[]>,
): Promise<Row[]> {
  const names = channels.map(({ channel }) => channel);
  const found: Row[] = [];
  for (const by of new Set(names.map(groupingOf))) {
    const rows = await read(
      by,
      names.filter((name) => groupingOf(name) === by),
    );
    found.push(...rows.map((row) => ({ ...row, handler: handlerNameOf(row.key) || null })));
  }
  return found;
}

/** The fields of a finding that say whose work it is, and select its deliveries. */
export function aboutWork({ channel, key, handler }: Work, status: 'pending' | 'failed'): Partial<Finding> {
  const by = groupingOf(channel);
  const shown = preparedOf(channel);
  // A lane of handlers includes its incoming deliveries. The emails of older releases may have no lane.
  const isReceiver = hasLanePerHandler(shown);
  const messages: DeliveryConditions = {
    channel: isReceiver ? shown : channel,
    status,
    ...(key !== '' && { [by]: key }),
  };
  return { channel: shown, handler, messages, ...(isReceiver && about({ channel: shown, lane: handler })) };
}

/** {@link aboutWork} for all that waits for a handler. An email handler has a part for each event type. */
export function aboutHandler(works: readonly WaitingWork[]): Partial<Finding> {
  const [first] = works as [WaitingWork];
  const whole = { channel: preparedOf(first.channel), handler: first.handler!, status: 'pending' } as const;
  return {
    ...aboutWork(first, 'pending'),
    ...(selectedWith(first, works).length < works.length && { messages: whole }),
    since: earliest(works.map(({ since }) => since)),
    waiting: sumOf(works, ({ waiting }) => waiting),
  };
}
