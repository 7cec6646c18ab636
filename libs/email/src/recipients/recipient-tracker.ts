// A retry narrows the envelope. `RecipientTracker` stores digests of the finished recipients under the claim's token,
// before the outcome. Positions wouldn't do, because a handler can reorder its recipients. If only copies remain, the
// same transaction records `emailSent` and takes the delivery out of its ordering key. A second delivery for the copies
// would have another id, from which handlers derive their links.
import { setTimeout as sleep } from 'node:timers/promises';
import { Inject, Injectable } from '@nestjs/common';
import { type Attempt, type Outcome, retry, succeeded } from '../../../deliveries/src';
import { DeliveriesLogger } from '../../../options/src';
import { copyDeferredKind, noteLostCopy, QueueSeam } from '../../../queue/src';
import { verdictOf } from '../answers/results';
import { countLostCopies, type EmailReceipt, receiptWith, withCopyCounts } from '../answers/receipts';
import type { PreparedEmail, TransportContext, TransportResult } from '../transport';
import { type AddressKeys, recipientDigests } from './recipient-digests';
import { optionsToken } from '../tokens';

/** What the column `email_progress` stores for an email that has reached only some of its recipients. */
interface EmailProgress {
  /** The digests of the recipients that need no further attempt. */
  readonly finished: readonly string[];
  /** Set once the first recipient has the email: when a recipient was last finished, in ms since 1970. */
  readonly copiesSince?: number;
  /** How many of the finished recipients were refused. */
  readonly refusedCopies?: number;
}

/** The delay before a failed write of an email's progress is repeated. */
const storeRetryDelayMs = 250;

const logger = new DeliveriesLogger('Email');

/** The attempts whose outcome {@link RecipientTracker.send} has decided. */
const attemptsWithEmail = new WeakSet<Attempt>();

/** Gives each recipient of an email one copy, however many attempts and processes that takes. */
@Injectable()
export class RecipientTracker {
  constructor(
    private readonly seam: QueueSeam,
    @Inject(optionsToken) private readonly options: { readonly encryptionKeys?: AddressKeys | undefined },
  ) {}

  /**
   * Calls `send` with an email that goes only to the recipients that earlier attempts have left, and returns the
   * outcome of the attempt. An email with one recipient costs no statement.
   */
  async send(
    id: string,
    email: PreparedEmail,
    attempt: Attempt,
    send: (email: PreparedEmail) => Promise<Outcome>,
  ): Promise<Outcome> {
    attemptsWithEmail.add(attempt);
    if (email.recipients.length === 1) return withLostCopies(attempt, await send(email), email.droppedCopies ?? 0);
    const progress = await this.readProgress(attempt).catch((error: unknown) => {
      email.discard?.();
      throw error;
    });
    const tracked = new TrackedAttempt(id, email, progress ?? { finished: [] }, {
      digestsOf: (address) => recipientDigests(id, address, this.options.encryptionKeys),
      store: (next, receipt) => this.store(attempt, next, receipt),
    });
    const outcome = tracked.outcomeAfter(await send({ ...email, send: (context) => tracked.send(context) }));
    return withLostCopies(attempt, outcome, tracked.lostCopies);
  }

  /**
   * Calls `run`, which is a whole attempt of an email handler. If that throws or fails before it has an email to send,
   * but the first recipient has the email already, only the copies are concerned.
   */
  async guard(id: string, attempt: Attempt, run: () => Promise<Outcome>): Promise<Outcome> {
    const outcomeForCopies = async (outcome: Outcome): Promise<Outcome | undefined> => {
      if (attempt.number === 1 || attemptsWithEmail.has(attempt)) return undefined;
      const progress = await this.readProgress(attempt).catch(() => undefined);
      if (progress?.copiesSince === undefined) return undefined;
      const next = outcomeOfCopies(outcome);
      if (next.type === 'succeeded') {
        logger.warn(`Delivery ${id}: its deferred copies are given up, because this attempt had no email to send.`);
        noteLostCopy(attempt);
      }
      return next;
    };
    try {
      const outcome = await run();
      return (['retry', 'failed', 'cancelled'].includes(outcome.type) && (await outcomeForCopies(outcome))) || outcome;
    } catch (error) {
      const outcome = await outcomeForCopies(retry('error'));
      if (!outcome) throw error;
      return outcome;
    }
  }

  /** Returns `skip`, or a success if the first recipient has the email already, so that only copies are skipped. */
  async skipOpen(id: string, attempt: Attempt, skip: Outcome): Promise<Outcome> {
    const progress = attempt.number === 1 ? undefined : await this.readProgress(attempt);
    if (progress?.copiesSince === undefined) return skip;
    logger.warn(`Delivery ${id}: its deferred copies are given up, because the email has expired.`);
    noteLostCopy(attempt);
    return succeeded();
  }

  /** Reads which recipients of an attempt's email are finished. Returns undefined if none is. */
  private readProgress(attempt: Attempt): Promise<EmailProgress | undefined> {
    return this.seam.attempts.readProgress<EmailProgress>(attempt);
  }

