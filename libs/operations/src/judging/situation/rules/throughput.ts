import { minuteMs, secondMs } from '../../../../../utils/src';
import type { ChannelFacts, Facts, LaggingFacts } from '../facts/facts';
import { manyReceivers } from '../thresholds';
import type { Finding } from './finding';
import { channelBacklog, laneBacklog } from './handler-backlog';
import { laggingFinding } from './delayed-receivers';

/** A channel's workers don't keep up if a due delivery has waited this long for one of them. */
const behindAfterMs = 30 * secondMs;
/** A channel's workers count as stopped if they send nothing while a due delivery has waited this long. */
const stoppedAfterMs = minuteMs;
/** A receiver whose attempts take this long is behind because of its slowness, even if the whole channel is behind. */
const slowAttemptMs = 1_000;

/** Reports that the workers of a channel have stopped or don't keep up, or that single receivers are too slow. */
export function throughputFindings(counts: ChannelFacts, lagging: readonly LaggingFacts[], facts: Facts): Finding[] {
  const { channel, overdue, isSending, due, waiting } = counts;
  const common = { channel, waiting, messages: { channel, status: 'pending' } as const };
  const areWorkersBehind = overdue >= behindAfterMs;
  if (areWorkersBehind && !isSending) {
    if (overdue < stoppedAfterMs) return [];
    const since = new Date(facts.now.getTime() - overdue);
    const reason = { type: 'stopped_workers' } as const;
    return [{ ...common, kind: 'not_sending', severity: 'critical', since, reason, actions: ['see'] }];
  }
  const receiverFinding = (receiver: LaggingFacts): Finding => ({
    ...laggingFinding(receiver),
    backlog: laneBacklog(receiver, counts, facts),
  });
  if (!areWorkersBehind && (lagging.length < manyReceivers || due === 0)) {
    return lagging.slice(0, manyReceivers).map(receiverFinding);
  }

  const backlog = channelBacklog(counts, facts);
  // The waiting deliveries that are not due are mostly retries, which are no part of the backlog.
  const messages = { ...common.messages, ...(due < waiting && { state: ['running', 'due'] as const }) };
  const slowReceivers = lagging
    .filter(({ averageMs }) => (averageMs ?? 0) >= slowAttemptMs)
    .slice(0, manyReceivers - 1);
  return [
    ...slowReceivers.map(receiverFinding),
    { ...common, kind: 'behind', severity: 'warning', waiting: due, backlog, messages, actions: ['see'] },
  ];
}
