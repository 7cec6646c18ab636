/** The data of a job. */
export interface Job {
  readonly n: number;
  readonly key?: string;
  readonly priority?: number;
  /** When a reminder is due, in ms since 1970. Null calls it off. */
  readonly at?: number | null;
}

/** What a processor can do besides returning and throwing. */
export interface Run {
  /** Aborts when the queue ends the attempt. */
  readonly signal: AbortSignal | undefined;
  /** Ends the job as failed, without a retry. The processor must return the result. */
  giveUp(): unknown;
  /** Runs the job again in a second, without using an attempt. The processor must return the result. */
  checkLater(): unknown;
  setProgress(percent: number): Promise<unknown>;
}

/** One queue with its processor, as a program sees it. BullMQ and this package each implement it. */
export interface Jobs {
  /** The `n` of each job that has started, in that order. */
  readonly runs: number[];
  /** The `n` of each job whose final failure was reported to the application. */
  readonly givenUp: number[];
  /** The body of the processor. */
  process: (job: Job, run: Run) => unknown;
  add(job: Job): Promise<void>;
  addAll(jobs: readonly Job[]): Promise<void>;
  /** Adds a job inside a database transaction that is then rolled back. */
  addAndRollBack(job: Job): Promise<void>;
  /** Gives the waiting job with this key the time `at`, or calls it off. */
  move(job: Job): Promise<void>;
  /** Adds a job, and waits for its end. Resolves with `rejected` if that wait throws, and otherwise with the status. */
  addAndWait(job: Job): Promise<string>;
  /** Counts the jobs that wait, have succeeded and have failed. */
  counts(): Promise<number[]>;
  /** Takes the jobs that are due out of the queue, and resolves when that is done. */
  empty(): Promise<void>;
  /** Runs a job at this interval from now on, and replaces the schedule with the same key. */
  schedule(job: Job, everyMs: number): Promise<void>;
  unschedule(key: string): Promise<void>;
  /** Starts one more worker. Until the first, jobs only wait. */
  startWorker(): Promise<void>;
  /** Resolves when no job waits or runs. */
  idle(): Promise<void>;
  /** Runs the attempts that become due within this time, on a simulated clock. Needs no worker. */
  pass(ms: number): Promise<void>;
  /** What is stored of each job that has ended, as JSON. */
  stored(): Promise<string[]>;
}
