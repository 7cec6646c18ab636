import { setTimeout as sleep } from 'node:timers/promises';
import { codeOf, isOutage } from '../database/connection-errors';
import { DeliveriesLogger } from '../process/deliveries-logger';
import type { OutputAnswer } from './output.sql';

/** The pauses between tries of a write that fails, in ms. The last one repeats. */
const pauses = [10, 25, 50, 100, 250, 500, 1_000];

/** How long callers wait for writes that fail, in ms. */
const patience = 1_000;

interface Waiting {
  readonly done: Promise<void>;
  readonly release: () => void;
}

function waiting(): Waiting {
  let release!: () => void;
  return { done: new Promise((resolve) => (release = resolve)), release };
}

/** Writes the outputs of one attempt. One write is under way, and only the newest value follows it. */
export class AttemptOutput {
  /** Resolves when the newest value is stored, or no longer can be. Undefined if nothing is left to write. */
  writing: Promise<void> | undefined;
  /** The JSON that the next write takes. */
  private newest: string | undefined;
  /** Shared by all calls that wait for the next write, so that their number doesn't matter. */
  private next: Waiting | undefined;
  private isOver = false;
  private hasWarned = false;

  constructor(
    private readonly deliveryId: string,
    private readonly store: (json: string) => Promise<OutputAnswer>,
  ) {}

  /**
   * Resolves when this value or a newer one is stored, or no longer can be. If writes keep failing, it resolves at the
   * first failure after a second while they go on, because the handler's own transaction may hold the row's lock.
   */
  set(json: string): Promise<void> {
    if (this.isOver) return Promise.resolve();
    this.newest = json;
    const { done } = (this.next ??= waiting());
    this.writing ??= this.writeAll();
    return done;
  }

  /** The attempt has ended, so nothing more is written. */
  stop(): void {
    this.isOver = true;
  }

  private async writeAll(): Promise<void> {
    const waits: Waiting[] = [];
    let lastAnswerAt = performance.now();
    for (let failures = 0; this.newest !== undefined && !this.isOver;) {
      const json = this.newest;
      if (this.next) waits.push(this.next);
      this.newest = this.next = undefined;
      const answer = await this.store(json).catch((error: unknown) => this.report(error));
      if (answer === 'gone') this.stop();
      failures = answer === 'stored' || answer === 'gone' ? 0 : Math.min(failures + 1, pauses.length);
      if (failures === 0) lastAnswerAt = performance.now();
      if (failures === 0 || performance.now() - lastAnswerAt > patience) {
        for (const { release } of waits.splice(0)) release();
      }
      if (failures === 0) continue;
      this.newest ??= json;
      await sleep(pauses[failures - 1]);
    }
    for (const each of [...waits, this.next]) each?.release();
    this.writing = this.newest = this.next = undefined;
  }

  /** The workers' database reports outages. */
  private report(error: unknown): void {
    if (this.hasWarned || isOutage(error)) return;
    this.hasWarned = true;
    new DeliveriesLogger().warn(
      `Delivery ${this.deliveryId}: PostgreSQL refused its output (${codeOf(error)}). The worker keeps trying until the attempt times out.`,
    );
  }
}
