import { Loop } from '../process/loop';
import type { Queue } from '../queue';

/**
 * Makes the channels of a process poll at the same moment, so that they share a statement. Each has its own interval in
 * Nest's `SchedulerRegistry`, where applications can stop it.
 */
export class Polls {
  /** By channel, with `performance.now()` at its last poll. */
  private readonly channels = new Map<string, { readonly loop: Loop; at: number }>();
  private readonly due = new Set<string>();
  private readonly together = new Loop(() => this.pollDue());

  constructor(
    private readonly queue: Queue,
    private readonly poll: (channel: string) => void,
  ) {}

  start(channel: string): void {
    const { pollInterval } = this.queue.options;
    const loop = new Loop(() => {
      // The delay is random, because replicas often start together.
      if (this.due.size === 0) this.together.wake(((1 + 19 * Math.random()) * pollInterval) / 100);
      this.due.add(channel);
    });
    this.channels.set(channel, { loop, at: performance.now() });
    loop.start(this.queue, `poll:${channel}`, pollInterval);
  }

  stop(channel: string): void {
    void this.channels.get(channel)?.loop.stop();
    this.channels.delete(channel);
  }

  close(): void {
    for (const channel of this.channels.keys()) this.stop(channel);
    void this.together.stop();
  }

  /** When each channel last polled, by `performance.now()`. */
  times(): (readonly [channel: string, at: number])[] {
    return [...this.channels].map(([channel, { at }]) => [channel, at]);
  }

  private pollDue(): void {
    for (const [channel, polls] of this.channels) {
      if (!this.due.has(channel)) continue;
      polls.at = performance.now();
      this.poll(channel);
    }
    this.due.clear();
  }
}
