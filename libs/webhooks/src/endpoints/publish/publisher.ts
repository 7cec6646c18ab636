// `publish` usually takes one round trip. It takes another if the transaction hasn't written anything yet, if a list
// contains duplicates, or once after the clocks of process and database have drifted apart. Postgres.js takes two for
// every statement.
//
// A repeated key is compared by its data, not by the envelope, whose timestamp differs. `publish` first waits for an
// open transaction with that key.
import type { Type } from '@nestjs/common';
import type { ChannelHandler, DeliveryDraft, DeliveryRecorder, Transaction } from '../../../../deliveries/src';
import { type CallerTransaction, GuardedStatement, isOpen, NamedSql, type QueueSeam } from '../../../../queue/src';
import { checkedForApplication } from '../../core/errors';
import type { WebhookKeyring } from '../../core/seal/keyring';
import { messageIdOf } from '../../core/sign/values';
import { sealBody } from '../message/body';
import { checkMessage, checkMessages, type MessageRules } from './check-message';
import { checkContent, type Content } from './content';
import { DatabaseClock } from './database-clock';
import { MessageStore, type Published } from './message-store';

/** The payload of a delivery to an endpoint. It refers to the stored message instead of containing it. */
export interface MessageReference {
  /** The message's UUID. */
  readonly message: string;
  /** Set if a call for this endpoint sent the message, rather than `publish`. */
  readonly manual?: true;
  /** Set for a test message, which is sent once, and whose failure changes nothing. */
  readonly test?: true;
}

/** Reads the database's time in ms since 1970, in the caller's transaction. */
const readClockStatement = new GuardedStatement(
  `clock AS (SELECT date_part('epoch', clock_timestamp()) * 1000 AS now WHERE ${isOpen()})`,
  {
    rows: 'SELECT now::text FROM clock',
  },
);

/** Stores a message for one endpoint. `$body` is sealed, and in base64. */
const storeMessageSql = new NamedSql(
  ['token', 'tenant', 'type', 'id', 'deliveryId', 'body'],
  (schema) => `message AS (
  INSERT INTO ${schema}.webhook_messages (tenant, id, type, deliveries, body)
  SELECT $tenant::text, $id::text::uuid, $type::text, ARRAY[$deliveryId::text::uuid], decode($body::text, 'base64')
   WHERE ${isOpen('$token')}
)`,
);

/** Adds a delivery to a stored message. Returns no row if the message doesn't exist. */
const addDeliverySql = new NamedSql(
  ['token', 'tenant', 'id', 'deliveryId'],
  (schema) => `message AS (
  UPDATE ${schema}.webhook_messages m SET deliveries = m.deliveries || $deliveryId::text::uuid
   WHERE m.tenant = $tenant::text AND m.id = $id::text::uuid AND ${isOpen('$token')}
  RETURNING m.id
)`,
);

/** Builds the statement that runs {@link addDeliverySql} in the caller's transaction. */
const addDeliveryStatement = (schema: string): GuardedStatement =>
  new GuardedStatement(addDeliverySql.text(schema), { rows: 'SELECT id::text AS id FROM message' });

/** Stores messages, and records their deliveries in the same transaction. */
export class Publisher {
  /** Estimates the database's time, which a message needs for its id and body before it is stored. */
  private readonly clock = new DatabaseClock();
  private readonly messages: MessageStore;
  private readonly storeMessage: GuardedStatement;
  /** The statement that links a further delivery to a stored message. */
  private readonly addDelivery: GuardedStatement;

  constructor(
    private readonly seam: QueueSeam,
    private readonly recorder: DeliveryRecorder,
    /** The channel class of the `DeliveriesModule` in use. */
    private readonly channelClass: Type<ChannelHandler<MessageReference>>,
    private readonly keyring: WebhookKeyring,
    private readonly rules: MessageRules,
  ) {
    this.messages = new MessageStore(seam, keyring, this.clock);
    this.storeMessage = new GuardedStatement(storeMessageSql.text(seam.schema));
    this.addDelivery = addDeliveryStatement(seam.schema);
  }

  /**
   * Validates and stores one message or a list. It isn't `async`, since another promise around the result would lose
   * the handling of a forgotten `await`.
   */
  publish(tx: Transaction, given: unknown): Promise<Published | Published[]> {
    try {
      if (Array.isArray(given)) {
        const messages = checkedForApplication(() => checkMessages(given, this.rules));
        return this.messages.store(tx, messages, (results) => results);
      }
      const message = checkedForApplication(() => checkMessage(given, this.rules));
      return this.messages.store(tx, [message], ([result]) => result!);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Sends a new message to one endpoint, even if it does not subscribe to the type.
   *
   * @param uuid the UUID that the message gets. Default: generated
   * @returns the message's id
   */
  async sendTo(endpoint: string, tenant: string, content: Content, uuid?: string): Promise<string> {
    const checked = checkContent(content, this.rules.maxSize);
    return this.seam.joinSurrounding(async (joined) => {
      const { id: generatedId, now } = await this.newId(joined);
      const id = uuid ?? generatedId;
      const sealed = sealBody(this.keyring, tenant, id, checked.bodyAt(now)).toString('base64');
      const values = storeMessageSql.values({
        token: joined.token,
        tenant,
        type: content.type,
        id,
        deliveryId: id,
        body: sealed,
      });
      await joined.query(this.storeMessage, values);
      const draft = deliveryDraft(id, tenant, endpoint, {
        message: id,
        manual: true,
        ...(content.test && { test: true }),
      });
      await this.recorder.enqueue(joined, this.channelClass, draft);
      return messageIdOf(id);
    });
  }

  /**
   * Sends a stored message to one endpoint again.
   *
   * @returns the id of the delivery; undefined if the message was deleted
   */
  sendAgain(endpoint: string, tenant: string, id: string, isTest: boolean): Promise<string | undefined> {
    return this.seam.joinSurrounding(async (joined) => {
      const { id: delivery } = await this.newId(joined);
      const values = addDeliverySql.values({ token: joined.token, tenant, id, deliveryId: delivery });
      const found = await joined.query(this.addDelivery, values);
      if (found.length === 0) return undefined;
      const draft = deliveryDraft(delivery, tenant, endpoint, {
        message: id,
        manual: true,
        ...(isTest && { test: true }),
      });
      await this.recorder.enqueue(joined, this.channelClass, draft);
      return delivery;
    });
  }

  /** Asks the database for its time, and returns that with a new UUID that contains it. */
  private async newId(joined: CallerTransaction): Promise<{ id: string; now: number }> {
    const askedAt = performance.now();
    const [row] = await joined.query<{ now: string }>(readClockStatement, [joined.token]);
    this.clock.correct(Number(row!.now), askedAt);
    return { now: this.clock.now(), id: this.clock.newId() };
  }
}

/** Builds the delivery of a message to one endpoint, in that endpoint's lane. */
const deliveryDraft = (
  id: string,
  tenant: string,
  endpoint: string,
  payload: MessageReference,
): DeliveryDraft<MessageReference> => ({
  id,
  destination: `endpoint ${endpoint}`,
  lane: endpoint,
  tenant,
  payload,
});
