import { explainConnectionError } from '../../../../../monitoring/src';
import { handlersChannel } from '../../../../../queue/src';
import type { Judgement } from '../rules/finding';
import type { Reason } from '../rules/reason';
import type { Situation } from '../situation';
import { waitsForPauseText, wordPlannedBacklog } from './backlog-reasons';
import { brokenFormatWording, cancelledEmailsAdvice, wordLostWebhooks, wordUndecryptable } from './channel-reasons';
import { countText, listText } from './line-parts';
import { wordSender } from './sender-reasons';
import { type Wording, wordReport } from './wording';
import { workAdvice } from './work-advice';
import {
  mismatchHeadline,
  overdueTickAdvice,
  runnerAdvice,
  stoppedWorkersAdvice,
  wordCrashes,
  wordCulprit,
  wordLoop,
} from './worker-reasons';

/** Makes a situation of what the rules have found: it replaces each reason by its `problem` and `advice`. */
export function inWords(judgement: Judgement): Situation {
  const { reason, usesAllSeats: _usesAllSeats, areReplacedTicks: _areReplacedTicks, further, ...fields } = judgement;
  const { headline, details = '', advice }: Wording = reason ? wordReason(reason, judgement) : {};
  return {
    ...fields,
    problem: headline === undefined ? null : `${headline}. ${details}`.trimEnd(),
    ...(headline !== undefined && { statement: { headline, details } }),
    advice: advice ?? workAdvice(judgement),
    further: further.map(inWords),
  };
}

const resumeWithCare = 'Resume only if it may send to real receivers.';

function wordReason(reason: Reason, finding: Judgement): Wording {
  const { channel, handler, error, expired = 0, withLostCopies = 0 } = finding;
  switch (reason.type) {
    case 'reported':
      return wordReport(reason.problem, reason.action);
    case 'slow_query':
      return { headline: 'A query took too long', advice: 'Look for locks and long queries in pg_stat_activity.' };
    case 'checks_omitted':
      return {
        headline: 'Not everything could be checked',
        details: `The database took too long to look for ${listText(reason.checks)}.`,
        advice: 'If this lasts, look for locks and long queries in pg_stat_activity.',
      };
    case 'crashes':
      return wordCrashes(reason.suspects, reason.lacksHooks);
    case 'culprit':
      return wordCulprit(finding, reason.lacksHooks);
    case 'loop':
      return wordLoop(reason.loop);
    case 'mismatch': {
      const { mismatch } = reason;
      return { headline: mismatchHeadline(mismatch), details: mismatch.problem, advice: mismatch.action };
    }
    case 'stopped_workers':
      return { advice: stoppedWorkersAdvice(channel === handlersChannel) };
    case 'unattended': {
      const rename = reason.rename ? `${mismatchHeadline({ ...reason.rename, handler: 'It' })}. ` : '';
      return { advice: rename + runnerAdvice(reason.runner, reason.missing) };
    }
    case 'sender':
      return wordSender(reason.trouble);
    case 'copied_database':
      return { headline: 'This database is a copy, such as a restored dump', advice: resumeWithCare };
    case 'paused_by_option':
      return { headline: 'The option paused is on', advice: resumeWithCare };
    case 'paused_itself':
      return { headline: `The channel paused itself (${reason.code})` };
    case 'planned_backlog':
      return wordPlannedBacklog(finding, reason.pace, reason.overrun);
    case 'paced':
      return { advice: 'It is sent as fast as its rate limit allows.' };
    case 'late_attempt':
      return { advice: 'Make it faster, or raise its lateAfter.' };
    case 'postponed':
      return { advice: 'It was postponed, by its own code or by a rate limit.' };
    case 'waits_for_pause':
      return { advice: waitsForPauseText(reason.channel) };
    case 'waits_for_critical':
      return { advice: 'Solve the critical problem first.' };
    case 'tick_overdue':
      return { advice: overdueTickAdvice(reason.tick) };
    case 'tick_skipped':
      return {
        advice: `It was missed by more than maxAge. This warning ends with the next success. To run the handler now, use "npx nest-deliveries run-now ${handler}".`,
      };
    case 'undecryptable':
      return wordUndecryptable(channel!);
    case 'webhooks_wait':
      return reason.fault === 'format' ? brokenFormatWording : wordUndecryptable(channel!);
    case 'webhooks_lost':
      return wordLostWebhooks(reason.fault);
    case 'relay_down':
      return { advice: explainConnectionError(error!) ?? 'Check your mail relay or provider first.' };
    case 'unanswered_emails':
      return {
        headline: `A transport has not answered for some emails of ${handler ?? channel} (no_answer)`,
        advice:
          'Check the relay or provider that the log names. The emails stay in flight, and fail after answerTimeout.',
      };
    case 'expired_emails':
      return {
        headline: `${countText(expired, 'email', 'emails')} expired unsent in the last 24 hours`,
        advice: 'An expired email is deleted, so its reader has to ask for a new one.',
      };
    case 'lost_copies':
      return {
        headline: `${countText(withLostCopies, 'email', 'emails')} of ${channel} lost a copy in the last 24 hours`,
        advice: 'The first recipient has the email, but a further one doesn’t. Check the addresses in to, cc and bcc.',
      };
    case 'cancelled_emails':
      return { advice: cancelledEmailsAdvice(reason.emails) };
  }
}
