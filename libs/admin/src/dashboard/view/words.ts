import { type Html, html } from '../../../../pages/src';
import { emailHandlersChannel, everyChannel, handlersChannel } from '../../../../queue/src';

const units = [
  [86_400_000, 'd'],
  [3_600_000, 'h'],
  [60_000, 'min'],
  [1_000, 's'],
] as const;

/** Formats a duration in its two largest units, such as `2 h 5 min`. Below ten seconds it has a decimal; below one, it is in ms. */
export function durationText(ms: number): string {
  if (ms < 1_000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 9_950) return `${(ms / 1_000).toFixed(1)} s`;
  // Round to seconds first, so that 59.6 s becomes `1 min` instead of `60 s`.
  const rounded = Math.round(ms / 1_000) * 1_000;
  const at = units.findIndex(([size]) => rounded >= size);
  const [size, name] = units[at]!;
  const whole = Math.floor(rounded / size);
  const next = units[at + 1];
  const rest = next ? Math.floor((rounded % size) / next[0]) : 0;
  return next && rest > 0 && whole < 10 ? `${whole} ${name} ${rest} ${next[1]}` : `${whole} ${name}`;
}

export const numberText = (value: number): string => value.toLocaleString('en-GB');

/** `1 delivery`, `2 deliveries`. */
export const deliveriesText = (count: number, more = false): string =>
  `${more ? 'more than ' : ''}${numberText(count)} ${count === 1 && !more ? 'delivery' : 'deliveries'}`;

const channelTexts = new Map([
  [everyChannel, 'everything'],
  [handlersChannel, 'all handlers'],
  [emailHandlersChannel, 'all email handlers'],
]);

/** A whole channel in a sentence, such as `all of webhooks`. */
export const channelText = (channel: string): string => channelTexts.get(channel) ?? `all of ${channel}`;

/** Rounds down, so that only a rate without any failure is `100%`. @param percent 0 to 100 */
export const percentText = (percent: number): string => `${Math.floor(percent * 10 + 1e-9) / 10}%`;

/** The blocks of Unicode that are written from right to left. */
const letter = String.raw`[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]`;
const rightToLeft = new RegExp(`(${letter}(?:[ .'-]?${letter})*)`, 'u');

/** Text with users' names in it. A name in Hebrew or Arabic would otherwise change places with the numbers after it. */
export const isolated = (text: string): Html =>
  html`${text.split(rightToLeft).map((part, at) => (at % 2 === 1 ? html`<bdi>${part}</bdi>` : part))}`;
