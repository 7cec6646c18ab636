/** Runs one task at a time for each key, in the order of the calls. Tasks with different keys run concurrently. */
export class KeyedMutex {
  /** The end of the last queued task of each key that is in use. */
  private readonly lastTasks = new Map<string, Promise<void>>();

  /** Runs `task` after all earlier tasks with this key have ended, and returns its result. */
  async run<T>(key: string, task: () => Promise<T>): Promise<T> {
    const previousTask = this.lastTasks.get(key);
    let release!: () => void;
    const thisTask = new Promise<void>((resolve) => (release = resolve));
    this.lastTasks.set(key, thisTask);
    try {
      await previousTask;
      return await task();
    } finally {
      release();
      if (this.lastTasks.get(key) === thisTask) this.lastTasks.delete(key);
    }
  }
}
