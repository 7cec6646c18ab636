export const second = 1_000;
export const minute = 60 * second;
export const hour = 60 * minute;
export const day = 24 * hour;

/** The channel's `sendTimeout`. It is real time, and long enough for an answer that waits at a gate on a busy machine. */
export const patience = 2 * minute;

/** A span in ms as text, such as `2d 03:00:05`. */
export function inWords(ms: number): string {
  const span = Math.abs(ms);
  return `${ms < 0 ? '-' : ''}${Math.floor(span / day)}d ${new Date(span % day).toISOString().slice(11, 19)}`;
}
