import type { MessageState } from 'nest-deliveries/webhooks';
import { day, hour, inWords, minute, patience, second } from '../time';
import { type Answer, isAccepted } from './answers';
import type { Message } from './customer';
import { must } from './difference';
import { type Endpoint, longestPause } from './endpoint';

/** The delays between the ten attempts. Each varies by up to 10 %. */
const schedule = [5 * second, 5 * minute, 30 * minute, 2 * hour, 5 * hour, 10 * hour, 14 * hour, 20 * hour, 24 * hour];

/** No retry is planned for later than this, even if a repair has restarted the schedule. */
const maxAge = 4 * day;

/** What still counts as "at once". */
const moment = 2 * second;

/** A request that has not been answered yet. */
export interface Attempt {
  readonly copy: Copy;
  readonly startedAt: number;
  /** Of the endpoint's settings. */
  readonly version: number;
  /** Whether a person asked for it. */
  readonly isAskedFor: boolean;
  /** Whether it comes in addition to the schedule. */
  readonly isExtra: Asked['isExtra'];
}

/** An attempt that a person has asked for. */
interface Asked {
  readonly at: number;
  /** A click on Resend passes a hold. What `resendFailed` sends may wait for its end. */
  readonly isClick: boolean;
  /** `if held`: the model knows only how long a hold may last. */
  readonly isExtra: boolean | 'if held';
}

/**
 * What the product did after an attempt. It decides only where the model can't know: by a random delay, or by a hold
 * that may have ended.
 */
export interface Decision {
  readonly gaveUp: boolean;
  readonly isDueAgain: boolean;
}

/** What the guide says about one message at one endpoint: its state, and when it is sent next. */
export class Copy {
  state: MessageState = 'waiting';
  /** While it waits, its next automatic attempt lies between these times. */
  earliest = 0;
  latest = 0;
  endedAt = Infinity;
  /**
   * Whether it counts among the failed messages. A test doesn't, nor a message of a type that the customer no longer
   * wanted.
   */
  isMissed = false;
  inFlight = false;
  /** Whether `resendFailed` has yet to come to it. */
  offered = false;
  /** Whether it has a place in the order of its subject. */
  inOrder: boolean;
  isSkipped = false;
  /** Whether it had ended, and a person sent it again. Its retries don't disable the endpoint. */
  isResent = false;
  hasFailed = false;
  /** Whether it was accepted at any time. The customer then sees it as accepted, whatever becomes of a resend. */
  wasAccepted = false;
  /** Whether it fell due while the endpoint didn't subscribe to its type. */
  private wasDropped = false;
  private hasHadTurn = false;
  private asked: Asked | undefined;
  private failures = 0;

  constructor(
    readonly message: Message,
    readonly endpoint: Endpoint,
    private waitingSince: number,
  ) {
    this.inOrder = this.isExpectedInOrder;
    this.restartSchedule(waitingSince);
  }

  get name(): string {
    return `${this.message.name} to ${this.endpoint.name}`;
  }

  /** Whether the endpoint wants it now. The customer's counts and bulk actions leave the others out. */
  get isWanted(): boolean {
    return this.message.isTest || this.endpoint.subscribesTo(this.message.type);
  }

  /** The state that the customer sees. What was due at a disabled endpoint has failed. */
  get shownState(): MessageState {
    if (this.wasAccepted) return 'accepted';
    if (this.endpoint.removed || !this.isWanted) return 'not_sent';
    return this.isMissed ? 'failed' : this.state;
  }

  get isExpectedInOrder(): boolean {
    return this.endpoint.settings.ordered && this.message.subject !== undefined;
  }

  /** Whether later messages with its subject wait for it. */
  get holdsPlace(): boolean {
    return this.inOrder && (this.state === 'waiting' || this.isMissed);
  }

  /** The first message of its subject, if that is another one. */
  get waitsFor(): Copy | undefined {
    const [first] = this.line();
    return first === this ? undefined : first;
  }

  /** How many wait for it. */
  get blocks(): number {
    const line = this.line();
    return line[0] === this ? line.length - 1 : 0;
  }

  /** By when it must have had its next turn. */
  get deadline(): number {
    if (this.state !== 'waiting' || this.inFlight || this.endpoint.removed || this.waitsFor) return Infinity;
    const { heldUntil, lastRequestAt, settings } = this.endpoint;
    const passesHold = this.message.isTest || (this.asked?.isClick && !this.inOrder);
    const due = Math.max(this.asked?.at ?? this.latest, passesHold && !settings.perSecond ? 0 : heldUntil);
    // The wait for a rate limit includes the real time that the attempt took.
    return settings.perSecond === undefined ? due + moment : Math.max(due, lastRequestAt) + patience;
  }

  /** A waiting message gets one more attempt. Any other begins again. */
  resend(now: number, isClick = false): void {
    this.offered = false;
    if (this.state === 'waiting') {
      this.asked = { at: now, isClick, isExtra: this.asked?.isExtra ?? true };
      return;
    }
    const mayBeHeld = this.endpoint.heldUntil > now || this.endpoint.settings.perSecond !== undefined;
    this.asked = { at: now, isClick, isExtra: isClick && mayBeHeld && 'if held' };
    this.inOrder = this.holdsPlace;
    this.isSkipped = false;
    this.wasDropped = false;
    this.isResent = true;
    this.state = 'waiting';
    this.waitingSince = now;
    this.endedAt = Infinity;
    this.isMissed = false;
    this.restartSchedule(now);
  }

