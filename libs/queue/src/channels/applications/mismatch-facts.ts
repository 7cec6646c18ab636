// The row that `factsSql` returns, from which the mismatches are derived.
import type { EnvironmentName } from '../../database/environment';

/** Identifies one handler for one event type or sender, by the channel and destination of its deliveries. */
export interface HandlerDestination {
  readonly channel: string;
  readonly destination: string;
}

/** A handler as a process has reported it, for one event type or sender. */
export interface ReportedHandler extends HandlerDestination {
  readonly name: string;
  /** The event type; null for ticks and for messages of the inbox. */
  readonly type: string | null;
  /** Whether the process runs the handler, and doesn't only record for it. */
  readonly runs: boolean;
  readonly subscribed: boolean;
}

/** A handler without a subscription, and what decides whether it gets one. */
export interface UnsubscribedHandler extends HandlerDestination {
  /** The applications that have ever reported it. */
  readonly applications: readonly string[];
  /** The option `handlers.subscribe` of the processes that run it. Null for those of the last release. */
  readonly subscribe: boolean | 'automatic' | null;
  readonly isProduction: boolean | null;
  /** When the handler first ran, or its last subscription ended. This outlasts the reports of its processes. */
  readonly startedAt: number;
}

/** A handler with a subscription. */
interface SubscribedHandler extends HandlerDestination, Pick<UnsubscribedHandler, 'startedAt'> {
  readonly type: string;
  /** From when the subscription covers earlier events. */
  readonly missedSince: number | null;
}

/** When a process first and last recorded an event type, in seconds after its start. */
interface RecordedType {
  readonly first: number;
  readonly last: number;
  /** The channels of the process, if no event of the type has caused a delivery there. */
  readonly ignoredBy?: readonly string[];
}

/** A row of `delivery_processes`: what a process last reported about itself. Times are in seconds since 1970. */
export interface ReportedProcess {
  readonly application: string;
  /** The schema of the application's own tables, if known. */
  readonly schema: string | null;
  readonly isProduction: boolean;
  /** The default sender of its queued emails, if it has one. */
  readonly emailSender: string | null;
  /** False if its role can only record. */
  readonly maySend: boolean;
  /** The channels that the process sends. */
  readonly channels: readonly string[];
  /** A hash of the process's handlers, which replicas share. It is their key in `MismatchFacts.builds`. */
  readonly build: string;
  readonly recorded: Readonly<Record<string, RecordedType>>;
  readonly startedAt: number;
  /** When the process last reported. */
  readonly seenAt: number;
  readonly isLive: boolean;
}

/**
 * A snapshot of the processes, handlers and waiting deliveries, from which mismatches are derived. Times are in seconds
 * since 1970.
 */
export interface MismatchFacts {
  readonly now: number;
  /** Whose tables these are. Null if that is undecided. */
  readonly environment: EnvironmentName | null;
  /** The reported processes, in the order of their starts. */
  readonly processes: readonly ReportedProcess[];
  /** The handlers of each build, by `ReportedProcess.build`. */
  readonly builds: Readonly<Record<string, readonly ReportedHandler[]>>;
  readonly subscribed: readonly SubscribedHandler[];
  readonly unsubscribed: readonly UnsubscribedHandler[];
  /** The handlers with `latestOnly`. */
  readonly latestOnly: readonly HandlerDestination[];
  /** The handlers with `orderingKey`, `delay` or `notBefore`. */
  readonly timed: readonly HandlerDestination[];
  /** The handlers that no live process has, and that have pending deliveries, due or not. */
  readonly leftBehind: readonly HandlerDestination[];
  /** The handlers that no live process has, and whose deliveries a worker would have taken by now. */
  readonly unattended: readonly (HandlerDestination & { readonly waiting: number; readonly since: number })[];
}
