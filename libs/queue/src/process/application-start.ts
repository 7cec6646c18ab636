/** Holds back workers and other background work until every `onApplicationBootstrap` of the application has ended. */
export class ApplicationStart {
  private waiting: (() => unknown)[] | undefined = [];
  /** `DeliveriesModule` has found the tables up to date. */
  hasTables = false;
  /**
   * Run by `DeliveriesModule` once the tables are up to date, before the `onModuleInit` of the application's own
   * modules.
   */
  readonly checks: (() => Promise<void>)[] = [];

  get isComplete(): boolean {
    return this.waiting === undefined;
  }

  /** Runs `work` as the last step of the start, which waits for it, or now if the application has started. */
  afterwards(work: () => unknown): void {
    if (this.waiting) this.waiting.push(work);
    else void work();
  }

  async complete(): Promise<void> {
    const { waiting = [] } = this;
    this.waiting = undefined;
    await Promise.all(waiting.map(async (work) => work()));
  }
}
