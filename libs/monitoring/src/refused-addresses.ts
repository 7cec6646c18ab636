import { emailHandlersChannel } from '../../queue/src';

/**
 * A pattern for SMTP's replies about a mailbox, and the email module's errors about an address. HTTP has none of these
 * statuses.
 */
const emailOnlyErrors = '450|55[0-4]|invalid_email|smtputf8_unsupported';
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

/**
 * SQL condition: a stored error is what a mistyped email address causes, as in {@link isRefusedAddress}. The arguments
 * are SQL expressions.
 */
export const isRefusedAddressSql = (channel: string, error: string): string =>
  `coalesce(${error}, '') ~ CASE ${channel} WHEN '${emailHandlersChannel}' THEN '${emailHandlerRefusalPattern.source}' ELSE '${refusedAddressPattern.source}' END`;
