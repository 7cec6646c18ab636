import type { MisuseWarnings } from './misuse-warnings';
import { callSite } from './call-sites';

/**
 * A read-write lock for one level of an adopted transaction. Calls such as `emit` run side by side, but a savepoint
 * runs alone, because its rollback would undo whatever runs beside it.
 */
export class Turns {
  /** The ends of the latest savepoint and of the calls after it. A savepoint begins after all earlier ones. */
  private readonly running = new Set<Promise<void>>();
  /** The end of the latest savepoint, while that is running or waits for its turn. */
  private savepoint: Promise<void> | undefined;

  constructor(private readonly warnings: MisuseWarnings) {}

  /** Runs `work` when it is its turn, which is in this tick if nothing is in its way. */
  async take<T>(isSavepoint: boolean, work: () => Promise<T>): Promise<T> {
    const { running } = this;
    const turn = isSavepoint && running.size > 0 ? Promise.all(running) : this.savepoint;
    let end!: () => void;
    const ended = new Promise<void>((resolve) => (end = resolve));
    if (isSavepoint) {
      running.clear();
      this.savepoint = ended;
    }
    running.add(ended);
    try {
      if (turn) await turn.finally(this.warnings.watchWaitForLock(callSite()));
      return await work();
    } finally {
      running.delete(ended);
      if (this.savepoint === ended) this.savepoint = undefined;
      end();
    }
  }

  /** Returns a promise for the end of all that is running or waiting, or undefined if nothing is. */
  drain(): Promise<unknown> | undefined {
    if (this.running.size === 0) return undefined;
    return Promise.all(this.running).finally(this.warnings.watchWaitForStatements());
  }
}
