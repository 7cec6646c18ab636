import type { Outcome } from 'nest-deliveries';
import type { TransportResult } from '../transport';

/** The outcomes of replies that ask to slow down. Like refusal marks, this is kept beside the public values. */
const throttledOutcomes = new WeakSet<Outcome>();

/** Marks an outcome if its reply asks to send all emails more slowly, and returns that outcome. */
export function markThrottle(outcome: Outcome, asksToSlowDown: boolean): Outcome {
  if (asksToSlowDown) throttledOutcomes.add(outcome);
  return outcome;
}

/** Whether a transport's result asks to slow down. A 429 needs no mark, so an application's own transport can ask too. */
export const isThrottled = ({ outcome, refused }: TransportResult): boolean =>
  !refused && outcome?.type === 'retry' && (throttledOutcomes.has(outcome) || /^429(?::|$)/.test(outcome.kind));
