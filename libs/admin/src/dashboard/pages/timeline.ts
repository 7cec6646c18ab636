import { html, type Html } from '../../../../pages/src';
import {
  type AttemptView,
  causeOf,
  type DeliveryDetail,
  errorInWords,
  emailEventTitle,
  isFilteredError,
  wasFiltered,
} from '../../../../operations/src';
import { copyLostReason, queuedEmailType } from '../../../../queue/src';
import { hasHandlers, replacedByPrefix } from '../../../../queue/src';
import type { View } from '../view/view';
import { durationText, bidiIsolated } from '../view/text';
import { errorName } from './failure-view';
import { wasSkipped } from './message-words';
import { isTick } from './ticks';

/** Maximum number of attempts in the timeline. The newest are shown. */
const maxTimelineAttempts = 100;

/** One entry in the timeline of a delivery. */
interface TimelineEntry {
  readonly at: Date;
  readonly text: string;
  readonly tone?: 'bad' | 'warn' | 'good';
  /** How long the attempt took. */
  readonly durationMs?: number;
  /** The message of the attempt's error. */
  readonly errorMessage?: string | undefined;
}

/** The phrase that follows an operator's name in the timeline, by the type of the audit event. */
const operatorActionTexts: Readonly<Record<string, string>> = {
  delivery_retried: 'retried it',
  delivery_cancelled: 'cancelled it',
  delivery_sent_now: 'asked for an extra attempt',
  handler_run_now: 'asked for an extra run',
};

const filteredText = 'Filtered: nothing was sent';

/** Describes one finished attempt as an entry of its delivery's timeline. */
function attemptEntry(delivery: DeliveryDetail, attempt: AttemptView): TimelineEntry {
  const { startedAt, endedAt, outcome, error, place, message } = attempt;
  const isHandler = hasHandlers(delivery.channel);
  const spanMs = endedAt.getTime() - startedAt.getTime();
  // The details show how long the handler itself ran, which is stored only for the last attempt.
  const durationMs = (attempt.number === delivery.attempts ? delivery.durationMs : undefined) ?? spanMs;
  if (outcome === 'skipped' && error.startsWith(replacedByPrefix)) {
    return { at: startedAt, text: `Replaced by the delivery ${error.slice(replacedByPrefix.length)}` };
  }
  if (outcome === 'failed' && isFilteredError(delivery.channel, error)) return { at: startedAt, text: filteredText };
  if (error === copyLostReason) {
    return { at: startedAt, text: 'Succeeded, but a copy was lost', tone: 'warn', durationMs };
  }
  if (outcome === 'skipped') return { at: startedAt, text: `Skipped: ${error}`, durationMs };
  if (outcome === 'crashed') {
    const activity = isHandler ? 'running' : 'sending';
    return { at: startedAt, text: `The process died, or lost the database, while ${activity} it`, tone: 'bad' };
  }
  if (outcome === 'cancelled') {
    const [activity, result] = isHandler ? ['running', 'finished'] : ['being sent', 'arrived'];
    const verb = wasSkipped(delivery) ? 'Skipped' : 'Cancelled';
    return { at: startedAt, text: `${verb} after ${activity} for ${durationText(spanMs)}. It may have ${result}` };
  }
  const text = place === undefined ? failedAttemptText(error, isHandler) : `Threw ${errorName(attempt)} in ${place}`;
  return { at: startedAt, text, errorMessage: message, tone: outcome === 'failed' ? 'bad' : 'warn', durationMs };
}

/** Lists a delivery's recording, its attempts, operators' changes and its end, oldest first. */
function timelineEntries(delivery: DeliveryDetail): TimelineEntry[] {
  const { attemptRows, event, createdAt, settledAt, status, attempts, lastError, durationMs } = delivery;
  const last = attemptRows.at(-1);
  const cause = isTick(delivery) ? !event?.actor && 'its schedule' : (delivery.title ?? event?.type);
  const recordedText = `${recordedBecause(cause)}${event?.actor ? `, by ${event.actor}` : ''}`;
  const attemptEntries = attemptRows.slice(-maxTimelineAttempts).map((attempt) => attemptEntry(delivery, attempt));
  const operatorEntries = delivery.operations.map(({ type, actor, occurredAt }): TimelineEntry => ({
    at: occurredAt,
    text: `${actor ?? 'The clean-up'} ${type === 'delivery_cancelled' && wasSkipped(delivery) ? 'skipped it' : (operatorActionTexts[type] ?? type)}`,
  }));
  const ended: TimelineEntry[] = [];
  if (delivery.state === 'running' && delivery.startedAt) ended.push({ at: delivery.startedAt, text: 'Started' });
  if (settledAt && status === 'succeeded' && last?.outcome !== 'skipped') {
    ended.push({ at: settledAt, text: 'Succeeded', tone: 'good', durationMs: durationMs ?? undefined });
  }
  // The delivery expired, so it ended without another attempt.
  if (settledAt && status === 'failed' && !(last?.outcome === 'failed' && last.number === attempts)) {
    ended.push({ at: settledAt, text: `Given up: ${lastError ?? 'failed'}`, tone: 'bad' });
  }
  // A backlog is filtered without attempts.
  if (settledAt && wasFiltered(delivery) && attemptEntries.at(-1)?.text !== filteredText) {
    ended.push({ at: settledAt, text: filteredText });
  }
  const past = [...attemptEntries, ...operatorEntries].toSorted((a, b) => a.at.getTime() - b.at.getTime());
  return [{ at: createdAt, text: recordedText }, ...past, ...ended];
}

/** Says that a delivery was recorded, and for which event type or other cause. */
function recordedBecause(cause: string | false | undefined): string {
  if (cause === queuedEmailType) return 'Queued';
  const emailEvent = emailEventTitle(cause || undefined);
  if (emailEvent) return `Recorded because of the ${emailEvent[0]!.toLowerCase()}${emailEvent.slice(1)}`;
  return cause ? `Recorded because of ${cause}` : 'Recorded';
}

/** Describes a failed attempt that did not throw, such as `Answered 503`. */
const failedAttemptText = (error: string, ofHandler: boolean): string =>
  causeOf(error) === 'answer' && !ofHandler ? `Answered ${error}` : `Attempt failed: ${errorInWords(error)}`;

/** Renders what happened to a delivery, oldest first. */
export const timelineView = (view: View, delivery: DeliveryDetail): Html =>
  html`${delivery.attemptRows.length > maxTimelineAttempts && html`<p class="dim">The last ${maxTimelineAttempts} attempts:</p>`}
    <ol class="timeline">
      ${timelineEntries(delivery).map(
        ({ at, text, tone = 'plain', durationMs, errorMessage }) =>
          html`<li class="${tone}">
            <span>${bidiIsolated(text)} ${durationMs !== undefined && html`<small class="dim">after ${durationText(durationMs)}</small>`}${errorMessage && html`<bdi class="said">${errorMessage}</bdi>`}</span>
            <small class="dim">${view.clock.timeWithSeconds(at)}</small>
          </li>`,
      )}
    </ol>`;
