import { randomUUID } from 'node:crypto';
import { Injectable } from '@nestjs/common';
import { withTimeout } from '../../../../utils/src';
import { codeOf } from '../connections/connection-errors';
import { wakeUpTimeMsOf } from '../connections/connect-timeout';
import { inheritCredentials, withUrlMerged } from '../connections/connection-url';
import { WorkerDatabase } from '../connections/worker-database';
import type { DueWork } from '../../core/delivery/due-work';
import { type ClaimPath, claimPaths } from '../../core/delivery/row';
import { type Notification, notificationChannel } from './notification';
import { inOwnContext } from '../../core/process/own-context';
import { Queue } from '../queue';
import { type ListenConfig, Listener, listenerPace, type ListenerPace, type ListenState } from './listener';
import { Notifier } from './notifier';

/**
 * The minimum time between notifications that this process has more due deliveries than it has room for.
 *
 * A full worker reports that after almost every claim, which is too slow for the other limits to apply. Further
 * notifications would start no more deliveries, because the other processes are awake already.
 */
const overflowIntervalMs = 250;
/** How long a shutdown waits for the last commits, and then for the last notification. */
const shutdownFlushTimeoutMs = 1_000;

/**
 * Wakes workers as soon as due deliveries are committed, so that they don't wait for the next poll. It wakes the
 * workers of this process, and with NOTIFY those of other processes if this one has too little room. A lost wake-up
 * only delays deliveries until the next poll.
 *
 * @internal
 */
@Injectable()
export class WakeUps {
  /** Identifies this process in notifications, so that it can ignore those that it has sent. */
  private readonly senderId = randomUUID();
  /** The PostgreSQL channel of LISTEN and NOTIFY. */
  private readonly channel: string;
  /**
   * Returns the settings of the connection for LISTEN. If undefined, the process neither listens nor sends
   * notifications.
   */
  private readonly listen: (() => ListenConfig) | undefined;
  /** Notifies other processes of due deliveries. */
  private readonly notifier: Notifier;
  /** The intervals and timeouts of the listener. */
  private readonly pace: ListenerPace;
  /** Receives the notifications of other processes; undefined unless listening was started. */
  private listener: Listener | undefined;
  /**
   * Wakes the workers of this process, and returns whether they have room for all of the work. Undefined without
   * workers.
   */
  private wakeFor: ((work: DueWork) => boolean) | undefined;
  /** The channels whose overflow was just announced, with the paths for their next notification. */
  private readonly recentOverflows = new Map<string, Set<ClaimPath>>();
  private stopped = false;
  /** Called at the start of {@link stop}, to report the last commits. */
  beforeStop: (() => Promise<void>) | undefined;
  /** Called when this process or another may have cancelled a delivery in flight. */
  onCancel: (() => void) | undefined;

  constructor(database: WorkerDatabase, queue: Queue) {
    const { schema, listen } = queue.options;
    this.channel = notificationChannel(schema);
    if (typeof listen === 'object') {
      this.listen = () => ({
        ...inheritCredentials(listen.connection, queue.connection),
        withoutInheritedTls: withUrlMerged(listen.connection),
      });
    } else if (listen) this.listen = () => queue.connection;
    const wakeUpTimeMs = Math.max(wakeUpTimeMsOf(queue.connection), wakeUpTimeMsOf(this.listen?.() ?? {}));
    // No more pings than polls, so that an idle database can sleep.
    this.pace = {
      ...listenerPace,
      wakeUpTimeMs,
      pingIntervalMs: Math.max(listenerPace.pingIntervalMs, queue.options.pollInterval),
    };
    this.notifier = new Notifier(database, this.channel, this.senderId);
  }

  /**
   * The state of the connection for LISTEN. It is `off` if the options disable listening, or the process runs no
   * workers.
   */
  get state(): ListenState | 'off' {
    return this.listener?.state ?? 'off';
  }

