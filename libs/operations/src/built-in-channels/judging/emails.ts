import { emailExpiredReason, emailHandlersChannel, queuedEmailHandler } from '../../../../queue/src';
import { dayMs } from '../../../../utils/src';
import type { Facts } from '../../judging/situation/facts/facts';
import { countText } from '../../judging/situation/text/line-parts';
import type { Finding } from '../../judging/situation/rules/finding';
import { workFields } from '../../judging/situation/rules/handler-work';

/**
 * Warns about emails whose transport has not answered. Only the process that waits for them knows the transport, so the
 * finding relies on the error in the table.
 */
export const unansweredFindings = ({ waiting }: Facts): Finding[] =>
  waiting
    .filter(({ unanswered }) => unanswered > 0)
    .map((work) => ({
      kind: 'obstacle',
      severity: 'warning',
      ...workFields(work, 'pending'),
      error: 'no_answer',
      since: work.since,
      waiting: work.waiting,
      problem: `A transport has not answered for some emails of ${work.handler ?? work.channel} (no_answer).`,
      advice:
        'Check the relay or provider that the log names. The emails stay in flight, and fail after answerTimeout.',
      actions: ['see'],
    }));

/** Names the queued emails that were skipped at their `expiresAt`, because their status `succeeded` hides them. */
export const expiredEmailFindings = ({ unsentEmails, now }: Facts): Finding[] =>
  unsentEmails
    .filter(({ error }) => error === emailExpiredReason)
    .map(({ error, count }) => ({
      kind: 'obstacle',
      severity: 'note',
      channel: emailHandlersChannel,
      handler: queuedEmailHandler,
      error,
      expired: count,
      problem: `${countText(count, 'email', 'emails')} expired unsent in the last 24 hours.`,
      advice: 'An expired email is deleted, so its reader has to ask for a new one.',
      messages: { channel: emailHandlersChannel, status: 'succeeded', error, from: new Date(now.getTime() - dayMs) },
      actions: ['see'],
    }));

const lackedByError: Readonly<Record<string, string>> = { no_mailer: 'mailer', no_relay: 'relay' };

/** Names the emails that nothing could send, if any. They are no problem, because an operator may have turned email off. */
export const cancelledEmailsAdvice = ({ unsentEmails }: Facts): string =>
  unsentEmails
    .filter(({ error }) => error in lackedByError)
    .map(
      ({ error, count }) =>
        `${countText(count, 'email was', 'emails were')} cancelled in the last 24 hours, because the application had no ${lackedByError[error]}. ` +
        `If email is meant to be on, set it up, and run: nest-deliveries retry --status cancelled --error ${error}`,
    )
    .join('; ');
