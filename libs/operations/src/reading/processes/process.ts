import type { Unsubscribed } from '../../../../queue/src';

/** One start of a process that uses these tables. */
export interface ProcessView {
  readonly id: string;
  /** The name of its package, and its entry script. */
  readonly application: string;
  readonly host: string;
  readonly pid: number;
  /** The version of the application's package. */
  readonly version: string | null;
  /** The version of nest-deliveries. */
  readonly libraryVersion: string | null;
  /** The schema of the application's own tables, if it is known. */
  readonly applicationSchema: string | null;
  /**
   * `stopped`: it has shut down. `silent`: it no longer reports, because it has crashed, or is frozen or idle without
   * workers.
   */
  readonly status: 'live' | 'stopped' | 'silent';
  readonly startedAt: Date;
  /** The time of its last report. */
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

/** Tells an operator which subscriptions of a handler have ended or remain, and how many deliveries were cancelled. */
export function unsubscribedText({ ended, kept, cancelled }: Unsubscribed): string {
  const endedText = ended.length > 0 ? `Unsubscribed from ${ended.join(', ')}. ` : '';
  const keptText = kept.length > 0 ? ` A live process still subscribes to ${kept.join(', ')}.` : '';
  const noun = cancelled === 1 ? 'delivery' : 'deliveries';
  return `${endedText}Cancelled ${cancelled.toLocaleString('en-GB')} waiting ${noun}.${keptText}`;
}

/** Returns the names of the handlers that a process runs, and of the other channels that it sends. */
export const processWorkload = ({ handlers, channels }: ProcessView): string[] => [
  ...handlers.filter(({ runs }) => runs).map(({ name, subscribed }) => (subscribed ? `${name} (subscribed)` : name)),
  ...channels.filter((name) => !handlers.some(({ channel }) => channel === name)),
];
