/** Holds back workers and other background work until every `onApplicationBootstrap` of the application has ended. */
export class ApplicationStart {
  /** The work that runs at the end of the start; undefined once the application has started. */
  private deferredWork: (() => unknown)[] | undefined = [];
  /** Runs whenever something is recorded. It is removed when Nest begins to call `onModuleInit`. */
  onEarlyRecording: (() => void) | undefined;
  /** Whether `DeliveriesModule` has found the tables up to date. */
  hasTables = false;
  /**
   * The startup checks that `DeliveriesModule` runs once the tables are up to date, before the `onModuleInit` of the
   * application's own modules.
   */
  readonly checks: (() => Promise<void>)[] = [];
  /** Runs at the end of the start, before all deferred work. Its error stops the start. */
  beforeWork: (() => Promise<void>) | undefined;

  /** Whether the application has started, so that background work may run. */
  get isComplete(): boolean {
    return this.deferredWork === undefined;
  }

  /** Runs `work` as the last step of the start, which waits for it, or now if the application has started. */
  afterwards(work: () => unknown): void {
    if (this.deferredWork) this.deferredWork.push(work);
    else void work();
  }

  /** Marks the application as started, and runs all deferred work concurrently. */
  async complete(): Promise<void> {
    await this.beforeWork?.();
    const { deferredWork = [] } = this;
    this.deferredWork = undefined;
    await Promise.all(deferredWork.map(async (work) => work()));
  }
}
