import { type Obstacle, type Obstacles, type Outcome, postponed, retry } from '../../../deliveries/src';
import { ProbedPause, type Trouble } from '../../../queue/src';
import { minuteMs, withTimeout } from '../../../utils/src';
import { pauseReasons } from './earlier-pauses';
import type { EarlyFailures } from './early-failures';
import type { IsolatedRefusals } from './isolated-refusals';
import { type Outage, OutageWatch } from './outages';
import { RefusalClassifier, type EmailAttempt } from './refusal-classifier';
import { RefusedTrials } from './refused-trials';
import { invalidSenderCode, tlsRequiredCode } from '../answers/answer';
import { verdictOf } from '../answers/results';
import type { TransportProblem, VerifyRelay } from '../smtp/verify-relay';
import type { TransportName, TransportResult } from '../transport';
import type { TransportPause } from './transport-pause';

/** The error code of an email that its transport has neither accepted nor refused. */
export const noAnswerCode = 'no_answer';

/** The time between the returns of two emails that were postponed for the same transport. */
const postponeSpacingMs = 20;
/** The longest delay that spacing out postponed emails can cause. */
const maxPostponeMs = 10 * minuteMs;
/** The longest pause of a transport that mistyped addresses can cause. */
const maxInferredPauseMs = 2_000;

/** The cause of a transport's pause. */
interface TransportTrouble extends Trouble {
  readonly refusal: TransportProblem;
  /** Whether the reply to `AUTH` was the refusal, so that a successful login ends the pause. */
  readonly isAtLogin?: boolean;
  /**
   * Retries the emails that failed before the refusal had repeated. It is set only if the refusal of the account was
   * inferred from repetition, and not stated in a reply.
   */
  readonly retryEarlyFailures?: (() => Promise<void>) | undefined;
}

/** The transport that a circuit breaker protects, its channels, and the timing of its probes. */
interface BreakerSettings {
  readonly name: TransportName;
  readonly channels: readonly string[];
  readonly probeIntervalMs: number;
  /** How long the relay may take for one reply. */
  readonly replyTimeoutMs: number;
}

/** Whether a refusal of the account or the sender came after the transport had seen the recipient or the message. */
function mayDependOnEmail(result: TransportResult): boolean {
  if (result.refused !== 'account' && result.refused !== 'sender') return false;
  const { stage = 'request' } = verdictOf(result);
  return stage === 'request' || stage === 'recipient' || stage === 'message';
}

/**
 * The circuit breaker of one transport. It pauses the transport in all replicas while its relay or provider refuses the
 * login or the account, and resumes it afterwards.
 *
 * Some refusals only show with a real email. Until one is accepted, emails are therefore sent one at a time, as trials
 * (the half-open state). If the refusal was only inferred from repetition, the recipients may be at fault, so all
 * emails that haven't been refused are sent.
 */
export class TransportBreaker {
  /** Pauses the transport, and probes it until it works again. */
  private readonly pause: ProbedPause<TransportTrouble>;
  /** Reports a repeated refusal until further emails decide. It has no channels, so it stops no email. */
  private readonly suspicion: ProbedPause<TransportTrouble>;
  /** Decides whether a refusal concerns the sending account or only one recipient. */
  private readonly classifier: RefusalClassifier;
  private readonly outages = new OutageWatch(() => this.transportLabel);
  /** The send of the one email that is testing whether the transport works again. */
  private trialInFlight: Promise<unknown> | undefined;
  private readonly refusedTrials: RefusedTrials;
  /** Whether a probe has ended the last pause for a repeated refusal. Refusals before that must not extend it. */
  private hasProbeEndedPause = false;
  /** How many emails the transport has left unanswered for unusually long. */
  private unansweredCount = 0;
  /** When the last postponed email is due again, by `performance.now()`. */
  private lastPostponedDueAt = 0;

  /** @param verifyRelay undefined unless the transport is the relay in the option `url` */
  constructor(
    private readonly verifyRelay: VerifyRelay | undefined,
    private readonly pauseStore: TransportPause,
    private readonly obstacles: Obstacles,
    private readonly earlyFailures: EarlyFailures,
    private readonly isolatedRefusals: IsolatedRefusals,
    private readonly settings: BreakerSettings,
  ) {
    const key = pauseStore.isOnlyTransport() ? 'email:relay' : `email:relay:${settings.name}`;
    this.pause = new ProbedPause(pauseStore, obstacles, {
      key,
      channels: settings.channels,
      checkIntervalMs: settings.probeIntervalMs,
      checkTimeoutMs: settings.replyTimeoutMs,
      check: () => this.probe(),
    });
    this.suspicion = new ProbedPause<TransportTrouble>(pauseStore, obstacles, {
      key: `${key}:suspected`,
      channels: [],
      checkIntervalMs: settings.probeIntervalMs,
      checkTimeoutMs: settings.replyTimeoutMs,
      check: async () => {
        // Retry again, because some failures may not have been written the last time.
        await this.suspicion.trouble?.retryEarlyFailures?.();
        return 'unsure';
      },
    });
    this.classifier = new RefusalClassifier(settings.probeIntervalMs);
    this.refusedTrials = new RefusedTrials(settings.probeIntervalMs);
  }

