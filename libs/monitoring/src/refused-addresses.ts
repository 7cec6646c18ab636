import { emailHandlersChannel } from '../../queue/src';

/** The replies of SMTP about a mailbox, and the module's errors about an address. HTTP has none of these statuses. */
const emailOnlyErrors = '450|55[0-4]|invalid_email|smtputf8_unsupported';
/** Relays and providers' APIs refuse a malformed address with these, but other servers use them too. */
const ambiguousErrors = '400|422|501';

const inAnyChannel = new RegExp(`^(${emailOnlyErrors})(:|$)`);
const inEmailHandlers = new RegExp(`^(${emailOnlyErrors}|${ambiguousErrors})(:|$)`);

/**
 * Whether a stored error is what a mistyped email address causes. It says nothing about the handler or the relay,
 * because the email module pauses its channels if such a reply turns out to be about the account.
 */
export function isRefusedAddress(channel: string, error: string | null | undefined): boolean {
  const pattern = channel === emailHandlersChannel ? inEmailHandlers : inAnyChannel;
  return pattern.test(error ?? '');
}

/** SQL for {@link isRefusedAddress}. The arguments are expressions. */
export const isRefusedAddressSql = (channel: string, error: string): string =>
  `coalesce(${error}, '') ~ CASE ${channel} WHEN '${emailHandlersChannel}' THEN '${inEmailHandlers.source}' ELSE '${inAnyChannel.source}' END`;
