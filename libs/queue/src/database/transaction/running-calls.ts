import { setImmediate as nextTurn } from 'node:timers/promises';
import { DeliveriesLogger } from '../../../../options/src';

/** How long a shutdown waits for running calls while none of them ends. */
const shutdownWaitMs = 5_000;

/** The running calls that commit by themselves. A shutdown waits for them, because their callers may not. */
export class RunningCalls {
  /** One promise per call, which resolves when the call has succeeded or failed. */
  private readonly calls = new Set<Promise<void>>();

  /** Counts a call as running, until the returned function is called. */
  begin(): () => void {
    let resolveEnded!: () => void;
    const ended = new Promise<void>((resolve) => (resolveEnded = resolve));
    this.calls.add(ended);
    return () => {
      this.calls.delete(ended);
      resolveEnded();
    };
  }

  /** Counts a call as running until it ends. */
  track<T>(call: Promise<T>): Promise<T> {
    return call.finally(this.begin());
  }

  /** Waits for the calls that are running now. If none ends for five seconds, it logs that and stops waiting. */
  async waitForCurrent(): Promise<void> {
    const calls = [...this.calls];
    if (calls.length === 0) return;
    let timer: NodeJS.Timeout | undefined;
    const stalled = new Promise((resolve) => (timer = setTimeout(resolve, shutdownWaitMs)));
    await Promise.race([stalled, Promise.all(calls.map((call) => call.then(() => timer?.refresh())))]);
    clearTimeout(timer);
    timer = undefined;
    const stuck = calls.filter((call) => this.calls.has(call)).length;
    for (const call of calls) this.calls.delete(call);
    if (stuck === 0) return;
    new DeliveriesLogger().error(
      `${stuck === 1 ? '1 call' : `${stuck} calls`} of sendMail or emit ${stuck === 1 ? 'is' : 'are'} still running after ` +
        `${shutdownWaitMs / 1_000} s. The shutdown goes on, so what they should store may be lost. Await them before you close the application.`,
    );
  }

  /** Like {@link waitForCurrent}, but also waits for calls that start within five seconds, as in a script's loop. */
  async waitForAll(): Promise<void> {
    const deadline = performance.now() + shutdownWaitMs;
    while (this.calls.size > 0 && performance.now() < deadline) {
      await this.waitForCurrent();
      await nextTurn();
    }
  }
}
