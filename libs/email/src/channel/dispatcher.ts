import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Attempt, type Delivery, type Outcome, postponed, retry } from 'nest-deliveries';
import { keepPlaceOf, type Pacer, placeInQueue } from '../../../queue/src';
import type { Parcel, TransportResult } from '../relay/transport';
import type { TransportWatches } from '../relay/transport-watches';
import type { LateAnswers } from './late-answers';
import { SendSlots } from './send-slots';
import { WaitingLine } from './waiting-line';

/**
 * How far ahead the pacer reserves turns, in seconds. Only as many emails of a queue ask for one, so that later ones
 * can't take theirs.
 */
const reservedAhead = 0.5;
/** How often the others look whether they have moved up, in ms. */
const looksEvery = 50;
/** How long an email waits at least before it is returned, in ms. It is claimed and loaded again at once. */
const leastRest = 200;

interface DispatchSettings {
  readonly connections: number;
  readonly perSecond: number | undefined;
}

interface Handover {
  readonly send: () => Promise<TransportResult>;
  /** Runs once the transport's result has been judged. */
  readonly finish: (outcome: Outcome) => Promise<Outcome>;
}

/** Decides when a message is handed to its transport. One that has waited for too long to be sent in time is postponed. */
export class Dispatcher {
  /** By channel and transport, so that slow announcements can't delay a recovery link. */
  private readonly slots = new Map<string, SendSlots>();
  private readonly forRate = new WaitingLine();

  constructor(
    private readonly watches: TransportWatches,
    private readonly late: LateAnswers,
    private readonly pacer: Pacer,
    private readonly settings: DispatchSettings,
  ) {}

  /** @param onProviderId must not reject */
  async send(
    delivery: Delivery,
    parcel: Parcel,
    attempt: Attempt,
    onProviderId: (id: string) => Promise<void>,
  ): Promise<Outcome> {
    const { id, channel } = delivery;
    let isHanded = false;
    let providerId: string | undefined;
    const send = async (): Promise<TransportResult> => {
      isHanded = true;
      const result = await parcel.send({ id, channel, signal: attempt.signal });
      providerId = result.providerId;
      return result.refused === 'sender' && parcel.hasOwnSender ? { outcome: result.outcome } : result;
    };
    const finish = async (outcome: Outcome): Promise<Outcome> => {
      if (providerId !== undefined) await onProviderId(providerId);
      return outcome;
    };
    try {
      return (
        (await this.withoutSending(delivery, parcel, attempt)) ??
        (await this.inSlot(delivery, parcel, attempt, { send, finish }))
      );
    } finally {
      if (!isHanded) parcel.discard?.();
    }
  }

  /** The outcome of a message that must not be handed over now. */
  private async withoutSending(
    { id, channel }: Delivery,
    parcel: Parcel,
    attempt: Attempt,
  ): Promise<Outcome | undefined> {
    if (attempt.signal.aborted) return retry('timeout');
    const watch = this.watches.of(parcel.transport);
    return (
      this.late.outcomeOf(id) ??
      (this.slotsOf(channel, parcel).isStalled ? watch.postpone(1_000) : watch.whilePaused(channel))
    );
  }

  private async inSlot(
    delivery: Delivery,
    parcel: Parcel,
    attempt: Attempt,
    { send, finish }: Handover,
  ): Promise<Outcome> {
    const { bytes, to, transport } = parcel;
    const [watch, slots] = [this.watches.of(transport), this.slotsOf(delivery.channel, parcel)];
    const half = attempt.remaining() / 2;
    const withoutSlot = (): Outcome => {
      const delay = slots.delayFor(bytes);
      return delay === undefined ? keepPlaceOf(attempt) : postponed(delay);
    };
    const slot = await slots.take(placeInQueue(attempt), bytes, half);
    if (!slot) return withoutSlot();
    const letter = { id: delivery.id, to, remaining: () => attempt.remaining() };
    let hasSlot = true;
    let overdue: Promise<Outcome> | undefined;
    try {
      const outcome = await watch.guard(letter, async () => {
        if (slot === 'waited' && attempt.remaining() < 2 * slots.slowest) return { outcome: withoutSlot() };
        const later = await this.awaitTurn(parcel, attempt, Math.max(half, 2 * slots.slowest));
        if (later) return { outcome: later };
        if (attempt.signal.aborted) return { outcome: retry('timeout') };
        const began = performance.now();
        const sending = send();
        const result = await unlessAborted(sending, attempt.signal);
        hasSlot = false;
        slots.noteDuration(performance.now() - began);
        if (result) {
          slots.release(bytes, result.outcome?.type === 'succeeded');
          return result;
        }
        const answer = sending.then((late) => watch.judgeLate(letter, late)).then(finish, () => retry('timeout'));
        const followed = this.late.follow({ delivery, attempt, watch, answer });
        void slots.releaseAfter(bytes, followed.wait, answer);
        overdue = followed.outcome;
        // Ends the trial, if this message is one.
        return { outcome: retry('timeout') };
      });
      return await (overdue ?? finish(outcome));
    } finally {
      if (hasSlot) slots.release(bytes);
    }
  }

  /**
   * Waits for the rate limit in the worker's slot. Emails have no lane to hold, so postponing them at once would make
   * the workers claim the whole backlog again and again.
   *
   * @param needed time of the attempt to keep for sending, in ms
   * @returns undefined when the turn has come
   */
  private async awaitTurn(parcel: Parcel, attempt: Attempt, needed: number): Promise<Outcome | undefined> {
    const { perSecond } = this.settings;
    if (perSecond === undefined) return undefined;
    const place = placeInQueue(attempt);
    const mayAsk = (): boolean => this.forRate.isInFront(place, Math.ceil(perSecond * reservedAhead));
    this.forRate.add(place);
    try {
      for (;;) {
        const later = mayAsk() ? await this.pacer.wait('email', perSecond) : postponed(looksEvery);
        if (later?.type !== 'postponed') return later;
        const isTooLate = attempt.signal.aborted || attempt.remaining() - later.delay < needed;
        // It will be loaded again. Until its turn is near, it only holds its place, and needs no open files.
        if (isTooLate) parcel.discard?.();
        await sleep(Math.min(Math.max(later.delay, isTooLate ? leastRest : 0), attempt.remaining() / 2));
        if (isTooLate) return keepPlaceOf(attempt);
      }
    } finally {
      this.forRate.delete(place);
    }
  }

  private slotsOf(channel: string, { transport }: Parcel): SendSlots {
    const key = `${channel} ${transport}`;
    if (!this.slots.has(key)) this.slots.set(key, new SendSlots(this.settings.connections));
    return this.slots.get(key)!;
  }
}

/** Resolves with undefined if `work` doesn't end as soon as the signal aborts. */
async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  const ended = new AbortController();
  const givenUp = once(signal, 'abort', { signal: ended.signal }).then(() => sleep(0, undefined));
  return Promise.race([work, givenUp]).finally(() => ended.abort());
}