  /** The transport's current problem, for the health check. Undefined if this process knows of none. */
  get refusal(): TransportProblem | undefined {
    const trouble = this.pause.trouble ?? this.suspicion.trouble;
    return trouble?.refusal ?? (this.unansweredCount > 0 ? { reason: noAnswerCode } : undefined);
  }

  /** The outage that the transport's last email has met, for the health check. */
  get outage(): Outage | undefined {
    return this.outages.current;
  }

  /** Whether the application is shutting down, so that this breaker no longer probes or pauses. */
  get isShuttingDown(): boolean {
    return this.pause.isStopped;
  }

  /** Postpones an email if any process has paused the transport. The email returns in time for the next trial. */
  async postponeIfPaused(channel: string): Promise<Outcome | undefined> {
    const remainingMs = await this.pauseStore.remainingPauseMs(channel);
    if (remainingMs === 0) return undefined;
    const { probeIntervalMs } = this.settings;
    const untilProbeMs = remainingMs - this.pause.pauseDurationMs + probeIntervalMs;
    return this.postpone(Math.min(Math.abs(untilProbeMs) + postponeSpacingMs, probeIntervalMs, 5_000));
  }

  /**
   * Postpones an email by at least `minDelayMs`. The postponed emails return one after another, so that a large backlog
   * leaves the workers to other transports.
   */
  postpone(minDelayMs: number): Outcome {
    const now = performance.now();
    const nextFreeAt = Math.max(this.lastPostponedDueAt + postponeSpacingMs, now + minDelayMs);
    const dueAt = Math.min(nextFreeAt, now + maxPostponeMs);
    this.lastPostponedDueAt = dueAt;
    return postponed(Math.ceil(dueAt - now));
  }

  /** Tells operators that the transport has left an email unanswered for long, until `wait` ends. */
  async reportUnanswered<T>(wait: Promise<T>): Promise<T> {
    const key = `email:${noAnswerCode}:${this.settings.name}`;
    this.unansweredCount += 1;
    this.obstacles.report(key, {
      problem: `${this.transportLabel} has not answered for some emails (${noAnswerCode}).`,
      action: 'Check the relay or provider. The emails stay in flight, and fail after answerTimeout.',
      solved: `${this.transportLabel} has no more overdue emails in flight.`,
    });
    return wait.finally(() => {
      this.unansweredCount -= 1;
      if (this.unansweredCount === 0) this.obstacles.clear(key);
    });
  }

  /**
   * Sends an email through the circuit breaker, and returns its outcome. The email is postponed if it is a suspect, or
   * if another one is on trial. A refusal pauses the transport before the outcome is returned.
   */
  async sendGuarded(email: EmailAttempt, send: () => Promise<TransportResult>): Promise<Outcome> {
    if (this.classifier.mustWait(email.id)) return postponed(this.classifier.suspectDelayMs);
    if (!this.explicitTrouble) return this.handleResult(await this.sendAndClassify(email, send));
    if (this.refusedTrials.givesWay(email.id)) return this.postponeForPause();
    if (this.trialInFlight) {
      await this.trialInFlight;
      return this.explicitTrouble ? this.postponeForPause() : postponed(0);
    }
    const trial = this.sendAndClassify(email, send).then((result) => this.handleTrialResult(email, result));
    this.trialInFlight = trial
      .catch(() => undefined)
      .finally(() => {
        this.trialInFlight = undefined;
      });
    return trial;
  }

  /** Returns the outcome for a result that arrives after {@link sendGuarded} has returned, and updates the pause. */
  async handleLateResult(email: EmailAttempt, lateResult: TransportResult): Promise<Outcome> {
    const result = await this.sendAndClassify(email, () => Promise.resolve(lateResult));
    return this.explicitTrouble ? this.handleTrialResult(email, result) : this.handleResult(result);
  }

