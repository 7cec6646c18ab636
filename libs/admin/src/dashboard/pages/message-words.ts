import {
  causeOf,
  type DeliveryDetail,
  errorInWords,
  explainEmailError,
  handlerOf,
  type Hindrance,
  type MessageDelivery,
  wasFiltered,
  type WithOutcome,
} from '../../../../operations/src';
import type { Tone } from '../../../../pages/src';
import { copyLostReason, hasLatestOnlyKey, isReplacedTick, skippedError, wasReplaced } from '../../../../queue/src';
import { type Sentence, upcomingTime } from '../view/clock';
import { spanText } from '../view/text';
import { errorName, lastThrowingAttempt } from './failure-view';

/**
 * Describes a failed attempt as a phrase that follows the receiver's name, such as `answered 503`.
 *
 * @param error a status code, or a word such as `timeout`
 */
export function failedAttemptPhrase(error: string | null): string {
  if (error === null) return 'did not accept it';
  const cause = causeOf(error);
  if (cause === 'answer') return `answered ${error}`;
  if (cause === 'other') return `failed with ${error}`;
  return cause === 'timeout' ? 'did not answer in time' : `did not get it: ${errorInWords(error)}`;
}

/** The state of a delivery or receiver as a badge shows it, with its reason. */
export interface BadgeState {
  readonly tone: Tone;
  readonly label: string;
  readonly detail: Sentence;
  /** The id of the newer delivery that replaces this one. A link to it follows the detail. */
  readonly newer?: string;
}

/** The reasons why the deliveries on a page wait, such as a pause or an earlier delivery, by delivery id. */
export type Hindrances = ReadonlyMap<string, Hindrance>;

/** The fields of a delivery that determine its status badge. */
type BadgeFields = Pick<MessageDelivery, 'id' | 'status' | 'lastError' | 'nextAttemptAt' | 'scheduledFor'> &
  WithOutcome & {
    readonly statusCode?: number | null;
  };

/** The id of the newer delivery that runs instead. */
const replacementId = ({ id, message }: DeliveryDetail): string | undefined =>
  message?.deliveries.find((each) => each.id === id)?.replacedBy;

/** Whether the delivery's receiver has cancelled it, which pages call "skipped". */
export const wasSkipped = ({ status, lastError }: Pick<BadgeFields, 'status' | 'lastError'>): boolean =>
  status === 'cancelled' && lastError === skippedError;

/** Chooses the colour, label and reason of a delivery's status badge. */
export function deliveryBadgeState(delivery: BadgeFields, hindrances: Hindrances): BadgeState {
  const { id, status, lastError, nextAttemptAt, scheduledFor, statusCode } = delivery;
  const { state, isBlocked, isPaused, isHeld, isWaitlisted, postponedUntil, replacedBy } = hindrances.get(id) ?? {};
  if (replacedBy) return { tone: 'plain', label: 'Replaced', detail: ['by '], newer: replacedBy };
  if (wasReplaced(delivery)) return { tone: 'plain', label: 'Replaced', detail: [] };
  if (wasFiltered(delivery)) return { tone: 'plain', label: 'Filtered', detail: [] };
  const detail = lastError === null ? [] : [statusCode ? `${lastError}, status ${statusCode}` : lastError];
  if (status === 'succeeded' && lastError === copyLostReason) return { tone: 'warn', label: 'Succeeded', detail };
  if (status === 'succeeded') {
    return lastError === null
      ? { tone: 'good', label: 'Succeeded', detail }
      : { tone: 'plain', label: 'Skipped', detail };
  }
  if (status === 'failed') return { tone: 'bad', label: 'Failed', detail };
  if (status === 'cancelled') {
    return { tone: 'plain', label: wasSkipped(delivery) ? 'Skipped' : 'Cancelled', detail: [] };
  }
  if (state === 'running') return { tone: 'info', label: 'Running', detail: [] };
  if (state === 'scheduled') {
    return { tone: 'plain', label: 'Scheduled', detail: scheduledFor ? ['runs at ', scheduledFor] : [] };
  }
  if (isBlocked) return { tone: 'warn', label: 'Blocked', detail: ['by an earlier delivery'] };
  if (isPaused) return { tone: 'plain', label: 'Paused', detail };
  if (isWaitlisted) return { tone: 'plain', label: 'Rate-limited', detail: ['waits for its tenant’s turn'] };
  if (postponedUntil && !isHeld) return { tone: 'plain', label: 'Postponed', detail: ['until ', postponedUntil] };
  if (lastError === null) return { tone: 'plain', label: isHeld ? 'Held' : 'Due', detail };
  return {
    tone: 'warn',
    label: 'Retrying',
    detail: nextAttemptAt ? [`${lastError}, next `, ...upcomingTime(nextAttemptAt)] : detail,
  };
}

