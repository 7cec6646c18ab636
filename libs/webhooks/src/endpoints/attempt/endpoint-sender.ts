// Messages to a disabled endpoint fail instead of waiting. Customers see the reason and can send them again by range.
// Parked rows would be polled again and again, or forgotten.
import {
  type Attempt,
  cancelled,
  type Delivery,
  failed,
  type Outcome,
  postponed,
  retry,
} from '../../../../deliveries/src';
import {
  BatchLoader,
  isProbe,
  isSubjectKey,
  QueueSeam,
  readWithClaim,
  storedNumberOf,
  webhookErrors,
} from '../../../../queue/src';
import { validate } from 'uuid';
import type { OutboundHttp } from '../../../../outbound-http/src';
import { FilteredBacklog } from '../endpoint/filtered-backlog';
import { FormatError, FormatErrorLog } from '../format/format-error';
import { Formats, type IdentifiedMessage } from '../format/formats';
import { AttemptLog, type AttemptResultColumns } from '../log/attempt-log';
import { throttledCause } from '../log/attempt-reason';
import { openStoredMessage } from '../message/old-messages';
import { LargeBodies } from '../message/large-bodies';
import type { MessageReference } from '../publish/publisher';
import { SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';
import { endpointRequestOptions } from './endpoint-http';
import { endpointOutcome } from './endpoint-outcome';
import { type EndpointAttempt, EndpointRates } from './endpoint-rates';
import { type EndpointRequest, EndpointRequests, type LegacyHeaders } from './endpoint-requests';
import { postWebhook } from '../../core/send/post-webhook';
import { EndpointHealth, type AttemptTrigger } from '../endpoint/endpoint-health';
import { EndpointCache } from './opened-endpoints';
import { type Shipment, shipmentsSql } from './shipment.sql';
import { continueWith, endWith, type StageResult } from '../../core/send/stage';

/**
 * A claim is checked again before the request only if it is older than this. The lease of a younger claim can't have
 * expired, and a cancel could as well have come just after the check.
 */
const claimTrustedForMs = 250;

/** The errors of attempts that end before their request. */
export const kindsWithoutCall: ReadonlySet<string> = new Set([
  webhookErrors.formatFailed,
  webhookErrors.storageKeyMissing,
  webhookErrors.sealBroken,
  webhookErrors.endpointDisabled,
  webhookErrors.endpointDeleted,
  webhookErrors.messageDeleted,
]);

/** A shipment whose message exists. `uuid` is the message's. */
type MessageShipment = Shipment & { readonly type: string; readonly uuid: string };

/** An attempt whose endpoint and message exist. The stages after `load` work on it. */
interface LoadedAttempt extends EndpointAttempt {
  readonly endpoint: MessageShipment;
  readonly trigger: AttemptTrigger;
  /** Until when the claim needs no second check, by `performance.now()`. */
  readonly trustedUntil: number;
}

/** Waits until the endpoint's rate limit allows the request. */
type WaitForPermit = () => Promise<void>;

/** Makes the attempts of `EndpointChannel`. `send` lists the stages, and each of them may end the attempt. */
export class EndpointSender {
  /** Loads the endpoint and the message of deliveries in batches, if the claim hasn't read them already. */
  private readonly shipmentLoader = new BatchLoader((deliveries: readonly Delivery<MessageReference>[]) =>
    this.readShipmentBatch(deliveries),
  );
  /** Reads large message bodies one at a time, to limit memory. */
  private readonly largeBodies: LargeBodies;
  private readonly endpointCache: EndpointCache;
  /** Enforces each endpoint's set or learned rate across all processes. */
  private readonly rates: EndpointRates;
  /** Logs the errors of the application's format functions, each at most once a minute. */
  private readonly formatErrors = new FormatErrorLog();
  /** Builds the body and the headers of requests to endpoints. */
  private readonly requests: EndpointRequests;

  constructor(
    private readonly seam: QueueSeam,
    private readonly keyring: WebhookKeyring,
    private readonly http: OutboundHttp,
    private readonly health: EndpointHealth,
    private readonly log: AttemptLog,
    legacyHeaders: LegacyHeaders | undefined,
    private readonly formats: Formats,
    private readonly filteredBacklog: FilteredBacklog,
  ) {
    this.requests = new EndpointRequests(formats, legacyHeaders, this.formatErrors);
    this.largeBodies = new LargeBodies(seam);
    this.endpointCache = new EndpointCache(keyring);
    this.rates = new EndpointRates(seam);
  }

  async send(delivery: Delivery<MessageReference>, attempt: Attempt): Promise<Outcome> {
    const loaded = await this.load(delivery, attempt);
    if (loaded.isEnd) return loaded.outcome;
    const current = loaded.value;

    // The filter comes first, so that a filtered message neither fails at a disabled endpoint nor uses up its rate limit.
    const filtered = await this.filter(current);
    if (filtered.isEnd) return this.endUnsent(current, filtered.outcome);

    const admitted = await this.admit(current);
    if (admitted.isEnd) return admitted.outcome;

    const built = await this.build(current, filtered.value);
    if (built.isEnd) return this.endUnsent(current, built.outcome);

    return this.health.trackRequest(current.endpoint, current.trigger, attempt, () =>
      this.post(current, built.value, admitted.value),
    );
  }

  /** Finds the endpoint and the message. Ends the attempt if one is gone, or if the endpoint has unsubscribed. */
  private async load(delivery: Delivery<MessageReference>, attempt: Attempt): Promise<StageResult<LoadedAttempt>> {
    const trustedUntil = performance.now() + claimTrustedForMs;
    const shipment = (readWithClaim(delivery, attempt) as Shipment | undefined) ?? (await this.loadShipment(delivery));
    // A failure would block its subject, and customers can't skip what no longer exists.
    const giveUp = isSubjectKey(delivery.orderingKey, delivery.lane) ? cancelled : failed;
    if (!shipment) return endWith(giveUp(webhookErrors.endpointDeleted));
    const { type } = shipment;
    if (type === null) return endWith(giveUp(webhookErrors.messageDeleted));
    const trigger = classifyTrigger(delivery, attempt);
    const isAutomatic = trigger === 'schedule' || trigger === 'resent';
    // Only stored deliveries in the format of 0.1.0 have a recipient. They could be addressed to any endpoint.
    const needsSubscription = delivery.recipient === null;
    if (isAutomatic && needsSubscription && !shipment.is_subscribed) {
      return endWith(cancelled(webhookErrors.unsubscribed));
    }
    const endpoint = { ...shipment, type, uuid: delivery.payload.message };
    return continueWith({ delivery, attempt, endpoint, type, trigger, isAutomatic, trustedUntil });
  }

  /** Applies the filter of the endpoint's format. Continues with the message if it had to be decrypted for that. */
  private async filter({
    endpoint: shipment,
    trigger,
    attempt,
  }: LoadedAttempt): Promise<StageResult<IdentifiedMessage | undefined>> {
    if (trigger === 'test' || !this.hasFilter(shipment)) return continueWith(undefined);
    const message = await this.openMessage(shipment);
    if (message.isEnd) return message;
    const endpoint = this.endpointCache.open(shipment);
    const passes = this.runOrRetry(
      shipment,
      () => this.formats.apply(endpoint, message.value)?.passesFilter() !== false,
    );
    if (passes.isEnd) return passes;
    if (passes.value) return message;
    // If this fails, the next probe only comes at its usual time.
    if (isProbe(attempt)) await this.filteredBacklog.replaceProbe(endpoint).catch(() => undefined);
    return endWith(cancelled(webhookErrors.filtered));
  }

  /** Ends the attempt if the endpoint is disabled, or if its rate allows no request soon. */
  private async admit(current: LoadedAttempt): Promise<StageResult<WaitForPermit | undefined>> {
    // Fail instead of waiting: after enabling the endpoint, its failed messages can be sent again.
    if (current.endpoint.health.disabledFor !== null) {
      await this.logAttempt(current, { duration: null, status: null, error: 'disabled' });
      const giveUp = current.trigger === 'test' ? cancelled : failed;
      return endWith(giveUp(webhookErrors.endpointDisabled));
    }
    const permit = await this.rates.approach(current);
    return typeof permit === 'object' ? endWith(permit) : continueWith(permit);
  }

  /** Renders and signs the request. It decrypts the message, unless the filter already has. */
  private async build(
    { endpoint: shipment, delivery, attempt }: LoadedAttempt,
    opened: IdentifiedMessage | undefined,
  ): Promise<StageResult<EndpointRequest>> {
    const message = opened ? continueWith(opened) : await this.openMessage(shipment);
    if (message.isEnd) return message;
    const facts = {
      number: storedNumberOf(attempt),
      isOutOfOrder: shipment.expects_order && delivery.orderingKey === null,
    };
    return this.runOrRetry(shipment, () =>
      this.requests.build(this.endpointCache.open(shipment), message.value, facts),
    );
  }

  /** Sends the request within the endpoint's rate limit, logs the response, and returns the outcome. */
  private async post(
    current: LoadedAttempt,
    request: EndpointRequest,
    waitForPermit?: WaitForPermit,
  ): Promise<Outcome> {
    const { endpoint: shipment, trustedUntil } = current;
    const startedAt = performance.now();
    const orderedStart = this.rates.startTime();
    // The wait for the rate limit doesn't count toward the endpoint's response time.
    let waitedMs = 0;
    const beforeSend =
      waitForPermit &&
      (async (): Promise<void> => {
        const waitStartedAt = performance.now();
        await waitForPermit();
        waitedMs += performance.now() - waitStartedAt;
      });
    const options = {
      ...endpointRequestOptions,
      trustedUntil,
      beforeSend,
      keepOfFailure: this.log.details.responseBytes,
    };
    const result = await this.rates.send(current, () =>
      postWebhook(this.http, request.url, request.headers, request.body, current.attempt, options),
    );
    const durationMs = Math.round(performance.now() - (startedAt + waitedMs));
    const answered = endpointOutcome(result, shipment.now + durationMs);
    const outcome = await this.rates.learn(current, answered, orderedStart + waitedMs);
    // Without the claim, nothing was sent. Another worker may log its own attempt.
    const isWithdrawn = result.type === 'unreachable' && result.kind === 'withdrawn';
    if (!isWithdrawn) {
      const columns = await this.log.toResultColumns(shipment.id, shipment.uuid, request, result, durationMs);
      await this.logAttempt(current, outcome.type === 'postponed' ? { ...columns, cause: throttledCause } : columns);
    }
    return outcome;
  }

  /** Ends an attempt whose message was filtered, or couldn't be read or rendered. Only a retry is logged. */
  private async endUnsent(current: LoadedAttempt, outcome: Outcome): Promise<Outcome> {
    if (outcome.type !== 'retry') return outcome;
    await this.logAttempt(current, { duration: null, status: null, error: 'interrupted', cause: outcome.kind });
    return current.trigger === 'test' && outcome.kind === webhookErrors.formatFailed
      ? cancelled('test_failed')
      : outcome;
  }

  /** Adds an attempt to the log that the tenant sees. */
  private logAttempt(
    { endpoint, delivery, attempt }: LoadedAttempt,
    { duration, status, error, cause, detail }: AttemptResultColumns,
  ): Promise<void> {
    return this.log.add({
      endpoint_id: endpoint.id,
      message_id: delivery.payload.message,
      started_ms: Math.floor(endpoint.now),
      manual: delivery.payload.manual === true || delivery.retriedAt !== null || attempt.manual === true,
      duration,
      status,
      error,
      cause,
      detail,
    });
  }

  /** Whether the endpoint's format has a `filter`. False if the endpoint can't be decrypted. */
  private hasFilter(shipment: Shipment): boolean {
    if (this.formats.isEmpty) return false;
    const endpoint = this.runOrRetry(shipment, () => this.endpointCache.open(shipment));
    return !endpoint.isEnd && this.formats.has(endpoint.value.format?.name, 'filter');
  }

  /** Decrypts a shipment's message, after loading its body if that is large. */
  private async openMessage(shipment: MessageShipment): Promise<StageResult<IdentifiedMessage>> {
    const { tenant, uuid, type } = shipment;
    const body = shipment.body ?? (await this.largeBodies.read(tenant, uuid));
    if (body === null) return endWith(failed(webhookErrors.messageDeleted));
    if (body === 'busy') return endWith(postponed(1_000));
    return this.runOrRetry(shipment, () => ({
      ...openStoredMessage(this.keyring, { tenant, id: uuid, type, body }),
      uuid,
    }));
  }

  /**
   * Runs `work`, and ends the attempt with a retry if a format or a storage key of the application fails. The code or
   * key may be repaired, or another process may have it.
   */
  private runOrRetry<T>({ id, type }: Shipment, work: () => T): StageResult<T> {
    try {
      return continueWith(work());
    } catch (error) {
      if (error instanceof SealBrokenError) {
        return endWith(
          retry(error.reason === 'unknown_key' ? webhookErrors.storageKeyMissing : webhookErrors.sealBroken),
        );
      }
      if (!(error instanceof FormatError)) throw error;
      this.formatErrors.add(error, { type: type ?? '', endpointId: id }, 'Nothing was sent.');
      return endWith(retry(webhookErrors.formatFailed));
    }
  }

  /** Loads a delivery's endpoint and message. Returns undefined if the endpoint is gone, or an id is no UUID. */
  private async loadShipment(delivery: Delivery<MessageReference>): Promise<Shipment | undefined> {
    const isValid = validate(delivery.lane) && validate(Object(delivery.payload).message);
    return isValid ? this.shipmentLoader.load(delivery) : undefined;
  }

  private async readShipmentBatch(
    deliveries: readonly Delivery<MessageReference>[],
  ): Promise<(Shipment | undefined)[]> {
    const ids = [deliveries.map(({ lane }) => lane), deliveries.map(({ payload }) => payload.message)];
    // The loader's only caller has checked that these are UUIDs, which need no escaping.
    const values = ids.map((list) => `{${list.join()}}`);
    const text = shipmentsSql(this.seam.schema);
    const rows = await this.seam.queryForSend<Shipment & { number: number }>('webhooks_shipments', text, values);
    const byNumber = new Map(rows.map((row) => [row.number, row]));
    return deliveries.map((_, index) => byNumber.get(index + 1));
  }
}

/** Returns why an attempt is made, which decides whether its failure counts against the endpoint. */
function classifyTrigger(
  { payload, retriedAt }: Delivery<MessageReference>,
  { manual, number }: Attempt,
): AttemptTrigger {
  if (payload.test) return 'test';
  if (manual || (payload.manual && number === 1)) return 'person';
  return payload.manual || retriedAt !== null ? 'resent' : 'schedule';
}
