import { html, type Html } from '../../../../pages/src';
import { causeOf, type DeliveryDetail, errorInWords } from '../../../../operations/src';
import { hasHandlers, replacedByPrefix } from '../../../../queue/src';
import type { View } from '../view/view';
import { durationText, isolated } from '../view/words';
import { errorName } from './failure-view';
import { wasSkipped } from './message-words';
import { isTick } from './ticks';

/** Maximum number of attempts in the timeline. The newest are shown. */
const mostAttempts = 100;

interface Moment {
  readonly at: Date;
  readonly text: string;
  readonly tone?: 'bad' | 'warn' | 'good';
  /** Duration of the attempt, in ms. */
  readonly took?: number;
  /** The message of its error. */
  readonly said?: string | undefined;
}

const operations: Readonly<Record<string, string>> = {
  delivery_retried: 'retried it',
  delivery_cancelled: 'cancelled it',
  delivery_sent_now: 'asked for an extra attempt',
  handler_run_now: 'asked for an extra run',
};

function momentsOf(delivery: DeliveryDetail): Moment[] {
  const { attemptRows, event, createdAt, settledAt, status, attempts, lastError, durationMs } = delivery;
  const ofHandler = hasHandlers(delivery.channel);
  const [doing, interrupted] = ofHandler
    ? ['running', 'running; it may have finished']
    : ['sending', 'being sent; it may have arrived'];
  const last = attemptRows.at(-1);
  const cause = isTick(delivery) ? !event?.actor && 'its schedule' : (delivery.title ?? event?.type);
  const because = `Recorded${cause ? ` because of ${cause}` : ''}${event?.actor ? `, by ${event.actor}` : ''}`;
  const tried = attemptRows.slice(-mostAttempts).map((attempt): Moment => {
    const { startedAt, endedAt, outcome, error, place, message } = attempt;
    const took = endedAt.getTime() - startedAt.getTime();
    if (outcome === 'skipped' && error.startsWith(replacedByPrefix)) {
      return { at: startedAt, text: `Replaced by the delivery ${error.slice(replacedByPrefix.length)}` };
    }
    if (outcome === 'skipped') return { at: startedAt, text: `Skipped: ${error}`, took };
    if (outcome === 'crashed') {
      return { at: startedAt, text: `The process died, or lost the database, while ${doing} it`, tone: 'bad' };
    }
    if (outcome === 'cancelled') {
      return {
        at: startedAt,
        text: `${wasSkipped(delivery) ? 'Skipped' : 'Cancelled'} while it was ${interrupted}`,
        took,
      };
    }
    const text = place === undefined ? attemptText(error, ofHandler) : `Threw ${errorName(attempt)} in ${place}`;
    return { at: startedAt, text, said: message, tone: outcome === 'failed' ? 'bad' : 'warn', took };
  });
  const changed = delivery.operations.map(({ type, actor, occurredAt }): Moment => ({
    at: occurredAt,
    text: `${actor ?? 'The clean-up'} ${type === 'delivery_cancelled' && wasSkipped(delivery) ? 'skipped it' : (operations[type] ?? type)}`,
  }));
  const ended: Moment[] = [];
  if (delivery.state === 'running' && delivery.startedAt) ended.push({ at: delivery.startedAt, text: 'Started' });
  if (settledAt && status === 'succeeded' && last?.outcome !== 'skipped') {
    ended.push({ at: settledAt, text: 'Succeeded', tone: 'good', took: durationMs ?? undefined });
  }
  // It expired, so it ended without another attempt.
  if (settledAt && status === 'failed' && !(last?.outcome === 'failed' && last.number === attempts)) {
    ended.push({ at: settledAt, text: `Given up: ${lastError ?? 'failed'}`, tone: 'bad' });
  }
  const past = [...tried, ...changed].toSorted((a, b) => a.at.getTime() - b.at.getTime());
  return [{ at: createdAt, text: because }, ...past, ...ended];
}

const attemptText = (error: string, ofHandler: boolean): string =>
  causeOf(error) === 'answer' && !ofHandler ? `Answered ${error}` : `Attempt failed: ${errorInWords(error)}`;

/** What happened to a delivery, oldest first. */
export const timelineView = (view: View, delivery: DeliveryDetail): Html =>
  html`${delivery.attemptRows.length > mostAttempts && html`<p class="dim">The last ${mostAttempts} attempts:</p>`}
    <ol class="timeline">
      ${momentsOf(delivery).map(
        ({ at, text, tone = 'plain', took, said }) =>
          html`<li class="${tone}">
            <span>${isolated(text)} ${took !== undefined && html`<small class="dim">after ${durationText(took)}</small>`}${said && html`<bdi class="said">${said}</bdi>`}</span>
            <small class="dim">${view.clock.precise(at)}</small>
          </li>`,
      )}
    </ol>`;
