/** Limits how many tasks run at once. The others wait, and start in the order of their calls. */
export class Semaphore {
  /** The functions that let the waiting tasks start, oldest first. */
  private readonly waiters: (() => void)[] = [];

  constructor(private freePermits: number) {}

  /** Runs `task` when a permit is free, and returns its result. */
  async run<T>(task: () => Promise<T>): Promise<T> {
    if (this.freePermits > 0) this.freePermits -= 1;
    else await new Promise<void>((resolve) => this.waiters.push(resolve));
    try {
      return await task();
    } finally {
      // The permit goes straight to the next waiter, so that a newer call can't take it first.
      const startNext = this.waiters.shift();
      if (startNext) startNext();
      else this.freePermits += 1;
    }
  }
}
