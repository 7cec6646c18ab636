import { setTimeout as delay } from 'node:timers/promises';
import {
  type Attempt,
  AttemptAbortedError,
  type ChannelHandler,
  type Delivery,
  milliseconds,
  type Outcome,
} from 'nest-deliveries';
import { type CallbackTransaction, channelOptionsOf } from '../../../queue/src';
import type { Type } from '@nestjs/common';
import { ChannelContractError } from '../errors';
import type { DeliveriesTester, TestedDelivery } from '../deliveries-tester';
import type { ReceivedRequest, ScriptedReceiver } from '../scripted-receiver';

/**
 * Creates an attempt like a worker's, whose claim is never lost.
 *
 * @param deadline in ms
 * @param abort ends the attempt; it aborts automatically at the deadline
 */
function contractAttempt(
  number: number,
  deadline: number,
  abort: AbortController,
): { attempt: Attempt; end: () => void } {
  const endsAt = performance.now() + deadline;
  const timer = setTimeout(() => abort.abort(new AttemptAbortedError('timeout')), deadline);
  return {
    attempt: {
      number,
      signal: abort.signal,
      remaining: () => Math.max(0, endsAt - performance.now()),
      isHeld: () => Promise.resolve(true),
    },
    end: () => clearTimeout(timer),
  };
}

/** The result of a call to `send`: the returned outcome or the thrown error. */
type Answered = { readonly returned: unknown } | { readonly threw: unknown };

/** How long a channel may take after its signal aborts, in ms. The same as for workers. */
const abortGrace = 1_000;
const defaultSendTimeout = 10_000;

/** The channel, its deliveries and its receiver, as used by the rules. */
export class ContractStage {
  /** True if a send modified its delivery. */
  changed = false;
  private readonly handler: ChannelHandler;
  private readonly made: string[] = [];
  private readonly sendTimeout: number;

  constructor(
    private readonly rule: string,
    readonly subject: ChannelSubject,
    readonly tester: DeliveriesTester,
  ) {
    this.handler = tester.handlerOf(subject.channel);
    this.sendTimeout = milliseconds(channelOptionsOf(subject.channel)?.sendTimeout) ?? defaultSendTimeout;
  }

  /** @throws ChannelContractError always */
  broken(found: string): never {
    throw new ChannelContractError(this.rule, `${this.subject.channel.name} ${found}`);
  }

  /** Returns the channel's deliveries that `work` recorded. */
  async causedBy(work: () => Promise<unknown>): Promise<TestedDelivery[]> {
    const before = new Set((await this.tester.recorded(this.subject.channel)).map(({ id }) => id));
    await work();
    const caused = (await this.tester.recorded(this.subject.channel)).filter(({ id }) => !before.has(id));
    this.made.push(...caused.map(({ id }) => id));
    return caused;
  }

  /** Records like the application, and returns the first delivery. */
  async delivery(): Promise<Delivery> {
    const { tester, subject } = this;
    const [first] = await this.causedBy(() => tester.recorder.transaction((tx) => subject.record(tx, tester)));
    if (!first) {
      this.broken('recorded no delivery. Let deliveries() return a draft for the event that record() records.');
    }
    return asSent(first);
  }

  /**
   * Calls the channel like a worker, with a deadline, a signal, and one second to finish after an abort.
   *
   * @param number of the attempt
   */
  async send(delivery: Delivery, number = 1, abort = new AbortController()): Promise<Answered> {
    const { attempt, end } = contractAttempt(number, this.sendTimeout, abort);
    const call = this.call(delivery, attempt);
    const late = new AbortController();
    const tooLate = async (): Promise<undefined> => {
      await aborted(abort.signal, late.signal);
      await delay(abortGrace, undefined, { signal: late.signal });
      return undefined;
    };
    try {
      const answered = await Promise.race([call, tooLate().catch(() => new Promise<undefined>(() => undefined))]);
      if (!answered) {
        this.broken(
          `did not return from send() within a second after its signal was aborted. Pass attempt.signal to the request.`,
        );
      }
      return answered;
    } finally {
      late.abort();
      end();
    }
  }

  /** The outcome in its stored form. */
  outcome(answered: Answered): Outcome {
    if ('threw' in answered) return { type: 'retry', kind: classOf(answered.threw) };
    const { type } = (answered.returned ?? {}) as { type?: unknown };
    if (['succeeded', 'retry', 'failed', 'skipped', 'cancelled', 'postponed'].includes(type as string)) {
      return answered.returned as Outcome;
    }
    return this.broken(
      'returned no outcome from send(). Return succeeded(), retry(kind), failed(kind), skipped(reason), cancelled(kind) or postponed(delay), or throw for a retry.',
    );
  }

