// An overdue email keeps its claim. Most transports can't be aborted, and aborting after `DATA` causes a second copy.
// So `LateAnswers` prolongs the attempt, which frees the worker's slot but not the transport's.
import { setTimeout as sleep } from 'node:timers/promises';
import { Inject, Injectable } from '@nestjs/common';
import { type Attempt, type Delivery, failed, type Outcome, postponed, retry } from '../../../deliveries/src';
import { DeliveriesLogger } from '../../../options/src';
import { prolong, QueueSeam } from '../../../queue/src';
import { BoundedMap, withTimeout } from '../../../utils/src';
import { noAnswerCode, type TransportBreaker } from '../breaker/transport-breaker';
import { receiptOf } from '../answers/receipts';
import type { Queue } from '../queue-providers';
import { optionsToken, queueToken } from '../tokens';

/** How many outcomes of overdue emails a process remembers. */
const maxRememberedOutcomes = 10_000;
/** An overdue email is reported to operators after this many times the option `timeout`. */
const usualWaitFactor = 6;

/** An email whose attempt was aborted while its transport had it. */
interface OverdueEmail {
  readonly delivery: Pick<Delivery, 'id' | 'channel' | 'destination'>;
  readonly attempt: Attempt;
  readonly breaker: TransportBreaker;
  /** The outcome that the transport eventually reports. The promise never rejects, and may never resolve. */
  readonly answer: Promise<Outcome>;
}

/** The eventual results of an email that its transport still has after `sendTimeout`; see {@link LateAnswers}. */
interface TrackedAnswer {
  /** The outcome of the email's attempt. */
  readonly outcome: Promise<Outcome>;
  /** The transport's answer, or undefined after `answerTimeout`. */
  readonly answerOrTimeout: Promise<Outcome | undefined>;
}

/** Keeps an overdue email in flight while its transport still has it, so that no process sends a second copy. */
@Injectable()
export class LateAnswers {
  private readonly logger = new DeliveriesLogger('Email');
  /** The outcome for a further attempt in this process, in case the claim of an overdue email was lost. */
  private readonly outcomesByDeliveryId = new BoundedMap<string, Outcome>(maxRememberedOutcomes);

  /** @param timeouts the options `timeout` and `answerTimeout`, in ms */
  constructor(
    private readonly seam: QueueSeam,
    @Inject(queueToken) private readonly queue: Queue,
    @Inject(optionsToken) private readonly timeouts: { readonly timeout: number; readonly answerTimeout: number },
  ) {}

  /** Returns the outcome for a delivery that the transport still has, or has accepted late. */
  knownOutcome(id: string): Outcome | undefined {
    return this.outcomesByDeliveryId.get(id);
  }

  /** Prolongs the attempt of an overdue email until its transport answers, or `answerTimeout` has passed. */
  trackOverdue(email: OverdueEmail): TrackedAnswer {
    const answerOrTimeout = this.waitForAnswer(email);
    if (!prolong(email.attempt, answerOrTimeout)) {
      return { answerOrTimeout, outcome: Promise.resolve(retry('timeout')) };
    }
    this.markUnanswered(email, 'timeout');
    return { answerOrTimeout, outcome: answerOrTimeout.then((outcome) => outcome ?? this.failUnanswered(email)) };
  }

  /**
   * Waits up to `answerTimeout` for the transport's answer, and reports the email to operators once the wait is
   * unusually long. The timers don't keep a process alive that has shut down.
   */
  private async waitForAnswer(email: OverdueEmail): Promise<Outcome | undefined> {
    const { delivery, answer, breaker } = email;
    const { timeout, answerTimeout } = this.timeouts;
    const outcomeWhileWaiting = postponed('1s');
    this.outcomesByDeliveryId.set(delivery.id, outcomeWhileWaiting);
    void answer.then((outcome) => outcome.type === 'succeeded' && this.outcomesByDeliveryId.set(delivery.id, outcome));

    const usualWaitMs = Math.min(usualWaitFactor * timeout, answerTimeout);
    let outcome = await withTimeout(usualWaitMs, answer, { ref: false });
    if (!outcome && usualWaitMs < answerTimeout) {
      const remainingWait = withTimeout(answerTimeout - usualWaitMs, answer, { ref: false });
      this.markUnanswered(email, noAnswerCode);
      outcome = await (breaker.isShuttingDown ? remainingWait : breaker.reportUnanswered(remainingWait));
    }
    if (this.outcomesByDeliveryId.get(delivery.id) === outcomeWhileWaiting) {
      this.outcomesByDeliveryId.delete(delivery.id);
    }
    return outcome;
  }

  /** Stores an error code on a delivery that is still in flight, so that operators see why it takes so long. */
  private markUnanswered({ delivery, attempt, breaker }: OverdueEmail, error: string): void {
    if (breaker.isShuttingDown) return;
    // Database errors are logged elsewhere.
    this.seam.attempts.markUnanswered(delivery, attempt, error).catch(() => undefined);
  }

  /** Fails a delivery that got no answer within `answerTimeout`, because a retry could send a second copy. */
  private failUnanswered(email: OverdueEmail): Outcome {
    this.logger.error(
      `Delivery ${email.delivery.id}: the transport has not answered within answerTimeout (${this.timeouts.answerTimeout} ms). ` +
        'The email may still be sent, so check the log of your relay or provider before you retry it.',
    );
    void email.answer.then((outcome) => this.correctFailure(email, outcome));
    return failed(noAnswerCode);
  }

  /**
   * Replaces the stored failure `no_answer` with the outcome that arrived afterwards. It tries again each second while
   * the database is down, or the failure is not written yet.
   */
  private async correctFailure({ delivery, attempt, breaker }: OverdueEmail, outcome: Outcome): Promise<void> {
    const isSent = outcome.type === 'succeeded' || outcome.type === 'skipped';
    const errorCode = 'kind' in outcome ? outcome.kind : 'timeout';
    const answer = isSent ? { error: null, receipt: receiptOf(outcome) } : { error: errorCode };
    while (!breaker.isShuttingDown) {
      try {
        const isCorrected = await this.seam.attempts.correctFailure(delivery, attempt, answer);
        const needsRetry = outcome.type === 'retry' || outcome.type === 'postponed';
        if (isCorrected && needsRetry) await this.queue.operations.retry(delivery.id, { actor: 'EmailModule' });
        if (isCorrected !== false) return;
      } catch {
        // Database errors are logged elsewhere.
      }
      await sleep(1_000, undefined, { ref: false });
    }
  }
}
