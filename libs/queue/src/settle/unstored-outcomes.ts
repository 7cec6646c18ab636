import { setTimeout as sleep } from 'node:timers/promises';

interface Unstored {
  readonly outcome: { readonly id: string; readonly withHook?: object };
}

/** In ms. */
const pauses = { first: 100, longest: 3_000 };
/**
 * One refused delivery may be a fault of its row. One more is put down to that for each `storedForOne` outcomes that
 * were stored meanwhile.
 */
const tolerated = { storedForOne: 4, most: 10 };

/**
 * The outcomes that PostgreSQL has refused for lack of a resource, such as disk space. They exist only in this process,
 * so each one is a delivery that runs again after a restart. Workers therefore take nothing new while there are more
 * than a few.
 */
export class UnstoredOutcomes<Entry extends Unstored> {
  /**
   * Becomes false only after a round of writes, so that no claim takes over an expired lease whose outcome is about to
   * be stored.
   */
  holdsWorkers = false;
  onRelease: (() => void) | undefined;
  private readonly entries = new Set<Entry>();
  /** Outcomes that were stored since there are entries. */
  private stored = 0;
  private isRetrying = false;

  /** @param write resolves to false if the entries have to be written again. Never rejects */
  constructor(private readonly write: (entries: Entry[]) => Promise<boolean>) {}

  add(entries: readonly Entry[]): void {
    if (this.entries.size === 0) this.stored = 0;
    for (const entry of entries) this.entries.add(entry);
    this.holdsWorkers ||= this.areTooMany();
    if (!this.isRetrying) void this.retry();
  }

  /** Call for each outcome that was stored. */
  countStored(): void {
    this.stored += 1;
  }

  /** By delivery, because a row whose lease has expired is claimed again, and has a second outcome then. */
  private areTooMany(): boolean {
    const deliveries = new Set([...this.entries].map(({ outcome }) => outcome.id));
    return deliveries.size > Math.min(tolerated.most, 1 + this.stored / tolerated.storedForOne);
  }

  private async retry(): Promise<void> {
    this.isRetrying = true;
    for (let pause = pauses.first; this.entries.size > 0; pause = Math.min(pauses.longest, pause * 2)) {
      await sleep(pause * (0.5 + Math.random() / 2), undefined, { ref: false });
      await this.writeRound();
      const held = this.holdsWorkers;
      this.holdsWorkers = this.areTooMany();
      if (held && !this.holdsWorkers) this.onRelease?.();
    }
    this.isRetrying = false;
  }

  /**
   * Tries all together, and then one by one until two in a row are refused, because each refusal costs the server a new
   * connection.
   */
  private async writeRound(): Promise<void> {
    const together = [...this.entries].filter(({ outcome }) => !outcome.withHook);
    if (together.length > 1) await this.tryToWrite(together);
    let refusals = 0;
    for (const entry of Array.from(this.entries)) {
      refusals = (await this.tryToWrite([entry])) ? 0 : refusals + 1;
      if (refusals === 2) return;
    }
  }

  /** Moves refused entries to the end, so that the next round begins with others. */
  private async tryToWrite(entries: Entry[]): Promise<boolean> {
    const isDone = await this.write(entries);
    for (const entry of entries) {
      this.entries.delete(entry);
      if (!isDone) this.entries.add(entry);
    }
    return isDone;
  }
}
