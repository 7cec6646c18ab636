// A refusal with an unknown text is classified by whether it repeats. The first emails fail at once, since one bad
// address is the usual case, and are retried if the refusal repeats. Mistyped domains repeat too, and no list knows
// every relay's words for them, so a repeat only raises a suspicion. If the suspicion leads to a pause, that pause ends
// after two seconds, to try emails that haven't been refused. The patterns of known refusals are still needed for
// `outcomeOfSmtpError`, which sees one reply, and for applications whose recipients share a domain.
import { EventEmitter, once } from 'node:events';
import { BoundedSet, withTimeout } from '../../../utils/src';
import { domainOf } from '../compose/address';
import type { Suspicion } from '../answers/judge';
import { verdictOf } from '../answers/results';
import type { TransportResult } from '../transport';

/** How many unrelated refusals of one kind, with no success in between, make the account a suspect. */
const refusalsToSuspectAccount = 3;
/** How many emails must get the same refusal to rule out typos, even if none of their domains is known to work. */
const refusalsToConfirmAccount = 10;
/** How long a refused email waits for the results of other emails before it is classified. */
const maxWaitForOtherResultsMs = 1_000;
/** How many delivery ids or domains each set of the classifier remembers. */
const maxRememberedEntries = 10_000;

/** The attempt to send one email, as far as classifying its result needs it. */
export interface EmailAttempt {
  /** The id of the delivery. */
  readonly id: string;
  /** The number of the attempt, from 1. */
  readonly number: number;
  readonly to: string;
  /** Returns the time left for the attempt, in ms. */
  remaining(): number;
}

/**
 * The likely cause of an email's result:
 *
 * - `own`: the result concerns this email, and applies as it is
 * - `suspected`: the refusal has repeated, which mistyped domains would cause too
 * - `account`: after that, it has also hit a domain that worked before, or many emails
 * - `again`: the refusal has repeated, but another email has succeeded since, so this one is sent again
 */
export type RefusalVerdict = 'own' | 'suspected' | 'account' | 'again';

/** A transport's result with its likely cause. */
interface ClassifiedResult {
  readonly result: TransportResult;
  readonly verdict: RefusalVerdict;
}

/** The domains and deliveries that got the same refusal since the last success. */
interface RefusalStreak {
  readonly domains: Set<string>;
  readonly deliveryIds: Set<string>;
  /** Whether the streak shows that the account is refused. */
  isConfirmed: boolean;
}

/**
 * Tells refusals of the account from those of a recipient by what happens to other emails in this process.
 *
 * An email whose refusal has repeated is a suspect: it is postponed instead of failed. After another email has
 * succeeded, it gets one more attempt, since the account may have been repaired. If that is refused too, it fails.
 */
export class RefusalClassifier {
  /** When the last successful send began, by `performance.now()`. */
  lastSuccessAt: number | undefined;
  /**
   * The deliveries that have failed since the last success and must not be retried automatically: the account was
   * certainly not the cause, or they have been retried already.
   */
  readonly excludedFromRetry = new BoundedSet<string>(maxRememberedEntries);
  private readonly streaksBySignature = new Map<string, RefusalStreak>();
  /** The recipients' domains for which the transport has accepted an email. */
  private readonly acceptedDomains = new BoundedSet<string>(maxRememberedEntries);
  /** The deliveries that are postponed instead of failed, because their refusal may concern the account. */
  private readonly suspectIds = new BoundedSet<string>(maxRememberedEntries);
  /** The refused deliveries that get one more attempt, because another email has succeeded since. */
  private readonly lastAttemptIds = new BoundedSet<string>(maxRememberedEntries);
  /** The deliveries that were suspects until the account was repaired. */
  private readonly releasedIds = new BoundedSet<string>(maxRememberedEntries);
  /** Emits `end` after each send, to wake the refused emails that wait for other results. */
  private readonly sendEvents = new EventEmitter().setMaxListeners(0);
  /** How many emails have succeeded. A refused email compares it to see whether another has succeeded since. */
  private successCount = 0;
  /** How many emails have succeeded that were refused before. Each shows that the account was repaired. */
  private repairCount = 0;
  private sendsInFlight = 0;
  /** When the next suspect may be sent, by `performance.now()`. */
  private nextTrialAt = 0;

  constructor(private readonly probeIntervalMs: number) {}

  /** How long to postpone a suspect, in ms. It is longer than a pause, so that other emails go first. */
  get suspectDelayMs(): number {
    return Math.max(1.5 * this.probeIntervalMs, 10 * this.suspectIds.size);
  }

  /** Whether this email must wait. Only one suspect is sent per probe interval. */
  mustWait(id: string): boolean {
    if (!this.suspectIds.has(id)) return false;
    if (performance.now() < this.nextTrialAt) return true;
    this.nextTrialAt = performance.now() + this.probeIntervalMs;
    return false;
  }

