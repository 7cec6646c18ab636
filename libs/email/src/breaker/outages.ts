import { errorInWords, explainConnectionError, noteRelayFault, OutageLog } from '../../../monitoring/src';
import { DeliveriesLogger } from '../../../options/src';
import { kindOfThrown } from '../../../queue/src';
import { minuteMs, secondMs } from '../../../utils/src';
import { isConnectionError, mayBeThrottle, statusInCode, type Verdict } from '../answers/judge';
import { verdictOf } from '../answers/results';
import { domainOf } from '../compose/address';
import type { EmailAttempt } from './refusal-classifier';
import type { TransportResult } from '../transport';

/** How long a failure of a transport is reported if no further email shows whether it lasts. */
const outageTtlMs = 5 * minuteMs;

/**
 * How long after an accepted email a reply that may be a throttle counts as no outage. The time is longer if the
 * transport has lately accepted an email after such a reply, because many limits last a minute.
 */
const throttleGraceMs = { first: 5 * secondMs, repeated: minuteMs };

/** The latest sign that a transport can't be used. */
export interface Outage {
  /** The stored error, such as `ECONNREFUSED` or `421`. */
  readonly reason: string;
  /** When it happened, by `performance.now()`. */
  readonly at: number;
}

/** Remembers whether the last email that a transport got has met an outage, and logs outages. It pauses nothing. */
export class OutageWatch {
  /** `reportedFrom` is the time from which the outage counts. `domain` is that of the refused recipient. */
  private latest: (Outage & { readonly reportedFrom: number; readonly domain?: string }) | undefined;
  /** When the transport last accepted an email, by `performance.now()`, and for which domain. */
  private accepted = { at: -Infinity, domain: '' };
  /** When an accepted email last ended an outage, by `performance.now()`. */
  private recoveredAt = -Infinity;
  private readonly log: OutageLog;

  /** @param label returns the transport's name at the start of a sentence */
  constructor(label: () => string) {
    this.log = new OutageLog(new DeliveriesLogger('Email'), {
      minFailures: 1,
      minDurationMs: 0,
      describeStart: (error) => {
        const problem = `${label()} is unavailable: ${errorInWords(error)}. Its emails wait, and are retried.`;
        return [problem, explainConnectionError(error)].filter(Boolean).join(' ');
      },
      describeEnd: (duration) => `${label()} accepts emails again, after ${duration}.`,
    });
  }

  /** The transport's outage. It ends with another answer, or after five minutes. */
  get current(): Outage | undefined {
    const { latest } = this;
    const now = performance.now();
    return latest && now >= latest.reportedFrom && now - latest.at < outageTtlMs ? latest : undefined;
  }

  /** Calls `send`, and takes note of what its result or error says about the transport. */
  async observe(email: EmailAttempt, send: () => Promise<TransportResult>): Promise<TransportResult> {
    try {
      const result = await send();
      this.observeVerdict(email, verdictOf(result));
      return result;
    } catch (error) {
      const reason = kindOfThrown(error);
      if (isConnectionError(reason)) {
        this.latest = { reason, at: performance.now(), reportedFrom: 0 };
        this.reportFault(email, reason);
      }
      throw error;
    }
  }

  /** Outcomes that the transport had no part in, such as the error of a template, change nothing. */
  private observeVerdict(email: EmailAttempt, verdict: Verdict): void {
    const { outcome, concerns } = verdict;
    const domain = domainOf(email.to).toLowerCase();
    if (outcome.type === 'succeeded') this.noteAccepted(domain);
    if (outcome.type !== 'retry' && outcome.type !== 'failed') return;
    const { kind } = outcome;
    // The attempt may have spent its time waiting. `LateAnswers` reports a transport that stalls.
    if (kind === 'timeout' && email.remaining() <= 0) return;
    if (concerns === 'connection') {
      const at = performance.now();
      const reportedFrom = this.countsFrom(verdict, kind, domain);
      this.latest = { reason: kind, at, reportedFrom, domain };
      if (at >= reportedFrom) this.reportFault(email, kind);
    } else if (statusInCode(kind) !== undefined) {
      this.latest = undefined;
    }
  }

  private reportFault({ id }: EmailAttempt, error: string): void {
    noteRelayFault(id);
    this.log.recordFailure(error);
  }

  private noteAccepted(domain: string): void {
    this.log.recordSuccess();
    const at = performance.now();
    if (this.latest) this.recoveredAt = at;
    this.accepted = { at, domain };
    this.latest = undefined;
  }

  /** Returns the time from which a refusal counts as an outage. Emails that were accepted lately speak against one. */
  private countsFrom(verdict: Verdict, kind: string, domain: string): number {
    const now = performance.now();
    if (mayBeThrottle(verdict)) {
      const isRepeated = now - this.recoveredAt < outageTtlMs;
      return this.accepted.at + (isRepeated ? throttleGraceMs.repeated : throttleGraceMs.first);
    }
    // With 421, the relay closes the connection, regardless of the recipient.
    if (verdict.stage !== 'recipient' || kind === '421') return 0;
    const isOnlyDomain = !this.latest || (this.latest.domain === domain && !this.current);
    const acceptsOthers = this.accepted.at > -Infinity && this.accepted.domain !== domain;
    return isOnlyDomain && acceptsOthers ? Infinity : 0;
  }
}
