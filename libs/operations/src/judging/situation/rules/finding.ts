import { everyChannel, hasHandlers, isHold } from '../../../../../queue/src';
import type { Facts } from '../facts/facts';
import type { Situation } from '../situation';
import type { ReceiverKey } from '../../../core/receiver';
import type { Reason } from './reason';

/** A {@link Situation} before `text/` has worded it. It has only facts. */
export interface Judgement extends Omit<Situation, 'problem' | 'advice' | 'statement' | 'further'> {
  readonly reason?: Reason;
  /** Whether a late handler runs as many attempts as its `globalConcurrency` allows. */
  readonly usesAllSeats?: boolean;
  /** Whether the failed deliveries are ticks that can't be retried. */
  readonly areReplacedTicks?: boolean;
  readonly further: readonly Judgement[];
}

/** One problem that a rule has found. `judge` fills in the remaining fields to make it a {@link Judgement}. */
export type Finding = Pick<Judgement, 'kind' | 'severity' | 'actions'> & Partial<Omit<Judgement, 'further'>>;

/** The `error` of the finding that names the checks that took too long. */
export const checksOmitted = 'checks_omitted';

/** Returns how long ago a time was, or 0 if there is no time. */
export const ageMs = (time: Date | null, now: Date): number => now.getTime() - (time ?? now).getTime();

export const isSameReceiver = (a: ReceiverKey, b: ReceiverKey): boolean => a.channel === b.channel && a.lane === b.lane;

/**
 * Whether a receiver is a handler or a whole channel. Unlike a failure of one customer's endpoint among many, its
 * failure is never normal.
 */
export const isApplicationWork = ({ channel, lane }: ReceiverKey): boolean => lane === null || hasHandlers(channel);

/** Returns the fields of a finding about one receiver. `Situations` adds the receiver's real name later. */
export const receiverFields = ({ channel, lane }: ReceiverKey): Pick<Situation, 'channel' | 'receiver'> => ({
  channel,
  receiver: { channel, lane, name: lane ?? channel },
});

/** Returns the conditions that select the deliveries of a receiver. */
export const receiverConditions = ({ channel, lane }: ReceiverKey): { channel: string; lane?: string } =>
  lane === null ? { channel } : { channel, lane };

/** Whether the handler, its channel or all channels are paused. A hold, which ends by itself, doesn't count. */
export const isPaused = ({ pauses }: Facts, channel: string, handler: string | null): boolean =>
  pauses.some(
    (pause) =>
      !isHold(pause.reason) && [everyChannel, channel].includes(pause.channel) && [null, handler].includes(pause.lane),
  );
