import type { PlaceInQueue } from '../../../queue/src';
import { WaitingLine } from './waiting-line';

/**
 * Further attachments wait while this many bytes are being sent. Sharing CPU and bandwidth could make all of them time
 * out.
 */
const mostBytes = 8 * 1_024 * 1_024;

/** In bytes. */
const largeFrom = 1_024 * 1_024;

/** In ms. */
const longestDelay = 60_000;

interface Waiter extends PlaceInQueue {
  readonly bytes: number;
  readonly admit: () => void;
}

/** Limits the messages that a channel sends at once through one transport. */
export class SendSlots {
  /** How long recent messages took at most, in ms. */
  slowest = 0;
  private sending = 0;
  /** Of those being sent, the ones that have outlasted their time limit. */
  private overdue = 0;
  /** The answers that were given up. The transport may still hold those messages. */
  private readonly missing = new Set<Promise<unknown>>();
  private bytes = 0;
  /** By `performance.now()`: when the last postponed message with attachments comes back. */
  private lastReturn = 0;
  private readonly waiting = new WaitingLine<Waiter>();

  constructor(private readonly count: number) {}

  /** Whether waiting for a slot is pointless. */
  get isStalled(): boolean {
    return this.overdue >= this.usable;
  }

  /**
   * @param bytes size of the attachments
   * @param patience in ms
   * @returns whether a slot was taken at once or after waiting; undefined if none became free in time
   */
  async take(place: PlaceInQueue, bytes: number, patience: number): Promise<'at once' | 'waited' | undefined> {
    if (this.tryTake(bytes)) return 'at once';
    return new Promise((resolve) => {
      const end = (result?: 'waited'): void => {
        clearTimeout(timer);
        this.waiting.delete(waiter);
        resolve(result);
      };
      const waiter = { ...place, bytes, admit: () => end('waited') };
      const timer = setTimeout(end, patience);
      this.waiting.add(waiter);
    });
  }

  /**
   * How long to postpone a message that got no slot, in ms. Attachments are loaded again each time, so large ones
   * return one by one.
   *
   * @returns undefined if it can come back at once
   */
  delayFor(bytes: number): number | undefined {
    if (bytes < largeFrom) return undefined;
    const now = performance.now();
    const share = Math.min(1, Math.max(bytes / mostBytes, 1 / this.count));
    this.lastReturn = Math.min(Math.max(this.lastReturn, now) + (share * this.slowest) / 2, now + longestDelay);
    return Math.ceil(this.lastReturn - now) + 100;
  }

  /** @param took in ms */
  noteDuration(took: number): void {
    this.slowest = Math.max(took, 0.9 * this.slowest);
  }

  /** @param hasSucceeded in time. That shows that the transport has lost the missing messages, and doesn't queue them */
  release(bytes: number, hasSucceeded = false): void {
    if (hasSucceeded) this.missing.clear();
    this.sending -= 1;
    this.bytes -= bytes;
    const admitNext = (): Waiter | undefined => this.waiting.takeNext((waiter) => this.tryTake(waiter.bytes));
    for (let waiter = admitNext(); waiter; waiter = admitNext()) waiter.admit();
  }

  /** Releases the slot of an overdue message when `wait` ends. Without an answer by then, it stays out of use. */
  async releaseAfter(bytes: number, wait: Promise<unknown>, answer: Promise<unknown>): Promise<void> {
    this.overdue += 1;
    if (!(await wait)) this.missing.add(answer);
    this.overdue -= 1;
    this.release(bytes);
    await answer;
    this.missing.delete(answer);
  }

  /** One slot always remains, to find out whether the transport works again. */
  private get usable(): number {
    return Math.max(1, this.count - this.missing.size);
  }

  private tryTake(bytes: number): boolean {
    if (this.sending >= this.usable || (bytes > 0 && this.bytes >= mostBytes)) return false;
    this.sending += 1;
    this.bytes += bytes;
    return true;
  }
}