  /** Sends an email, and decides whether a refusal concerns only that email or the whole account. */
  async sendAndClassify(email: EmailAttempt, send: () => Promise<TransportResult>): Promise<ClassifiedResult> {
    // A refusal may be older than a success that is reported before it, so the state at the start counts.
    const successesAtStart = this.successCount;
    const repairsAtStart = this.repairCount;
    const isDuringPause = this.suspectIds.size > 0;
    const isLastAttempt = this.lastAttemptIds.has(email.id);

    const result = await this.sendAndRecord(email.id, send);
    if (result.outcome.type === 'succeeded') this.acceptedDomains.add(domainOf(email.to));
    const { suspicion } = verdictOf(result);
    if (result.refused || result.outcome.type !== 'failed') return { result, verdict: 'own' };
    if (!suspicion) {
      this.excludedFromRetry.add(email.id);
      return { result, verdict: 'own' };
    }
    // If the account was repaired during the send, the id is gone, and this attempt no longer counts as the last.
    if (isLastAttempt && this.lastAttemptIds.delete(email.id)) return { result, verdict: 'own' };

    const streak = this.extendStreak(suspicion, email);
    const hasRepeated = (): boolean => isDuringPause || this.pointsToAccount(suspicion, streak, email);
    const knownSuccesses = isDuringPause ? successesAtStart : this.successCount;
    // The emails of a burst are refused together. Waiting for their results keeps the first ones from failing.
    const pauseLimitMs = isDuringPause ? this.probeIntervalMs / 10 : Infinity;
    const waitMs = Math.min(maxWaitForOtherResultsMs, email.remaining() / 2, pauseLimitMs);
    await this.waitWhile(
      waitMs,
      () => this.successCount === knownSuccesses && (this.sendsInFlight > 0 || hasRepeated()),
    );

    if (!hasRepeated()) return { result, verdict: 'own' };
    const hasOtherSucceeded = this.successCount !== knownSuccesses;
    if (hasOtherSucceeded) {
      if (this.repairCount === repairsAtStart) this.lastAttemptIds.add(email.id);
      return { result, verdict: 'again' };
    }
    this.suspectIds.add(email.id);
    return { result, verdict: streak.isConfirmed || suspicion.isCorroborated ? 'account' : 'suspected' };
  }

  /** Whether a refusal and those before it make the account a likelier cause than the recipients. */
  private pointsToAccount(suspicion: Suspicion, streak: RefusalStreak, { to }: EmailAttempt): boolean {
    if (suspicion.isCorroborated) return true;
    if (!suspicion.deniesRelaying) return streak.domains.size >= refusalsToSuspectAccount;
    // All recipients of an application may share a domain, so each email counts.
    return streak.deliveryIds.size >= refusalsToSuspectAccount || this.acceptedDomains.has(domainOf(to));
  }

  /** Adds a refused email to the streak of refusals with the same signature, and returns that streak. */
  private extendStreak({ signature }: Suspicion, { id, to }: EmailAttempt): RefusalStreak {
    const streak: RefusalStreak = this.streaksBySignature.get(signature) ?? {
      domains: new BoundedSet(maxRememberedEntries),
      deliveryIds: new BoundedSet(maxRememberedEntries),
      isConfirmed: false,
    };
    this.streaksBySignature.set(signature, streak);
    const domain = domainOf(to);
    const isNewSinceSuspicion = streak.domains.size >= refusalsToSuspectAccount && !streak.deliveryIds.has(id);
    streak.domains.add(domain);
    streak.deliveryIds.add(id);
    const refusesWorkingDomain = isNewSinceSuspicion && this.acceptedDomains.has(domain);
    streak.isConfirmed ||= streak.deliveryIds.size >= refusalsToConfirmAccount || refusesWorkingDomain;
    return streak;
  }

  /** Calls `send`, records a success, and wakes the refused emails that wait for other results. */
  private async sendAndRecord(id: string, send: () => Promise<TransportResult>): Promise<TransportResult> {
    const startedAt = performance.now();
    this.sendsInFlight += 1;
    try {
      const result = await send();
      if (result.outcome.type === 'succeeded') this.recordSuccess(id, startedAt);
      return result;
    } finally {
      this.sendsInFlight -= 1;
      // Emit in a later turn, so that the result has been counted.
      setImmediate(() => this.sendEvents.emit('end'));
    }
  }

  /** Ends all streaks after an accepted email, and lets the suspects be sent again. */
  private recordSuccess(id: string, startedAt: number): void {
    this.successCount += 1;
    this.lastSuccessAt = startedAt;
    const wasReleased = this.releasedIds.delete(id);
    const wasRefusedBefore = wasReleased || this.suspectIds.has(id) || this.lastAttemptIds.has(id);
    if (wasRefusedBefore) {
      // The account was the cause, so the other refusals say nothing about their recipients.
      this.repairCount += 1;
      for (const refusedId of [...this.suspectIds, ...this.lastAttemptIds]) this.releasedIds.add(refusedId);
      this.lastAttemptIds.clear();
    } else {
      for (const suspectId of this.suspectIds) this.lastAttemptIds.add(suspectId);
    }
    this.suspectIds.clear();
    this.streaksBySignature.clear();
    this.excludedFromRetry.clear();
  }

  /** Waits up to `timeoutMs` while `condition` holds. The condition is checked again whenever a send ends. */
  private async waitWhile(timeoutMs: number, condition: () => boolean): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    while (condition() && performance.now() < deadline) {
      const cleanup = new AbortController();
      await withTimeout(
        deadline - performance.now(),
        once(this.sendEvents, 'end', cleanup).catch(() => undefined),
      );
      cleanup.abort();
    }
  }
}
