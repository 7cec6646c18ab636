// All handlers share one channel, with a lane each. A channel per handler would add a poll per second for each. The
// channel and its metric exist only if the application has a handler.
//
// Timeouts don't hold a handler's lane. One event that hangs would delay all others by the intervals between probes.
import { DeliveriesLogger } from '../../options/src';
import {
  type Attempt,
  type ChannelDescriber,
  type ChannelHandler,
  committedEarlyKind,
  type Delivery,
  type DeliveryDraft,
  type DeliveryEvent,
  handlersChannel,
  type LentPlace,
  nameDeliveries,
  type Outcome,
  plainKey,
  type TransactionalSends,
  tuning,
  type Tuning,
} from '../../queue/src';
import { AroundWaits, type TransactionPool } from './around-waits';
import { callHandler, type OpenedMessage } from './call-handler';
import type { InboxSelection } from './delivery-event';
import { type Handler, sendersOf, type Source } from './find-handlers';
import { draftsOf, handlerNames } from './handler-draft';
import { rulesByHandler } from './handler-rules';
import type { HandlerRunner } from './handler-runner';
import type { LateReturns } from './late-returns';
import { detectPoolTimeout } from './pool-timeout';
import { TransactionLimit } from './transaction-limit';

/** Reads the messages of the inbox. */
export interface StoredMessages {
  /**
   * Loads and parses the inbox message of a delivery. It returns an outcome instead if the message can't be read.
   *
   * @param selections what the handler listens to from the message's sender
   */
  open(delivery: Delivery, selections: readonly InboxSelection[], handler: Handler): Promise<OpenedMessage | Outcome>;
  /** Returns the raw body of a delivery's inbox message, for operators. */
  bodyOf(delivery: Delivery): Promise<Uint8Array | null>;
}

/** The channel that runs all `@DeliveryHandler` methods. Each handler is one of its lanes. */
export class HandlersChannel implements ChannelHandler {
  /**
   * Describes deliveries for the dashboard and the commands. Inbox messages get their title here, because they have no
   * recorded event.
   */
  readonly forOperators: ChannelDescriber = {
    isIndexed: true,
    describe: (deliveries, { inDetail }) =>
      Promise.all(
        deliveries.map(async (delivery) => {
          const key = this.messageIdOf(delivery);
          // The ordering key of a received message is only a digest.
          if (key === undefined) return { subject: plainKey(delivery.orderingKey) ?? null };
          return { title: delivery.destination, key, ...(inDetail && { body: await this.messages!.bodyOf(delivery) }) };
        }),
      ),
  };

  /** Tells the workers the handlers' rate limits, concurrency limits and priorities. */
  readonly [tuning]: Tuning;

  private readonly logger = new DeliveriesLogger();
  /** The handlers that listen to each event type. */
  private readonly listenersByEventType = new Map<string, [Handler, Source][]>();
  private readonly transactionLimit: TransactionLimit;
  private readonly aroundWaits: AroundWaits;
  /** The destinations without a handler in this process that a warning has already named. */
  private readonly reportedMissing = new Set<string>();

  /**
   * @param transactions the maximum number of open transactions
   * @param timeoutOf returns a handler's `sendTimeout`, in ms
   */
  constructor(
    readonly handlers: ReadonlyMap<string, Handler>,
    private readonly sends: TransactionalSends,
    transactions: number,
    private readonly messages: StoredMessages | undefined,
    private readonly timeoutOf: (handler: string) => number,
    private readonly runner: HandlerRunner,
    pool: TransactionPool,
    private readonly lateReturns: LateReturns,
  ) {
    nameDeliveries(this, {
      namesOf: (draft) => ({ ...handlerNames(handlersChannel, draft), message_id: this.messageIdOf(draft) }),
    });
    const all = [...handlers.values()];
    const limited = all.filter(({ transactional, lane }) => transactional && !lane.isOff).map(({ name }) => name);
    this.transactionLimit = new TransactionLimit(transactions, new Set(limited));
    this.aroundWaits = new AroundWaits(this.transactionLimit, pool);
    this[tuning] = {
      successBatchWaitMs: 20,
      handlers: {
        rules: rulesByHandler(all),
        limit: this.transactionLimit,
        holdsLanes: true,
      },
    };
    for (const handler of all) {
      for (const source of handler.sources) {
        if (source.type !== undefined && !handler.schedule) {
          this.listenersByEventType.set(source.type, [
            ...(this.listenersByEventType.get(source.type) ?? []),
            [handler, source],
          ]);
        }
      }
    }
  }

