import { everyChannel, hasHandlers, isHold } from '../../../../queue/src';
import type { Facts } from '../facts/facts';
import type { ReceiverKey, Situation } from '../situation';

/** A situation without what is the same for all, and without the fields that don't apply. */
export type Finding = Pick<Situation, 'kind' | 'severity' | 'actions'> & Partial<Situation>;

/** The `error` of the finding that names the checks that took too long. */
export const checksOmitted = 'checks_omitted';

export const minuteMs = 60_000;
export const hourMs = 60 * minuteMs;
export const dayMs = 24 * hourMs;

/** The default of `lateAfter`, in ms. That is longer than a deployment or a short import. */
export const defaultLateAfterMs = 30 * minuteMs;

/** From this number of due deliveries on, a receiver can be behind. */
export const minBacklog = 10;

/** From this number on, receivers with the same problem share a line. */
export const many = 5;

/** Among many receivers with a problem, one can get its own line from this many deliveries on. */
export const largeBacklog = 100;

export const sumBy = <T>(list: readonly T[], of: (each: T) => number): number =>
  list.reduce((sum, each) => sum + of(each), 0);

export function earliest(times: readonly (Date | null)[]): Date | null {
  const first = times.reduce((least, time) => Math.min(least, time?.getTime() ?? Infinity), Infinity);
  return first === Infinity ? null : new Date(first);
}

/** The first failure is written a moment before it is reported. */
export const justBefore = (time: Date): Date => new Date(time.getTime() - 1_000);

export const isSameReceiver = (a: ReceiverKey, b: ReceiverKey): boolean => a.channel === b.channel && a.lane === b.lane;

/** A handler, or a whole channel. Unlike one customer's endpoint among many, it is never normal that it fails. */
export const isApplicationWork = ({ channel, lane }: ReceiverKey): boolean => lane === null || hasHandlers(channel);

/** The fields of a finding about one receiver. Its name is added later. */
export const receiverFields = ({ channel, lane }: ReceiverKey): Pick<Situation, 'channel' | 'receiver'> => ({
  channel,
  receiver: { channel, lane, name: lane ?? channel },
});

/** Selects the deliveries of a receiver. */
export const receiverConditions = ({ channel, lane }: ReceiverKey): { channel: string; lane?: string } =>
  lane === null ? { channel } : { channel, lane };

/** Whether the handler, its channel or all channels are paused. */
export const isPaused = ({ pauses }: Facts, channel: string, handler: string | null): boolean =>
  pauses.some(
    (each) =>
      !isHold(each.reason) && [everyChannel, channel].includes(each.channel) && [null, handler].includes(each.lane),
  );