/** The sentences that differ between a handler and any other receiver. */
type Headlines = Readonly<
  Record<'skipped' | 'whySkipped' | 'succeeded' | 'failed' | 'running' | 'erred' | 'waits', string>
>;

/** The headlines of a delivery's page, if it goes to an external receiver. */
const receiverHeadlines = ({ lastError }: DeliveryDetail, name: string): Headlines => ({
  skipped: `Not sent: ${lastError}`,
  whySkipped: 'The channel decided that nothing had to be sent.',
  succeeded: `${name} received this delivery`,
  failed: `${name} did not receive this delivery`,
  running: `This delivery is being sent to ${name}`,
  erred: `${name} ${failedAttemptPhrase(lastError)}`,
  waits: `This delivery waits to be sent to ${name}`,
});

/** The headlines of a delivery's page, if it runs a handler. */
const handlerHeadlines = (
  { lastError, startedAt, state, dueAt }: DeliveryDetail,
  name: string,
  now: Date,
): Headlines => ({
  skipped: `${name} skipped this event: ${lastError}`,
  whySkipped: 'That counts as a success.',
  succeeded: `${name} succeeded`,
  failed: `${name} gave up`,
  running: startedAt ? `${name} has been running for ${spanText(startedAt, now)}` : `${name} is running`,
  erred: `The last run of ${name} ended with ${lastError}`,
  waits: state === 'scheduled' ? `${name} runs in ${spanText(now, dueAt)}` : `${name} is due to run`,
});

/** Says why a failed or cancelled delivery has no button for a retry, under `dedupeUntil: 'ended'`. */
const keyTakenText = 'A newer delivery has taken its dedupeKey, so it can’t be retried.';

/** Says which newer delivery keeps a failed one from being retried, if any. */
function whyNoRetry(delivery: DeliveryDetail): string | undefined {
  if (isReplacedTick(delivery)) return 'A newer run has replaced it, so it can’t be retried.';
  return delivery.dedupeKeyTakenBy ? keyTakenText : undefined;
}

/** Names the one reason to wait that only a delivery with `dedupeUntil: 'ended'` has. */
const openRepeatText = ' It doesn’t start while a transaction that has repeated its dedupeKey is open.';

/**
 * Returns the headline of a delivery's page, which gives its state, and the details that say why and what happens next.
 *
 * @param name the display name of the receiver or handler
 * @param paused the name of the paused channel or receiver that keeps the delivery from being sent
 */