  /** Waits up to 5 s for `count` more messages than `before` to arrive. */
  async arrived(before: number, count: number): Promise<readonly string[]> {
    const { receiver } = this.subject;
    for (let waited = 0; waited < 5_000 && receiver.received().length < before + count; waited += 5) await delay(5);
    return receiver.received().slice(before);
  }

  /** Cancels the recorded deliveries, so that a later drain doesn't send them. */
  async leave(): Promise<void> {
    for (const id of this.made) await this.tester.operations.cancel(id, { actor: 'channel contract' });
  }

  private async call(delivery: Delivery, attempt: Parameters<ChannelHandler['send']>[1]): Promise<Answered> {
    // Don't use structuredClone(): under Jest, its result belongs to another realm, and is never equal to objects of a
    // test.
    const given = { ...delivery, payload: copyOf(delivery.payload), recipient: copyOf(delivery.recipient) };
    const before = JSON.stringify(given);
    try {
      return { returned: await this.handler.send(given, attempt) };
    } catch (error) {
      return { threw: error };
    } finally {
      if (JSON.stringify(given) !== before) this.changed = true;
    }
  }
}

function asSent(recorded: TestedDelivery): Delivery {
  const { id, eventId, channel, destination, payload, recipient, orderingKey, lane, tenant, createdAt, deadline } =
    recorded;
  return {
    id,
    eventId,
    channel,
    destination,
    payload,
    recipient,
    orderingKey,
    lane,
    tenant,
    createdAt,
    deadline,
    retriedAt: null,
  };
}

const copyOf = (json: unknown): unknown => JSON.parse(JSON.stringify(json)) as unknown;

const classOf = (thrown: unknown): string => (thrown instanceof Error ? thrown.constructor.name : typeof thrown);

const aborted = (signal: AbortSignal, late: AbortSignal): Promise<void> =>
  new Promise((resolve, reject) => {
    if (signal.aborted) return resolve();
    signal.addEventListener('abort', () => resolve(), { once: true, signal: late });
    late.addEventListener('abort', () => reject(new Error('it returned')), { once: true });
  });

/** A receiver that the contract controls. Each method sets its behaviour for the following messages. */
export interface ContractReceiver {
  /** Accepts every message. */
  readonly accept: () => void;
  /** Fails temporarily, for example with 503. */
  readonly failForNow: () => void;
  /** Fails permanently, for example with 400. Omit it if the protocol has no such response. */
  readonly refuse?: () => void;
  /** Receives messages and never responds. */
  readonly hang: () => void;
  /**
   * The ids of all received messages, in order, including refused ones. These are the ids that receivers use to detect
   * duplicates.
   */
  readonly received: () => readonly string[];
}

/** Responses may contain personal data, so channels must not store them. */
const explanation = 'We are sorry: please do ask again, <ada@example.org>.';

/**
 * Adapts a scripted receiver to the contract: 204, 503, 400 or no response.
 *
 * @param receiver a function, since cases are listed before the receiver has started
 * @param idOf returns the message id of a request
 */
export const httpReceiver = (
  receiver: () => ScriptedReceiver,
  idOf: (request: ReceivedRequest) => string | undefined,
): ContractReceiver => ({
  accept: () => receiver().always(204),
  failForNow: () => receiver().always({ status: 503, body: explanation }),
  refuse: () => receiver().always({ status: 400, body: explanation }),
  hang: () => receiver().always('hang'),
  received: () => receiver().requests.map((request) => idOf(request) ?? ''),
});

/** The channel to test. */
export interface ChannelSubject {
  /**
   * Returns the tester of an application that has the channel, in manual mode and with its own database. Called in each
   * case.
   */
  readonly tester: () => DeliveriesTester | Promise<DeliveriesTester>;
  readonly channel: Type<ChannelHandler<any, any, any>>;
  /**
   * Does in a transaction what makes the channel send, as the application would: writes rows and records an event. Each
   * call must record a different delivery.
   */
  record<Client extends 'typeorm' = any>(tx: CallbackTransaction<Client>, tester: DeliveriesTester): Promise<unknown>;
  readonly receiver: ContractReceiver;
  /** Texts that must not be stored with a delivery, such as a token or an API key used by the channel. */
  readonly secrets?: readonly string[];
}