  /** Stops probing the transport, at shutdown. */
  stop(): void {
    this.pause.stop();
    this.suspicion.stop();
  }

  /**
   * Resumes the transport after a success or pauses it after a refusal, and returns the email's outcome. Only the first
   * refusal counts as an attempt. The other emails are due as soon as the pause ends.
   */
  async handleResult(result: TransportResult): Promise<Outcome> {
    const { outcome, refused } = result;
    if (outcome.type === 'succeeded') {
      if (this.inferredTrouble) await this.pause.resume();
      if (this.suspicion.trouble) await this.suspicion.resume();
      await this.pauseStore.passTrial(this.settings.channels);
    }
    if (!refused) return outcome;
    if (this.explicitTrouble) return this.pause.written.then(() => this.postponeForPause());
    const reason = 'kind' in outcome ? outcome.kind : refused;
    const isAtLogin = verdictOf(result).stage === 'login';
    if (!this.pause.isStopped) await this.pause.pause({ ...this.createTrouble({ refused, reason }), isAtLogin });
    return retry(reason);
  }

  /** The cause of the current pause, if the reply itself said that it concerns the login or the account. */
  private get explicitTrouble(): TransportTrouble | undefined {
    return this.inferredTrouble ? undefined : this.pause.trouble;
  }

  /** The cause of the current pause, if the refusal of the account was only inferred from repetition. */
  private get inferredTrouble(): TransportTrouble | undefined {
    return this.pause.trouble?.retryEarlyFailures ? this.pause.trouble : undefined;
  }

  /** Sends an email. If its refusal has repeated for other recipients, it is retried or postponed, not failed. */
  private async sendAndClassify(email: EmailAttempt, send: () => Promise<TransportResult>): Promise<TransportResult> {
    const { result, verdict } = await this.classifier.sendAndClassify(email, () => this.outages.observe(email, send));
    if (result.outcome.type === 'failed') this.earlyFailures.recordFailure(email.id, this.settings.name);
    if (!('kind' in result.outcome)) return result;
    const { kind } = result.outcome;
    const { lastSuccessAt } = this.classifier;
    if (mayDependOnEmail(result) && (await this.isolatedRefusals.isIsolated(email, kind, lastSuccessAt))) {
      return { outcome: retry(kind) };
    }
    if (verdict === 'own') return result;
    if (verdict === 'again') return { outcome: postponed(0) };
    if (this.pause.isStopped) return { outcome: retry(kind) };
    if (verdict === 'suspected') return { outcome: await this.reportSuspectedRefusal(kind) };
    const maxPauseMs = verdictOf(result).suspicion?.isCorroborated ? Infinity : maxInferredPauseMs;
    const pauseMs = Math.min(this.settings.probeIntervalMs, maxPauseMs);
    return { outcome: await this.pauseForRepeatedRefusal(kind, pauseMs) };
  }

  /** Tells operators of a refusal that may concern the account, without pausing. Returns the email's outcome. */
  private async reportSuspectedRefusal(reason: string): Promise<Outcome> {
    const knownTrouble = this.suspicion.trouble;
    const retryEarlyFailures = this.createEarlyFailureRetry(reason);
    const obstacle: Obstacle = {
      problem: `${this.transportLabel} has refused several recipients in the same way (${reason}). Those emails wait, and others are still sent.`,
      action: 'If the addresses are correct, check the quota and the state of your account.',
      solved: 'The note about refused recipients no longer applies.',
      isNote: true,
    };
    const refusal: TransportProblem = { refused: 'account', reason };
    await this.suspicion.pause(knownTrouble ?? { ...this.createTrouble(refusal, retryEarlyFailures), obstacle });
    if (knownTrouble) return postponed(this.classifier.suspectDelayMs);
    await withTimeout(1_000, retryEarlyFailures());
    return retry(reason);
  }

  /** Pauses the transport because repetition shows that the account is refused. Returns the email's outcome. */
  private async pauseForRepeatedRefusal(reason: string, pauseMs: number): Promise<Outcome> {
    const knownTrouble = this.inferredTrouble;
    const retryEarlyFailures = this.createEarlyFailureRetry(reason);
    const mustPause = !knownTrouble || this.hasProbeEndedPause;
    this.hasProbeEndedPause = false;
    if (mustPause) {
      const refusal: TransportProblem = { refused: 'account', reason };
      await this.pause.pause(knownTrouble ?? this.createTrouble(refusal, retryEarlyFailures), pauseMs);
      await this.suspicion.resume();
    }
    if (knownTrouble) return this.pause.written.then(() => postponed(this.classifier.suspectDelayMs));
    await withTimeout(1_000, retryEarlyFailures());
    return retry(reason);
  }