  skip(now: number): void {
    this.end('not_sent', now);
    this.isMissed = false;
    this.isSkipped = true;
  }

  /** A dropped message is a failed one once the endpoint subscribes to its type again. */
  subscriptionChanged(): void {
    if (!this.wasDropped || !this.isWanted || this.wasAccepted) return;
    this.wasDropped = this.inOrder = false;
    this.isMissed = this.hasFailed = true;
    this.state = 'failed';
  }

  leaveOrder(now: number): void {
    this.startAge(now);
    this.inOrder = false;
  }

  endBackoff(now: number): void {
    if (this.state === 'waiting' && !this.inFlight) this.restartSchedule(now);
  }

  requested(now: number): Attempt {
    const { endpoint, name } = this;
    this.takeTurn(now, 'arrived');
    must(!this.obstacle(), `${name} arrived, although the endpoint is ${this.obstacle()}.`);
    endpoint.requested(now);
    const { asked } = this;
    this.asked = undefined;
    this.inFlight = true;
    return {
      copy: this,
      startedAt: now,
      version: endpoint.version,
      isAskedFor: !!asked,
      isExtra: asked?.isExtra ?? false,
    };
  }

  /** The product took it from the queue, and made no request. */
  passedOver(now: number, isPostponed: boolean): void {
    const { endpoint, name } = this;
    this.takeTurn(now, 'was taken');
    if (isPostponed) return must(endpoint.settings.perSecond, `${name} was postponed without a rate limit.`);
    must(this.obstacle(), `${name} was not sent, although the endpoint is enabled and subscribes to it.`);
    this.end('not_sent', now);
  }

  answered(attempt: Attempt, answer: Answer, now: number, { gaveUp, isDueAgain }: Decision): void {
    const isExtra = attempt.isExtra === 'if held' ? isDueAgain : attempt.isExtra;
    const isOutdated = attempt.version !== this.endpoint.version;
    this.endpoint.answered(attempt, answer, now);
    this.inFlight = false;
    this.hasFailed ||= !isAccepted(answer) && !isOutdated;
    if (isAccepted(answer)) this.end('accepted', now);
    else if (this.message.isTest || (this.endpoint.removed && answer.status === 410)) this.end('failed', now);
    else if (isOutdated) this.restartSchedule(now);
    else if (answer.status === 410 && this.endpoint.disabled) this.end('failed', now);
    else if (!isExtra) this.backOff(answer, now, gaveUp);
  }

  private takeTurn(now: number, verb: string): void {
    if (this.offered) this.resend(now);
    must(!this.inFlight, `${this.name} ${verb} while another attempt waits for its answer.`);
    must(this.state === 'waiting', `${this.name} ${verb}, although its state is ${this.state}.`);
    must(this.asked || now >= this.earliest, `${this.name} ${verb} ${inWords(this.earliest - now)} too early.`);
    must(!this.waitsFor, `${this.name} ${verb} before ${this.waitsFor?.name}.`);
    this.startAge(now);
  }

  /** The time behind other messages doesn't count. */
  private startAge(now: number): void {
    if (this.inOrder && !this.hasHadTurn) this.waitingSince = now;
    this.hasHadTurn = true;
  }

  /** The messages with its subject that have a place, if it has one. */
  private line(): Copy[] {
    if (!this.holdsPlace) return [];
    return this.endpoint.copies.filter((each) => each.holdsPlace && each.message.subject === this.message.subject);
  }

  /** Why it must not be sent. */
  private obstacle(): string | undefined {
    const { endpoint, message } = this;
    if (endpoint.removed) return 'removed';
    if (!message.isTest && !this.asked && !endpoint.subscribesTo(message.type)) return 'unsubscribed';
    return endpoint.disabled && 'disabled';
  }

  private restartSchedule(now: number): void {
    this.failures = 0;
    this.earliest = this.latest = now;
  }

  private backOff({ retryAfter = 0, isDate }: Answer, now: number, gaveUp: boolean): void {
    const delay = schedule[this.failures];
    if (delay === undefined) return this.end('failed', now);
    this.failures += 1;
    const pause = Math.min(retryAfter, longestPause);
    // The product compares a date with a clock that includes the real time that the attempt took.
    const blur = isDate ? patience : 0;
    this.earliest = now + Math.floor(Math.max(0.9 * delay, pause - blur));
    this.latest = now + Math.max(1.1 * delay, pause + blur);
    const last = this.waitingSince + maxAge;
    if (this.earliest > last + patience || (gaveUp && this.latest > last - patience)) this.end('failed', now);
  }

  private end(state: MessageState, now: number): void {
    const isUnwanted = state === 'not_sent' && this.obstacle() === 'unsubscribed';
    this.isMissed = state !== 'accepted' && !this.message.isTest && !isUnwanted;
    this.hasFailed ||= this.isMissed;
    this.wasDropped = isUnwanted;
    this.wasAccepted ||= state === 'accepted';
    this.state = state;
    this.endedAt = now;
    this.asked = undefined;
  }
}
