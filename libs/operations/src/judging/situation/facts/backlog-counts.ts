import type { Backlog, Backlogs } from '../../../../../monitoring/src';
import type { ReceiverKey } from '../../../core/receiver';
import type { SqlRunner } from '../../../../../queue/src';
import type { ChannelFacts, FailingFacts } from './facts';
import { waitingInLanesSql } from './facts.sql';

// Turns the counted backlogs into facts about channels and receivers.

/** What waits in a channel. `dueSince` is the earliest time since which workers may have had something to do. */
type ChannelCounts = Pick<ChannelFacts, 'pending' | 'waiting' | 'oldest' | 'due'> & { readonly dueSince: Date | null };

/** What waits for one receiver. */
export type LaneCounts = Pick<FailingFacts, 'waiting' | 'oldest' | 'next'>;

const toDate = (time: string | Date | null | undefined): Date | null => (time ? new Date(time) : null);

/** Returns the counts of a channel, which are zero without a backlog. */
export function channelCountsOf(backlog: Backlog | undefined, nextLaneCheck: Date | null): ChannelCounts {
  const dueSince = toDate(backlog?.dueSince);
  const isLaneCheckFirst = nextLaneCheck !== null && (dueSince === null || nextLaneCheck < dueSince);
  return {
    pending: backlog?.pending ?? 0,
    waiting: backlog?.waiting ?? 0,
    oldest: toDate(backlog?.oldest),
    due: backlog?.due ?? 0,
    dueSince: isLaneCheckFirst ? nextLaneCheck : dueSince,
  };
}

/** Adds to each receiver what waits for it. That takes a statement only if the count of its channel may lack its lane. */
export async function addLaneCounts<Row extends ReceiverKey>(
  run: SqlRunner,
  schema: string,
  backlogs: Backlogs,
  receivers: readonly Row[],
): Promise<(Row & LaneCounts)[]> {
  const keyOf = ({ channel, lane }: ReceiverKey): string => `${channel} ${lane ?? ''}`;
  const uncounted = receivers.filter(({ channel }) => backlogs.ofChannel(channel)?.mayLackLanes);
  const values = [uncounted.map(({ channel }) => channel), uncounted.map(({ lane }) => lane ?? '')];
  const rows = uncounted.length === 0 ? [] : await run<ReceiverKey & LaneCounts>(waitingInLanesSql(schema), values);
  const recounted = new Map(rows.map((row) => [keyOf(row), row]));
  return receivers.map((receiver) => {
    const counts = recounted.get(keyOf(receiver)) ?? backlogs.ofLane(receiver.channel, receiver.lane ?? '');
    return { ...receiver, waiting: counts?.waiting ?? 0, oldest: toDate(counts?.oldest), next: toDate(counts?.next) };
  });
}
