// Transactions are limited separately from slots, because twenty at once would take the application's whole pool.
import { type Delivery, slowFromMs, type StartLimit, waitsForLongerWork } from '../../queue/src';

/**
 * While quick handlers have work, a slow handler only borrows the last free transaction if its own take at most this
 * long on average.
 */
const maxBorrowMs = 10_000;
/**
 * Workers claim the deliveries that will get a transaction within this time. Otherwise, quick handlers would wait for
 * each claim.
 */
const claimAheadMs = 100;

/** When the open transactions of each handler began, oldest first. A handler without any has no entry. */
type OpenTransactions = Map<string, number[]>;

/** Returns the name of a delivery's handler, which is its lane. */
const handlerName = (delivery: Delivery): string => delivery.lane!;

/** A claimed delivery that waits for a free transaction, with the callback that lets it begin. */
interface Waiter {
  readonly delivery: Delivery;
  readonly start: () => void;
}

/**
 * A fair semaphore for the open transactions of handlers. Handlers with fewer open transactions go first, and among
 * those the one that has waited longest. The last free transaction is reserved for a handler that has none. Slow
 * handlers leave it to quicker ones, unless they would wait for far longer transactions.
 */
export class TransactionLimit implements StartLimit {
  /** When each open transaction began, oldest first. */
  private readonly open = new Map<Delivery, number>();
  /** The attempts that wait until they may open a transaction. */
  private readonly waiting = new Set<Waiter>();
  /** The handlers whose last transaction was slow. */
  private readonly slowHandlers = new Set<string>();
  /** The moving average of each handler's transaction durations, in ms. */
  private readonly averageDurationsMs = new Map<string, number>();
  /** The `performance.now()` at which each handler last began a transaction. */
  private readonly lastStarts = new Map<string, number>();

  /** @param handlers the names of the transactional handlers that this process runs */
  constructor(
    readonly capacity: number,
    readonly handlers: ReadonlySet<string>,
  ) {}

  /**
   * Returns how many deliveries of a handler a worker may claim now: its fair share of the transactions that will soon
   * be free. A quick handler gets a multiple, since it uses each one several times.
   *
   * @param demands how many transactions each handler wants
   */
  availableStarts(handler: string, demands: ReadonlyMap<string, number>): number {
    const now = performance.now();
    const staying = [...this.open].filter(
      ([delivery, began]) => !this.isQuick(handlerName(delivery)) || now - began >= claimAheadMs,
    );
    const open = groupByHandler(staying);
    const unmet = new Map(demands).set(handler, Infinity);
    let share = 0;
    for (let free = this.capacity - staying.length; free > 0; free -= 1) {
      const next = this.chooseNextHandler(unmet.keys(), open, free);
      if (next === undefined) break;
      addStartTime(open, next, now);
      if (next === handler) share += 1;
      const demand = unmet.get(next);
      if (demand !== undefined && demand > 1) unmet.set(next, demand - 1);
      else unmet.delete(next);
    }
    const averageMs = this.averageDurationsMs.get(handler) ?? Infinity;
    return averageMs < claimAheadMs ? share * Math.floor(claimAheadMs / averageMs) : share;
  }

