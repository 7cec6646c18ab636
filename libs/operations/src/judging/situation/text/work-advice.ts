import { explainConnectionError, isRefusedAddress } from '../../../../../monitoring/src';
import { handlersChannel, hasHandlers, queuedEmailHandler } from '../../../../../queue/src';
import { emailChannels, explainEmailError } from '../../../built-in-channels/reading/email-errors';
import type { Judgement } from '../rules/finding';

/** Sentences for operators about the errors that the queue itself gives a delivery, by error code. */
const queueErrorExplanations = new Map<string | null | undefined, string>([
  [
    'pool_timeout',
    "It got no connection from the application's database pool. Find what holds the connections, or enlarge the pool.",
  ],
  ['timeout', 'It does not finish within its sendTimeout. Find out what it waits for.'],
  [
    'returned_after_timeout',
    'It returns after its sendTimeout, so its work may be done. Check that before a retry, and raise sendTimeout.',
  ],
  [
    'crashed',
    'It crashed its process six times, and will do so again until it is fixed. Without app.enableShutdownHooks(), restarts count as crashes.',
  ],
  ['expired', 'It was not done within its maxAge.'],
  ['no_answer', 'The mailer has not answered. The emails may still be sent, so check the relay before a retry.'],
]);

const replacedTicksStep =
  'Newer ticks have replaced them. Fix the cause, run the handler now if its work is missing, and cancel them.';

/** Returns advice for a finding about the application's work whose reason has none. */
export function workAdvice(finding: Judgement): string | null {
  const { channel, error } = finding;
  // A warning about a refused address may stand for several handlers, and then names none.
  const isOfSeveralHandlers = hasHandlers(channel ?? '') && isRefusedAddress(channel!, error);
  if (!finding.harm && !finding.handler && !isOfSeveralHandlers) return null;
  const explanation = queueErrorExplanations.get(error) ?? explainIfEmail(channel ?? '', error);
  const step = finding.areReplacedTicks ? replacedTicksStep : nextStep(finding);
  return [explanation, step].filter(Boolean).join(' ') || null;
}

/** Explains the error of an email as the page of its delivery does. */
function explainIfEmail(channel: string, error: string | null): string | undefined {
  if (error === null || channel === handlersChannel) return undefined;
  const ofConnection = emailChannels.has(channel) ? explainConnectionError(error) : undefined;
  return ofConnection ?? explainEmailError(channel, error);
}

/** Returns the sentence that tells an operator what to do about lost or late work. */
function nextStep({ kind, harm, error, blocked, channel, handler, usesAllSeats }: Judgement): string | undefined {
  if (harm === 'lost' && !blocked && handler === queuedEmailHandler && error === 'invalid_email') {
    return 'For several addresses in one string, set allowAddressLists and retry. Otherwise send a new email from the application, and cancel this one.';
  }
  if (harm === 'lost' && !blocked && isRefusedAddress(channel ?? '', error) && /^\d/.test(error!)) {
    const ifQueued =
      handler === queuedEmailHandler ? ' To change a queued email, send a new one from the application.' : '';
    return `Fix the cause and retry, or cancel what is no longer needed.${ifQueued}`;
  }
  if (harm === 'lost') return blocked ? undefined : 'Fix the cause and retry, or cancel what is no longer needed.';
  if (harm !== 'late') return undefined;
  if (kind === 'paused') return 'Resume it, or cancel what waits.';
  if (kind !== 'behind') return undefined;
  if (error) return `Fix the cause, then ${handler ? 'run' : 'send'} all.`;
  if (usesAllSeats) {
    return 'Raise its globalConcurrency, make it faster, or raise lateAfter if that is planned.';
  }
  return `Raise its concurrency or its rate limit, ${handler ? 'make it faster, ' : ''}or add workers.`;
}
