import { handlerNameOf, hasHandlers, hasLanePerHandler, preparedOf, type WorkerStatement } from '../../../../queue/src';
import type { DeliveryConditions } from '../../find/conditions';
import type { ChannelFacts, LostWork, WaitingWork, Work } from './facts';
import { receiverFields, earliest, type Finding, minuteMs, sumBy, defaultLateAfterMs } from '../rules/finding';
import { type HandlerGrouping, lostWorkSql, waitingCountsSql, waitingWorkSql } from './own-work.sql';

const handlerGrouping = (channel: string): HandlerGrouping =>
  hasLanePerHandler(channel) ? 'lane' : hasHandlers(channel) ? 'destination' : 'none';

/** Reads what each handler, and each channel without lanes, has given up. A healthy queue needs no statement. */
export function readLostWork(
  run: WorkerStatement,
  schema: string,
  channels: readonly ChannelFacts[],
): Promise<LostWork[]> {
  const withFailed = channels.filter(({ failed }) => failed > 0);
  return readByGrouping(withFailed, (grouping, names) => run<LostWork>(lostWorkSql(schema, grouping), [names]));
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
    hasStreaks || now.getTime() - (oldest ?? now).getTime() > Math.min(minuteMs / 2, ...plans.map(lateAfterMs));
  const withOld = channels.filter(hasOld).map(({ channel }) => preparedOf(channel));
  const wanted = channels.filter(({ channel, pending }) => pending > 0 && withOld.includes(preparedOf(channel)));
  const works = await readByGrouping(wanted, async (grouping, names) => {
    const [row] = await count<{ counts: string | null }>(waitingCountsSql(schema, grouping), [names]);
    return row?.counts ? run<WaitingWork>(waitingWorkSql(schema, grouping), [row.counts]) : [];
  });
  return works.map((work) => {
    const { plans } = wanted.find(({ channel }) => channel === work.channel)!;
    return { ...work, plan: plans.find(({ name }) => name === work.handler) };
  });
}

/** In ms. */
export const lateAfterMs = (plan: WaitingWork['plan']): number => plan?.lateAfter ?? defaultLateAfterMs;

/** Without `lateAfter`, a running attempt doesn't count, for as long as its `sendTimeout` allows. */
export function isLate({ since, plan, areOldOnesRunning }: WaitingWork, now: Date): boolean {
  const allowed = plan?.lateAfter === null && areOldOnesRunning ? (plan.sendTimeout ?? 0) : 0;
  return now.getTime() - since.getTime() >= lateAfterMs(plan) + allowed;
}

/** Between attempts that are shorter than this, seats are often free for a moment, in ms. */
export const briefAttemptMs = 1_000;

/** Whether a handler runs as many attempts as its `globalConcurrency` allows, so that more workers wouldn't help. */
export function usesAllSeats({ plan, averageMs, running }: WaitingWork): boolean {
  if (!plan?.globalConcurrency) return false;
  const isBrisk = plan.makesProgress && (averageMs ?? Infinity) < briefAttemptMs;
  return isBrisk ? Math.max(1, running) >= plan.globalConcurrency / 2 : plan.takenSeats >= plan.globalConcurrency;
}

/** The work of each handler, which may be in its incoming channel too. The largest part comes first. */
export function groupByHandler(works: readonly WaitingWork[]): WaitingWork[][] {
  const groups = new Map<string, WaitingWork[]>();
  for (const work of works.toSorted((a, b) => b.waiting - a.waiting)) {
    const key = `${preparedOf(work.channel)} ${work.handler}`;
    if (work.handler !== null && !groups.get(key)?.push(work)) groups.set(key, [work]);
  }
  return [...groups.values()];
}

/** The parts that {@link workFields} selects together with this one. */
export const selectedWith = <Part extends Work>(work: Part, all: readonly Part[]): Part[] =>
  hasLanePerHandler(preparedOf(work.channel))
    ? all.filter(({ channel, key }) => key === work.key && preparedOf(channel) === preparedOf(work.channel))
    : [work];

async function readByGrouping<Row extends Work>(
  channels: readonly ChannelFacts[],
  read: (grouping: HandlerGrouping, names: string[]) => Promise<Row[]>,
): Promise<Row[]> {
  const names = channels.map(({ channel }) => channel);
  const found: Row[] = [];
  for (const grouping of new Set(names.map(handlerGrouping))) {
    const rows = await read(
      grouping,
      names.filter((name) => handlerGrouping(name) === grouping),
    );
    found.push(...rows.map((row) => ({ ...row, handler: handlerNameOf(row.key) || null })));
  }
  return found;
}

/** The fields of a finding that say whose work it is, and select its deliveries. */
export function workFields({ channel, key, handler }: Work, status: 'pending' | 'failed'): Partial<Finding> {
  const grouping = handlerGrouping(channel);
  const shown = preparedOf(channel);
  // A lane of handlers includes its incoming deliveries. The emails of older releases may have no lane.
  const isReceiver = hasLanePerHandler(shown);
  const messages: DeliveryConditions = {
    channel: isReceiver ? shown : channel,
    status,
    ...(key !== '' && { [grouping]: key }),
  };
  return { channel: shown, handler, messages, ...(isReceiver && receiverFields({ channel: shown, lane: handler })) };
}

/** {@link workFields} for all that waits for a handler. An email handler has a part for each event type. */
export function handlerFields(works: readonly WaitingWork[]): Partial<Finding> {
  const [first] = works as [WaitingWork];
  const whole = { channel: preparedOf(first.channel), handler: first.handler!, status: 'pending' } as const;
  return {
    ...workFields(first, 'pending'),
    ...(selectedWith(first, works).length < works.length && { messages: whole }),
    since: earliest(works.map(({ since }) => since)),
    waiting: sumBy(works, ({ waiting }) => waiting),
  };
}
