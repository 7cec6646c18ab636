import type { Obstacle, Obstacles } from '../database/obstacles';
import { inOwnContext } from '../process/own-context';
import type { ChannelPauses } from './channel-pauses';

/** Why channels can't send. `reason` is that of their pause. */
export type Trouble = { readonly reason: string; readonly obstacle: Obstacle };

interface PauseStore extends Pick<ChannelPauses, 'pause' | 'resume'> {
  endForTrial(channel: string, reason: string): Promise<void>;
}

interface Probe<T> {
  /** The key of the obstacle. */
  readonly key: string;
  readonly channels: readonly string[];
  /** Time between two checks, in ms. */
  readonly interval: number;
  /** How long a check may wait for an answer, in ms. */
  readonly patience: number;
  /** Returns the trouble that remains, or `unsure` if only a real delivery can tell. Must not reject. */
  readonly check: () => Promise<T | 'unsure' | undefined>;
}

/** Pauses channels in all processes and reports an obstacle, until a probe finds that they can send again. */
export class ProbedPause<T extends Trouble = Trouble> {
  /** Undefined unless this process has paused the channels and has not seen the end of the problem. */
  trouble: T | undefined;
  isStopped = false;
  /** Resolves when the changes of the pause so far are written. They run one after the other. */
  written: Promise<unknown> = Promise.resolve();
  /** The reasons that this process may have written. The reason can change during an outage. */
  private readonly reasons = new Set<string>();
  private timer: NodeJS.Timeout | undefined;
  /** Counts decisions, so that a probe notices one that was made while it waited. */
  private round = 0;

  constructor(
    private readonly pauses: PauseStore,
    private readonly obstacles: Obstacles,
    private readonly probe: Probe<T>,
  ) {}

  /**
   * Begins or extends the pause. Never rejects: database errors are logged elsewhere, and the next probe writes again.
   *
   * @param untilProbe in ms
   */
  async pause(trouble: T, untilProbe: number = this.probe.interval): Promise<void> {
    const round = this.nextRound();
    this.trouble = trouble;
    const others = [...this.reasons.add(trouble.reason)].filter((reason) => reason !== trouble.reason);
    this.obstacles.report(this.probe.key, trouble.obstacle);
    await this.write([trouble.reason], (channel, reason) =>
      this.pauses.pause(channel, reason, this.length, trouble.obstacle),
    );
    if (others.length > 0 && (await this.lift(others))) for (const reason of others) this.reasons.delete(reason);
    this.after(untilProbe, round, () => this.check());
  }

  /** Ends the pause, because a delivery has succeeded. */
  async resume(): Promise<void> {
    if (await this.lift([...this.reasons])) this.end();
  }

  stop(): void {
    this.isStopped = true;
    this.nextRound();
  }

  /** Two probes. If this process is gone, the pause ends by itself, and the next one that sends finds the problem. */
  get length(): number {
    return 2 * (this.probe.interval + this.probe.patience);
  }

  private async check(): Promise<void> {
    const { round } = this;
    const found = await this.probe.check();
    if (round !== this.round) return;
    if (typeof found === 'object') return this.pause(found);
    const forTrial = (channel: string, reason: string) => this.pauses.endForTrial(channel, reason);
    const isLifted = await (found === 'unsure'
      ? this.write([...this.reasons], forTrial)
      : this.lift([...this.reasons]));
    if (!isLifted) this.after(this.probe.interval, round, () => this.check());
    // No delivery tells this process if others take the waiting ones.
    else if (found === 'unsure') this.after(this.length, round, () => this.end());
    else if (round === this.round) this.end();
  }

  private end(): void {
    this.nextRound();
    this.trouble = undefined;
    this.reasons.clear();
    this.obstacles.clear(this.probe.key);
  }

  private nextRound(): number {
    clearTimeout(this.timer);
    return (this.round += 1);
  }

  private after(ms: number, round: number, work: () => unknown): void {
    if (round === this.round && !this.isStopped) this.timer = inOwnContext(() => setTimeout(work, ms)).unref();
  }

  private lift(reasons: readonly string[]): Promise<boolean> {
    return this.write(reasons, (channel, reason) => this.pauses.resume(channel, reason));
  }

  private async write(reasons: readonly string[], change: (channel: string, reason: string) => Promise<unknown>) {
    const all = () => this.probe.channels.flatMap((channel) => reasons.map((reason) => change(channel, reason)));
    const results = this.written.then(() => Promise.allSettled(all()));
    this.written = results;
    return (await results).every(({ status }) => status === 'fulfilled');
  }
}
