import { type Obstacle, type Obstacles, type Outcome, postponed, retry } from 'nest-deliveries';
import { ProbedPause, type Trouble } from '../../../queue/src';
import { withTimeout } from '../../../utils/src';
import type { EarlyFailures } from './early-failures';
import { Evidence, type Letter } from './evidence';
import { invalidSender } from './outcome-of';
import { markOf } from './refusal-marks';
import { type Relay, type RelayAnswer, tlsRequired } from './relay';
import type { TransportName, TransportResult } from './transport';
import type { TransportPause } from './transport-pause';

/** The code of an email that its transport has neither accepted nor refused. */
export const noAnswer = 'no_answer';

/** Time between the returns of two postponed emails, and the most that this adds to a delay, in ms. */
const [spacing, longestSpread] = [20, 600_000];

/** The longest pause that mistyped addresses can cause, in ms. */
const briefPause = 2_000;

type Refusal = Extract<RelayAnswer, { reached: false }>;

interface RelayTrouble extends Trouble {
  readonly refusal: Refusal;
  /** Set if only repetition speaks against the account: retries the emails that failed before. */
  readonly retryEarlier?: (() => Promise<void>) | undefined;
}

interface WatchSettings {
  readonly name: TransportName;
  readonly channels: readonly string[];
  /** Time between two probes, in ms. */
  readonly interval: number;
  /** How long the relay may take for one reply, in ms. */
  readonly patience: number;
}

/**
 * Pauses one transport in all replicas while its relay or provider refuses the login or the account, and resumes it
 * afterwards.
 *
 * Some refusals only show with a real message. Until one is accepted, messages are therefore sent one at a time, as
 * trials. If only repetition speaks against the account, the recipients may be at fault, so all messages that haven't
 * been refused are sent.
 */
export class RelayWatch {
  private readonly pause: ProbedPause<RelayTrouble>;
  /** Reports a repeated refusal until further emails decide. It has no channels, so it stops no email. */
  private readonly suspicion: ProbedPause<RelayTrouble>;
  private readonly evidence: Evidence;
  /** The trial in flight. */
  private trial: Promise<unknown> | undefined;
  /** Whether a probe has ended the last pause for a repeated refusal. Refusals before that must not extend it. */
  private isLifted = false;
  /** Emails that the transport has held for long. */
  private unanswered = 0;
  /** By `performance.now()`: how far the returns of postponed emails are spread. */
  private spreadUntil = 0;

  /** @param relay undefined for transports that can't be probed */
  constructor(
    private readonly relay: Relay | undefined,
    private readonly stored: TransportPause,
    private readonly obstacles: Obstacles,
    private readonly earlier: EarlyFailures,
    private readonly settings: WatchSettings,
  ) {
    const key = stored.isOnlyTransport() ? 'email:relay' : `email:relay:${settings.name}`;
    this.pause = new ProbedPause(stored, obstacles, { key, ...settings, check: () => this.probe() });
    this.suspicion = new ProbedPause<RelayTrouble>(stored, obstacles, {
      ...settings,
      key: `${key}:suspected`,
      channels: [],
      check: async () => {
        // Again, for failures that had not been written yet.
        await this.suspicion.trouble?.retryEarlier?.();
        return 'unsure';
      },
    });
    this.evidence = new Evidence(settings.interval);
  }

  get refusal(): Refusal | undefined {
    const trouble = this.pause.trouble ?? this.suspicion.trouble;
    return trouble?.refusal ?? (this.unanswered > 0 ? { reached: false, reason: noAnswer } : undefined);
  }

  get isStopped(): boolean {
    return this.pause.isStopped;
  }

  /** Postpones an email if any process has paused the transport. It returns in time for the next trial. */
  async whilePaused(channel: string): Promise<Outcome | undefined> {
    const remaining = await this.stored.remaining(channel);
    if (remaining === 0) return undefined;
    const { interval } = this.settings;
    const untilProbe = remaining - this.pause.length + interval;
    return this.postpone(Math.min(Math.abs(untilProbe) + spacing, interval, 5_000));
  }

