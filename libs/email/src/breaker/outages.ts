import type { Outcome } from 'nest-deliveries';
import { isRelayError, noteRelayFault } from '../../../monitoring/src';
import { emailHandlersChannel, kindOfThrown } from '../../../queue/src';
import { minuteMs } from '../../../utils/src';
import type { EmailAttempt } from './refusal-classifier';
import type { TransportResult } from '../transport';

/** How long a failure of a transport is reported if no further email shows whether it lasts. */
const outageTtlMs = 5 * minuteMs;

/** Matches the stored error of an attempt that got a reply, such as `421` or `422:406`. */
const replyCodePattern = /^\d{3}(:|$)/;
/** Matches the statuses with which a provider's API says that it is down. A 5xx of SMTP is retried only with others. */
const serverErrorPattern = /^50[0234](:|$)/;

/** Where a transport has failed: before it got a recipient, which a probe can test too, or only with a message. */
export type OutageStage = 'session' | 'message';

/** The latest sign that a transport can't be used. */
export interface Outage {
  /** The stored error, such as `ECONNREFUSED` or `421`. */
  readonly reason: string;
  readonly stage: OutageStage;
  /** When it happened, by `performance.now()`. */
  readonly at: number;
}

/** The outcomes of SMTP replies that are about the relay. Like refusal marks, they are kept beside the public values. */
const stagesByOutcome = new WeakMap<Outcome, OutageStage>();

/** Marks an outcome if its reply says that the relay is out of service, and returns that outcome. */
export function markOutage(outcome: Outcome, stage: OutageStage): Outcome {
  stagesByOutcome.set(outcome, stage);
  return outcome;
}

/** Whether an error code is that of a connection that has failed or timed out, so that no reply came. */
export const isConnectionError = (code: string): boolean =>
  !replyCodePattern.test(code) && isRelayError(emailHandlersChannel, code);

/** Remembers whether the last email that a transport got has met an outage. It pauses nothing. */
export class OutageWatch {
  private latest: Outage | undefined;

  /** The transport's outage. It ends with another answer, or after five minutes. */
  get current(): Outage | undefined {
    return this.latest && performance.now() - this.latest.at < outageTtlMs ? this.latest : undefined;
  }

  /** Calls `send`, and takes note of what its result or error says about the transport. */
  async observe(email: EmailAttempt, send: () => Promise<TransportResult>): Promise<TransportResult> {
    try {
      const result = await send();
      this.observeOutcome(email, result.outcome);
      return result;
    } catch (error) {
      const reason = kindOfThrown(error);
      if (isConnectionError(reason)) this.begin(reason, 'session');
      throw error;
    }
  }

  /** Outcomes that the transport had no part in, such as the error of a template, change nothing. */
  private observeOutcome(email: EmailAttempt, outcome: Outcome): void {
    if (outcome.type === 'succeeded') this.latest = undefined;
    if (outcome.type !== 'retry' && outcome.type !== 'failed') return;
    const { kind } = outcome;
    // The attempt may have spent its time waiting. `LateAnswers` reports a transport that stalls.
    if (kind === 'timeout' && email.remaining() <= 0) return;
    const isServerError = outcome.type === 'retry' && serverErrorPattern.test(kind);
    const stage = stagesByOutcome.get(outcome) ?? (isServerError || isConnectionError(kind) ? 'session' : undefined);
    if (stage) {
      this.begin(kind, stage);
      noteRelayFault(email.id);
    } else if (replyCodePattern.test(kind)) {
      this.latest = undefined;
    }
  }

  private begin(reason: string, stage: OutageStage): void {
    this.latest = { reason, stage, at: performance.now() };
  }
}
