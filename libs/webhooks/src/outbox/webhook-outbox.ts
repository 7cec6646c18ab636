// Duplicates are compared by an HMAC of the content. A plain digest would allow short bodies to be guessed, and the
// sealed payload differs each time.
//
// The kind is sealed with the body. `failed` decrypts the rows that it lists, at most a hundred.
import {
  type DeliveredByHand,
  type DeliveryOperations,
  DeliveryStateError,
  type Transaction,
} from '../../../deliveries/src';
import type { CallerTransaction, RuntimeChannel } from '../../../queue/src';
import { v7 as uuidv7 } from 'uuid';
import type { OutboundHttp } from '../../../outbound-http/src';
import {
  checkedForApplication,
  WebhookAcknowledgementError,
  WebhookBusyError,
  WebhookCapacityError,
  WebhookClaimLostError,
  WebhookClosedError,
  WebhookConfigurationError,
  WebhookConflictError,
  WebhookInputError,
  WebhookNotFoundError,
  WebhookStateError,
} from '../core/errors';
import {
  checkBody,
  checkEventKey,
  checkKind,
  checkWorker,
  deliveryIdOf,
  messageIdOf,
  Redacted,
} from '../core/sign/values';
import { openMessage, sealMessage, type WebhookKeyring } from '../core/seal/keyring';
import type { WebhookSigningKey } from '../core/sign/signing-key';
import type { NamespaceStore } from './namespace-store';
import type { WebhookConfig } from './webhook-config';
import type { NamespaceChannel } from './namespace-channel';

/** The result of `dispatchNext`. */
export type Dispatched =
  /** Nothing was due. */
  | { readonly type: 'idle' }
  /** The receiver answered with a 2xx. With an offline key, nothing was sent. */
  | { readonly type: 'accepted'; readonly id: string; readonly offline: boolean }
  /** The event will be retried. `code` is a status code or a kind of error. */
  | { readonly type: 'retryScheduled'; readonly id: string; readonly code: string }
  /** The event failed and will not be retried. */
  | { readonly type: 'failed'; readonly id: string; readonly code: string };

/**
 * Converts the queue's result of a manual send to the result of `dispatchNext`.
 *
 * @param status the receiver's 2xx status, or undefined if it did not accept the message
 * @throws WebhookAcknowledgementError, WebhookClaimLostError if the outcome could not be stored
 */
function toDispatched(
  delivered: DeliveredByHand | undefined,
  offline: boolean,
  status: number | undefined,
): Dispatched {
  if (!delivered) return { type: 'idle' };
  const { settlement, result } = delivered;
  const id = messageIdOf(delivered.delivery.id);
  if (result !== 'settled' || !settlement) {
    throw status === undefined ? new WebhookClaimLostError(id) : new WebhookAcknowledgementError(id, status);
  }
  switch (settlement.status) {
    case 'succeeded':
      return { type: 'accepted', id, offline };
    case 'pending':
      return { type: 'retryScheduled', id, code: settlement.attempt.error };
    case 'failed':
    case 'cancelled':
      return { type: 'failed', id, code: settlement.attempt.error };
  }
}

/** The result of `enqueue`. */
export interface Enqueued {
  /** The message id that receivers see. For a duplicate, the id of the event that was recorded first. */
  readonly id: string;
  /** An event with the same key, kind and body already existed. */
  readonly duplicate: boolean;
  /** The signing key is an offline key, so the event is not actually sent. */
  readonly offline: boolean;
}

/** The parts of an outbox that recording needs. */
interface RecordParts {
  readonly config: WebhookConfig;
  readonly keyring: WebhookKeyring;
  readonly key: WebhookSigningKey;
  readonly store: NamespaceStore;
  readonly channel: RuntimeChannel;
}

/** An event as passed by the caller, unchecked. */
interface UncheckedEvent {
  readonly key: string;
  readonly kind: string;
  readonly bytes: Uint8Array;
}

/**
 * Records an event in the caller's transaction, under its key and within the quota.
 *
 * @throws the errors of `WebhookOutbox.enqueue`. The transaction stays usable
 */