  /** Stores an email's progress, and returns whether it could. It keeps trying until the attempt times out. */
  private async store(attempt: Attempt, progress: EmailProgress, receipt: EmailReceipt): Promise<boolean> {
    for (;;) {
      try {
        return await this.seam.attempts.storeProgress(attempt, progress, 'copiesSince', receipt);
      } catch {
        // Database errors are logged elsewhere.
        if (attempt.signal.aborted || attempt.remaining() < storeRetryDelayMs) return false;
      }
      await sleep(storeRetryDelayMs);
    }
  }
}

/** How a {@link TrackedAttempt} names and stores its finished recipients. */
interface ProgressStore {
  digestsOf(address: string): string[];
  store(progress: EmailProgress, receipt: EmailReceipt): Promise<boolean>;
}

/** One attempt of an email with several recipients. */
class TrackedAttempt {
  /** The codes of the copies that the relay has deferred in this attempt. */
  private deferredCopies: readonly string[] = [];
  /** Whether this attempt has finished copies that it could not store, so that a retry would repeat them. */
  private hasUnstoredCopies = false;
  /** How many copies the relay has refused in this attempt and the earlier ones. */
  private refusedCount: number;
  /** How many deferred copies this attempt has given up. */
  private givenUpCount = 0;

  constructor(
    private readonly id: string,
    private readonly email: PreparedEmail,
    /** The progress that is stored. */
    private progress: EmailProgress,
    private readonly progressStore: ProgressStore,
  ) {
    this.refusedCount = progress.refusedCopies ?? 0;
  }

  /** How many further recipients will never get the email. */
  get lostCopies(): number {
    return (this.email.droppedCopies ?? 0) + this.refusedCount + this.givenUpCount;
  }

  /** Sends to the open recipients. If another attempt may follow, it stores who is finished before it returns. */
  async send(context: TransportContext): Promise<TransportResult> {
    const { progressStore } = this;
    const known = new Set(this.progress.finished);
    const isFinished = (address: string): boolean =>
      progressStore.digestsOf(address).some((digest) => known.has(digest));
    // An application's own transport never finishes single recipients, so it gets only the public fields.
    const result = await this.email.send(known.size > 0 ? { ...context, isFinished } : context);

    const { split } = verdictOf(result);
    const { finished = [], refusedCopies = [], deferredCopies = [] } = split ?? {};
    this.deferredCopies = deferredCopies;
    this.refusedCount += refusedCopies.length;
    logLostCopies(this.id, refusedCopies);
    const isAccepted = result.outcome?.type === 'succeeded';
    if (finished.length === 0 || (isAccepted && deferredCopies.length === 0)) return result;

    const hasOnlyCopies = isAccepted || this.hasOnlyCopies;
    const next: EmailProgress = {
      finished: [...known, ...finished.map((address) => progressStore.digestsOf(address)[0]!)],
      ...(hasOnlyCopies && { copiesSince: Date.now() }),
      ...(this.refusedCount > 0 && { refusedCopies: this.refusedCount }),
    };
    const receipt = receiptWith(this.email.messageId, result.providerId);
    const isStored = await progressStore.store(next, withCopyCounts(receipt, this.lostCopies, deferredCopies.length));
    if (isStored) this.progress = next;
    else this.hasUnstoredCopies = this.hasOnlyCopies;
    return result;
  }

  /** Returns the outcome of the attempt. */
  outcomeAfter(outcome: Outcome): Outcome {
    const isAccepted = outcome.type === 'succeeded';
    if (!this.hasOnlyCopies) {
      if (isAccepted) this.giveUp(this.deferredCopies);
      return outcome;
    }
    const hasDeferredCopies = isAccepted && this.deferredCopies.length > 0;
    const wanted = hasDeferredCopies ? retry(copyDeferredKind) : outcome;
    const next = this.hasUnstoredCopies ? succeeded() : outcomeOfCopies(wanted);
    const cause = 'kind' in outcome ? outcome.kind : outcome.type;
    if (next.type === 'succeeded') this.giveUp(isAccepted ? this.deferredCopies : [cause]);
    return next;
  }

  /** Gives up the copies that have met these errors. */
  private giveUp(codes: readonly string[]): void {
    this.givenUpCount += codes.length;
    logLostCopies(this.id, codes);
  }

  private get hasOnlyCopies(): boolean {
    return this.progress.copiesSince !== undefined;
  }
}

/** Returns the outcome of an attempt. If it is a success with lost copies, operators and `emailSent` learn of them. */
function withLostCopies(attempt: Attempt, outcome: Outcome, lostCopies: number): Outcome {
  if (outcome.type === 'succeeded' && lostCopies > 0) {
    noteLostCopy(attempt);
    countLostCopies(outcome, lostCopies);
  }
  return outcome;
}

/** Returns the outcome of an attempt after which the first recipient has the email. Nothing can fail it then. */
function outcomeOfCopies(outcome: Outcome): Outcome {
  if (outcome.type === 'postponed') return outcome;
  if (outcome.type === 'retry') return retry(copyDeferredKind);
  // This success has no receipt, because `emailSent` was recorded with the progress.
  return succeeded();
}

/** Warns of copies that won't be sent, without their addresses. */
function logLostCopies(id: string, codes: readonly string[]): void {
  for (const code of new Set(codes)) {
    const count = codes.filter((other) => other === code).length;
    const who = count === 1 ? 'the recipient of a copy' : `the recipients of ${count} copies`;
    logger.warn(`Delivery ${id}: the relay rejected ${who} (${code}).`);
  }
}
