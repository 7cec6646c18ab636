// undici's own timeouts are off, because they are only accurate to half a second, and each covers only part of an
// attempt.
import { type Phase } from './outcome-of';

/** The result of an attempt that was stopped by a time limit or a signal. */
export type Stopped = { type: 'timedOut'; phase: Phase } | { type: 'unreachable'; kind: 'aborted' };

/** The time limits and the abort signal of one HTTP attempt. */
export interface DeadlineOptions {
  /** Time limit for the whole attempt, in ms. */
  timeout: number;
  /** Time limit for connecting, including DNS and the TLS handshake, in ms. */
  connectTimeout: number;
  /** Time limit for DNS, in ms. `connectTimeout` then starts after the DNS lookup. */
  resolveTimeout?: number | undefined;
  signal?: AbortSignal | undefined;
}

/**
 * Stops an attempt at the first of two time limits and the caller's signal. Uses plain timers instead of an
 * AbortController, whose cost reduces the throughput on fast connections.
 */
export class Deadline {
  /** The timeout or abort that stopped the attempt. It is undefined while the attempt may continue. */
  stopped: Stopped | undefined;
  /** The attempt's current phase, which a timeout reports. */
  #phase: Phase = 'resolve';
  /** The action that ends the attempt's current step on a timeout or an abort. */
  #onStop: ((stopped: Stopped) => void) | undefined;
  /** The timer for the time limit of the DNS or connect phase. */
  #phaseTimer: NodeJS.Timeout | undefined;
  /** The timer for the time limit of the whole attempt. */
  readonly #attemptTimer: NodeJS.Timeout;
  /** When the DNS lookup times out, by `performance.now()`. */
  readonly #resolveDeadline: number;
  /**
   * When connecting times out, by `performance.now()`. If DNS has a separate limit, it is undefined until connecting
   * starts.
   */
  #connectDeadline: number | undefined;
  readonly #connectTimeoutMs: number;
  /** The caller's signal, which aborts the attempt. */
  readonly #signal: AbortSignal | undefined;
  /** Stops the attempt as `aborted`. It listens to the caller's signal. */
  readonly #onAbort = (): void => this.#stop({ type: 'unreachable', kind: 'aborted' });

  constructor({ timeout, connectTimeout, resolveTimeout, signal }: DeadlineOptions) {
    this.#attemptTimer = setTimeout(() => this.#stop({ type: 'timedOut', phase: this.#phase }), timeout);
    const now = performance.now();
    this.#connectTimeoutMs = connectTimeout;
    this.#resolveDeadline = now + (resolveTimeout ?? connectTimeout);
    this.#connectDeadline = resolveTimeout === undefined ? this.#resolveDeadline : undefined;
    this.#signal = signal;
    if (signal?.aborted) {
      this.#onAbort();
    } else {
      signal?.addEventListener('abort', this.#onAbort, { once: true });
    }
  }

  /** Starts a phase of the attempt, with its timer. The `response` phase has only the limit of the whole attempt. */
  enter(phase: Phase): void {
    this.#phase = phase;
    this.pausePhaseTimer();
    if (phase === 'response') {
      return;
    }
    const now = performance.now();
    let phaseDeadline = this.#resolveDeadline;
    if (phase === 'connect') {
      this.#connectDeadline ??= now + this.#connectTimeoutMs;
      phaseDeadline = this.#connectDeadline;
    }
    this.#phaseTimer = setTimeout(
      () => this.#stop({ type: 'timedOut', phase: this.#phase }),
      Math.max(0, phaseDeadline - now),
    );
  }

  /** Stops the phase's limit until the next phase. The limit of the whole attempt continues. */
  pausePhaseTimer(): void {
    clearTimeout(this.#phaseTimer);
    this.#phaseTimer = undefined;
  }

  /**
   * Sets the action to run when the attempt is stopped, and replaces the previous one. Runs it immediately if the
   * attempt has already been stopped.
   */
  onStop(action: (stopped: Stopped) => void): void {
    this.#onStop = action;
    if (this.stopped) {
      action(this.stopped);
    }
  }

  /**
   * Resolves with the result of the work, or with the reason if the attempt is stopped first. The work is not
   * cancelled, but its result is ignored.
   */
  race<T>(work: Promise<T>): Promise<T | Stopped> {
    return new Promise((resolve, reject) => {
      work.then(resolve, reject);
      this.onStop(resolve);
    });
  }

  /** Clears the timers and removes the abort listener, once the attempt has ended. */
  release(): void {
    clearTimeout(this.#attemptTimer);
    clearTimeout(this.#phaseTimer);
    this.#signal?.removeEventListener('abort', this.#onAbort);
    this.#onStop = undefined;
  }

  /** Records why the attempt is stopped, and runs the stop action. Later calls do nothing. */
  #stop(stopped: Stopped): void {
    if (!this.stopped) {
      this.stopped = stopped;
      this.#onStop?.(stopped);
    }
  }
}
