import { handlerNameOf, hasHandlers, hasLanePerHandler, preparedOf, type WorkerStatement } from '../../../queue/src';
import type { DeliveryConditions } from '../find/conditions';
import type { ChannelFacts, LostWork, WaitingWork, Work } from './facts';
import { about, type Finding, minute } from './finding';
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
 * @param count runs the statement that reads all of them, while `run` follows an index and stops early
 */
export function readWaitingWork(
  run: WorkerStatement,
  count: WorkerStatement,
  schema: string,
  channels: readonly ChannelFacts[],
  now: Date,
): Promise<WaitingWork[]> {
  const withOld = channels.filter(
    ({ oldest, hasStreaks }) => hasStreaks || now.getTime() - (oldest ?? now).getTime() > minute / 2,
  );
  return readWork(withOld, async (by, names) => {
    const [row] = await count<{ counts: string | null }>(waitingCountsSql(schema, by), [names]);
    return row?.counts ? run<WaitingWork>(waitingWorkSql(schema, by), [row.counts]) : [];
  });
}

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
  // A lane of handlers includes its incoming deliveries. Those of an email handler may lose their lane when they are prepared.
  const isReceiver = hasLanePerHandler(shown);
  const messages: DeliveryConditions = {
    channel: isReceiver ? shown : channel,
    status,
    ...(key !== '' && { [by]: key }),
  };
  return { channel: shown, handler, messages, ...(isReceiver && about({ channel: shown, lane: handler })) };
}