  /** Builds a recorded event's deliveries, one for each handler that listens to it. */
  deliveries(event: DeliveryEvent): DeliveryDraft[] {
    return draftsOf(this.listenersByEventType.get(event.type) ?? [], event);
  }

  /** Runs one attempt of the delivery's handler, in a transaction if the handler is transactional. */
  send(delivery: Delivery, attempt: Attempt): Promise<Outcome> {
    // Workers only pass on deliveries whose handler this process has.
    const handler = this.handlers.get(delivery.lane!)!;
    const run = (takePlace?: LentPlace['take']): Promise<Outcome> =>
      this.runner.run({
        handler,
        delivery,
        attempt,
        timeout: this.timeoutOf(handler.name),
        isFinal: handler.transactional,
        open: () => this.open(handler, delivery),
        work: (opened) =>
          handler.transactional
            ? this.callInTransaction(handler, opened, delivery, attempt, takePlace)
            : callHandler(handler, opened, delivery, attempt, { lateReturns: this.lateReturns }),
      });
    const mayWaitFirst = handler.transactional && this.runner.hasAround;
    return mayWaitFirst ? this.aroundWaits.run(handler.name, delivery, attempt, run) : run();
  }

  /** Returns the name that operators see for each lane: the handler's name, with its inbox senders if it has any. */
  receiverNames(lanes: readonly string[]): Map<string, string> {
    const nameOf = (lane: string): string => {
      const handler = this.handlers.get(lane);
      // The lane may be a handler of another application.
      if (!handler) return lane;
      const senders = sendersOf(handler);
      return senders.length > 0 ? `${lane} (from ${senders.join(', ')})` : lane;
    };
    return new Map(lanes.map((lane) => [lane, nameOf(lane)]));
  }

  /** Returns the id that the sender gave a delivery's inbox message, or undefined for a recorded event. */
  private messageIdOf({ lane, payload }: Delivery | DeliveryDraft): string | undefined {
    const isReceived = this.handlers.get(lane!)?.sources[0]?.messages !== undefined;
    return isReceived ? String(Object(payload).id) : undefined;
  }

  /** Returns the payload that the handler is called with: that of the recorded event, or the parsed inbox message. */
  private open(handler: Handler, delivery: Delivery): OpenedMessage | Promise<OpenedMessage | Outcome> {
    const { destination, payload } = delivery;
    const sources = handler.sources.filter((source) => source.destination === destination);
    const { type } = sources[0]!;
    if (type !== undefined) return { payload, event: { type, payload, isStored: true } };
    return this.messages!.open(
      delivery,
      sources.flatMap(({ messages }) => messages ?? []),
      handler,
    );
  }

  /**
   * Calls a transactional handler in the transaction that also stores its success.
   *
   * @param takePlace regains the attempt's place in the limit on transactions, if it was lent during `around`
   */
  private async callInTransaction(
    handler: Handler,
    opened: OpenedMessage,
    delivery: Delivery,
    attempt: Attempt,
    takePlace: LentPlace['take'] | undefined,
  ): Promise<Outcome> {
    try {
      const waiting = takePlace?.();
      if (waiting) {
        const later = await waiting;
        if (later) return later;
        attempt.signal.throwIfAborted();
      }
      const outcome = await detectPoolTimeout(attempt, this.timeoutOf(handler.name), (onBegun) =>
        this.sends.run(
          attempt,
          (tx) => {
            onBegun();
            return callHandler(handler, opened, delivery, attempt, { tx });
          },
          handler.isolation,
        ),
      );
      if (outcome.type === 'failed' && outcome.kind === committedEarlyKind) {
        this.logger.error(
          `Handler "${handler.name}" failed on delivery ${delivery.id}, because its code ran COMMIT on the handler's transaction. What it ` +
            'wrote is stored, so it is not retried. Use recorder.transaction or a savepoint instead of BEGIN and COMMIT, and check the data.',
        );
      }
      return outcome;
    } finally {
      // The worker has entered the limit, and would leave it only when `handlers.around` has returned.
      this.transactionLimit.leave(delivery);
    }
  }

  /**
   * Warns once about a destination whose handler this process lacks. That is no error, because other processes may have
   * the handler during a deployment.
   */
  reportUnknown(destination: string): void {
    if (this.reportedMissing.has(destination)) return;
    this.reportedMissing.add(destination);
    this.logger.warn(
      `This process has no handler ${JSON.stringify(destination)}, so it leaves those deliveries to other processes. If you removed or ` +
        'renamed the handler, restore it or cancel its deliveries.',
    );
  }
}
