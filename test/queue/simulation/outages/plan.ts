// A plan for a receiver that is down for a while. Its times count from the start of the traffic.

type Minutes = `${number}m`;

export interface HandlerOptions {
  readonly retry?: { readonly first: Minutes; readonly max: Minutes };
  readonly maxAge?: Minutes;
  readonly maxAttempts?: number;
  readonly perSecond?: number;
}

export const toMs = (minutes: Minutes): number => Number.parseInt(minutes) * 60_000;

/** The backoff as the manual describes it, in ms. `attempt` is the one that has failed. */
export function backoffMs(attempt: number, jitter: number, { retry }: HandlerOptions = {}): number {
  const firstMs = retry ? toMs(retry.first) : 10_000;
  const boundMs = Math.min(toMs(retry?.max ?? '60m'), firstMs * 2 ** (attempt - 1));
  return firstMs / 10 + jitter * (boundMs - firstMs / 10);
}

export interface Downtime {
  readonly fromMs: number;
  readonly untilMs: number;
  /** The messages that the receiver refuses. Default: all. */
  readonly only?: 'odd' | readonly number[];
}

export interface OutagePlan {
  /**
   * Whether the messages are the jobs of a handler, the emails of three email handlers, or the deliveries of a channel,
   * without or with a lane. Even and odd messages have different mail domains and destinations. Default: `jobs`.
   */
  readonly kind?: 'jobs' | 'emails' | 'channel' | 'lane';
  /** Gives the even and the odd jobs different tenants. */
  readonly hasTenants?: boolean;
  /** Spreads the messages over this many tenants of the handler, or lanes of the channel, by {@link groupOf}. */
  readonly groups?: number;
  /** Gives each message its own ordering key. */
  readonly hasKeys?: boolean;
  /** Messages that are recorded together. All messages are numbered from 0, in the order of this list. */
  readonly bursts: readonly { readonly atMs: number; readonly count: number }[];
  /** When the receiver refuses calls with 503. */
  readonly down: readonly Downtime[];
  /** The header `Retry-After` of each refusal, in seconds. */
  readonly retryAfterSeconds?: number;
  /** The receiver refuses the calls beyond this many in a second with 429. */
  readonly perSecond?: number;
  /** The share of calls that the receiver refuses at random. */
  readonly failureRate?: number;
  /** Each job fails for a random time after its first attempt, and gives up if it still does at this `attempt`. */
  readonly waiting?: { readonly minMs: number; readonly maxMs: number; readonly lastAttempt: number };
  /** The first processes fail every job. At each of these times, a repaired process starts and one of them stops. */
  readonly deploysAtMs?: readonly number[];
  /** All processes are killed and replaced when the receiver has accepted this many calls. */
  readonly crashesAtAccepted?: number;
  /** The receiver goes down for ever once it has accepted this many calls. */
  readonly maxAccepted?: number;
  /** The receiver refuses the calls beyond this many at once. */
  readonly capacity?: number;
  /** How long it takes to accept a message. Default: 20. */
  readonly takesMs?: number;
  /** How long it takes to refuse one. Default: 5. */
  readonly refusalMs?: number;
  /** The options of the handlers. By default, they have the default backoff. */
  readonly options?: HandlerOptions;
  /** Default: 2. */
  readonly processes?: number;
  /** The option `pollInterval`. Polls take most of the time of a long run. */
  readonly pollIntervalMs?: number;
  /**
   * The failures before this time are computed and written to the tables, which saves most of a run's CPU time. They
   * must have the default backoff, and no retry may succeed before this time.
   */
  readonly skipsUntilMs?: number;
  /** From this time, the run ends as soon as no delivery is pending. Default: that of the last burst. */
  readonly minMs?: number;
  /** The run ends at this time at the latest. */
  readonly maxMs: number;
}

/** Returns the number of a message's tenant or lane. */
export const groupOf = (id: number, { groups = 1 }: OutagePlan): number => id % groups;

export interface OutageCall {
  readonly atMs: number;
  readonly id: number;
  readonly isAccepted: boolean;
  /** The random number from which the backoff after a refusal is drawn. */
  readonly jitter?: number;
}

export interface OutageReport {
  /** In the order of arrival. */
  readonly calls: OutageCall[];
  /** The messages whose deliveries have failed. */
  readonly lost: number[];
  /** When the applications have sent each of their requests to PostgreSQL. */
  readonly statementsAtMs: number[];
  /** The applications' warnings and errors. */
  readonly logs: string[];
}
