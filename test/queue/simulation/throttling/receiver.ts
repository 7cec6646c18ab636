import { world } from '../driver/world';
import { Random } from '../../../support/random';
import type { Call, Limit, ReceiverPlan } from './plan';

const refusalMs = 5;

/** A receiver with a limit, in virtual time. */
export class LimitedReceiver {
  readonly calls: Call[] = [];
  /** When each message was recorded, by its number. */
  readonly recordedAtMs: Record<number, number> = {};
  beganAt = 0;
  private readonly accepted = { crowd: 0, others: 0 };
  private readonly limiter: Limiter;
  private readonly crowdLimiter: Limiter;

  constructor(readonly plan: ReceiverPlan) {
    this.limiter = new Limiter(`receiver ${plan.name}`);
    this.crowdLimiter = new Limiter(`crowd ${plan.name}`);
  }

  /** Whether it has accepted the messages that it ever will, or this share of them as `endsAtShare` describes. */
  hasAccepted(share: number): boolean {
    const { backlog, linksAtMs = [], inputAtMs = [], crowd } = this.plan;
    const crowdCount = crowd && crowd.limit.type !== 'closed' ? crowd.count : 0;
    const othersCount = backlog + linksAtMs.length + inputAtMs.length;
    const othersShare = inputAtMs.length > 0 || crowd ? 1 : share;
    return this.accepted.crowd >= share * crowdCount && this.accepted.others >= othersShare * othersCount;
  }

  noteRecorded(ids: readonly number[]): void {
    for (const id of ids) this.recordedAtMs[id] = world.now - this.beganAt;
  }

  /** @returns undefined if it accepts the message, and otherwise the seconds until it would */
  async call(id: number): Promise<number | undefined> {
    const atMs = world.now - this.beganAt;
    const { later, crowd, takesMs = 20 } = this.plan;
    const { limit } = later && atMs >= later.atMs ? later : this.plan;
    const crowdWaitMs = crowd && id < 0 ? this.crowdLimiter.refuse(crowd.limit, id, atMs) : undefined;
    const waitMs = crowdWaitMs ?? (limit && this.limiter.refuse(limit, id, atMs));
    this.calls.push({ atMs, id, isAccepted: waitMs === undefined });
    if (waitMs !== undefined) {
      await world.sleep(refusalMs);
      return Math.max(1, Math.ceil(waitMs / 1_000));
    }
    this.limiter.inFlight += 1;
    await world.sleep(takesMs);
    this.limiter.inFlight -= 1;
    this.accepted[id < 0 ? 'crowd' : 'others'] += 1;
    return undefined;
  }
}

/** What a limit remembers of earlier calls. */
class Limiter {
  inFlight = 0;
  private callCount = 0;
  private bucket = { tokens: Infinity, at: 0 };
  private window = { index: -1, calls: 0 };
  /** Each message has its own random numbers, so that it meets the same refusals with and without learning. */
  private readonly randomById = new Map<number, Random>();

  constructor(private readonly name: string) {}

  /** @returns the time until the limit allows a call, or undefined if it allows this one */
  refuse(limit: Limit, id: number, atMs: number): number | undefined {
    const refuseIf = (isRefused: boolean, waitMs = 0) => (isRefused ? waitMs : undefined);
    this.callCount += 1;
    switch (limit.type) {
      case 'bucket': {
        const earned = ((atMs - this.bucket.at) * limit.perSecond) / 1_000;
        const tokens = Math.min(Math.max(1, limit.perSecond), this.bucket.tokens + earned);
        this.bucket = { tokens: tokens < 1 ? tokens : tokens - 1, at: atMs };
        return refuseIf(tokens < 1, ((1 - tokens) * 1_000) / limit.perSecond);
      }
      case 'window': {
        const index = Math.floor(atMs / limit.ms);
        this.window = { index, calls: index === this.window.index ? this.window.calls + 1 : 1 };
        return refuseIf(this.window.calls > limit.calls, (index + 1) * limit.ms - atMs);
      }
      case 'concurrency':
        return refuseIf(this.inFlight >= limit.calls);
      case 'every':
        return refuseIf(this.callCount % limit.nth === 0);
      case 'random': {
        const random = this.randomById.get(id) ?? new Random(`${world.seed} ${this.name} ${id}`);
        this.randomById.set(id, random);
        return refuseIf(random.chance(limit.share));
      }
      case 'part':
        return id % limit.nth === 0 ? this.refuse(limit.limit, id, atMs) : undefined;
      case 'closed':
        return 0;
      case 'message':
        return refuseIf(id === limit.id);
    }
  }
}
