import { type Delivery, slowFromMs, type StartLimit, waitsForLongerWork } from '../../queue/src';

/**
 * A long handler whose transactions take longer than this only borrows the last one while quick handlers have no work,
 * in ms.
 */
const maxBorrowMs = 10_000;
/**
 * Workers claim the deliveries that will get a transaction within this time, in ms. Otherwise, quick handlers would
 * wait for each claim.
 */
const claimedAhead = 100;

/** When the open transactions of each handler began, oldest first. A handler without any has no entry. */
type OpenTransactions = Map<string, number[]>;

interface Waiter {
  readonly delivery: Delivery;
  readonly start: () => void;
}

/**
 * Limits the open transactions of handlers. Handlers with fewer of them go first, and among those the one that has
 * waited longest. The last free one is kept for a handler that has none, and long handlers together leave it to the
 * others, unless they would wait for far longer ones.
 */
export class TransactionLimit implements StartLimit {
  /** When each open transaction began, oldest first. */
  private readonly open = new Map<Delivery, number>();
  private readonly waiting = new Set<Waiter>();
  /** The handlers whose last transaction was long. */
  private readonly long = new Set<string>();
  /** By handler: the moving average of its transactions' durations, in ms. */
  private readonly durations = new Map<string, number>();
  private readonly lastStarts = new Map<string, number>();

  /** @param handlers the transactional ones */
  constructor(
    private readonly most: number,
    readonly handlers: ReadonlySet<string>,
  ) {}

  roomOf(handler: string, demands: ReadonlyMap<string, number>): number {
    const now = performance.now();
    const staying = [...this.open].filter(([{ lane }, began]) => !this.isQuick(lane!) || now - began >= claimedAhead);
    const open = byHandler(staying);
    const unmet = new Map(demands).set(handler, Infinity);
    let share = 0;
    for (let free = this.most - staying.length; free > 0; free -= 1) {
      const next = this.nextOf(unmet.keys(), open, free);
      if (next === undefined) break;
      add(open, next, now);
      if (next === handler) share += 1;
      if (unmet.get(next)! > 1) unmet.set(next, unmet.get(next)! - 1);
      else unmet.delete(next);
    }
    return this.isQuick(handler) ? share * Math.floor(claimedAhead / this.durations.get(handler)!) : share;
  }

  enter(delivery: Delivery, patience: number): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (hasStarted: boolean): void => {
        clearTimeout(timer);
        this.waiting.delete(waiter);
        resolve(hasStarted);
      };
      const waiter = { delivery, start: () => end(true) };
      const timer = setTimeout(end, patience, false);
      this.waiting.add(waiter);
      // After the other deliveries of the same claim have entered, so that their order doesn't decide.
      process.nextTick(() => this.startWaiting());
    });
  }

  leave(delivery: Delivery): void {
    const began = this.open.get(delivery);
    if (began === undefined) return;
    const [handler, took] = [delivery.lane!, performance.now() - began];
    if (took >= slowFromMs) this.long.add(handler);
    else this.long.delete(handler);
    this.durations.set(handler, Math.max(1, 0.25 * took + 0.75 * (this.durations.get(handler) ?? took)));
    this.open.delete(delivery);
    this.startWaiting();
  }

  /**
   * Like {@link leave}, for a delivery that has not opened its transaction. It says nothing about its handler's
   * durations.
   */
  withdraw(delivery: Delivery): void {
    this.open.delete(delivery);
    this.startWaiting();
  }

  private isQuick(handler: string): boolean {
    return (this.durations.get(handler) ?? Infinity) < claimedAhead;
  }

  private startWaiting(): void {
    while (this.open.size < this.most && this.waiting.size > 0) {
      const waiters = [...this.waiting];
      const candidates = new Set(waiters.map(({ delivery }) => delivery.lane!));
      const next = this.nextOf(candidates, byHandler(this.open), this.most - this.open.size);
      if (next === undefined) return;
      const { delivery, start } = waiters.find((waiter) => waiter.delivery.lane === next)!;
      this.open.set(delivery, performance.now());
      this.lastStarts.set(next, performance.now());
      start();
    }
  }

  /** The handler that gets the next of the `free` transactions, if one may. */
  private nextOf(candidates: Iterable<string>, open: OpenTransactions, free: number): string | undefined {
    const countOf = (handler: string): number => open.get(handler)?.length ?? 0;
    const lastStartOf = (handler: string): number => this.lastStarts.get(handler) ?? 0;
    const isLast = this.most > 1 && free === 1;
    const inOrder = [...candidates].toSorted((a, b) => countOf(a) - countOf(b) || lastStartOf(a) - lastStartOf(b));
    if (!isLast) return inOrder[0];
    return (
      inOrder.find((each) => this.mayTakeLast(each, open)) ?? inOrder.find((each) => this.mayBorrowLast(each, open))
    );
  }

  private mayTakeLast(handler: string, open: OpenTransactions): boolean {
    if (open.has(handler)) return open.size === this.handlers.size;
    if (!this.long.has(handler) || this.long.size === this.handlers.size) return true;
    // Otherwise quick handlers could pass the last transaction among themselves for ever.
    const recently = performance.now() - slowFromMs;
    return [...open].some(([name, [oldest]]) => !this.long.has(name) && oldest! > recently);
  }

  private mayBorrowLast(handler: string, open: OpenTransactions): boolean {
    const expectedMs = this.durations.get(handler) ?? 0;
    if (open.has(handler) || !waitsForLongerWork([...open.values()].flat())(expectedMs)) return false;
    const since = performance.now() - expectedMs;
    const isQuickActive = [...this.lastStarts].some(([name, startedAt]) => !this.long.has(name) && startedAt > since);
    return expectedMs <= maxBorrowMs || !isQuickActive;
  }
}

function byHandler(transactions: Iterable<readonly [Delivery, began: number]>): OpenTransactions {
  const open: OpenTransactions = new Map();
  for (const [{ lane }, began] of transactions) add(open, lane!, began);
  return open;
}

function add(open: OpenTransactions, handler: string, began: number): void {
  if (open.has(handler)) open.get(handler)!.push(began);
  else open.set(handler, [began]);
}
