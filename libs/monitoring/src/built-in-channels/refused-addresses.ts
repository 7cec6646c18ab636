import { copyDeferredKind, emailHandlersChannel, type EndedSend } from '../../../queue/src';
import { BoundedSet } from '../../../utils/src';

/**
 * A pattern for SMTP's replies about a mailbox, and the email module's errors about an address. HTTP has none of these
 * statuses.
 */
const emailOnlyErrors = '450|55[0-4]|copy_deferred|invalid_email|smtputf8_unsupported';
/**
 * A pattern for the statuses with which relays and providers' APIs refuse a malformed address. Other servers use them
 * too.
 */
const ambiguousErrors = '400|422|501';

/** Matches the stored errors that mean a refused email address in any channel. */
const refusedAddressPattern = new RegExp(`^(${emailOnlyErrors})(:|$)`);
/** Matches the stored errors that mean a refused address for email handlers, including ambiguous statuses. */
const emailHandlerRefusalPattern = new RegExp(`^(${emailOnlyErrors}|${ambiguousErrors})(:|$)`);

/**
 * Whether a stored error is what a mistyped email address causes. It says nothing about the handler or the relay,
 * because the email module pauses its channels if such a reply turns out to be about the account.
 */
export function isRefusedAddress(channel: string, error: string | null | undefined): boolean {
  const pattern = channel === emailHandlersChannel ? emailHandlerRefusalPattern : refusedAddressPattern;
  return pattern.test(error ?? '');
}

/** The number of refused emails in a row at which the relay counts as the cause, instead of their addresses. */
const minRefusalsForOutage = 10;
/** How many refused deliveries a process remembers, so that their retries don't count as further emails. */
const maxRememberedRefusals = 10_000;

/** The deliveries whose current attempt got a reply about the relay. A stored code such as 450 doesn't show that. */
const relayFaultIds = new BoundedSet<string>(maxRememberedRefusals);

/** Makes the current attempt of a delivery count as a failure of the relay, regardless of its code. */
export function noteRelayFault(deliveryId: string): void {
  relayFaultIds.add(deliveryId);
}

/** Returns whether the ended attempt of a delivery was a failure of the relay, and forgets that. */
export const takeRelayFault = (deliveryId: string): boolean => relayFaultIds.delete(deliveryId);

/** Tells the mistyped addresses of email handlers from a relay that refuses everybody with the same reply codes. */
export class RefusedAddresses {
  private readonly refusedIds = new BoundedSet<string>(maxRememberedRefusals);
  /** How many emails were refused for the first time since the last success. */
  private streak = 0;

  /** Takes note of an attempt, and returns whether it has failed only because of its address. */
  observe({ channel, deliveryId, outcome, error }: EndedSend): boolean {
    if (channel !== emailHandlersChannel) return false;
    if (outcome === 'succeeded') this.streak = 0;
    const isRelayAtFault = takeRelayFault(deliveryId);
    if (isRelayAtFault || !isRefusedAddress(channel, error)) return false;
    // The module has refused an invalid email itself, and the relay has accepted one whose copy it defers.
    if (error === 'invalid_email' || error === copyDeferredKind) return true;
    if (!this.refusedIds.has(deliveryId)) this.streak += 1;
    this.refusedIds.add(deliveryId);
    return this.streak < minRefusalsForOutage;
  }
}

/**
 * SQL condition: a stored error is what a mistyped email address causes, as in {@link isRefusedAddress}. The arguments
 * are SQL expressions.
 */
export const isRefusedAddressSql = (channel: string, error: string): string =>
  `coalesce(${error}, '') ~ CASE ${channel}
     WHEN '${emailHandlersChannel}' THEN '${emailHandlerRefusalPattern.source}'
     ELSE '${refusedAddressPattern.source}' END`;
