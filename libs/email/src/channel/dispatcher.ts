import { setTimeout as sleep } from 'node:timers/promises';
import { Inject, Injectable } from '@nestjs/common';
import { type Attempt, type Delivery, type Outcome, postponed, retry } from '../../../deliveries/src';
import { keepPlaceOf, placeInQueue } from '../../../queue/src';
import type { PreparedEmail, TransportResult } from '../transport';
import { TransportBreakers } from '../breaker/transport-breakers';
import { skipIfExpired } from './expiry';
import { RecipientTracker } from '../recipients/recipient-tracker';
import type { ResolvedEmailOptions } from '../email.options';
import { EmailRates } from './email-rates';
import { LateAnswers } from './late-answers';
import { acceptedWith } from '../answers/receipts';
import { SendErrorHook } from './send-error-hook';
import { SendSlots } from './send-slots';
import { SharedSlots } from './shared-slots';
import { UsedKeys } from './used-keys';
import { emailChannelsToken, optionsToken } from '../tokens';

/** The callbacks that hand one email to its transport and complete its attempt. */
interface SendCallbacks {
  readonly send: () => Promise<TransportResult>;
  /** Reports the provider's message id and adds the receipt to a success. Call it with the classified result. */
  readonly finish: (outcome: Outcome) => Promise<Outcome>;
}

/**
 * Decides when an email is handed to its transport, given pauses, free slots and the rate limit. It postpones an email
 * that has waited too long to be sent within its attempt.
 */
@Injectable()
export class Dispatcher {
  private readonly slotsByTransport = new Map<string, SharedSlots>();
  private readonly slotsByChannelAndTransport = new Map<string, SendSlots>();

  constructor(
    private readonly breakers: TransportBreakers,
    private readonly lateAnswers: LateAnswers,
    private readonly rates: EmailRates,
    @Inject(optionsToken) private readonly options: Pick<ResolvedEmailOptions, 'connections' | 'relay'>,
    private readonly recipients: RecipientTracker,
    private readonly usedKeys: UsedKeys,
    private readonly errorHook: SendErrorHook,
    @Inject(emailChannelsToken) private readonly emailChannels: () => readonly string[],
  ) {}

  /**
   * Sends or postpones an email, and returns the outcome of its attempt.
   *
   * @param onProviderId receives the provider's id of an accepted email. It must not reject
   */
  send(
    delivery: Delivery,
    email: PreparedEmail,
    attempt: Attempt,
    onProviderId: (id: string) => Promise<void>,
  ): Promise<Outcome> {
    const send: PreparedEmail['send'] = (context) =>
      this.errorHook.observe(delivery, async () => this.usedKeys.resolve(delivery.id, await email.send(context)));
    return this.recipients.send(delivery.id, { ...email, send }, attempt, (open) =>
      this.dispatch(delivery, open, attempt, onProviderId),
    );
  }

  /** Passes the error of an email that never reaches a transport to the option `onSendError`. */
  reportUnsent(delivery: Delivery, error: unknown): void {
    void this.errorHook.report(error, delivery);
  }

  private async dispatch(
    delivery: Delivery,
    email: PreparedEmail,
    attempt: Attempt,
    onProviderId: (id: string) => Promise<void>,
  ): Promise<Outcome> {
    const { id, channel } = delivery;
    let wasHandedToTransport = false;
    let providerId: string | undefined;
    const send = async (): Promise<TransportResult> => {
      wasHandedToTransport = true;
      const result = await this.rates.send(email, attempt, { id, channel, signal: attempt.signal });
      providerId = result.providerId;
      const concernsOnlyThisEmail = result.refused === 'sender' && email.hasOwnSender;
      return concernsOnlyThisEmail ? { outcome: result.outcome } : result;
    };
    const finish = async (outcome: Outcome): Promise<Outcome> => {
      if (providerId !== undefined) await onProviderId(providerId);
      return outcome.type === 'succeeded' ? acceptedWith(email.messageId, providerId) : outcome;
    };
    try {
      const earlyOutcome = await this.outcomeWithoutSending(delivery, email, attempt);
      return earlyOutcome ?? (await this.sendInSlot(delivery, email, attempt, { send, finish }));
    } finally {
      if (!wasHandedToTransport) email.discard?.();
    }
  }

