import type { PlaceInQueue } from '../../../queue/src';
import { minuteMs } from '../../../utils/src';
import { RoundRobinWaiters } from './round-robin-waiters';
import type { ChannelSlots, SharedSlots } from './shared-slots';

/**
 * Further emails with attachments wait while this many bytes are being sent. Sharing CPU and bandwidth could make all
 * of them time out.
 */
const maxBytesInFlight = 8 * 1_024 * 1_024;

/** An email with at least this many bytes of attachments is postponed without a slot, and loses its place in line. */
const largeEmailBytes = 1_024 * 1_024;

/** How far into the future the returns of large postponed emails are spread. */
const maxPostponeMs = minuteMs;

/** An email that waits for a send slot. */
interface SlotWaiter extends PlaceInQueue {
  /** The size of the email's attachments. */
  readonly bytes: number;
  /** Ends the wait, after a slot has been taken for the email. */
  readonly admit: () => void;
}

/** A semaphore that limits the emails, and the bytes of attachments, that a channel sends at once to one transport. */
export class SendSlots implements ChannelSlots {
  /** The duration of the slowest recent send, in ms. It decays by 10 % with each faster send. */
  slowestSendMs = 0;
  inUse = 0;
  overdueCount = 0;
  /** The total size of the attachments that are being sent. */
  private bytesInFlight = 0;
  /** When the last postponed large email is due again, by `performance.now()`. */
  private lastPostponedDueAt = 0;
  /** The emails that wait for a free slot. */
  private readonly waiters = new RoundRobinWaiters<SlotWaiter>();

  constructor(private readonly shared: SharedSlots) {
    shared.members.push(this);
  }

  /** Whether overdue emails occupy every slot that the channel may use, so that waiting for one is pointless. */
  get isStalled(): boolean {
    return !this.shared.hasRoomFor(this, (member) => member.overdueCount);
  }

  /**
   * Takes a slot for an email, and waits up to `timeoutMs` for one to become free.
   *
   * @param bytes size of the attachments
   * @returns whether a slot was taken at once or after waiting; undefined if none became free in time
   */
  async acquire(position: PlaceInQueue, bytes: number, timeoutMs: number): Promise<'at once' | 'waited' | undefined> {
    if (this.tryAcquire(bytes)) return 'at once';
    return new Promise((resolve) => {
      const endWait = (result?: 'waited'): void => {
        clearTimeout(timer);
        this.waiters.delete(waiter);
        resolve(result);
      };
      const waiter = { ...position, bytes, admit: () => endWait('waited') };
      const timer = setTimeout(endWait, timeoutMs);
      this.waiters.add(waiter);
    });
  }

  /**
   * Returns how long to postpone an email that got no slot, in ms. Each attempt loads the attachments again, so large
   * emails are scheduled to return one by one.
   *
   * @returns undefined if the email can come back at once
   */
  nextPostponeDelayMs(bytes: number): number | undefined {
    if (bytes < largeEmailBytes) return undefined;
    const now = performance.now();
    const shareOfCapacity = Math.min(1, Math.max(bytes / maxBytesInFlight, 1 / this.shared.capacity));
    const spacingMs = (shareOfCapacity * this.slowestSendMs) / 2;
    const nextFreeAt = Math.max(this.lastPostponedDueAt, now) + spacingMs;
    this.lastPostponedDueAt = Math.min(nextFreeAt, now + maxPostponeMs);
    return Math.ceil(this.lastPostponedDueAt - now) + 100;
  }

  /** Updates the estimate of the slowest send with the duration of one that has ended. */
  recordDuration(durationMs: number): void {
    this.slowestSendMs = Math.max(durationMs, 0.9 * this.slowestSendMs);
  }

  /**
   * Frees a slot, and admits the waiting emails that now fit.
   *
   * @param hasSucceeded whether the email succeeded in time. That shows that the transport has lost the unanswered
   *   emails, and doesn't queue them
   */
  release(bytes: number, hasSucceeded = false): void {
    if (hasSucceeded) this.shared.missingAnswers.clear();
    this.inUse -= 1;
    this.bytesInFlight -= bytes;
    this.shared.admitWaiters();
  }

  admitNext(): boolean {
    const waiter = this.waiters.takeNext(({ bytes }) => this.tryAcquire(bytes));
    waiter?.admit();
    return waiter !== undefined;
  }

  /** Frees the slot of an overdue email when `wait` ends. Without an answer by then, the slot stays out of use. */
  async releaseOverdue(bytes: number, answerOrTimeout: Promise<unknown>, answer: Promise<unknown>): Promise<void> {
    this.overdueCount += 1;
    const answerInTime = await answerOrTimeout;
    if (!answerInTime) this.shared.missingAnswers.add(answer);
    this.overdueCount -= 1;
    this.release(bytes);
    await answer;
    this.shared.missingAnswers.delete(answer);
  }

  /** Takes a slot if one is free and the limit on attachments allows it. */
  private tryAcquire(bytes: number): boolean {
    if (!this.shared.hasRoomFor(this, (member) => member.inUse)) return false;
    if (bytes > 0 && this.bytesInFlight >= maxBytesInFlight) return false;
    this.inUse += 1;
    this.bytesInFlight += bytes;
    return true;
  }
}
