interface Kept<T> {
  readonly answer: Promise<T>;
  /** When the query started, in ms. */
  readonly at: number;
  renewing: boolean;
}

/**
 * A stale-while-revalidate cache. Any number of viewers causes one query at a time, and an open page that refreshes
 * regularly never waits for the database. `@nestjs/cache-manager` would be another dependency of every application.
 */
export class Cached<T> {
  private readonly answers = new Map<string, Kept<T>>();

  /**
   * Creates an empty cache.
   *
   * @param freshForMs how long after the start of its query an answer is returned without a refresh
   * @param usableForMs how long after that start it is still returned, while it is refreshed in the background
   */
  constructor(
    private readonly fresh: number,
    private readonly usable: number,
  ) {}

  /** Drops all cached answers. */
  forget(): void {
    this.answers.clear();
  }

  /** Returns the cached answer for this key, or calls `load`. Errors are not cached. */
  get(key: string, ask: () => Promise<T>): Promise<T> {
    const now = performance.now();
    for (const [each, { at }] of this.answers) if (at + this.usable <= now) this.answers.delete(each);
    const known = this.answers.get(key);
    if (known) {
      if (known.at + this.fresh <= now) this.renew(key, known, ask);
      return known.answer;
    }
    const kept = { answer: ask(), at: now, renewing: false };
    this.answers.set(key, kept);
    kept.answer.catch(() => this.replace(key, kept, undefined));
    return kept.answer;
  }

  /** Reloads a stale entry in the background. If that fails, the stale entry stays. */
  private renew(key: string, known: Kept<T>, ask: () => Promise<T>): void {
    if (known.renewing) return;
    known.renewing = true;
    const next = { answer: ask(), at: performance.now(), renewing: false };
    next.answer.then(
      () => this.replace(key, known, next),
      () => (known.renewing = false),
    );
  }

  /**
   * Replaces or deletes a cache entry. Does nothing if the cache was cleared in the meantime, because the new answer
   * may be older than the change that cleared it.
   */
  private replace(key: string, known: Kept<T>, next: Kept<T> | undefined): void {
    if (this.answers.get(key) !== known) return;
    if (next) this.answers.set(key, next);
    else this.answers.delete(key);
  }
}