  /** Returns the outcome of an email that must not be handed to its transport now, or undefined if it may be. */
  private async outcomeWithoutSending(
    { id, channel }: Delivery,
    email: PreparedEmail,
    attempt: Attempt,
  ): Promise<Outcome | undefined> {
    if (attempt.signal.aborted) return retry('timeout');
    const breaker = this.breakers.forTransport(email.transport);
    return (
      this.lateAnswers.knownOutcome(id) ??
      (await (this.slotsFor(channel, email).isStalled ? breaker.postpone(1_000) : breaker.postponeIfPaused(channel))) ??
      this.rates.postponeIfInTheWay(email, attempt)
    );
  }

  /** Waits for a send slot and the rate limit, and sends the email. An overdue email keeps its slot. */
  private async sendInSlot(
    delivery: Delivery,
    email: PreparedEmail,
    attempt: Attempt,
    { send, finish }: SendCallbacks,
  ): Promise<Outcome> {
    const { attachmentBytes, to, transport } = email;
    const breaker = this.breakers.forTransport(transport);
    const slots = this.slotsFor(delivery.channel, email);
    const halfAttemptMs = attempt.remaining() / 2;
    const postponeWithoutSlot = (): Outcome => {
      const delayMs = slots.nextPostponeDelayMs(attachmentBytes);
      return delayMs === undefined ? keepPlaceOf(attempt) : postponed(delayMs);
    };
    const acquired = await slots.acquire(placeInQueue(attempt), attachmentBytes, halfAttemptMs);
    if (!acquired) return postponeWithoutSlot();

    const emailAttempt = { id: delivery.id, number: attempt.number, to, remaining: () => attempt.remaining() };
    let mustReleaseSlot = true;
    let overdueOutcome: Promise<Outcome> | undefined;
    try {
      const outcome = await breaker.sendGuarded(emailAttempt, async () => {
        const hasWaitedTooLong = acquired === 'waited' && attempt.remaining() < 2 * slots.slowestSendMs;
        if (hasWaitedTooLong) return { outcome: postponeWithoutSlot() };
        const reservedForSendMs = Math.max(halfAttemptMs, 2 * slots.slowestSendMs);
        const rateLimited = await this.rates.wait(delivery.channel, email, attempt, reservedForSendMs);
        if (rateLimited) return { outcome: rateLimited };
        if (attempt.signal.aborted) return { outcome: retry('timeout') };
        const skip = skipIfExpired(attempt);
        if (skip) return { outcome: skip };

        const startedAt = performance.now();
        const sending = send();
        const result = await undefinedIfAborted(sending, attempt.signal);
        mustReleaseSlot = false;
        slots.recordDuration(performance.now() - startedAt);
        if (result) {
          slots.release(attachmentBytes, result.outcome?.type === 'succeeded');
          return result;
        }

        // The attempt was aborted, but the transport still has the email.
        const answer = sending
          .then((lateResult) => breaker.handleLateResult(emailAttempt, lateResult))
          .then(finish, () => retry('timeout'));
        const tracked = this.lateAnswers.trackOverdue({ delivery, attempt, breaker, answer });
        // The pool for `url` always answers, and the email has its connection until then.
        const isInPool = transport === 'module' && this.options.relay !== undefined;
        void slots.releaseOverdue(attachmentBytes, isInPool ? answer : tracked.answerOrTimeout, answer);
        overdueOutcome = tracked.outcome;
        // Returning now ends the trial, if this email is one.
        return { outcome: retry('timeout') };
      });
      return await (overdueOutcome ?? finish(outcome));
    } finally {
      if (mustReleaseSlot) slots.release(attachmentBytes);
    }
  }

  /** Returns the send slots of a channel for the email's transport, and creates them on first use. */
  private slotsFor(channel: string, { transport }: PreparedEmail): SendSlots {
    const key = `${channel} ${transport}`;
    let slots = this.slotsByChannelAndTransport.get(key);
    if (!slots) {
      const shared =
        this.slotsByTransport.get(transport) ?? new SharedSlots(this.options.connections, this.emailChannels().length);
      this.slotsByTransport.set(transport, shared);
      slots = new SendSlots(shared);
      this.slotsByChannelAndTransport.set(key, slots);
    }
    return slots;
  }
}

/**
 * Waits for `work`. Once the signal aborts, `work` has one more turn of the event loop, and then the result is
 * undefined.
 */
async function undefinedIfAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  let onAbort!: () => void;
  const aborted = new Promise<undefined>((resolve) => {
    onAbort = () => resolve(sleep(0, undefined));
  });
  signal.addEventListener('abort', onAbort);
  return Promise.race([work, aborted]).finally(() => signal.removeEventListener('abort', onAbort));
}