async function recordEvent(parts: RecordParts, tx: CallerTransaction, event: UncheckedEvent): Promise<Enqueued> {
  const { config, key, keyring, channel, store } = parts;
  const { namespace, quota, window } = config;
  const { kind } = event;
  const body = checkBody(event.bytes);
  checkedForApplication(() => checkKind(kind));
  const id = uuidv7();
  const answer = await store.enqueue(tx, {
    id,
    keyTag: key.eventKeyTag(namespace, checkEventKey(event.key)),
    contentTag: key.contentTag(namespace, kind, body),
    sealed: sealMessage(keyring, [config.channel, id], { kind, body }),
    window,
  });
  switch (answer.outcome) {
    case 'inserted':
      channel.wakeAfterCommit(tx);
      return { id: messageIdOf(id), duplicate: false, offline: key.offline };
    case 'duplicate':
      return { id: messageIdOf(answer.id), duplicate: true, offline: key.offline };
    case 'conflict':
      throw new WebhookConflictError(namespace, messageIdOf(answer.id));
    case 'full':
      throw new WebhookCapacityError(namespace, quota);
    case 'busy':
      throw new WebhookBusyError(namespace);
    case 'unknown':
      throw new WebhookConfigurationError(
        `The control record of namespace "${namespace}" is gone. Nothing was recorded; close the outbox and open it again.`,
      );
  }
}

/** A failed event, without payload and destination. */
export interface FailedEvent {
  readonly id: string;
  readonly kind: string;
  readonly attempts: number;
  /** A status code or a kind of error. */
  readonly code: string;
  readonly failedAt: Date;
}

/** The parts of an outbox, assembled by `WebhookOutboxes`. */
interface OutboxParts extends RecordParts {
  readonly handler: NamespaceChannel;
  readonly operations: DeliveryOperations;
  readonly http: OutboundHttp;
  readonly onClose: () => void;
}

/** The maximum number of events that one call of `failed` lists, or of `purgeTerminal` deletes. */
const maxEventsPerCall = 100;

/**
 * The outbox of one namespace. Events for one receiver are recorded in the caller's transaction, stored encrypted, and
 * sent signed, at least once, within a time window.
 *
 * It doesn't check permissions: authorize callers before they publish, cancel or read.
 */
export class WebhookOutbox extends Redacted {
  readonly #parts: OutboxParts;
  /** The result of the first call of `close`. Once it is set, the outbox refuses further calls. */
  #closing: Promise<void> | undefined;

  constructor(parts: OutboxParts) {
    super();
    this.#parts = parts;
  }

  get namespace(): string {
    return this.#parts.config.namespace;
  }

  /** Whether the signing key is an offline key, so that nothing is actually sent. */
  get offline(): boolean {
    return this.#parts.key.offline;
  }

  /**
   * Records an event in the caller's transaction. It is sent after the transaction commits.
   *
   * @param tx the `EntityManager` or `QueryRunner` of an open transaction
   * @param eventKey the application's idempotency key, such as `completion/42/v1`: 1 to 255 of `A-Z a-z 0-9 . _ : / -`.
   *   Enqueuing the same key, kind and body again records nothing and returns the first id. Only an HMAC of the key is
   *   stored
   * @param kind 1 to 128 of `A-Z a-z 0-9 . _ : -`
   * @param bytes valid JSON in UTF-8, at most 65,536 bytes. Sent unchanged
   * @throws WebhookInputError, WebhookConflictError, WebhookCapacityError, WebhookBusyError, WebhookClosedError,
   *   TransactionRequiredError. The transaction stays usable
   */
  enqueue(tx: Transaction, eventKey: string, kind: string, bytes: Uint8Array): Promise<Enqueued> {
    return this.#parts.store.joinTransaction(tx, async (joined) =>
      recordEvent(this.#requireOpen(), joined, { key: eventKey, kind, bytes }),
    );
  }

  /**
   * Sends one event without the workers: claims it for 30 seconds, resolves the destination, checks that the claim
   * still holds, sends the event and stores the outcome.
   *
   * @param worker identifies the caller in errors: 1 to 128 of `A-Z a-z 0-9 . _ : -`
   * @throws WebhookAcknowledgementError, WebhookClaimLostError, WebhookInputError, WebhookClosedError; the driver's
   *   error when claiming fails
   */
  async dispatchNext(worker: string): Promise<Dispatched> {
    const { channel, handler } = this.#requireOpen();
    checkWorker(worker);
    const delivered = await channel.sendNext();
    return toDispatched(delivered, this.offline, delivered && handler.acceptedStatus(delivered.delivery));
  }

