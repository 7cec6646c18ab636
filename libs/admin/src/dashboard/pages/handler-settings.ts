import { type HandlerSettings, type HandlerView, rateText, settingText } from '../../../../operations/src';
import { card, type Fact, facts, html, type Html, type HtmlValue } from '../../../../pages/src';
import { bidiIsolated, numberText } from '../view/text';

/** What a handler's `dedupeKey` does, by its option `dedupeUntil`. */
const dedupeTexts = {
  ended: 'Repeats are ignored until the delivery has ended',
  deleted: 'Repeats are ignored until the delivery is deleted',
} as const;

/** Describes a handler's retry delays: an exponential backoff or a fixed list. */
function retryText(retry: NonNullable<HandlerSettings['retry']>): string {
  if ('first' in retry) return `Within ${settingText(retry.first)}, doubling up to ${settingText(retry.max)}`;
  if (retry.length === 0) return 'Never';
  return `After ${retry.map((ms) => settingText(ms).replace(' ', '\u00a0')).join(', ')}`;
}

/** The effective limit of a handler's attempts, which a list of retry delays also caps. */
function attemptsText({ maxAttempts = Infinity, retry }: HandlerSettings): string {
  const limit = Math.min(maxAttempts, Array.isArray(retry) ? retry.length + 1 : Infinity);
  return limit === Infinity ? 'No limit' : numberText(limit);
}

/** Describes a subscription, and the application that has caused it if it was automatic. */
const subscriptionText = (application: string | null): HtmlValue =>
  html`Gets the events of all applications${application !== null && html`. Subscribed automatically, because ${bidiIsolated(application)} records them`}`;

/** Renders the card with a handler's effective options, under the names that they have in code. */
export function settingsCard({ application, schedule, subscribed, subscribedFor, settings }: HandlerView): Html {
  const { method, delay, perSecond, concurrency, globalConcurrency, sendTimeout, retry, maxAge, lateAfter } = settings;
  const isComplete = sendTimeout !== undefined;
  const options: Readonly<Record<string, HtmlValue>> = {
    scheduled: schedule && html`<code>${schedule.expression}</code> in ${schedule.timeZone}${schedule.off && ', off'}`,
    transactional: application !== null && (settings.transactional ? 'Yes' : 'No'),
    isolation: settings.isolation,
    orderingKey: settings.orderingKey && 'Events of a key run in order',
    latestOnly: settings.latestOnly && !schedule && 'Only the newest of a key runs',
    dedupeKey: settings.dedupeUntil && dedupeTexts[settings.dedupeUntil],
    delay: delay && settingText(delay),
    notBefore: settings.notBefore && 'A time from the event',
    tenant: settings.tenant && 'Tenants share its slots',
    priority: settings.priority && 'A level from the event, 1 runs first',
    batchSize: settings.batchSize && `Up to ${numberText(settings.batchSize)} events per run`,
    perSecond: perSecond && rateText(perSecond),
    perSecondPerTenant: settings.perSecondPerTenant && rateText(settings.perSecondPerTenant),
    concurrency: concurrency ? `${numberText(concurrency)} per process` : isComplete && 'Shared with other handlers',
    globalConcurrency: globalConcurrency && `${numberText(globalConcurrency)} at once, over all processes`,
    sendTimeout: sendTimeout && settingText(sendTimeout),
    maxAttempts: isComplete && attemptsText(settings),
    retry: retry && settings.maxAttempts !== 1 && retryText(retry),
    maxAge: maxAge && `Gives up after ${settingText(maxAge)}`,
    lateAfter: lateAfter && `Warns after ${settingText(lateAfter)}`,
    subscribe: subscribed && subscriptionText(subscribedFor),
  };
  return card(
    { title: 'Settings' },
    facts([
      ['Method', method && html`<code>${method}</code>`],
      ['Application', application && bidiIsolated(application)],
      ...Object.entries(options).map(([name, value]): Fact => [html`<code>${name}</code>`, value]),
    ]),
    !isComplete && html`<p class="dim">All settings appear once a process with this handler has started.</p>`,
  );
}
