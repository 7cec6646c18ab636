import { setTimeout as sleep } from 'node:timers/promises';
import { DeliveriesLogger } from '../../../../options/src';
import { codeOf, isOutage } from '../../database/connections/connection-errors';
import type { OutputWriteResult } from './output.sql';

/** The backoff between retries of a failed write of an output, in ms. The last delay repeats. */
const retryDelaysMs = [10, 25, 50, 100, 250, 500, 1_000];

/** How long callers of `setOutput` wait while writes keep failing, in ms. */
const callerTimeoutMs = 1_000;

/** A promise that callers of `setOutput` wait for, with the function that resolves it. */
interface WriteWaiter {
  readonly done: Promise<void>;
  readonly release: () => void;
}

function createWriteWaiter(): WriteWaiter {
  let release!: () => void;
  return { done: new Promise((resolve) => (release = resolve)), release };
}

/** Lets these callers go on, and empties the list. */
function releaseAll(waiters: WriteWaiter[]): void {
  for (const { release } of waiters.splice(0)) release();
}

/** Writes the outputs of one attempt. Only one write runs at a time, and only the newest value follows it. */
export class AttemptOutput {
  /** Resolves when the newest value is stored, or no longer can be. Undefined if nothing is left to write. */
  writing: Promise<void> | undefined;
  /** The newest output that is not written yet, as JSON. */
  private pendingJson: string | undefined;
  /** The promise that all calls share while they wait for the next write, so that their number doesn't matter. */
  private nextWaiter: WriteWaiter | undefined;
  /** Whether the attempt has ended or lost its claim, so that no more outputs are written. */
  private isStopped = false;
  /** Whether a refused write of this attempt's output has been logged. */
  private hasWarned = false;

  constructor(
    private readonly deliveryId: string,
    private readonly store: (json: string) => Promise<OutputWriteResult>,
  ) {}

  /**
   * Queues an output, and resolves when this value or a newer one is stored, or no longer can be. If writes keep
   * failing, it resolves at the first failure after a second while the retries go on, because the handler's own
   * transaction may hold the row's lock.
   */
  set(json: string): Promise<void> {
    if (this.isStopped) return Promise.resolve();
    this.pendingJson = json;
    this.nextWaiter ??= createWriteWaiter();
    const { done } = this.nextWaiter;
    this.writing ??= this.writeAll();
    return done;
  }

  /** Stops writing outputs, because the attempt has ended. */
  stop(): void {
    this.isStopped = true;
  }

  /** Writes the newest output until none is left, and retries failed writes with backoff. */
  private async writeAll(): Promise<void> {
    const waiters: WriteWaiter[] = [];
    let lastAnswerAt = performance.now();
    let failures = 0;
    while (this.pendingJson !== undefined && !this.isStopped) {
      const json = this.pendingJson;
      if (this.nextWaiter) waiters.push(this.nextWaiter);
      this.pendingJson = undefined;
      this.nextWaiter = undefined;
      const answer = await this.store(json).catch((error: unknown) => this.warnOfRefusedWrite(error));
      if (answer === 'gone') this.stop();
      if (answer === 'stored' || answer === 'gone') {
        failures = 0;
        lastAnswerAt = performance.now();
        releaseAll(waiters);
      } else {
        failures = Math.min(failures + 1, retryDelaysMs.length);
        if (performance.now() - lastAnswerAt > callerTimeoutMs) releaseAll(waiters);
        // A newer output replaces the one that has failed.
        this.pendingJson ??= json;
        await sleep(retryDelaysMs[failures - 1]);
      }
    }
    releaseAll(waiters);
    this.nextWaiter?.release();
    this.nextWaiter = undefined;
    this.pendingJson = undefined;
    this.writing = undefined;
  }

  /** Logs the first refused write of this attempt. Outages are left out, because `WorkerDatabase` reports them. */
  private warnOfRefusedWrite(error: unknown): void {
    if (this.hasWarned || isOutage(error)) return;
    this.hasWarned = true;
    new DeliveriesLogger().warn(
      `Delivery ${this.deliveryId}: PostgreSQL refused its output (${codeOf(error)}). The worker keeps trying until the attempt times out.`,
    );
  }
}
