import type { Outcome } from '../../../deliveries/src';

/** What handlers of `emailSent` learn about an email that a transport has accepted. */
export type EmailReceipt = Readonly<
  Record<'messageId' | 'providerId', string | null> & Partial<Record<'lostCopies' | 'deferredCopies', number>>
>;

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

/** Returns a receipt that also counts the copies that have not arrived, if there are any. */
export const withCopyCounts = (receipt: EmailReceipt, lostCopies: number, deferredCopies = 0): EmailReceipt => ({
  ...receipt,
  ...(lostCopies > 0 && { lostCopies }),
  ...(deferredCopies > 0 && { deferredCopies }),
});

/** Adds the number of lost copies to the receipt of a success, if it has one. */
export function countLostCopies(outcome: Outcome, lostCopies: number): void {
  const receipt = receiptsByOutcome.get(outcome);
  if (receipt) receiptsByOutcome.set(outcome, withCopyCounts(receipt, lostCopies));
}

/** Returns the receipt of a result of {@link acceptedWith}, and undefined for any other outcome. */
export const receiptOf = (outcome: Outcome): EmailReceipt | undefined => receiptsByOutcome.get(outcome);
