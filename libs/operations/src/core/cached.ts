interface CacheEntry<T> {
  readonly answer: Promise<T>;
  /** When the query started, in ms. */
  readonly startedAt: number;
  isRefreshing: boolean;
  /** Whether the answer is dropped as soon as it is no longer fresh. */
  expiresWhenStale?: boolean;
}

/**
 * A stale-while-revalidate cache. Any number of viewers causes one query at a time, and an open page that refreshes
 * regularly never waits for the database. `@nestjs/cache-manager` would be another dependency of every application.
 */
export class Cached<T> {
  private readonly entries = new Map<string, CacheEntry<T>>();

  /**
   * Creates an empty cache.
   *
   * @param freshForMs how long after the start of its query an answer is returned without a refresh
   * @param usableForMs how long after that start it is still returned, while it is refreshed in the background
   * @param misleadsWhenStale selects the answers that are only returned while they are fresh
   */
  constructor(
    private readonly freshForMs: number,
    private readonly usableForMs: number,
    private readonly misleadsWhenStale: (answer: T) => boolean = () => false,
  ) {}

  /** Drops all cached answers. */
  forget(): void {
    this.entries.clear();
  }

  /** Returns the cached answer for this key, or calls `load`. Errors are not cached. */
  get(key: string, load: () => Promise<T>): Promise<T> {
    const now = performance.now();
    for (const [entryKey, { startedAt, expiresWhenStale }] of this.entries) {
      const lifetimeMs = expiresWhenStale ? this.freshForMs : this.usableForMs;
      if (startedAt + lifetimeMs <= now) this.entries.delete(entryKey);
    }
    const cached = this.entries.get(key);
    if (cached) {
      if (cached.startedAt + this.freshForMs <= now) this.refresh(key, cached, load);
      return cached.answer;
    }
    const entry = this.newEntry(load(), now);
    this.entries.set(key, entry);
    entry.answer.catch(() => this.replace(key, entry, undefined));
    return entry.answer;
  }

  /** Creates the entry for a running query. The caller handles the query's errors. */
  private newEntry(answer: Promise<T>, startedAt: number): CacheEntry<T> {
    const entry: CacheEntry<T> = { answer, startedAt, isRefreshing: false };
    answer.then(
      (value) => (entry.expiresWhenStale = this.misleadsWhenStale(value)),
      () => undefined,
    );
    return entry;
  }

  /** Reloads a stale entry in the background. If that fails, the stale entry stays. */
  private refresh(key: string, cached: CacheEntry<T>, load: () => Promise<T>): void {
    if (cached.isRefreshing) return;
    cached.isRefreshing = true;
    const next = this.newEntry(load(), performance.now());
    next.answer.then(
      () => this.replace(key, cached, next),
      () => (cached.isRefreshing = false),
    );
  }

  /**
   * Replaces or deletes a cache entry. Does nothing if the cache was cleared in the meantime, because the new answer
   * may be older than the change that cleared it.
   */
  private replace(key: string, cached: CacheEntry<T>, next: CacheEntry<T> | undefined): void {
    if (this.entries.get(key) !== cached) return;
    if (next) this.entries.set(key, next);
    else this.entries.delete(key);
  }
}
