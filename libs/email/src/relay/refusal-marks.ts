import type { Outcome } from 'nest-deliveries';

/** Describes a refusal that fails one email, but may turn out to concern the account. */
export interface RefusalMark {
  /** Equal for the same refusal, such as `554 5.2.2`. */
  readonly signature: string;
  /** There is other evidence against the account, so the refusal needn't repeat. */
  readonly isCorroborated?: boolean;
}

/**
 * Kept beside the outcomes, which are public values. A mark also passes through a transport that uses
 * `outcomeOfSmtpError`.
 */
const marks = new WeakMap<Outcome, RefusalMark>();

export function marked(outcome: Outcome, mark: RefusalMark | undefined): Outcome {
  if (mark) marks.set(outcome, mark);
  return outcome;
}

export const markOf = (outcome: Outcome): RefusalMark | undefined => marks.get(outcome);
