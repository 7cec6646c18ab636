import { excerpt } from '../../../options/src';
import type { DeliveryStatus } from './delivery/delivery';

/** Base class of this library's errors. `code` is stable; the message says what to do. */
export abstract class DeliveriesError extends Error {
  abstract readonly code: string;

  constructor(message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = new.target.name;
  }
}

/** An option is missing, unknown or invalid. Thrown at startup, or when a channel is opened at run time. */
export class DeliveriesOptionsError extends DeliveriesError {
  readonly code = 'DELIVERIES_OPTIONS';
}

/** A channel is invalid. Thrown at startup, or when it is opened at run time. The message names its class. */
export class ChannelDefinitionError extends DeliveriesError {
  readonly code = 'DELIVERIES_CHANNEL_DEFINITION';
}

/** The tables are missing or older than this version requires. Thrown at startup. */
export class SchemaBehindError extends DeliveriesError {
  readonly code = 'DELIVERIES_SCHEMA_BEHIND';
}

/** A method such as `record` was called without an open transaction, or a call can't join the one that awaits it. */
export class TransactionRequiredError extends DeliveriesError {
  readonly code = 'DELIVERIES_TRANSACTION_REQUIRED';
}

/** An event or a draft is invalid. No SQL was run, so the caller's transaction is still usable. */
export class InvalidDraftError extends DeliveriesError {
  readonly code = 'DELIVERIES_INVALID_DRAFT';

  /**
   * @param path path of the invalid value, for example `payload.items[2].price`
   * @param rule the rule that it breaks
   */
  constructor(
    readonly path: string,
    readonly rule: string,
    subject: string,
  ) {
    super(`${subject}: ${path} ${rule}. Nothing was recorded; correct the value and record again.`);
  }
}

/** Another delivery has this `dedupeKey` but a different destination, recipient or payload. Nothing was inserted. */
export class DedupeConflictError extends DeliveriesError {
  readonly code = 'DELIVERIES_DEDUPE_CONFLICT';

  /** @param deliveryId the existing delivery with this key */
  constructor(
    readonly channel: string,
    readonly dedupeKey: string,
    readonly deliveryId: string,
  ) {
    super(
      `Channel "${channel}" already has delivery ${deliveryId} under this dedupeKey, with a different destination, recipient or payload. ` +
        'Use a key for each recipient that changes whenever the content does, or leave the first delivery as it is.',
    );
  }
}

/** A `dedupeKey` conflicted on every try, but the row with that key was gone each time before it could be read. */
export class DedupeUnsettledError extends DeliveriesError {
  readonly code = 'DELIVERIES_DEDUPE_UNSETTLED';

  constructor(channel: string, tries: number) {
    super(
      `Channel "${channel}": a dedupeKey was inserted and rolled back by other transactions ${tries} times. Try again.`,
    );
  }
}

/** The class passed to `enqueue` is not a channel of this application. */
export class UnknownChannelError extends DeliveriesError {
  readonly code = 'DELIVERIES_UNKNOWN_CHANNEL';
}

/** No delivery has this id: it never existed, or it was deleted by clean-up or a purge. */
export class DeliveryNotFoundError extends DeliveriesError {
  readonly code = 'DELIVERIES_NOT_FOUND';

  /**
   * @param deliveryId for `waitFor` and `eventProgress`, the id of the event
   * @param abandoned whether clean-up deleted this failed delivery and cancelled the deliveries behind it in its
   *   ordering key
   * @param handler the handler that `waitFor` was asked for
   * @param advice replaces the general advice, if more is known about the cause
   * @param missingKind whether a delivery or an event was looked for
   */
  constructor(
    readonly deliveryId: string,
    readonly abandoned: boolean = false,
    handler?: string,
    advice?: string,
    missingKind: 'delivery' | 'event' = 'delivery',
  ) {
    const event = (): string => `event ${JSON.stringify(deliveryId.slice(0, 100))}`;
    const delivery =
      handler === undefined ? excerpt(deliveryId) : `of ${event()} for handler ${JSON.stringify(excerpt(handler))}`;
    const missing = missingKind === 'event' ? event() : `delivery ${delivery}`;
    const general =
      handler === undefined
        ? 'Check the id. Deliveries are deleted after their retention.'
        : 'Check both, and wait only after the commit of the transaction that records the event. Deliveries are deleted by a purge and after their retention.';
    super(
      abandoned
        ? `Delivery ${deliveryId} was deleted: its failure was past its retention, so clean-up abandoned its ordering key. Record again what is still needed.`
        : `There is no ${missing}. ${advice ?? general}`,
    );
  }
}

/** The operation is not possible in the current state of the delivery. Nothing was changed. */
export class DeliveryStateError extends DeliveriesError {
  readonly code = 'DELIVERIES_STATE';

  /**
   * @param status the status when the operation was refused
   * @param inFlight whether the delivery was being sent
   * @param reason why it was refused, and what to do instead
   */
  constructor(
    readonly deliveryId: string,
    readonly operation: 'retry' | 'cancel' | 'send',
    readonly status: DeliveryStatus,
    readonly inFlight: boolean,
    readonly reason: string,
  ) {
    super(`Delivery ${deliveryId} is ${status}${inFlight ? ' and being sent' : ''}: no ${operation}. ${reason}`);
  }
}

/** An argument of an operation is invalid. No SQL was run. */
export class InvalidRequestError extends DeliveriesError {
  readonly code = 'DELIVERIES_INVALID_REQUEST';

  /**
   * @param path path of the invalid argument
   * @param rule the rule that it breaks
   */
  constructor(
    readonly path: string,
    readonly rule: string,
  ) {
    super(`${excerpt(path)} ${rule}. Nothing was done; correct it and try again.`);
  }
}

/** A query exceeded its time limit and was cancelled. Nothing was changed. */
export class RequestTimeoutError extends DeliveriesError {
  readonly code = 'DELIVERIES_TIMEOUT';

  /** @param limit the time limit that the query exceeded, in ms */
  constructor(
    readonly limit: number,
    options?: { cause?: unknown },
  ) {
    super(
      `The database took longer than ${limit / 1_000} s to respond, so the query was cancelled. Nothing was changed. Use a narrower ` +
        'filter, or try again later.',
      options,
    );
  }
}

/** PostgreSQL could not be reached or did not respond. Other errors of the driver are passed through unchanged. */
export class DatabaseUnreachableError extends DeliveriesError {
  readonly code = 'DELIVERIES_DATABASE_UNREACHABLE';
}

/** The deliveries to purge include some with an ordering key. Nothing was deleted. */
export class OrderedPurgeError extends DeliveriesError {
  readonly code = 'DELIVERIES_ORDERED_PURGE';

  constructor(
    readonly channel: string,
    readonly ordered: number,
  ) {
    super(
      `Channel "${channel}": ${ordered} of the deliveries to purge have an ordering key, which cannot be purged. ` +
        'Nothing was deleted. Cancel them individually; clean-up deletes them after their retention.',
    );
  }
}
