import { copyLostReason, emailExpiredReason, emailHandlersChannel, queuedEmailHandler } from '../../../../queue/src';
import { dayMs } from '../../../../utils/src';
import type { Facts } from '../../judging/situation/facts/facts';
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
      reason: { type: 'unanswered_emails' },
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
      reason: { type: 'expired_emails' },
      messages: { channel: emailHandlersChannel, status: 'succeeded', error, from: new Date(now.getTime() - dayMs) },
      actions: ['see'],
    }));

/** Names the emails that a further recipient will never get, because their status `succeeded` hides them. */
export const lostCopyFindings = ({ lostCopies, now }: Facts): Finding[] =>
  lostCopies.map(({ channel, count }) => ({
    kind: 'obstacle',
    severity: 'note',
    channel,
    error: copyLostReason,
    withLostCopies: count,
    reason: { type: 'lost_copies' },
    messages: { channel, status: 'succeeded', error: copyLostReason, from: new Date(now.getTime() - dayMs) },
    actions: ['see'],
  }));

/** Names the emails that nothing could send, if any. They are no problem, because an operator may have turned email off. */
export function cancelledEmailsFields({ unsentEmails }: Facts): Partial<Finding> {
  const emails = unsentEmails.filter(({ error }) => error !== emailExpiredReason);
  return emails.length > 0 ? { reason: { type: 'cancelled_emails', emails } } : {};
}