  /** Returns a function that retries the emails that have failed with this error code since the last success. */
  private createEarlyFailureRetry(reason: string): () => Promise<void> {
    const { lastSuccessAt, excludedFromRetry } = this.classifier;
    return () => this.earlyFailures.retry(this.settings.name, reason, lastSuccessAt, excludedFromRetry);
  }

  /** Renews the pause if the trial email was refused, or ends it after a success. Returns the email's outcome. */
  private async handleTrialResult({ id }: EmailAttempt, { outcome, refused }: TransportResult): Promise<Outcome> {
    if (refused && this.explicitTrouble) {
      await this.pause.pause(this.explicitTrouble);
      this.refusedTrials.add(id);
      return this.postponeForPause();
    }
    if (outcome.type === 'succeeded') await this.pause.resume();
    return this.handleResult({ outcome, refused });
  }

  /** Postpones an email so briefly that it is due when the transport's pause ends. */
  private postponeForPause(): Outcome {
    return postponed(Math.min(this.settings.probeIntervalMs / 2, 5_000));
  }

  /**
   * Tests a paused transport without sending an email.
   *
   * @returns the trouble if it persists, undefined if it is over, and `unsure` if only a real email can tell
   */
  private async probe(): Promise<TransportTrouble | 'unsure' | undefined> {
    const retryEarlyFailures = this.pause.trouble?.retryEarlyFailures;
    if (retryEarlyFailures) {
      // Retry again, because some failures may not have been written the last time.
      void retryEarlyFailures();
      this.hasProbeEndedPause = true;
      return 'unsure';
    }
    if (!this.verifyRelay) return 'unsure';
    // A login takes several replies. This limit is shorter than the pause.
    const problem = await this.verifyRelay(this.settings.probeIntervalMs + this.settings.replyTimeoutMs);
    if (problem) return this.pause.trouble;
    return this.pause.trouble?.isAtLogin ? undefined : 'unsure';
  }

  /** Turns a refusal into the cause of a pause, with its stored reason and its text for operators. */
  private createTrouble(refusal: TransportProblem, retryEarlyFailures?: () => Promise<void>): TransportTrouble {
    const reason = refusal.refused === 'login' ? pauseReasons.login : pauseReasons.account;
    const obstacle = this.describeRefusal(refusal, retryEarlyFailures !== undefined);
    return { reason, refusal, retryEarlyFailures, obstacle };
  }

  /** The transport's name at the start of a sentence for operators, such as `The relay`. */
  private get transportLabel(): string {
    const { name } = this.settings;
    if (name.startsWith('mailer:')) return `The mailer's transport ${JSON.stringify(name.slice('mailer:'.length))}`;
    if (name === 'mailer' && !this.pauseStore.isOnlyTransport()) return "The mailer's default transport";
    return this.verifyRelay ? 'The relay' : 'The email provider';
  }

  /** Explains a refusal to operators: what is wrong, what is paused, and what to do. */
  private describeRefusal({ refused, reason }: TransportProblem, isRepeated: boolean): Obstacle {
    const paused = this.pauseStore.isOnlyTransport()
      ? `Paused channels: ${this.settings.channels.join(', ')}.`
      : 'Only its emails are paused.';
    const who = this.transportLabel;
    if (refused === 'login') {
      return {
        problem: `${who} rejects the login (${reason}). ${paused}`,
        action: this.verifyRelay
          ? 'Correct the user and password in the option url, or the option oauth2. A relay on loopback may offer the login only with requireTls: true.'
          : 'Correct the API key, or the user and password of the mailer.',
        solved: `${who} accepts the login again.`,
      };
    }
    const solved = `${who} accepts messages again.`;
    if (reason === invalidSenderCode) {
      const action =
        'Correct defaults.from of your mailer: write Shop <shop@example.com>, without quotes around the whole. The emails wait.';
      return { problem: `nodemailer refuses the sender (${reason}). ${paused}`, action, solved };
    }
    if (reason === tlsRequiredCode) {
      const action = 'Set requireTls: true, and ca if its certificate is private. The emails wait.';
      return { problem: `${who} requires TLS (${reason}). ${paused}`, action, solved };
    }
    return {
      problem: `${who} refuses ${isRepeated ? 'several recipients in the same way' : 'every message'} (${reason}). ${paused}`,
      action:
        'Check the quota and the state of your account, and that it may use the address in from. The emails wait.',
      solved,
    };
  }
}
