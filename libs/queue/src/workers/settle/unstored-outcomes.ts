import { setTimeout as sleep } from 'node:timers/promises';

/** The fields of a settler's entry that are needed to retry its outcome. */
interface UnstoredEntry {
  readonly outcome: { readonly id: string; readonly withHook?: object };
}

/** The delay before refused outcomes are first written again. It doubles with each round. */
const firstRetryDelayMs = 100;
/** The longest delay between two rounds of writing refused outcomes. */
const maxRetryDelayMs = 3_000;
/**
 * One refused delivery may be a fault of its row, so it doesn't stop the workers. One more is tolerated each time that
 * this many outcomes were stored meanwhile.
 */
const storedPerToleratedRefusal = 4;
/** The workers always stop claiming if the outcomes of more deliveries than this are refused. */
const maxToleratedRefusals = 10;
/** A round of writes ends after this many refusals in a row, because each costs the server a new connection. */
const maxRefusalsInRow = 2;

/**
 * The outcomes that PostgreSQL has refused for lack of a resource, such as disk space. They exist only in this process,
 * so each one is a delivery that runs again after a restart. Workers therefore take nothing new while there are more
 * than a few.
 */
export class UnstoredOutcomes<Entry extends UnstoredEntry> {
  /**
   * Whether workers must not claim, because too many outcomes are refused. It becomes false only after a round of
   * writes, so that no claim takes over an expired lease whose outcome is about to be stored.
   */
  suspendsWorkers = false;
  /** Called when workers may claim again. */
  onRelease: (() => void) | undefined;
  /** The outcomes that could not be stored, and wait for the next try. */
  private readonly entries = new Set<Entry>();
  /** How many outcomes were stored since the first of the current refusals. */
  private storedCount = 0;
  private isRetrying = false;

  /** @param write resolves to false if the entries have to be written again. Never rejects */
  constructor(private readonly write: (entries: Entry[]) => Promise<boolean>) {}

  /** Keeps refused outcomes, and retries them in the background until they are stored. */
  add(entries: readonly Entry[]): void {
    if (this.entries.size === 0) this.storedCount = 0;
    for (const entry of entries) this.entries.add(entry);
    this.suspendsWorkers ||= this.areTooMany();
    if (!this.isRetrying) void this.retry();
  }

  /** Counts an outcome that was stored, which shows that PostgreSQL doesn't refuse all writes. */
  countStored(): void {
    this.storedCount += 1;
  }

  /**
   * Whether so many deliveries are refused that workers must stop claiming. It counts deliveries instead of outcomes,
   * because a row whose lease has expired is claimed again, and has a second outcome then.
   */
  private areTooMany(): boolean {
    const deliveries = new Set([...this.entries].map(({ outcome }) => outcome.id));
    return deliveries.size > Math.min(maxToleratedRefusals, 1 + this.storedCount / storedPerToleratedRefusal);
  }

  /** Writes the refused outcomes in rounds, with exponential backoff, until none is left. */
  private async retry(): Promise<void> {
    this.isRetrying = true;
    let delayMs = firstRetryDelayMs;
    while (this.entries.size > 0) {
      await sleep(delayMs * (0.5 + Math.random() / 2), undefined, { ref: false });
      // If a round has stored anything, the shortage may have ended after it refused the rest.
      let hasStored = true;
      while (hasStored) hasStored = await this.writeRound();
      const wasSuspending = this.suspendsWorkers;
      this.suspendsWorkers = this.areTooMany();
      if (wasSuspending && !this.suspendsWorkers) this.onRelease?.();
      delayMs = Math.min(maxRetryDelayMs, delayMs * 2);
    }
    this.isRetrying = false;
  }

  /**
   * Tries to write all refused outcomes together, and then one by one.
   *
   * @returns whether it has stored one of those that it tried one by one
   */
  private async writeRound(): Promise<boolean> {
    const withoutHook = [...this.entries].filter(({ outcome }) => !outcome.withHook);
    if (withoutHook.length > 1) await this.tryToWrite(withoutHook);
    let hasStored = false;
    let refusals = 0;
    for (const entry of Array.from(this.entries)) {
      const isDone = await this.tryToWrite([entry]);
      hasStored ||= isDone;
      refusals = isDone ? 0 : refusals + 1;
      if (refusals === maxRefusalsInRow) break;
    }
    return hasStored;
  }

  /**
   * Writes these entries once, and returns whether they are done. It moves refused entries to the end, so that the next
   * round begins with others.
   */
  private async tryToWrite(entries: Entry[]): Promise<boolean> {
    const isDone = await this.write(entries);
    for (const entry of entries) {
      this.entries.delete(entry);
      if (!isDone) this.entries.add(entry);
    }
    return isDone;
  }
}
