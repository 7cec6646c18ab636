import type { Backlogs } from '../../../../../monitoring/src';
import { hasHandlers, preparedOf, type SqlRunner } from '../../../../../queue/src';
import { secondMs } from '../../../../../utils/src';
import { lateAfterMs } from '../thresholds';
import type { ChannelFacts, Facts, LostWork, WaitingWork, Work } from './facts';
import { type HandlerGrouping, lostWorkSql, waitingCountsSql, waitingWorkSql } from './application-work.sql';

// Reads the application's work: the deliveries of its handlers, and those that a channel sends without a lane.

/** Waiting work is examined once a delivery is this old, or older than the `lateAfter` of a handler of its channel. */
const examineAfterMs = 30 * secondMs;

/** Returns how the application's work in this channel is told apart. */
const handlerGrouping = (channel: string): HandlerGrouping => (hasHandlers(channel) ? 'lane' : 'none');

/** Reads what each handler, and each channel without lanes, has given up. A healthy queue needs no statement. */
export function readLostWork(run: SqlRunner, schema: string, channels: readonly ChannelFacts[]): Promise<LostWork[]> {
  const withFailed = channels.filter(({ failed }) => failed > 0);
  return readByGrouping(withFailed, (grouping, names) => run<LostWork>(lostWorkSql(schema, grouping), [names]));
}

/** Reads the pending deliveries of each handler, and of each channel without lanes. */
export async function readWaitingWork(
  run: SqlRunner,
  schema: string,
  { channels, now }: Pick<Facts, 'channels' | 'now'>,
  backlogs: Backlogs,
): Promise<WaitingWork[]> {
  const hasOldWork = ({ oldest, hasStreaks, plans }: ChannelFacts): boolean =>
    hasStreaks || now.getTime() - (oldest ?? now).getTime() > Math.min(examineAfterMs, ...plans.map(lateAfterMs));
  const withOldWork = channels.filter(hasOldWork).map(({ channel }) => preparedOf(channel));
  const examined = channels.filter(({ channel, pending }) => pending > 0 && withOldWork.includes(preparedOf(channel)));
  const works = await readByGrouping(examined, async (grouping, names) => {
    const counted = names.map((channel) => {
      const { lanes } = backlogs.ofChannel(channel)!;
      return { channel, lanes: lanes.filter(({ lane }) => grouping !== 'none' || lane === '') };
    });
    const [row] = await run<{ counts: string | null }>(waitingCountsSql(schema, grouping), [JSON.stringify(counted)]);
    return row?.counts ? run<WaitingWork>(waitingWorkSql(schema, grouping), [row.counts]) : [];
  });
  return works.map((work) => {
    const { plans } = examined.find(({ channel }) => channel === work.channel)!;
    return { ...work, plan: plans.find(({ name }) => name === work.handler) };
  });
}

/** Calls `read` once for each grouping among the channels, and adds the name of the handler to each row. */
async function readByGrouping<Row extends Work>(
  channels: readonly ChannelFacts[],
  read: (grouping: HandlerGrouping, names: string[]) => Promise<Row[]>,
): Promise<Row[]> {
  const names = channels.map(({ channel }) => channel);
  const works: Row[] = [];
  for (const grouping of new Set(names.map(handlerGrouping))) {
    const namesInGrouping = names.filter((name) => handlerGrouping(name) === grouping);
    const rows = await read(grouping, namesInGrouping);
    works.push(...rows.map((row) => ({ ...row, handler: row.key || null })));
  }
  return works;
}
