import { handlerChannels, handlerTenantOf, levelsOf } from '../../core/delivery/handler-rows';
import { CatchUp, type CatchUpParts, type CatchUpReceiver } from './catch-up';
import type { LateSuccess } from './catch-up-store';
import { MovableRetries } from './movable-retries';
import { Pass } from './pass';

/**
 * Returns the values of the column `tenant` that stand for the tenant of a success. A handler without tenants stores
 * its priority levels in that column, so its success counts for all levels.
 */
export function tenantsOf({ channel, lane, tenant }: LateSuccess): string[] {
  const mayHaveLevels = lane !== '' && handlerChannels.includes(channel) && !handlerTenantOf(channel, lane, tenant);
  return mayHaveLevels ? levelsOf(lane) : [tenant];
}

/**
 * Frees the retries that have the tenant and the last error of a late success, and have failed before it. It has no
 * further rounds: handlers also use retries to wait for something, and may give up at a number of attempts.
 */
export class SuccessCatchUp extends CatchUp {
  /** Undefined between two passes. */
  private pass: Pass | undefined;
  /** Whether a success has come since the last pass began. */
  private needsPass = true;

  constructor(
    parts: CatchUpParts,
    receiver: CatchUpReceiver,
    private latest: LateSuccess,
  ) {
    super(parts, receiver);
  }

  /** Takes note of a further success with the same tenant and error, and goes on if failures have stopped the pass. */
  add(success: LateSuccess): void {
    this.latest = success;
    this.needsPass = true;
    this.endsAt = performance.now() + this.receiver.maxDelayMs;
    if (this.pass?.resume()) this.nextStepAt = performance.now();
  }

  async step(): Promise<number> {
    const pass = (this.pass ??= this.beginPass());
    const releasedCount = await pass.step();
    this.nextStepAt = pass.isStopped ? this.endsAt : performance.now() + pass.intervalMs;
    if (pass.hasReleasedAll) this.pass = undefined;
    if (pass.hasReleasedAll && !this.needsPass) this.end();
    if (releasedCount > 0) await this.parts.marks.renew(this.receiver);
    return releasedCount;
  }

  private beginPass(): Pass {
    this.needsPass = false;
    const { channel, lane, error, at } = this.latest;
    const tenants = tenantsOf(this.latest);
    // Round 1 takes only the retries that have had no early attempt yet.
    const filter = { channel, lane, since: '-infinity', until: at, round: 1, error, tenants } as const;
    return new Pass(this.parts.store, new MovableRetries(this.parts, filter, this.receiver.maxDelayMs), this.stops);
  }
}
