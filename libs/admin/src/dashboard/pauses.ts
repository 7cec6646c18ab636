import type { PauseView } from '../../../operations/src';
import { everyChannel } from '../../../queue/src';

/** Finds a pause that stops the deliveries of a lane: one of all channels, of its channel, or of the lane itself. */
export const findPause = (
  pauses: readonly PauseView[],
  channel: string,
  lane: string | null | undefined,
): PauseView | undefined =>
  pauses.find(
    (pause) =>
      pause.channel === everyChannel || (pause.channel === channel && (pause.lane === null || pause.lane === lane)),
  );

/** Names what a pause stops: `everything`, a channel, or the lane with the display name `laneName`. */
export function pausedName({ channel, lane }: PauseView, laneName: string): string {
  if (channel === everyChannel) return 'everything';
  return lane === null ? channel : laneName;
}
