import { DeliveriesLogger } from '../../../../options/src';
import { singleFlight } from '../../../../utils/src';
import { inOwnContext } from './own-context';
import type { Scheduler } from './scheduler';
import { classNameOf } from '../thrown/thrown';

/** The part of `Queue` that a loop needs to register its interval: the scheduler, and the prefix of timer names. */
interface TimerHost {
  readonly scheduler: Scheduler;
  readonly options: { readonly timers: string };
}

/**
 * Runs background work in passes that never overlap, each in a new async context. The loop has no timer before `start`
 * or `wake`.
 */
export class Loop<Result = void, Arg = never> {
  /** Runs a pass now, also after `stop`, or joins the one in progress. Rejects if the pass throws. */
  readonly runOnce = singleFlight((arg?: Arg) => inOwnContext(async () => this.pass(arg)));
  isStopped = false;
  /** The timer of the pass that {@link wake} has scheduled. */
  private timer: NodeJS.Timeout | undefined;
  /** When the next pass is scheduled, by `performance.now()`; infinite if none is. */
  private wakesAt = Infinity;
  /** Removes the interval that {@link start} has registered. */
  private endInterval: (() => unknown) | undefined;

  /** @param onError gets the errors of passes that a timer started */
  constructor(
    private readonly pass: (arg?: Arg) => Result | Promise<Result>,
    private readonly onError = (error: unknown): void =>
      new DeliveriesLogger().error(`Background work failed (${classNameOf(error)}).`),
  ) {}

  /**
   * Runs a pass every `ms`, unless one is in progress. The interval keeps the process alive. It is listed in Nest's
   * `SchedulerRegistry`, where applications can stop it.
   *
   * @param jitter maximum random delay of each pass in ms, because replicas often start together
   */
  start(
    { scheduler, options }: TimerHost,
    name: string,
    ms: number,
    { jitter = 0, onlyIf = (): boolean => true } = {},
  ): void {
    const id = `${options.timers}:${name}`;
    if (this.isStopped || scheduler.doesExist('interval', id)) return;
    const tick = (): void => {
      if (onlyIf() && !this.runOnce.running) this.wake(Math.random() * jitter);
    };
    const interval = inOwnContext(() => setInterval(tick, ms));
    scheduler.addInterval(id, interval);
    this.endInterval = () => {
      if (scheduler.doesExist('interval', id)) scheduler.deleteInterval(id);
    };
  }

  /** Starts a pass in `ms`, or after the one that is then in progress. Of several calls, the earliest time counts. */
  wake(ms = 0): void {
    // Node 24 warns of a timer with a negative delay.
    const delayMs = Math.max(0, ms);
    const at = performance.now() + delayMs;
    if (this.isStopped || at >= this.wakesAt) return;
    clearTimeout(this.timer);
    this.wakesAt = at;
    this.timer = inOwnContext(() => setTimeout(() => void this.runNext(), delayMs).unref());
  }

  /** Ends the timers, and resolves when the pass in progress has ended. A long pass should check `isStopped`. */
  async stop(): Promise<void> {
    if (!this.isStopped) this.endInterval?.();
    this.isStopped = true;
    clearTimeout(this.timer);
    await this.runOnce.running?.catch(() => undefined);
  }

  /** Waits for the pass in progress, and then runs another. That pass also serves the calls of `wake` in between. */
  private async runNext(): Promise<void> {
    this.wakesAt = -Infinity;
    await this.runOnce.running?.catch(() => undefined);
    this.wakesAt = Infinity;
    if (!this.isStopped) await this.runOnce().catch(this.onError);
  }
}
