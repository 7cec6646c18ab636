import { noteRelayFault } from '../../../monitoring/src';
import { kindOfThrown } from '../../../queue/src';
import { minuteMs } from '../../../utils/src';
import { isConnectionError, statusInCode, type Verdict } from '../answers/judge';
import { verdictOf } from '../answers/results';
import type { EmailAttempt } from './refusal-classifier';
import type { TransportResult } from '../transport';

/** How long a failure of a transport is reported if no further email shows whether it lasts. */
const outageTtlMs = 5 * minuteMs;

/** Where a transport has failed: before it got a recipient, which a probe can test too, or only with a message. */
type OutageStage = 'session' | 'message';

/** The latest sign that a transport can't be used. */
export interface Outage {
  /** The stored error, such as `ECONNREFUSED` or `421`. */
  readonly reason: string;
  readonly stage: OutageStage;
  /** When it happened, by `performance.now()`. */
  readonly at: number;
}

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
      this.observeVerdict(email, verdictOf(result));
      return result;
    } catch (error) {
      const reason = kindOfThrown(error);
      if (isConnectionError(reason)) this.begin(reason, 'session');
      throw error;
    }
  }

  /** Outcomes that the transport had no part in, such as the error of a template, change nothing. */
  private observeVerdict(email: EmailAttempt, { outcome, concerns, stage }: Verdict): void {
    if (outcome.type === 'succeeded') this.latest = undefined;
    if (outcome.type !== 'retry' && outcome.type !== 'failed') return;
    const { kind } = outcome;
    // The attempt may have spent its time waiting. `LateAnswers` reports a transport that stalls.
    if (kind === 'timeout' && email.remaining() <= 0) return;
    if (concerns === 'connection') {
      this.begin(kind, stage === 'recipient' || stage === 'message' ? 'message' : 'session');
      noteRelayFault(email.id);
    } else if (statusInCode(kind) !== undefined) {
      this.latest = undefined;
    }
  }

  private begin(reason: string, stage: OutageStage): void {
    this.latest = { reason, stage, at: performance.now() };
  }
}