  /**
   * Connects the workers to wake-ups, and starts listening for the notifications of other processes.
   *
   * @param wakeFor wakes the workers of this process, and returns whether they have room for all of the work
   * @param wakeAll called when anything may be due
   */
  start(wakeFor: (work: DueWork, isOfOthers?: boolean) => boolean, wakeAll: () => void): void {
    this.wakeFor = wakeFor;
    if (!this.listen || this.stopped) return;
    const onNotification = (notification: Notification): void => {
      if (notification.from === this.senderId || !('work' in notification)) return;
      if (notification.cancelled) this.onCancel?.();
      if (notification.work === 'any') wakeAll();
      else for (const work of notification.work) wakeFor(work, true);
    };
    let hasListened = false;
    const onListening = (): void => {
      // A cancel may have been announced while the connection was down.
      if (hasListened) this.onCancel?.();
      hasListened = true;
      wakeAll();
    };
    this.listener = new Listener(
      this.listen,
      this.channel,
      this.senderId,
      (payload) => this.notifier.notify(payload),
      onNotification,
      onListening,
      this.pace,
    );
    this.listener.start();
  }

  /**
   * Tests whether LISTEN works, on a new connection that it closes afterwards.
   *
   * @returns whether its own notification arrived, and otherwise the listener's warning
   */
  async tryListening(): Promise<{ readonly state: ListenState | 'off'; readonly warning?: string }> {
    const { listen } = this;
    if (!listen) return { state: 'off' };
    let end!: (warning?: string) => void;
    const ended = new Promise<string | undefined>((resolve) => (end = resolve));
    const notify = (payload: string): Promise<void> =>
      this.notifier.notify(payload).catch((error: unknown) => end(`NOTIFY failed (${codeOf(error)}).`));
    const listener = new Listener(listen, this.channel, randomUUID(), notify, () => undefined, end);
    listener.onTrouble = end;
    listener.start();
    const warning = await ended;
    // The state is read after the wait, when the listener has changed it.
    const { state } = listener;
    await listener.stop();
    return { state, ...(warning !== undefined && { warning }) };
  }

  /**
   * Wakes the workers of this process for committed deliveries, and notifies other processes of those that it has no
   * room for.
   */
  committed(work: readonly DueWork[]): void {
    if (this.stopped) return;
    const { wakeFor } = this;
    const forOthers = wakeFor ? inOwnContext(() => work.filter((due) => due.isForOthers || !wakeFor(due))) : work;
    if (this.listen) this.notifier.announce(forOthers);
  }

  /** Notifies other processes that this one has more due deliveries than room. Calls that come too soon wait. */
  overflow(channel: string, paths: readonly ClaimPath[] = claimPaths): void {
    const postponed = this.recentOverflows.get(channel);
    if (postponed) for (const path of paths) postponed.add(path);
    else this.announceOverflow(channel, paths);
  }

  /** Announces an overflow of a channel now, and collects further ones until the next notification is allowed. */
  private announceOverflow(channel: string, paths: readonly ClaimPath[]): void {
    if (!this.listen || this.stopped) return;
    const postponedPaths = new Set<ClaimPath>();
    this.recentOverflows.set(channel, postponedPaths);
    this.notifier.announce(paths.map((path) => ({ channel, path, count: 1 })));
    setTimeout(() => {
      this.recentOverflows.delete(channel);
      if (postponedPaths.size > 0) this.announceOverflow(channel, [...postponedPaths]);
    }, overflowIntervalMs).unref();
  }

  /**
   * Makes all processes scan a channel. Call it when any of its deliveries may have become due, for example after an
   * operator resumed it.
   */
  changed(channel: string): void {
    this.committed(claimPaths.map((path) => ({ channel, path, count: Number.MAX_SAFE_INTEGER })));
  }

  /**
   * Tells all processes that a delivery in flight was cancelled, so that its worker aborts it. Call it after the
   * commit.
   */
  cancelled(): void {
    this.onCancel?.();
    if (this.listen && !this.stopped) this.notifier.announceCancel();
  }

  /** Sends the last notifications, and stops listening. */
  async stop(): Promise<void> {
    if (this.beforeStop) await withTimeout(shutdownFlushTimeoutMs, this.beforeStop());
    this.stopped = true;
    await Promise.all([withTimeout(shutdownFlushTimeoutMs, this.notifier.flush()), this.listener?.stop()]);
  }
}
