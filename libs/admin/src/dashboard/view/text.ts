import { type Html, html } from '../../../../pages/src';
import { emailHandlersChannel, everyChannel, handlersChannel } from '../../../../queue/src';

export { durationText } from '../../../../queue/src';

/** The time between two instants in one unit, such as `40 s`, `12 min` or `7 days`. */
export function spanText(from: Date, until: Date): string {
  const seconds = Math.max(0, until.getTime() - from.getTime()) / 1_000;
  if (seconds < 90) return `${Math.round(seconds)} s`;
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`;
  return seconds < 36 * 3_600 ? `${Math.round(seconds / 3_600)} h` : `${numberText(Math.round(seconds / 86_400))} days`;
}

export const capitalized = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

export const numberText = (value: number): string => value.toLocaleString('en-GB');

/** Formats a number of deliveries, such as `1 delivery` or `more than 2 deliveries`. */
export const deliveriesText = (count: number, isLowerBound = false): string =>
  `${isLowerBound ? 'more than ' : ''}${numberText(count)} ${count === 1 && !isLowerBound ? 'delivery' : 'deliveries'}`;

/** Formats a number of attempts, such as `1 attempt`. */
export const attemptsText = (count: number): string => `${numberText(count)} ${count === 1 ? 'attempt' : 'attempts'}`;

/** The phrases that name the built-in channels in a sentence. */
const channelTexts = new Map([
  [everyChannel, 'everything'],
  [handlersChannel, 'all handlers'],
  [emailHandlersChannel, 'all email handlers'],
]);

/** Names a whole channel in a sentence, such as `all of webhooks`. */
export const channelText = (channel: string): string => channelTexts.get(channel) ?? `all of ${channel}`;

/**
 * Formats a percentage with at most one decimal. It rounds down, so that only a rate without any failure is `100%`.
 *
 * @param percent 0 to 100
 */
export const percentText = (percent: number): string => `${Math.floor(percent * 10 + 1e-9) / 10}%`;

/** The blocks of Unicode that are written from right to left. */
const rightToLeftLetter = String.raw`[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]`;
/** Matches a run of words that are written from right to left. */
const rightToLeftRun = new RegExp(`(${rightToLeftLetter}(?:[ .'-]?${rightToLeftLetter})*)`, 'u');

/**
 * Renders text with its right-to-left runs in `<bdi>` elements. A name in Hebrew or Arabic would otherwise change
 * places with the numbers after it.
 */
export const bidiIsolated = (text: string): Html =>
  html`${text.split(rightToLeftRun).map((part, at) => (at % 2 === 1 ? html`<bdi>${part}</bdi>` : part))}`;

/** Whether a name is so long that a table may clip it or break it anywhere, in order to fit. */
export const isLongName = (name: string): boolean => name.length > 24;

/** Renders a name for a table cell. Only a long one may break in the middle of a word. */
export const breakableName = (name: string): Html =>
  isLongName(name) ? html`<bdi class="long">${name}</bdi>` : bidiIsolated(name);
