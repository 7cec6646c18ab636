import { explainConnectionError, isRelayError } from '../../../../monitoring/src';
import { copyLostReason, emailExpiredReason, emailHandlersChannel, webhooksChannel } from '../../../../queue/src';

/*
 * What the stored error of an email means, for support. The text of a reply is never stored, and relays and providers
 * use one code for many causes. So a sentence gives a cause only if the code has no other.
 */

/** The channels that are known to send emails, by their default names. */
export const emailChannels: ReadonlySet<string> = new Set([emailHandlersChannel, 'email', 'announcement']);

const loginRejected = 'The relay rejects the application’s login, so no email goes out until that is corrected.';
const providerDown = 'The relay or provider had an error of its own.';
/** Says where the text of a refusal can be found. */
export const whereTheReasonIs = 'The reason isn’t stored, but the application gets it in onSendError of EmailModule.';
const relayDefersEmail = `The relay put the email off. ${whereTheReasonIs}`;
const relayRefusesEmail = `The relay refused the email. ${whereTheReasonIs}`;
const providerRefusesEmail = `The provider refused the email. ${whereTheReasonIs}`;
const providerRefusesAccount = 'The provider refuses the application’s key, account or sender.';

/** The sentences for the errors that only emails have, so that they apply in a channel of any name. */
const emailOnlySentences = new Map([
  ['450', relayDefersEmail],
  ['452', relayDefersEmail],
  ['454', relayDefersEmail],
  ['534', loginRejected],
  ['535', loginRejected],
  ['550', relayRefusesEmail],
  ['551', relayRefusesEmail],
  ['552', relayRefusesEmail],
  ['553', relayRefusesEmail],
  ['554', relayRefusesEmail],
  ['555', relayRefusesEmail],
  ['556', 'The relay refused the email, because the address’s domain accepts no email.'],
  [
    'invalid_email',
    'The email wasn’t sent, because an address, a header or an attachment is invalid. The log says which.',
  ],
  ['copy_deferred', 'The first recipient has the email. The relay put off a copy, which is retried for a while.'],
  [
    copyLostReason,
    `The first recipient has the email. A further one was refused, put off for too long, or has a malformed address. ${whereTheReasonIs}`,
  ],
  ['invalid_sender', 'The email wasn’t sent, because the sender’s address is invalid.'],
  ['no_sender', 'The relay refused the email, because its from is missing. Give the mailer a default sender.'],
  ['smtputf8_unsupported', 'The relay doesn’t support addresses with letters such as ö before the @.'],
  ['no_relay', 'The email wasn’t sent, because the application had no relay.'],
  ['no_mailer', 'The email wasn’t sent, because the application had no mailer.'],
]);

/** The sentences for the errors that other receivers have too, with another meaning. */
const sharedSentences = new Map([
  ['400', providerRefusesEmail],
  ['401', providerRefusesAccount],
  ['403', providerRefusesAccount],
  ['409', providerRefusesEmail],
  ['413', 'The provider refused the email, because it is too large.'],
  ['421', 'The relay was unavailable or too busy. That says nothing about the address.'],
  ['422', providerRefusesEmail],
  ['429', 'The provider got too many emails, and asked to send them more slowly.'],
  ['451', relayDefersEmail],
  ['500', providerDown],
  ['501', relayRefusesEmail],
  ['502', providerDown],
  ['503', providerDown],
  ['504', providerDown],
  ['530', loginRejected],
  ['EAUTH', loginRejected],
  ['template_error', 'The email wasn’t sent, because its template didn’t render. The log says why.'],
  ['no_answer', 'The relay hasn’t confirmed the email, but may still send it. Its log shows whether it has.'],
  ['unknown_key', 'The email can’t be decrypted, because encryptionKeys lacks its key.'],
  ['wrong_key', 'The email can’t be decrypted, because encryptionKeys has another key under the id of its key.'],
  [emailExpiredReason, 'The email expired before it could be sent, so it was deleted.'],
  ['email_deleted', 'The email was deleted after it was sent, so it can’t be sent again.'],
  [
    'email_missing',
    'The email isn’t stored. That happens if sendMail wasn’t awaited, or a restore left out its table.',
  ],
  ['suppressed', 'The mailer didn’t send it to this address, which is on the application’s suppression list.'],
  ['timeout', 'The attempt took longer than its sendTimeout.'],
]);

/** Explains the stored error of an email in a sentence. Returns undefined for other deliveries and unknown errors. */
export function explainEmailError(channel: string, error: string | null): string | undefined {
  // A customer's endpoint may answer with any status.
  if (error === null || channel === webhooksChannel) return undefined;
  const [code = ''] = error.split(':');
  const sentence = emailOnlySentences.get(code);
  if (sentence || !emailChannels.has(channel)) return sentence;
  const isConnectionError = !/^\d+$/.test(code) && error !== 'timeout' && isRelayError(emailHandlersChannel, error);
  return isConnectionError ? (explainConnectionError(error) ?? 'A connection failed.') : sharedSentences.get(code);
}
