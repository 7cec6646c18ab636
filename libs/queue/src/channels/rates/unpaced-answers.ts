import { secondMs } from '../../../../utils/src';
import type { UnpacedSummary } from './learned-rate';

/** How many answers are kept, and for how long. They must span several bursts, because a single one shows no rate. */
const maxAnswers = 300;
const maxAnswerAgeMs = 30 * secondMs;
/** A shorter time says little about a rate, so acceptances are spread over at least this long. */
const minSpanMs = 100;
/** How many acceptances a limit may let through between two refusals, however little time has passed. */
const luckyAcceptances = 2;

/** The answer to a request. */
interface Answer {
  /** When the request began, by `performance.now()`. */
  readonly startedAt: number;
  readonly isAccepted: boolean;
}

/**
 * The latest answers that a receiver gave before it had a rate. A limit is used up at each refusal, so what a receiver
 * accepts between two refusals is within its limit. If it later refuses a much lower rate, it has no limit.
 */
export class UnpacedAnswers {
  private answers: Answer[] = [];

  add(answer: Answer): void {
    const recent = this.answers.filter(({ startedAt }) => startedAt > answer.startedAt - maxAnswerAgeMs);
    this.answers = [...recent, answer].slice(-maxAnswers);
  }

  clear(): void {
    this.answers = [];
  }

  /** Returns what the receiver accepted between its first and its last refusal. */
  summarize(): UnpacedSummary {
    const refusalTimes = this.answers.filter(({ isAccepted }) => !isAccepted).map(({ startedAt }) => startedAt);
    const from = Math.min(...refusalTimes);
    const until = Math.max(...refusalTimes);
    const between = this.answers.filter(({ startedAt }) => startedAt > from && startedAt < until);
    const accepted = between.filter(({ isAccepted }) => isAccepted).length;
    // The requests of a burst arrive in any order, so a few acceptances among many refusals prove nothing.
    const isConclusive = accepted > luckyAcceptances && accepted >= refusalTimes.length / 2;
    const perSecond = ((accepted - luckyAcceptances) * secondMs) / Math.max(minSpanMs, until - from);
    return { accepted, perSecond: isConclusive ? perSecond : 0 };
  }
}
