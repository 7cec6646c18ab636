import type { Outcome } from '../../../deliveries/src';

/** The ids of an email that a transport has accepted, which handlers of `emailSent` get. */
export type EmailReceipt = Readonly<Record<'messageId' | 'providerId', string | null>>;

/**
 * The receipt of each success that stands for a transport's acceptance. A handler's own `succeeded()` has none. It is
 * no field, because applications compare outcomes in their tests, and some matchers also compare hidden properties.
 */
const receiptsByOutcome = new WeakMap<Outcome, EmailReceipt>();

/** Matches an id that fits a header's line and a `jsonb` column. Any other would keep the success from being stored. */
const storableIdPattern = /^[^\p{Cc}\p{Cs}]{1,998}$/u;

const storableId = (id: unknown): string | null => (typeof id === 'string' && storableIdPattern.test(id) ? id : null);

/** Returns the receipt of an accepted email, without the ids that can't be stored. */
export const receiptWith = (messageId: string | undefined, providerId: string | undefined): EmailReceipt => ({
  messageId: storableId(messageId),
  providerId: storableId(providerId),
});

/** Returns a success that remembers the ids of the email that a transport has accepted. */
export function acceptedWith(messageId: string | undefined, providerId: string | undefined): Outcome {
  const outcome: Outcome = { type: 'succeeded' };
  receiptsByOutcome.set(outcome, receiptWith(messageId, providerId));
  return outcome;
}

/** Returns the receipt of a result of {@link acceptedWith}, and undefined for any other outcome. */
export const receiptOf = (outcome: Outcome): EmailReceipt | undefined => receiptsByOutcome.get(outcome);
