import type { Trouble } from '../../../queue/src';
import type { Broker } from '../broker/broker';
import { describeProblem } from '../broker/problems';

/** Converts a broker's error to the reason for pausing the channel, with the texts that operators read. */
export function toPauseReason(channel: string, broker: Broker, thrown: unknown): Trouble {
  const { problem, state, action } = describeProblem(broker, thrown);
  return {
    reason: `${broker.name}_${problem}`,
    obstacle: {
      problem: `The broker ${state}. Channel "${channel}" is paused.`,
      action,
      solved: `The broker ${broker.name} at ${broker.address} accepts messages again.`,
    },
  };
}
