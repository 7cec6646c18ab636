import type { Outcome } from 'nest-deliveries';

/** Describes a refusal that fails one email, but may turn out to concern the account. */
export interface RefusalMark {
  /** A key that is equal for the same refusal, such as `554 5.2.2`. */
  readonly signature: string;
  /** Whether there is other evidence against the account, so that the refusal needn't repeat. */
  readonly isCorroborated?: boolean;
}

/**
 * The marks of failed outcomes. They are kept beside the outcomes, which are public values. A mark also passes through
 * a transport that uses `outcomeOfSmtpError`.
 */
const marksByOutcome = new WeakMap<Outcome, RefusalMark>();

/** Attaches a mark to a failed outcome, and returns that outcome. */
export function markRefusal(outcome: Outcome, mark: RefusalMark | undefined): Outcome {
  if (mark) marksByOutcome.set(outcome, mark);
  return outcome;
}

/** Returns the mark of an outcome whose refusal may concern the account. */
export const getRefusalMark = (outcome: Outcome): RefusalMark | undefined => marksByOutcome.get(outcome);