  /**
   * Cancels a pending, running or failed event permanently. A running attempt can't be stopped, but its outcome is
   * ignored.
   *
   * @param options.actor recorded in the audit trail. Default `webhooks`
   * @throws WebhookNotFoundError, WebhookStateError, WebhookInputError, WebhookClosedError
   */
  async cancel(messageId: string, options: { actor?: string } = {}): Promise<void> {
    await this.#operate(messageId, (id) => this.#parts.operations.cancel(id, auditActor(options)));
  }

  /**
   * Retries a failed event with a new set of attempts. It keeps its id and its original deadline. Events that were
   * cancelled, accepted or purged, or whose window is over, can't be retried.
   *
   * @param options.actor recorded in the audit trail. Default `webhooks`
   * @throws WebhookNotFoundError, WebhookStateError, WebhookInputError, WebhookClosedError
   */
  async retryFailed(messageId: string, options: { actor?: string } = {}): Promise<void> {
    await this.#operate(messageId, (id) => this.#parts.operations.retry(id, auditActor(options)));
  }

  /**
   * Lists failed events, newest first, without payloads and destinations.
   *
   * @param limit 1 to 100
   * @throws WebhookInputError, WebhookClosedError
   */
  async failed(limit = maxEventsPerCall): Promise<FailedEvent[]> {
    const { store, keyring, config } = this.#requireOpen();
    const found = await store.failed(checkLimit(limit));
    return found.map(({ id, payload, attempts, last_error: code, settled_at: failedAt }) => {
      const { kind } = openMessage(keyring, [config.channel, id], payload);
      return { id: messageIdOf(id), kind, attempts, code, failedAt };
    });
  }

  /**
   * Deletes ended events, oldest first. Their event keys can then be used again, so duplicates are no longer detected.
   *
   * @param createdBefore at least one window ago, by the database's clock
   * @param limit 1 to 100
   * @returns the number of deleted events
   * @throws WebhookInputError, WebhookClosedError
   */
  async purgeTerminal(createdBefore: Date, limit = maxEventsPerCall): Promise<number> {
    const { store, config } = this.#requireOpen();
    checkLimit(limit);
    if (!(createdBefore instanceof Date) || Number.isNaN(createdBefore.getTime())) {
      throw WebhookInputError.ofApplication('cutoff', 'a valid Date');
    }
    const purged = await store.purgeTerminal(createdBefore, limit, config.window);
    if (purged === undefined) throw WebhookInputError.ofApplication('cutoff', 'at least one delivery window ago');
    return purged;
  }

  /** Closes this outbox in this process only. Resolves when its running attempts have ended. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  protected describe(): string {
    return this.namespace;
  }

  /** Runs a queue operation on a message of this namespace, and converts its state error to `WebhookStateError`. */
  async #operate(messageId: string, operation: (deliveryId: string) => Promise<unknown>): Promise<void> {
    const { store } = this.#requireOpen();
    const id = deliveryIdOf(messageId);
    if (!(await store.has(id))) throw new WebhookNotFoundError(`message ${messageId} in namespace "${this.namespace}"`);
    try {
      await operation(id);
    } catch (error) {
      if (!(error instanceof DeliveryStateError)) throw error;
      throw new WebhookStateError(`Message ${messageId} is ${error.status}. ${error.reason}`, { cause: error });
    }
  }

  /** Returns the outbox's dependencies, or throws `WebhookClosedError` after {@link close}. */
  #requireOpen(): OutboxParts {
    if (this.#closing) throw new WebhookClosedError(this.namespace);
    return this.#parts;
  }

  async #close(): Promise<void> {
    this.#parts.onClose();
    await this.#parts.channel.close();
    this.#parts.http.close();
  }
}

/** Returns the actor that the audit trail records for a cancel or retry. */
const auditActor = ({ actor = 'webhooks' }: { actor?: string }): { actor: string } => ({ actor });

/** Returns the number of events to list or purge, or throws `WebhookInputError` if it is out of range. */
function checkLimit(limit: number): number {
  if (Number.isInteger(limit) && limit >= 1 && limit <= maxEventsPerCall) return limit;
  throw new WebhookInputError('limit', `a whole number from 1 to ${maxEventsPerCall}`);
}
