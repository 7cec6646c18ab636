import { handlersChannel } from './handler-rows';

/** A channel in a sentence. Applications that only have handlers don't know that those run in a channel. */
export const channelInWords = (name: string): string => (name === handlersChannel ? name : `channel "${name}"`);

/**
 * A number of deliveries in a sentence.
 *
 * @param count such as 3, or "1000+"
 */
export const deliveriesInWords = (count: number | string): string =>
  `${count} ${String(count) === '1' ? 'delivery' : 'deliveries'}`;

const units = [
  [86_400_000, 'd'],
  [3_600_000, 'h'],
  [60_000, 'min'],
  [1_000, 's'],
] as const;

/**
 * Formats a duration in its two largest units, such as `2 h 5 min`. Below ten seconds it has a decimal; below one, it
 * is in ms.
 */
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
