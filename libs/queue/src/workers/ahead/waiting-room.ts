import { type Claim, isOrdered, type ScanPath, storedTenantOf } from '../../core/delivery/row';
import { pauseCheckValidityMs } from '../../recording/lease/times';
import type { GateHolder, SoloGate } from '../limits/solo-gate';

/** How long after its statement was sent a claim may still start. A pause waits as long before it commits. */
export const maxWaitMs = pauseCheckValidityMs;

/** Names the queue of one member (a handler and tenant) on one claim path. */
export const queueName = (path: ScanPath, member: string): string => `${path} ${member}`;

/** Returns the claim path on which a scan has found a claim's delivery. */
export const scanPathOf = (claim: Claim): ScanPath => (isOrdered(claim) ? 'ordered' : 'lane');

/** Names the queue in which a claim waits. */
export const queueOf = (claim: Claim): string => queueName(scanPathOf(claim), storedTenantOf(claim));

/**
 * Keeps the claims that wait for a slot, and returns them to the table when they have waited too long. Each handler and
 * tenant has a first-in, first-out queue, and the queues take turns.
 */
export class WaitingRoom {
  /** The queues that have claims, by {@link queueName}. The one whose last turn is longest ago comes first. */
  private readonly queues = new Map<string, Claim[]>();
  /** The writes that are returning claims, each with the first of its claims. */
  private readonly returns = new Map<Promise<void>, Claim>();
  /** Fires when the oldest claim has waited for {@link maxWaitMs}. */
  private timer: NodeJS.Timeout | undefined;
  /** Keeps a delivery that has crashed its processes from running while this process has claims that never began. */
  private gateHolder: GateHolder | undefined;

  /**
   * @param giveBack returns claims of one queue to the table. It must not reject
   * @param onReturned called with the first of those claims, when a scan may take their deliveries again
   */
  constructor(
    private readonly gate: SoloGate,
    private readonly giveBack: (claims: readonly Claim[]) => Promise<void>,
    private readonly onReturned: (first: Claim) => void,
  ) {}

  /** Whether no claim waits or is being returned. */
  get isEmpty(): boolean {
    return this.queues.size + this.returns.size === 0;
  }

  /** How many claims wait in a queue. */
  count(queue: string): number {
    return this.queues.get(queue)?.length ?? 0;
  }

  /** The first claim of each queue that waits or is being returned. Later deliveries must not overtake these. */
  get firstClaims(): Claim[] {
    return [...Array.from(this.queues.values(), (claims) => claims[0]!), ...this.returns.values()];
  }

  /** Adds claims to the end of a queue. */
  add(queue: string, claims: readonly Claim[]): void {
    this.queues.set(queue, [...(this.queues.get(queue) ?? []), ...claims]);
    this.update();
  }

  /** Removes and returns the first claim of the first queue in turn for which `mayStart` is true. */
  takeNext(mayStart: (claim: Claim) => boolean): Claim | undefined {
    this.returnIf(hasWaitedTooLong);
    for (const [queue, claims] of this.queues) {
      if (!mayStart(claims[0]!)) continue;
      const claim = claims.shift();
      this.queues.delete(queue);
      if (claims.length > 0) this.queues.set(queue, claims);
      this.update();
      return claim;
    }
    return undefined;
  }

  /** Returns each whole queue whose first claim meets the condition, because the later claims would overtake it. */
  returnIf(condition: (first: Claim) => boolean): void {
    for (const [queue, claims] of this.queues) {
      const first = claims[0]!;
      if (!condition(first)) continue;
      this.queues.delete(queue);
      const written: Promise<void> = this.giveBack(claims).finally(() => {
        this.returns.delete(written);
        this.update();
        this.onReturned(first);
      });
      this.returns.set(written, first);
    }
  }

  /** Returns all claims, and resolves when that is written. */
  async close(): Promise<void> {
    this.returnIf(() => true);
    this.update();
    await Promise.all(this.returns.keys());
  }

  /** Sets the timer and holds the gate while there are claims, and lets go of both afterwards. */
  private update(): void {
    if (this.queues.size > 0) {
      this.timer ??= this.scheduleExpiry();
    } else {
      clearTimeout(this.timer);
      this.timer = undefined;
    }
    if (!this.isEmpty) {
      this.gateHolder ??= this.gate.enter();
    } else if (this.gateHolder) {
      this.gate.leave(this.gateHolder);
      this.gateHolder = undefined;
    }
  }

  private scheduleExpiry(): NodeJS.Timeout {
    const oldestAskedAt = Math.min(...Array.from(this.queues.values(), (claims) => claims[0]!.askedAt));
    const delayMs = Math.max(1, Math.ceil(oldestAskedAt + maxWaitMs - performance.now()));
    return setTimeout(() => {
      this.timer = undefined;
      this.returnIf(hasWaitedTooLong);
      this.update();
    }, delayMs);
  }
}

const hasWaitedTooLong = ({ askedAt }: Claim): boolean => performance.now() - askedAt >= maxWaitMs;
