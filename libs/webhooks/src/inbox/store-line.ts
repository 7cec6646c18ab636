import { RequestTimeoutError } from '../../../queue/src';

/** How long a message may have waited when its turn comes, in ms: while stores succeed, and after one has failed. */
const [patience, patienceInOutage] = [60_000, 5_000];

/**
 * The line in front of the inbox's connections. In the pool's own, a burst of large messages would time out although
 * PostgreSQL works, and GitHub doesn't send a message again.
 */
export class StoreLine {
  private readonly waiting: (() => void)[] = [];
  private isFailing = false;

  constructor(private free: number) {}

  /** @throws RequestTimeoutError */
  async take<T>(work: () => Promise<T>): Promise<T> {
    const since = performance.now();
    if (this.free > 0) this.free -= 1;
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    try {
      const limit = this.isFailing ? patienceInOutage : patience;
      if (performance.now() - since > limit) throw new RequestTimeoutError(limit);
      const result = await work().catch((error: unknown) => {
        this.isFailing = true;
        throw error;
      });
      this.isFailing = false;
      return result;
    } finally {
      const next = this.waiting.shift();
      if (next) next();
      else this.free += 1;
    }
  }
}
