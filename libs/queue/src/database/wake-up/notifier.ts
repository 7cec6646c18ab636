import { WorkerDatabase } from '../connections/worker-database';
import { type DueWork, DueWorkSum } from '../../core/delivery/due-work';
import { encodeNotification } from './notification';
import { inOwnContext } from '../../core/process/own-context';

/**
 * The usual pause after each notification. What is committed during a pause is combined, because a commit with NOTIFY
 * takes a database-wide lock.
 */
const notifyPauseMs = 10;
/** After a quiet time, this many notifications in a row go out before the first pause. */
const notifyBurstSize = 5;
/**
 * The longest pause between notifications. Above 1,000 commits per second, the pause grows by one ms for each commit in
 * the last notification. That leaves such a busy process about 3 % more time for its transactions.
 */
const maxNotifyPauseMs = 25;

/**
 * Sends a notification. It turns `synchronous_commit` off for this transaction, which saves waiting for the disk. If a
 * server crash loses the notification, a poll finds the deliveries.
 *
 * $1 channel of NOTIFY · $2 payload
 */
const notifySql = `SELECT set_config('synchronous_commit', 'off', true), pg_notify($1, $2)::text`;

/**
 * Notifies other processes of due deliveries, on the workers' connections and never inside a caller's transaction.
 *
 * Its pauses matter between 100 and 300 commits per second, where `CommitReporter` still reports each commit at once.
 * They save notifications, and the claims that those cause in other processes. Unlike a longer delay between reports of
 * commits, they don't delay local workers.
 */
export class Notifier {
  /** The due deliveries that the next notification announces. */
  private readonly pending = new DueWorkSum();
  /** Whether the next notification announces a cancel. */
  private hasPendingCancel = false;
  /** How many commits the next notification combines. */
  private pendingCommits = 0;
  /** When the pauses for all notifications so far are over, by `performance.now()`. */
  private pausedUntil = -Infinity;
  /** The timer of the pause before the next notification may be sent. */
  private timer: NodeJS.Timeout | undefined;
  /** The NOTIFY statement that is running. */
  private sending: Promise<void> | undefined;

  constructor(
    private readonly database: WorkerDatabase,
    private readonly channel: string,
    private readonly from: string,
  ) {}

  /** Notifies other processes of due deliveries: now, or with others after the current pause. */
  announce(work: readonly DueWork[]): void {
    if (work.length === 0) return;
    this.pendingCommits += 1;
    this.pending.add(work);
    this.sendUnlessPaused();
  }

  /** Notifies other processes that a delivery in flight was cancelled: now, or after the current pause. */
  announceCancel(): void {
    this.hasPendingCancel = true;
    this.sendUnlessPaused();
  }

  /** Runs NOTIFY with this payload now, regardless of pauses. */
  async notify(payload: string): Promise<void> {
    await this.database.query('deliveries_notify', notifySql, [this.channel, payload]);
  }

  /** Sends pending notifications. Resolves when they are sent, or could not be sent. */
  async flush(): Promise<void> {
    while (this.sending || this.hasPending) {
      clearTimeout(this.timer);
      if (!this.sending) this.send();
      await this.sending;
    }
    clearTimeout(this.timer);
  }

  private get hasPending(): boolean {
    return this.hasPendingCancel || !this.pending.isEmpty;
  }

  private sendUnlessPaused(): void {
    if (!this.timer && !this.sending) inOwnContext(() => this.send());
  }

  /** Sends all pending work in one notification, and then begins a pause. */
  private send(): void {
    const work = this.pending.take();
    const pauseMs = Math.min(maxNotifyPauseMs, Math.max(notifyPauseMs, this.pendingCommits));
    this.pendingCommits = 0;
    const payload = encodeNotification({ from: this.from, work, ...(this.hasPendingCancel && { cancelled: true }) });
    this.hasPendingCancel = false;
    this.sending = this.notify(payload)
      // If this fails, polls find the deliveries.
      .then(
        () => undefined,
        () => undefined,
      )
      .finally(() => {
        this.sending = undefined;
        this.resumeAfter(pauseMs);
      });
  }

  /** Sends the next notification after a pause. Like a token bucket, it lets a short burst through without waiting. */
  private resumeAfter(pauseMs: number): void {
    const now = performance.now();
    const burstCreditMs = (notifyBurstSize - 1) * notifyPauseMs;
    this.pausedUntil = Math.max(this.pausedUntil, now - burstCreditMs) + pauseMs;
    const sendPending = (): void => {
      this.timer = undefined;
      if (this.hasPending) this.send();
    };
    if (this.pausedUntil <= now) sendPending();
    else this.timer = setTimeout(sendPending, this.pausedUntil - now).unref();
  }
}