  /**
   * Spreads the emails that wait, so that a large backlog leaves the workers to other transports.
   *
   * @param delay at least, in ms
   */
  postpone(delay: number): Outcome {
    const now = performance.now();
    const due = Math.min(Math.max(this.spreadUntil + spacing, now + delay), now + longestSpread);
    this.spreadUntil = due;
    return postponed(Math.ceil(due - now));
  }

  /** Reports an email that the transport has held for long, until `wait` ends. */
  async reportUnanswered<T>(wait: Promise<T>): Promise<T> {
    const key = `email:${noAnswer}:${this.settings.name}`;
    this.unanswered += 1;
    this.obstacles.report(key, {
      problem: `${this.title} has not answered for some emails (${noAnswer}).`,
      action: 'Check the relay or provider. The emails stay in flight, and fail after answerTimeout.',
      solved: `${this.title} has no more overdue emails in flight.`,
    });
    return wait.finally(() => {
      if (--this.unanswered === 0) this.obstacles.clear(key);
    });
  }

  /** Sends a message unless another one is on trial, and returns its outcome. A refusal pauses the transport first. */
  async guard(letter: Letter, send: () => Promise<TransportResult>): Promise<Outcome> {
    if (this.evidence.mustWait(letter.id)) return postponed(this.evidence.delay);
    if (!this.stated) return this.judge(await this.weigh(letter, send));
    if (this.trial) {
      await this.trial;
      return this.stated ? this.afterPause() : postponed(0);
    }
    const trial = this.weigh(letter, send).then((result) => this.judgeTrial(result));
    this.trial = trial.catch(() => undefined).finally(() => (this.trial = undefined));
    return trial;
  }

  /** The outcome for a result that comes after {@link guard} has returned. */
  async judgeLate(letter: Letter, late: TransportResult): Promise<Outcome> {
    const result = await this.weigh(letter, () => Promise.resolve(late));
    return this.stated ? this.judgeTrial(result) : this.judge(result);
  }

  /** Only the first refusal counts as an attempt. The other messages are due as soon as the pause ends. */
  async judge({ outcome, refused }: TransportResult): Promise<Outcome> {
    if (outcome.type === 'succeeded' && this.pause.trouble?.retryEarlier) await this.pause.resume();
    if (outcome.type === 'succeeded' && this.suspicion.trouble) await this.suspicion.resume();
    if (outcome.type === 'succeeded') await this.stored.passTrial(this.settings.channels);
    if (!refused) return outcome;
    if (this.stated) return this.pause.written.then(() => this.afterPause());
    const reason = 'kind' in outcome ? outcome.kind : refused;
    if (!this.pause.isStopped) await this.pause.pause(this.troubleOf({ reached: false, refused, reason }));
    return retry(reason);
  }

  stop(): void {
    this.pause.stop();
    this.suspicion.stop();
  }

  /** The trouble, if the reply itself says that it concerns the login or the account. */
  private get stated(): RelayTrouble | undefined {
    return this.pause.trouble?.retryEarlier ? undefined : this.pause.trouble;
  }

  private async weigh(letter: Letter, send: () => Promise<TransportResult>): Promise<TransportResult> {
    const [result, verdict] = await this.evidence.weigh(letter, send);
    if (result.outcome.type === 'failed') this.earlier.note(letter.id, this.settings.name);
    if (verdict === 'own' || !('kind' in result.outcome)) return result;
    if (verdict === 'again') return { outcome: postponed(0) };
    const { kind } = result.outcome;
    if (this.pause.isStopped) return { outcome: retry(kind) };
    if (verdict === 'suspected') return { outcome: await this.judgeSuspected(kind) };
    const longest = markOf(result.outcome)?.isCorroborated ? Infinity : briefPause;
    return { outcome: await this.judgeRepeated(kind, Math.min(this.settings.interval, longest)) };
  }