  /** Waits until the delivery may open a transaction. Resolves with false if the timeout passes first. */
  enter(delivery: Delivery, timeoutMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (hasStarted: boolean): void => {
        clearTimeout(timer);
        this.waiting.delete(waiter);
        resolve(hasStarted);
      };
      const waiter = { delivery, start: () => end(true) };
      const timer = setTimeout(end, timeoutMs, false);
      this.waiting.add(waiter);
      // Decide after the other deliveries of the same claim have entered, so that their order doesn't matter.
      process.nextTick(() => this.startWaiting());
    });
  }

  /** Releases a delivery's transaction, records how long it took, and starts waiting deliveries. */
  leave(delivery: Delivery): void {
    const began = this.open.get(delivery);
    if (began === undefined) return;
    const handler = handlerName(delivery);
    const took = performance.now() - began;
    if (took >= slowFromMs) this.slowHandlers.add(handler);
    else this.slowHandlers.delete(handler);
    this.averageDurationsMs.set(
      handler,
      Math.max(1, 0.25 * took + 0.75 * (this.averageDurationsMs.get(handler) ?? took)),
    );
    this.open.delete(delivery);
    this.startWaiting();
  }

  /** Releases the slot of a delivery that has opened no transaction. Unlike {@link leave}, it records no duration. */
  withdraw(delivery: Delivery): void {
    this.open.delete(delivery);
    this.startWaiting();
  }

  /** Whether a handler's transactions are, on average, shorter than the time for which workers claim ahead. */
  private isQuick(handler: string): boolean {
    return (this.averageDurationsMs.get(handler) ?? Infinity) < claimAheadMs;
  }

  /** Gives the free transactions to waiting deliveries, in fair order. */
  private startWaiting(): void {
    while (this.open.size < this.capacity && this.waiting.size > 0) {
      const waiters = [...this.waiting];
      const candidates = new Set(waiters.map(({ delivery }) => handlerName(delivery)));
      const next = this.chooseNextHandler(candidates, groupByHandler(this.open), this.capacity - this.open.size);
      if (next === undefined) return;
      const { delivery, start } = waiters.find((waiter) => waiter.delivery.lane === next)!;
      this.open.set(delivery, performance.now());
      this.lastStarts.set(next, performance.now());
      start();
    }
  }

  /** Chooses the handler that gets the next of the `free` transactions, if any may. */
  private chooseNextHandler(candidates: Iterable<string>, open: OpenTransactions, free: number): string | undefined {
    const countOf = (handler: string): number => open.get(handler)?.length ?? 0;
    const lastStartOf = (handler: string): number => this.lastStarts.get(handler) ?? 0;
    const isLast = this.capacity > 1 && free === 1;
    const inOrder = [...candidates].toSorted((a, b) => countOf(a) - countOf(b) || lastStartOf(a) - lastStartOf(b));
    if (!isLast) return inOrder[0];
    return (
      inOrder.find((handler) => this.mayTakeLast(handler, open)) ??
      inOrder.find((handler) => this.mayBorrowLast(handler, open))
    );
  }

  /** Whether a handler may take the last free transaction, which is reserved for quick handlers that have none open. */
  private mayTakeLast(handler: string, open: OpenTransactions): boolean {
    if (open.has(handler)) return open.size === this.handlers.size;
    if (!this.slowHandlers.has(handler) || this.slowHandlers.size === this.handlers.size) return true;
    // Otherwise quick handlers could pass the last transaction among themselves for ever.
    const recently = performance.now() - slowFromMs;
    return [...open].some(
      ([name, [oldest]]) => !this.slowHandlers.has(name) && oldest !== undefined && oldest > recently,
    );
  }

  /** Whether a slow handler may take the last free transaction anyway, because it would wait for far longer ones. */
  private mayBorrowLast(handler: string, open: OpenTransactions): boolean {
    const expectedMs = this.averageDurationsMs.get(handler) ?? 0;
    if (open.has(handler) || !waitsForLongerWork([...open.values()].flat())(expectedMs)) return false;
    const since = performance.now() - expectedMs;
    const isQuickActive = [...this.lastStarts].some(
      ([name, startedAt]) => !this.slowHandlers.has(name) && startedAt > since,
    );
    return expectedMs <= maxBorrowMs || !isQuickActive;
  }
}

/** Groups the start times of open transactions by handler. */
function groupByHandler(transactions: Iterable<readonly [Delivery, began: number]>): OpenTransactions {
  const open: OpenTransactions = new Map();
  for (const [delivery, began] of transactions) addStartTime(open, handlerName(delivery), began);
  return open;
}

/** Adds the start time of a transaction to those of its handler. */
function addStartTime(open: OpenTransactions, handler: string, began: number): void {
  const startTimes = open.get(handler);
  if (startTimes) startTimes.push(began);
  else open.set(handler, [began]);
}
