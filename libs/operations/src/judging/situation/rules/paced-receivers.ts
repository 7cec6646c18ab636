import { minuteMs } from '../../../../../utils/src';
import type { Facts } from '../facts/facts';
import type { ReceiverKey } from '../../../core/receiver';
import { minBacklog } from '../thresholds';
import { laggingFinding } from './delayed-receivers';
import { ageMs, type Finding, isSameReceiver } from './finding';
import { laneBacklog } from './handler-backlog';
import { workFields } from './handler-work';
import type { PlannedWait } from './planned-waits';

/** The fields that turn the warning about a backlog into a note. */
const pacedNote = { severity: 'note', reason: { type: 'paced' } } as const;

/**
 * Finds the backlogs that wait for the rate of emails, or for an endpoint that has asked to slow down.
 *
 * @param explained the handlers whose own settings explain their backlog
 */
export function findPacedWaits(facts: Facts, explained: readonly PlannedWait[]): PlannedWait[] {
  const isPaced = (receiver: ReceiverKey): boolean => facts.paced.some((other) => isSameReceiver(other, receiver));
  const waits = [...laneWaits(facts), ...waitsWithoutLane(facts)];
  return waits.filter((wait) => isPaced(wait) && !explained.some((other) => isSameReceiver(other, wait)));
}

/** Returns a note for each lane that is behind. */
const laneWaits = (facts: Facts): PlannedWait[] =>
  facts.lagging.map((lagging) => {
    const { channel, lane, waiting } = lagging;
    const counts = facts.channels.find((candidate) => candidate.channel === channel);
    const backlog = counts ? laneBacklog(lagging, counts, facts) : null;
    // The duration of an attempt includes its wait for the rate, so it would mislead.
    return { channel, lane, waiting, finding: { ...laggingFinding(lagging), ...pacedNote, averageMs: null, backlog } };
  });

/** Returns a note for each channel whose deliveries without a lane are behind. */
const waitsWithoutLane = ({ waiting: works, now }: Facts): PlannedWait[] =>
  works
    .filter(({ key, waiting, since }) => key === '' && waiting >= minBacklog && ageMs(since, now) > minuteMs)
    .map((work) => {
      const { channel, waiting, since } = work;
      const fields = workFields(work, 'pending');
      const finding: Finding = { kind: 'behind', ...pacedNote, ...fields, since, waiting, actions: ['see'] };
      return { channel, lane: null, waiting, finding };
    });
