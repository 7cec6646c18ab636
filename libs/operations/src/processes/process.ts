import type { Unsubscribed } from '../../../queue/src';

/** One start of a process that uses these tables. Processes of releases up to 1.0.0 don't report. */
export interface ProcessView {
  readonly id: string;
  /** The name of its package, and its entry script. */
  readonly application: string;
  readonly host: string;
  readonly pid: number;
  /** Of the application's package. */
  readonly version: string | null;
  /** Of nest-deliveries. */
  readonly libraryVersion: string | null;
  /** The schema of the application's own tables, if it is known. */
  readonly applicationSchema: string | null;
  /**
   * `stopped`: it has shut down. `silent`: it no longer reports, because it has crashed, or is frozen or idle without
   * workers.
   */
  readonly status: 'live' | 'stopped' | 'silent';
  readonly startedAt: Date;
  /** Its last report. */
  readonly seenAt: Date;
  /** The channels that it sends. */
  readonly channels: readonly string[];
  /** The handlers whose code it has. Without `runs`, it only records their deliveries. */
  readonly handlers: readonly {
    readonly channel: string;
    readonly name: string;
    readonly types: readonly string[];
    readonly subscribed: boolean;
    readonly runs: boolean;
  }[];
  /** The event types that it has recorded. */
  readonly records: readonly string[];
}

export const unsubscribedText = ({ ended, kept, cancelled }: Unsubscribed): string =>
  `${ended.length > 0 ? `Unsubscribed from ${ended.join(', ')}. ` : ''}Cancelled ${cancelled.toLocaleString('en-GB')} waiting ${cancelled === 1 ? 'delivery' : 'deliveries'}.` +
  (kept.length > 0 ? ` A live process still subscribes to ${kept.join(', ')}.` : '');

/** The handlers that a process runs, and the other channels that it sends. */
export const workOf = ({ handlers, channels }: ProcessView): string[] => [
  ...handlers.filter(({ runs }) => runs).map(({ name, subscribed }) => (subscribed ? `${name} (subscribed)` : name)),
  ...channels.filter((name) => !handlers.some(({ channel }) => channel === name)),
];
