import { day, hour, second } from '../time';
import { type Answer, isAccepted } from './answers';
import type { Attempt, Copy } from './copy';
import { must } from './difference';

const warnAfter = [1 * day, 3 * day, 4 * day];
const disableAfter = 5 * day;

/** The longest pause that a receiver can ask for. */
export const longestPause = hour;

const covers = (pattern: string, type: string): boolean =>
  pattern.endsWith('.*') && type.startsWith(pattern.slice(0, -1));

export interface Settings {
  url: string;
  eventTypes: '*' | string[];
  /** The value of its custom header. */
  apiKey: string | undefined;
  perSecond: number | undefined;
  ordered: boolean;
}

/** A request that was answered. */
export interface Exchange extends Attempt {
  readonly answer: Answer;
  readonly endedAt: number;
  /** Whether a crash has lost it from the log of attempts. */
  isLost: boolean;
}

/** What the guide says about an endpoint: its subscriptions, secrets and health. */
export class Endpoint {
  readonly copies: Copy[] = [];
  /** In the order of their answers. */
  readonly exchanges: Exchange[] = [];
  disabled: 'manual' | 'gone' | 'failing' | undefined;
  removed = false;
  failingSince: number | undefined;
  /** The events that the application must have received about it. */
  readonly notices: string[] = [];
  /** Messages may wait until then, because the receiver asked for a pause. */
  heldUntil = 0;
  lastRequestAt = 0;
  /** Counts the repairs. */
  version = 0;
  private secrets: { secret: string; until: number }[];
  private warnings = 0;
  private acceptedAt = 0;
  private readonly requestTimes: number[] = [];

  constructor(
    readonly name: string,
    readonly id: string,
    readonly settings: Settings,
    secret: string,
  ) {
    this.secrets = [{ secret, until: Infinity }];
  }

  subscribesTo(type: string): boolean {
    const { eventTypes } = this.settings;
    return eventTypes === '*' || eventTypes.some((each) => each === type || covers(each, type));
  }

  /** Without the types that one of its patterns covers. */
  get shownTypes(): string[] {
    const all = [this.settings.eventTypes].flat();
    return all.filter((type) => type.endsWith('.*') || !all.some((each) => covers(each, type)));
  }

  validSecrets(now: number): string[] {
    return this.secrets.filter(({ until }) => until > now).map(({ secret }) => secret);
  }

  rotate(secret: string, overlap: number, now: number): void {
    const old = this.secrets.map((each) => ({ ...each, until: Math.min(each.until, now + overlap) }));
    this.secrets = [{ secret, until: Infinity }, ...old];
  }

  /** Turning it on applies to later messages. */
  setOrdered(ordered: boolean, now: number): void {
    this.settings.ordered = ordered;
    if (!ordered) for (const copy of this.copies) copy.leaveOrder(now);
  }

  /** A new URL, new headers, enabling, or an accepted test. */
  repair(now: number): void {
    const { heldUntil } = this;
    this.version += 1;
    this.recover();
    // The messages of a disabled endpoint would only fail sooner, so it keeps its hold, and they keep their backoff.
    if (this.disabled) this.heldUntil = heldUntil;
    else for (const copy of this.copies) copy.endBackoff(now);
  }

  /**
   * Ends the countdown to disabling, which is only right if no message that is still wanted has failed since the last
   * success. Tests and skipped messages are not wanted.
   */
  unsubscribedFromFailures(): void {
    if (this.failingSince === undefined || this.disabled) return;
    const failures = this.exchanges.filter(
      ({ answer, startedAt, isLost }) => !isAccepted(answer) && !isLost && startedAt > this.acceptedAt,
    );
    const wanted = failures.find(
      ({ copy, endedAt }) =>
        endedAt >= this.failingSince! && copy.isWanted && (copy.state === 'waiting' || copy.isMissed),
    );
    must(!wanted, `The countdown of ${this.name} has ended, although ${wanted?.copy.name} has failed.`);
    this.failingSince = undefined;
    this.warnings = 0;
  }

  requested(now: number): void {
    this.lastRequestAt = now;
    const { perSecond } = this.settings;
    if (perSecond === undefined) return;
    // The product may also wait in real time.
    const at = now + performance.now();
    this.requestTimes.push(at);
    const recent = this.requestTimes.filter((time) => time > at - second).length;
    must(recent <= perSecond + 1, `${this.name} got ${recent} requests within a second; its limit is ${perSecond}.`);
  }

  answered(attempt: Attempt, answer: Answer, now: number): void {
    const { version, startedAt, isAskedFor, copy } = attempt;
    this.exchanges.push({ ...attempt, answer, endedAt: now, isLost: false });
    if (version !== this.version || this.removed) return;
    if (isAccepted(answer)) {
      this.acceptedAt = now;
      return copy.message.isTest ? this.repair(now) : this.recover();
    }
    if (copy.message.isTest) return;
    const pause = answer.retryAfter ?? (answer.status === 429 ? longestPause : 0);
    if (pause > 0) this.heldUntil = Math.max(this.heldUntil, now + Math.min(pause, longestPause));
    if (this.disabled || startedAt < this.acceptedAt) return;
    if (answer.status === 410) return this.disable('gone');
    if (isAskedFor || !copy.isWanted) return;
    const failingFor = startedAt - (this.failingSince ??= now);
    const warnings = warnAfter.filter((after) => failingFor >= after).length;
    // No endpoint is disabled without a warning, even if nothing was sent to it for days.
    if (failingFor >= disableAfter && this.warnings > 0 && !copy.isResent) return this.disable('failing');
    if (warnings > this.warnings) this.notices.push('webhook_endpoint_failing');
    this.warnings = warnings;
  }

  private recover(): void {
    this.failingSince = undefined;
    this.warnings = 0;
    this.heldUntil = 0;
  }

  private disable(reason: 'gone' | 'failing'): void {
    this.disabled = reason;
    this.notices.push('webhook_endpoint_disabled');
  }
}
