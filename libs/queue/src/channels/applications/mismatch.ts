// What all kinds of mismatches share.
import { secondMs } from '../../../../utils/src';
import type { HandlerDestination } from './mismatch-facts';

/** A way in which the applications on one database don't fit together. */
export interface Mismatch {
  /**
   * - `missed_events`: processes record events without a handler that others run and that doesn't subscribe by itself, or
   *   did so until it subscribed; or they record events without a channel class that others send
   * - `shared_tables`: two environments take each other's deliveries, or two applications each other's queued emails
   * - `missing_handler`: deliveries wait for a handler that no live process has
   * - `renamed_handler`: another name has taken the place of a handler that still has a subscription or deliveries
   */
  readonly kind: 'missed_events' | 'shared_tables' | 'missing_handler' | 'renamed_handler';
  /** Identifies the mismatch, so that it is logged only once. The key stays the same while the mismatch lasts. */
  readonly key: string;
  readonly problem: string;
  readonly action: string;
  readonly since: Date;
  /** The handler's channel, which is never an incoming channel. */
  readonly channel?: string;
  readonly handler?: string;
  readonly destination?: string;
  /** How many deliveries wait, for `missing_handler`. From 500 on, there may be more. */
  readonly waiting?: number;
  /** The names that have replaced the handler, for `renamed_handler`. */
  readonly successors?: readonly string[];
}

/** How long old and new processes may run side by side during a deployment without a warning, in seconds. */
export const deploymentOverlapSeconds = 15 * 60;

/** Returns the key of a handler's destination in maps and sets. */
export const destinationKey = ({ channel, destination }: HandlerDestination): string => `${channel} ${destination}`;
/** Puts a name in quotes for a warning. */
export const quoteName = (name: string | null): string => JSON.stringify(name);
export const epochSecondsToDate = (seconds: number): Date => new Date(seconds * secondMs);

/** Ends the sentence about events that the application `recorder` records without some code of the application `home`. */
export const describeRecorder = (home: string, recorder: string): string =>
  home === recorder
    ? 'its other processes record, because they lack its code. Applications with the same package name and entry ' +
      'script count as one, so this looks like a deployment that has not ended.'
    : `${quoteName(recorder)} records, because that application lacks its code.`;
