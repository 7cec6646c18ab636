// A plan says what happens in one run. It is plain JSON, and all of its times count from the start of the traffic.

export interface Plan {
  /** The number of processes that run jobs. */
  readonly workers: number;
  /** The number of processes that only record jobs. Without any, the workers record. */
  readonly webServers?: number;
  /** The option `handlers.concurrency`. Default: 20. */
  readonly slots?: number;
  /** The slots of the channel of webhook endpoints in each worker. Default: 100. */
  readonly endpointSlots?: number;
  /** Lets three schedules of `recorder.schedule` tick beside the traffic. */
  readonly hasSchedules?: boolean;
  /** The option `handlerTransactions`. Default: 5. */
  readonly transactions?: number;
  /** Gives the applications a `handlers.around` that runs the jobs of each account one after the other. */
  readonly mutexPerAccount?: boolean;
  /** How long the processes are idle before the traffic starts. Recorded leases are only used after five seconds. */
  readonly warmUpMs?: number;
  /** How long the traffic lasts. */
  readonly durationMs: number;
  /** Ends the run with the traffic, instead of waiting until all jobs have ended. */
  readonly leavesBacklog?: boolean;
  /** Gives each event several subjects, and checks their counts at the end. Releases up to 2.0.0 refuse them. */
  readonly hasSubjects?: boolean;
  /** The least time that a message to or from PostgreSQL takes. Default: 0.1. */
  readonly latencyMs?: number;
  /** The probability that a listener misses a notification. */
  readonly lostNotifications?: number;
  /** Makes the workers poll once an hour, so that only wake-ups start jobs. */
  readonly withoutPolls?: boolean;
  readonly lanes: readonly LanePlan[];
  readonly steps?: readonly Step[];
}

/** A handler or a webhook endpoint: its options, its traffic, and what its jobs do. */
export interface LanePlan extends LaneOptions, Traffic, Behaviour {
  readonly name: string;
  /** Makes the lane a webhook endpoint of this customer. Endpoints only have the options `perSecond` and `keys`. */
  readonly customer?: string;
}

export interface LaneOptions {
  readonly concurrency?: number;
  readonly globalConcurrency?: number;
  readonly perSecond?: number;
  /** Needs `tenants`. A hold then applies only to the tenant of its job. */
  readonly perSecondPerTenant?: number;
  readonly transactional?: boolean;
  /** The option `batchSize`. Not with `keys`, `withoutCall` or `mutexPerAccount`. */
  readonly jobsPerCall?: number;
  readonly batchRetries?: boolean;
  readonly sendTimeoutMs?: number;
  /** Retries with a random backoff instead of a list of delays, without which workers don't claim ahead. */
  readonly hasBackoff?: boolean;
  /** The number of ordering keys. With `rising` or `scattered`, each job has its own, in that order of names. */
  readonly keys?: number | 'rising' | 'scattered';
  /** Uses the keys for `latestOnly` instead of `orderingKey`. */
  readonly latestOnly?: boolean;
  /** The number of dedupe keys, with `dedupeUntil: 'ended'`. Not with `latestOnly`. */
  readonly dedupeKeys?: number;
  readonly tenants?: number | 'rising';
  /** The levels of `priority` that jobs are given at random. */
  readonly priorities?: readonly number[];
  /** The indexes of the workers that don't run this handler. */
  readonly offIn?: readonly number[];
}

export interface Traffic {
  /** Jobs that are recorded together at a given time. */
  readonly bursts?: readonly Burst[];
  /** The mean rate of further jobs, which arrive at random times. */
  readonly jobsPerSecond?: number;
  /** How many of those are recorded together. Default: 1. */
  readonly batchSize?: number;
  /** The probability that a job has no key, although the lane has `keys`. */
  readonly withoutKey?: number;
  /** Records in an explicit transaction, which stays open for a moment. */
  readonly recordsInTransaction?: boolean;
}

export interface Burst {
  readonly atMs: number;
  readonly count: number;
  /** Replaces the lane's `takesMs`. */
  readonly takesMs?: number;
  /** Replaces the random choice among the lane's `tenants`. */
  readonly tenant?: number;
  /** Reports list the waits of each account separately. See also `mutexPerAccount`. */
  readonly account?: string;
  /** How many attempts of each job kill their process. */
  readonly kills?: number;
  /** How many calls with each job throw. */
  readonly failures?: number;
  /** Makes each job hold its whole lane once. See `holdMs`. */
  readonly holds?: boolean;
}

export interface Behaviour {
  /** How long an attempt takes. With 0, it returns within the same turn of the event loop. */
  readonly takesMs: number;
  /** Gives each job between half and one and a half times `takesMs`. */
  readonly varies?: boolean;
  /**
   * Lets the first attempt of two in three jobs end at once, without the call that takes `takesMs`. A handler returns
   * `skipped` or `cancelled`. An endpoint's format filters the message, or throws, which is retried.
   */
  readonly withoutCall?: 'skip' | 'cancel' | 'filter' | 'formatError';
  /** The probability that a job throws once. */
  readonly throws?: number;
  /** Makes every call throw that starts before this time. */
  readonly downUntilMs?: number;
  /** The probability that a job postpones itself once, with `onlyThis`. */
  readonly postpones?: number;
  /** The probability that a job holds its whole lane once. */
  readonly holds?: number;
  /** How long such a hold lasts. Default: 2,000. */
  readonly holdMs?: number;
  /**
   * The jobs call an API that accepts `calls[i]` calls in its i-th window of time, and any number after the last
   * window. It refuses the others with a `Retry-After` until the window's end.
   */
  readonly quota?: { readonly windowMs: number; readonly calls: readonly number[] };
}

/** What an operator or the platform does. `worker` is an index, and defaults to 0. */
export type Step = { readonly atMs: number; readonly worker?: number } & (
  | { readonly action: 'crash' }
  | { readonly action: 'restart' }
  /** A shutdown without a replacement. */
  | { readonly action: 'stop' }
  /** Calls `DeliveryWorkers.wake()`, which scans as a poll does. */
  | { readonly action: 'poll' }
  | { readonly action: 'pause'; readonly lane: string; readonly forMs: number }
  /** Cancels a running job of a handler, which may run in another process. */
  | { readonly action: 'cancel'; readonly lane: string }
  | { readonly action: 'setConcurrency'; readonly lane: string; readonly to: number }
  /** Without workers, it runs in the first web server. */
  | { readonly action: 'drain'; readonly forMs: number }
);

export const defaults = { slots: 20, endpointSlots: 100, transactions: 5, leaseMs: 15_000, retryMs: 2_000 } as const;
