import { Inject, type OnApplicationShutdown, type OnModuleInit, type Type } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import { channelOptionsOf } from '../../../queue/src';
import {
  type Attempt,
  type ChannelDescriber,
  type ChannelHandler,
  ChannelPauses,
  DeliveriesMetrics,
  deliveriesToken,
  type Delivery,
  type DeliveryEvent,
  type Drafts,
  Obstacles,
  type Outcome,
  type TransactionHandle,
} from '../../../deliveries/src';
import { formatForError } from '../../../options/src';
import type { Broker } from '../broker/broker';
import { isBrokerClient, unconfirmedClientError } from '../broker/options';
import { BrokerOptionsError } from '../errors';
import { addToBrokerDownGauge } from './broker-metric';
import { Publisher } from './publisher';

/**
 * Base class for channels that publish to a message broker. Extend it, decorate the class with `@DeliveryChannel`, pass
 * a broker to `super`, and implement `deliveries`. If you override a lifecycle hook, call the one of `super`.
 *
 * ```ts
 * constructor() {
 *   super(rabbitMq({ url: process.env.AMQP_URL!, exchange: 'orders' }));
 * }
 * ```
 */
export abstract class BrokerChannel<Payload = unknown, Recipient = unknown, Event extends DeliveryEvent = DeliveryEvent>
  implements ChannelHandler<Payload, Recipient, Event>, OnModuleInit, OnApplicationShutdown
{
  /** Operators see the routing key or subject as the title, and the ordering key as the subject. */
  readonly forOperators?: ChannelDescriber<Payload, Recipient> = {
    isIndexed: true,
    describe: (deliveries) =>
      deliveries.map(({ destination, orderingKey }) => ({ title: destination, subject: orderingKey })),
  };

  /** Looks up the queue's providers. It is injected as a property, so that subclasses needn't pass it on. */
  @Inject(ModuleRef) private readonly brokerModuleRef: ModuleRef | undefined;
  readonly #broker: Broker;
  /** Publishes the channel's deliveries. It is undefined until the module is initialized or the first send. */
  #publisher: Publisher | undefined;

  /**
   * Sets the broker that the channel publishes to.
   *
   * @throws BrokerOptionsError if the argument is not a broker, for example a `ClientProxy`
   */
  constructor(broker: Broker) {
    this.#broker = validateBroker(broker, new.target.name);
  }

  /**
   * Returns the messages to publish for a recorded event, as in `ChannelHandler`. The `destination` of a draft is the
   * routing key or subject, and its `payload` is the JSON body.
   */
  abstract deliveries(
    event: Event,
    tx: TransactionHandle,
  ): Drafts<Payload, Recipient> | Promise<Drafts<Payload, Recipient>>;

  /**
   * Implement it to add headers to a message: at most 8 KiB, without line breaks. It runs at each attempt. What isn't
   * in the payload can travel in the draft's `recipient`.
   */
  messageHeaders?(
    delivery: Delivery<Payload, Recipient>,
  ): Readonly<Record<string, string | number | boolean | undefined>> | undefined;

  /** Publishes one delivery to the broker, with the headers from `messageHeaders`. */
  async send(delivery: Delivery<Payload, Recipient>, attempt: Attempt): Promise<Outcome> {
    // Awaited, since the keys of a promise would silently give no headers.
    const headers = this.messageHeaders && (await Promise.resolve(this.messageHeaders(delivery)));
    return this.#ensurePublisher().send(delivery, attempt, headers ?? {});
  }

  /**
   * Checks how the channel is registered, and sets up its pausing and its metric. It doesn't connect: the application
   * must start while the broker is down, and a process that only records needs no connection.
   */
  onModuleInit(): void {
    this.#ensurePublisher();
  }

  /** Closes the connection to the broker. It runs after the hook in which workers finish their sends. */
  async onApplicationShutdown(): Promise<void> {
    this.#publisher?.stop();
    await this.#broker.close();
  }

  /** Returns the channel's publisher, which the first call creates and adds to the metric. */
  #ensurePublisher(): Publisher {
    if (this.#publisher) return this.#publisher;
    const { brokerModuleRef: providers, constructor } = this;
    const options = channelOptionsOf(constructor);
    if (!providers || !options) {
      throw new BrokerOptionsError(
        `${constructor.name} extends BrokerChannel. Decorate it with @DeliveryChannel, and list the class itself in the providers ` +
          'of a module, without useFactory or useValue.',
      );
    }
    const get = <T>(type: Type<T>): T => providers.get<T>(deliveriesToken(type, options.module), { strict: false });
    this.#publisher = new Publisher(options.name, this.#broker, get(ChannelPauses), get(Obstacles));
    addToBrokerDownGauge(get(DeliveriesMetrics), this.#publisher);
    return this.#publisher;
  }
}

/**
 * Returns the argument of `super()` if it has the methods of a broker and a valid name.
 *
 * @throws BrokerOptionsError
 */
function validateBroker(broker: Broker, className: string): Broker {
  const rule = `${className} must pass a broker to super()`;
  const given: Partial<Broker> = broker ?? {};
  if (!(['publish', 'check', 'close'] as const).every((method) => typeof given[method] === 'function')) {
    if (isBrokerClient(broker)) throw unconfirmedClientError(rule, broker);
    throw new BrokerOptionsError(
      `${rule}: an object with the methods publish, check and close. Write super(rabbitMq({ url })) or super(jetStream({ url })).`,
    );
  }
  if (typeof given.name === 'string' && /^[a-z][a-z0-9_]{0,31}$/.test(given.name)) return broker;
  throw new BrokerOptionsError(
    `${className}: the name of its broker must be 1 to 32 of a-z 0-9 _ and begin with a letter; got ${formatForError(given.name)}. Rename it.`,
  );
}