  private async judgeSuspected(reason: string): Promise<Outcome> {
    const known = this.suspicion.trouble;
    const retryEarlier = this.retrierOf(reason);
    const obstacle: Obstacle = {
      problem: `${this.title} has refused several recipients in the same way (${reason}). Those emails wait, and others are still sent.`,
      action: 'If the addresses are correct, check the quota and the state of your account.',
      solved: 'The note about refused recipients no longer applies.',
      isNote: true,
    };
    await this.suspicion.pause(
      known ?? { ...this.troubleOf({ reached: false, refused: 'account', reason }, retryEarlier), obstacle },
    );
    if (known) return postponed(this.evidence.delay);
    await withTimeout(1_000, retryEarlier());
    return retry(reason);
  }

  /** @param length of the pause, in ms */
  private async judgeRepeated(reason: string, length: number): Promise<Outcome> {
    const known = this.pause.trouble?.retryEarlier && this.pause.trouble;
    const retryEarlier = this.retrierOf(reason);
    const mustPause = !known || this.isLifted;
    this.isLifted = false;
    if (mustPause) {
      await this.pause.pause(
        known ?? this.troubleOf({ reached: false, refused: 'account', reason }, retryEarlier),
        length,
      );
      await this.suspicion.resume();
    }
    if (known) return this.pause.written.then(() => postponed(this.evidence.delay));
    await withTimeout(1_000, retryEarlier());
    return retry(reason);
  }

  private retrierOf(reason: string): () => Promise<void> {
    const { lastSuccess, atFault } = this.evidence;
    return () => this.earlier.retry(this.settings.name, reason, lastSuccess, atFault);
  }

  private async judgeTrial({ outcome, refused }: TransportResult): Promise<Outcome> {
    if (refused && this.stated) {
      await this.pause.pause(this.stated);
      // Longer than the pause, so that the next trial is another message: this one may be the cause.
      return postponed(1.5 * this.settings.interval);
    }
    if (outcome.type === 'succeeded') await this.pause.resume();
    return this.judge({ outcome, refused });
  }

  private afterPause(): Outcome {
    return postponed(Math.min(this.settings.interval / 2, 5_000));
  }

  private async probe(): Promise<RelayTrouble | 'unsure' | undefined> {
    const { retryEarlier } = this.pause.trouble ?? {};
    if (retryEarlier) {
      // Again, for failures that had not been written yet.
      void retryEarlier();
      this.isLifted = true;
      return 'unsure';
    }
    // A probe waits for several replies. This limit is shorter than the pause.
    const answer = await this.relay?.verify(this.settings.interval + this.settings.patience);
    if (answer && !answer.reached) return this.pause.trouble;
    return answer?.isConclusive ? undefined : 'unsure';
  }

  private troubleOf(refusal: Refusal, retryEarlier?: () => Promise<void>): RelayTrouble {
    const reason = refusal.refused === 'login' ? 'login_rejected' : 'relay_refuses';
    return { reason, refusal, retryEarlier, obstacle: this.inWords(refusal, retryEarlier !== undefined) };
  }

  private get title(): string {
    const { name } = this.settings;
    if (name.startsWith('mailer:')) return `The mailer's transport ${JSON.stringify(name.slice('mailer:'.length))}`;
    if (name === 'mailer' && !this.stored.isOnlyTransport()) return "The mailer's default transport";
    return this.relay ? 'The relay' : 'The email provider';
  }

  private inWords({ refused, reason }: Refusal, isRepeated: boolean): Obstacle {
    const paused = this.stored.isOnlyTransport()
      ? `Paused channels: ${this.settings.channels.join(', ')}.`
      : 'Only its emails are paused.';
    const who = this.title;
    if (refused === 'login') {
      return {
        problem: `${who} rejects the login (${reason}). ${paused}`,
        action: this.relay
          ? 'Correct the user and password in the option url, or the option oauth2.'
          : 'Correct the API key, or the user and password of the mailer.',
        solved: `${who} accepts the login again.`,
      };
    }
    const solved = `${who} accepts messages again.`;
    if (reason === invalidSender) {
      const action =
        'Correct defaults.from of your mailer: write Shop <shop@example.com>, without quotes around the whole. The emails wait.';
      return { problem: `nodemailer refuses the sender (${reason}). ${paused}`, action, solved };
    }
    if (reason === tlsRequired) {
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