export function explainDelivery(
  delivery: DeliveryDetail,
  name: string,
  paused: string | undefined,
  now: Date,
  hindrances: Hindrances,
): { headline: Sentence; details: Sentence } {
  const { status, lastError, attempts, settledAt, dueAt, state, blockedBy, orderingKey } = delivery;
  const headlines =
    handlerOf(delivery) === undefined ? receiverHeadlines(delivery, name) : handlerHeadlines(delivery, name, now);
  const emailMeaning = explainEmailError(delivery.channel, lastError);
  const meaning: Sentence = emailMeaning ? [`${emailMeaning} `] : [];
  const at: Sentence = settledAt ? [' at ', settledAt] : [];
  if (replacementId(delivery) || wasReplaced(delivery)) {
    return {
      headline: ['This delivery was replaced by a newer one'],
      details: [`${name} only runs for the newest event of each key.`],
    };
  }
  if (status === 'succeeded' && lastError === copyLostReason) {
    return { headline: ['This email was sent, but a copy was lost'], details: meaning };
  }
  if (status === 'succeeded' && lastError !== null) {
    return { headline: [headlines.skipped], details: [...meaning, headlines.whySkipped] };
  }
  if (status === 'succeeded') {
    return {
      headline: [headlines.succeeded, ...at],
      details: attempts > 1 ? [`It took ${attempts} attempts.`] : [],
    };
  }
  if (wasFiltered(delivery)) {
    const why = 'The filter of the endpoint’s format left it out, so nothing was sent. A retry asks the filter again.';
    return { headline: ['This delivery was filtered', ...at], details: [why] };
  }
  if (wasSkipped(delivery)) return { headline: ['This delivery was skipped', ...at], details: [] };
  if (status === 'cancelled') {
    return {
      headline: ['This delivery was cancelled', ...at],
      details: delivery.dedupeKeyTakenBy ? [...meaning, keyTakenText] : meaning,
    };
  }
  const thrown = lastThrowingAttempt(delivery);
  const threw = thrown && `${name} threw ${errorName(thrown)}`;
  if (status === 'failed') {
    const behind =
      orderingKey === null || hasLatestOnlyKey(delivery)
        ? ''
        : ` Later deliveries of ${orderingKeyText(delivery)} wait for it.`;
    const next = whyNoRetry(delivery) ?? 'It won’t be retried automatically.';
    return {
      headline: [threw ?? headlines.failed],
      details: [...meaning, `${lastFailureSentence(lastError, attempts)} ${next}${behind}`],
    };
  }
  if (state === 'running') return { headline: [headlines.running], details: [] };
  if (blockedBy) {
    const why =
      blockedBy.status === 'failed' ? `failed (${blockedBy.lastError ?? 'without a reason'})` : 'has not succeeded yet';
    return {
      headline: ['This delivery waits for an earlier one'],
      details: [`That one has the same ${delivery.subject ? 'ordering key' : `key, ${orderingKey},`} and ${why}.`],
    };
  }
  if (paused !== undefined) return { headline: [`This delivery waits, because ${paused} is paused`], details: [] };
  if (hindrances.get(delivery.id)?.isWaitlisted) {
    const why = `That is planned: ${name} has perSecondPerTenant, and this tenant has reached it or was asked to pause.`;
    return {
      headline: ['This delivery waits for its tenant’s turn'],
      details: [...meaning, `${why} Waiting uses up no attempt. Its turn is expected by `, dueAt, '.'],
    };
  }
  const lastAttempt = delivery.attemptRows.at(-1);
  if (lastAttempt?.outcome === 'cancelled' && lastAttempt.number === attempts && dueAt > now) {
    return {
      headline: ['This delivery waits until ', dueAt],
      details: ['The cancelled attempt may still be running until then, and the next one must not overlap with it.'],
    };
  }
  if (lastError !== null) {
    return {
      headline: [threw ?? headlines.erred],
      details: [...meaning, 'The next attempt is ', ...upcomingTime(dueAt, now), '.'],
    };
  }
  if (state === 'due' && dueAt > now) {
    return { headline: ['This delivery is postponed until ', dueAt], details: ['Waiting uses up no attempt.'] };
  }
  return {
    headline: [headlines.waits],
    details:
      dueAt > now
        ? ['The first attempt is ', ...upcomingTime(dueAt, now), '.']
        : ['It has been due since ', dueAt, '.', ...(delivery.dedupeUntil ? [openRepeatText] : [])],
  };
}

/**
 * Names a delivery's ordering key in a sentence. If the delivery has a subject, the key is not spelled out, because the
 * keys of webhooks are long digests.
 */
export const orderingKeyText = ({ subject, orderingKey }: DeliveryDetail): string =>
  subject ? 'its ordering key' : `${orderingKey}`;

/** The sentence that says with which error a failed delivery's last attempt ended. */
const lastFailureSentence = (error: string | null, attempts: number): string =>
  `${attempts === 1 ? 'The only attempt' : `The last of ${attempts} attempts`} ended with ${error === null ? 'a failure' : errorInWords(error)}.`;
