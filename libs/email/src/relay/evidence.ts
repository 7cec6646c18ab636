import { EventEmitter, once } from 'node:events';
import { withTimeout } from '../../../utils/src';
import { domainOf } from '../compose/address';
import { markOf, type RefusalMark } from './refusal-marks';
import type { TransportResult } from './transport';

/** The same refusal for this many domains, with no success in between, may concern the account. */
const severalDomains = 3;
/** This many such refusals are unlikely to be typos, even if none of their domains is known to work. */
const manyMessages = 10;
/** How long a refusal waits for the results of other messages, in ms. */
const longestWait = 1_000;
/** Deliveries or domains to remember. */
const mostKept = 10_000;

/** A message that is about to be sent. */
export interface Letter {
  /** Of its delivery. */
  readonly id: string;
  readonly to: string;
  /** Time left for its attempt, in ms. */
  remaining(): number;
}

/**
 * - `own`: the result concerns this message
 * - `suspected`: the refusal has repeated, which mistyped domains would cause too
 * - `account`: after that, it has also hit a domain that worked before, or many messages
 * - `again`: it has repeated, but another message has succeeded since
 */
export type Verdict = 'own' | 'suspected' | 'account' | 'again';

/** What got the same refusal since the last success. */
interface Streak {
  readonly domains: Set<string>;
  readonly ids: Set<string>;
  isConfirmed: boolean;
}

/**
 * Tells refusals of the account from those of a recipient by what happens to other messages, in this process.
 *
 * A message whose refusal has repeated is held: it doesn't fail. After another message has succeeded, it gets one more
 * attempt, since the account may have been repaired. If that is refused too, it fails.
 */
export class Evidence {
  /** When the last successful send began, by `performance.now()`. */
  lastSuccess: number | undefined;
  /** Deliveries that have failed since then, and certainly not because of the account. */
  readonly atFault = new Set<string>();
  /** By signature. */
  private readonly streaks = new Map<string, Streak>();
  private readonly acceptedDomains = new Set<string>();
  private readonly held = new Set<string>();
  private readonly onLastAttempt = new Set<string>();
  /** Were held until the account was repaired. */
  private readonly released = new Set<string>();
  private readonly ends = new EventEmitter().setMaxListeners(0);
  private successes = 0;
  /** Successes of messages that were refused before. */
  private repairs = 0;
  private sending = 0;
  private nextTrial = 0;

  /** @param interval between two probes, in ms */
  constructor(private readonly interval: number) {}

  /** How long to postpone a held message, in ms. Longer than a pause, so that other messages go first. */
  get delay(): number {
    return Math.max(1.5 * this.interval, 10 * this.held.size);
  }

  /** Of the held messages, one is sent per probe. */
  mustWait(id: string): boolean {
    if (!this.held.has(id)) return false;
    if (performance.now() < this.nextTrial) return true;
    this.nextTrial = performance.now() + this.interval;
    return false;
  }

  async weigh(letter: Letter, send: () => Promise<TransportResult>): Promise<[TransportResult, Verdict]> {
    // A refusal may be older than a success that is reported before it, so the state at the start counts.
    const before = { successes: this.successes, repairs: this.repairs };
    const [isDuringPause, isLast] = [this.held.size > 0, this.onLastAttempt.has(letter.id)];
    const result = await this.observe(letter.id, send);
    if (result.outcome.type === 'succeeded') remember(this.acceptedDomains, domainOf(letter.to));
    const mark = markOf(result.outcome);
    if (result.refused || result.outcome.type !== 'failed') return [result, 'own'];
    if (!mark) remember(this.atFault, letter.id);
    if (!mark || (isLast && this.onLastAttempt.delete(letter.id))) return [result, 'own'];

    const streak = this.extendStreak(mark, letter);
    const hasRepeated = (): boolean =>
      isDuringPause || mark.isCorroborated === true || streak.domains.size >= severalDomains;
    const successes = isDuringPause ? before.successes : this.successes;
    // The messages of a burst are refused together. Waiting for them keeps the first ones from failing.
    const wait = Math.min(longestWait, letter.remaining() / 2, isDuringPause ? this.interval / 10 : Infinity);
    await this.waitWhile(wait, () => this.successes === successes && (this.sending > 0 || hasRepeated()));
    if (!hasRepeated()) return [result, 'own'];
    if (this.successes === successes) {
      remember(this.held, letter.id);
      return [result, streak.isConfirmed || mark.isCorroborated ? 'account' : 'suspected'];
    }
    if (this.repairs === before.repairs) remember(this.onLastAttempt, letter.id);
    return [result, 'again'];
  }

  private extendStreak({ signature }: RefusalMark, { id, to }: Letter): Streak {
    const streak: Streak = this.streaks.get(signature) ?? { domains: new Set(), ids: new Set(), isConfirmed: false };
    this.streaks.set(signature, streak);
    const isFurther = streak.domains.size >= severalDomains && !streak.ids.has(id);
    remember(streak.domains, domainOf(to));
    remember(streak.ids, id);
    streak.isConfirmed ||= streak.ids.size >= manyMessages || (isFurther && this.acceptedDomains.has(domainOf(to)));
    return streak;
  }

  private async observe(id: string, send: () => Promise<TransportResult>): Promise<TransportResult> {
    const began = performance.now();
    this.sending += 1;
    try {
      const result = await send();
      if (result.outcome.type === 'succeeded') this.noteSuccess(id, began);
      return result;
    } finally {
      this.sending -= 1;
      // Later, so that the result has been counted.
      setImmediate(() => this.ends.emit('end'));
    }
  }

  private noteSuccess(id: string, began: number): void {
    this.successes += 1;
    this.lastSuccess = began;
    // If a refused message succeeds, the account was the cause, and the other refusals say nothing about their
    // recipients.
    if (this.released.delete(id) || this.held.has(id) || this.onLastAttempt.has(id)) {
      this.repairs += 1;
      for (const each of [...this.held, ...this.onLastAttempt]) remember(this.released, each);
      this.onLastAttempt.clear();
    } else for (const each of this.held) remember(this.onLastAttempt, each);
    for (const known of [this.held, this.streaks, this.atFault]) known.clear();
  }

  private async waitWhile(ms: number, isOpen: () => boolean): Promise<void> {
    const end = performance.now() + ms;
    while (isOpen() && performance.now() < end) {
      const waited = new AbortController();
      await withTimeout(
        end - performance.now(),
        once(this.ends, 'end', waited).catch(() => undefined),
      );
      waited.abort();
    }
  }
}

function remember(ids: Set<string>, id: string): void {
  if (ids.add(id).size > mostKept) ids.delete(ids.values().next().value!);
}
