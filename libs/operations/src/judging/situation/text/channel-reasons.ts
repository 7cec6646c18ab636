import type { Facts } from '../facts/facts';
import { countText } from './line-parts';
import type { Wording } from './wording';

// The words for webhooks and emails that the application itself can't send.

const faultAdvice = {
  format:
    'Their receivers are not at fault. Search the log for "endpoints.formats" or "legacyHeaders", and fix that code.',
  decryption: 'Their receivers are not at fault. Give every process the storage keys that encrypted them.',
  crash: 'Their receivers are not at fault. Look in the log for the cause, such as a lack of memory.',
} as const;

const lostWebhooksHeadlines = {
  format: "Webhooks were not sent, because the application's format for them failed",
  decryption: "Webhooks were not sent, because the application couldn't decrypt them",
  crash: 'Webhooks were given up, because their process ended during six attempts',
} as const;

/** Says that deliveries wait because a storage key is missing or wrong. */
export const wordUndecryptable = (channel: string): Wording => ({
  headline: `Deliveries of ${channel} wait, because the application can't decrypt them`,
  advice: faultAdvice.decryption,
});

export const brokenFormatWording: Wording = {
  headline: "Webhooks wait, because the application's format for them fails",
  advice: faultAdvice.format,
};

export const wordLostWebhooks = (fault: keyof typeof faultAdvice): Wording => ({
  headline: lostWebhooksHeadlines[fault],
  advice: `${faultAdvice[fault]} Then retry what has failed.`,
});

/** Names the emails that were cancelled because nothing could send them. */
export const cancelledEmailsAdvice = (emails: Facts['unsentEmails']): string =>
  emails
    .map(
      ({ error, count }) =>
        `${countText(count, 'email was', 'emails were')} cancelled in the last 24 hours, because the application had no ${error === 'no_mailer' ? 'mailer' : 'relay'}. ` +
        `If email is meant to be on, set it up, and run: nest-deliveries retry --status cancelled --error ${error}`,
    )
    .join('; ');
