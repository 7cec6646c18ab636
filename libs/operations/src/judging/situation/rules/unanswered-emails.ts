import type { Facts } from '../facts/facts';
import type { Finding } from './finding';
import { workFields } from './handler-work';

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
