import { Inject, Injectable } from '@nestjs/common';
import {
  type Attempt,
  cancelled,
  type ChannelDescriber,
  type Delivery,
  DeliveryChannel,
  failed,
  type Outcome,
  postponed,
  retry,
} from 'nest-deliveries';
import {
  BatchLoader,
  isProbe,
  isSubjectKey,
  QueueSeam,
  readWithClaim,
  type Tuning,
  tuning,
} from '../../../../queue/src';
import type { OutboundHttp } from 'nest-deliveries/outbound-http';
import { validate } from 'uuid';
import { DeprecatedEndpointChannel } from '../deprecated/deprecated-channel';
import { TenantMessages } from '../deprecated/tenant-messages';
import { FilteredBacklog } from '../endpoint/filtered-backlog';
import { FormatError, FormatErrorLog } from '../format/format-error';
import { Formats, type IdentifiedMessage } from '../format/formats';
import { AttemptLog, type AttemptResultColumns, successBatchDelayMs } from '../log/attempt-log';
import { throttledCause } from '../log/attempt-reason';
import { filteredKind } from '../log/message-log';
import { openStoredMessage } from '../message/old-messages';
import { LargeBodies } from '../message/large-bodies';
import type { MessageReference } from '../publish/publisher';
import { type BodyInFormat, EndpointDescriber } from '../operators/endpoint-describer';
import { SealBrokenError, type WebhookKeyring } from '../../core/seal/keyring';
import { endpointRequestOptions } from './endpoint-http';
import { endpointOutcome } from './endpoint-outcome';
import { type EndpointAttempt, EndpointRates } from './endpoint-rates';
import { type EndpointRequest, EndpointRequests, type LegacyHeaders } from './endpoint-requests';
import { postWebhook } from '../../core/send/post-webhook';
import { EndpointHealth, type AttemptTrigger } from '../endpoint/endpoint-health';
import { findEndpointsByHost } from './endpoint-hosts';
import { endpointChannel, openContent } from '../endpoint/endpoint-store';
import { EndpointCache } from './opened-endpoints';
import { type Shipment, shipmentOfDeliverySql, shipmentsSql } from './shipment.sql';
import { endpointKeyringToken, httpToken, legacyHeadersToken } from '../../core/tokens';

/**
 * A claim is checked again before the request only if it is older than this. The lease of a younger claim can't have
 * expired, and a cancel could as well have come just after the check.
 */
const claimTrustedForMs = 250;

/** The error of an attempt for which the application's format or `legacyHeaders` failed. */
const formatFailedKind = 'format_failed';

/** The errors of attempts that end before their request. */
const kindsWithoutCall = new Set([
  formatFailedKind,
  'storage_key_missing',
  'seal_broken',
  'endpoint_disabled',
  'endpoint_deleted',
  'message_deleted',
]);

/** A shipment whose message exists. `uuid` is the message's. */
type MessageShipment = Shipment & { readonly type: string; readonly uuid: string };

/** A request that is ready to be sent, with what its attempt needs in order to send and log it. */
interface ReadyRequest {
  readonly request: EndpointRequest;
  readonly shipment: MessageShipment;
  readonly paced: EndpointAttempt;
  /** Waits for the endpoint's rate limit, if it has one. */
  readonly waitForPermit: (() => Promise<void>) | undefined;
  /** Until when the claim needs no second check, by `performance.now()`. */
  readonly trustedUntil: number;
  readonly log: (columns: AttemptResultColumns) => Promise<void>;
}

/**
 * The channel that sends messages to the endpoints of tenants. URL and secrets are read at each attempt, so changes
 * apply to waiting messages too.
 */
@Injectable()
@DeliveryChannel({
  name: endpointChannel,
  maxAge: '4d',
  sendTimeout: '10s',
  lease: '30s',
  // The example of the Standard Webhooks specification: ten attempts in 75 hours outlast a weekend.
  retry: ['5s', '5m', '30m', '2h', '5h', '10h', '14h', '20h', '24h'],
  // An endpoint that doesn't answer occupies a slot for ten seconds.
  concurrency: 50,
})
export class EndpointChannel extends DeprecatedEndpointChannel {
  /** @internal */
  readonly [tuning]: Tuning = {
    reads: { name: 'shipments', sql: shipmentOfDeliverySql },
    successBatchWaitMs: successBatchDelayMs,
    filteredKind,
    kindsWithoutCall,
  };
  /** Loads the endpoint and the message of deliveries in batches, if the claim hasn't read them already. */
  private readonly shipmentLoader = new BatchLoader((deliveries: readonly Delivery<MessageReference>[]) =>
    this.readShipmentBatch(deliveries),
  );
  /** Reads large message bodies one at a time, to limit memory. */
  private readonly largeBodies: LargeBodies;
  private readonly endpointCache: EndpointCache;
  /** Enforces each endpoint's set or learned rate across all processes. */
  private readonly rates: EndpointRates;
  /** Describes and finds customers' webhooks for operators. */
  private readonly describer: EndpointDescriber;
  /** Logs the errors of the application's format functions, each at most once a minute. */
  private readonly formatErrors = new FormatErrorLog();
  /** Builds the body and the headers of requests to endpoints. */
  private readonly requests: EndpointRequests;

  constructor(
    private readonly tenantMessages: TenantMessages,
    private readonly seam: QueueSeam,
    @Inject(endpointKeyringToken) private readonly keyring: WebhookKeyring,
    @Inject(httpToken) private readonly http: OutboundHttp,
    private readonly health: EndpointHealth,
    private readonly log: AttemptLog,
    @Inject(legacyHeadersToken) legacyHeaders: LegacyHeaders | undefined,
    private readonly formats: Formats,
    private readonly filteredBacklog: FilteredBacklog,
  ) {
    super(tenantMessages);
    Object.assign(this[tuning], { ignoresEvents: !tenantMessages.readsEvents });
    this.requests = new EndpointRequests(formats, legacyHeaders, this.formatErrors);
    this.largeBodies = new LargeBodies(seam);
    this.endpointCache = new EndpointCache(keyring);
    this.rates = new EndpointRates(seam);
    const bodyInFormat: BodyInFormat = (endpoint, message) =>
      formats.bodyFor({ ...endpoint, ...openContent(keyring, endpoint) }, message);
    this.describer = new EndpointDescriber(
      seam,
      keyring,
      (text, limit) => findEndpointsByHost(seam, keyring, text, limit),
      formats.isEmpty ? undefined : bodyInFormat,
    );
  }

  /** Makes one attempt to send a message to its endpoint, and logs it for the tenant. */
  async send(delivery: Delivery<MessageReference>, attempt: Attempt): Promise<Outcome> {
    const trustedUntil = performance.now() + claimTrustedForMs;
    // A delivery of the deprecated API has its message in the payload, from where it is copied to the message log.
    if ('sealedBody' in Object(delivery.payload)) await this.tenantMessages.store(delivery.id);
    const shipment = (readWithClaim.get(delivery) as Shipment | undefined) ?? (await this.loadShipment(delivery));
    // A failure would block its subject, and customers can't skip what no longer exists.
    const giveUp = isSubjectKey(delivery.orderingKey, delivery.lane) ? cancelled : failed;
    if (!shipment) return giveUp('endpoint_deleted');
    if (shipment.type === null) return giveUp('message_deleted');
    const log = ({ duration, status, error, cause, detail }: AttemptResultColumns): Promise<void> =>
      this.log.add({
        endpoint_id: shipment.id,
        message_id: delivery.payload.message,
        started_ms: Math.floor(shipment.now),
        manual: delivery.payload.manual === true || delivery.retriedAt !== null || attempt.manual === true,
        duration,
        status,
        error,
        cause,
        detail,
      });
    const trigger = classifyTrigger(delivery, attempt);
    const isAutomatic = trigger === 'schedule' || trigger === 'resent';
    // Only deliveries of the deprecated API have a recipient, and their drafts can name any endpoint.
    const needsSubscription = delivery.recipient === null;
    if (isAutomatic && needsSubscription && !shipment.is_subscribed) return cancelled('unsubscribed');
    const logUnsentAttempt = async (outcome: Outcome): Promise<Outcome> => {
      if (outcome.type !== 'retry') return outcome;
      await log({ duration: null, status: null, error: 'interrupted', cause: outcome.kind });
      return trigger === 'test' && outcome.kind === formatFailedKind ? cancelled('test_failed') : outcome;
    };
    const stored = { ...shipment, type: shipment.type, uuid: delivery.payload.message };
    // The filter comes first, so that a filtered message neither fails at a disabled endpoint nor uses up its rate
    // limit.
    const filterResult =
      trigger !== 'test' && this.hasFilter(shipment) ? await this.applyFilter(stored, attempt) : undefined;
    if (filterResult && 'type' in filterResult) return logUnsentAttempt(filterResult);
    // Fail instead of waiting: after enabling the endpoint, its failed messages can be sent again.
    if (shipment.health.disabledFor !== null) {
      await log({ duration: null, status: null, error: 'disabled' });
      return trigger === 'test' ? cancelled('endpoint_disabled') : failed('endpoint_disabled');
    }
    const paced = { delivery, attempt, endpoint: shipment, type: stored.type, isAutomatic };
    const waitForPermit = await this.rates.approach(paced);
    if (typeof waitForPermit === 'object') return waitForPermit;
    const message = filterResult ?? (await this.openMessage(stored));
    if ('type' in message) return logUnsentAttempt(message);
    const facts = { number: attempt.number, isOutOfOrder: shipment.expects_order && delivery.orderingKey === null };
    const request = this.runOrRetry(stored, () =>
      this.requests.build(this.endpointCache.open(shipment), message, facts),
    );
    if ('type' in request) return logUnsentAttempt(request);
    return this.health.trackRequest(shipment, trigger, attempt, () =>
      this.post({ request, shipment: stored, paced, waitForPermit, trustedUntil, log }),
    );
  }

  /** Sends the request within the endpoint's rate limit, logs the response, and returns the outcome. */
  private async post({ request, shipment, paced, waitForPermit, trustedUntil, log }: ReadyRequest): Promise<Outcome> {
    let startedAt = performance.now();
    // The wait for the rate limit doesn't count toward the endpoint's response time.
    const beforeSend =
      waitForPermit &&
      (async (): Promise<void> => {
        const waitStartedAt = performance.now();
        await waitForPermit();
        startedAt += performance.now() - waitStartedAt;
      });
    const options = {
      ...endpointRequestOptions,
      trustedUntil,
      beforeSend,
      keepOfFailure: this.log.details.responseBytes,
    };
    const result = await this.rates.send(paced, () =>
      postWebhook(this.http, request.url, request.headers, request.body, paced.attempt, options),
    );
    const durationMs = Math.round(performance.now() - startedAt);
    const outcome = await this.rates.learn(paced, endpointOutcome(result, shipment.now + durationMs), startedAt);
    // Without the claim, nothing was sent. Another worker may log its own attempt.
    const isWithdrawn = result.type === 'unreachable' && result.kind === 'withdrawn';
    if (!isWithdrawn) {
      const columns = await this.log.toResultColumns(shipment.id, shipment.uuid, request, result, durationMs);
      await log(outcome.type === 'postponed' ? { ...columns, cause: throttledCause } : columns);
    }
    return outcome;
  }

  /** Whether the endpoint's format has a `filter`. False if the endpoint can't be decrypted. */
  private hasFilter(shipment: Shipment): boolean {
    if (this.formats.isEmpty) return false;
    const endpoint = this.runOrRetry(shipment, () => this.endpointCache.open(shipment));
    return !('type' in endpoint) && this.formats.has(endpoint.format?.name, 'filter');
  }

  /** Returns the message if the endpoint's filter lets it pass, and an outcome otherwise. */
  private async applyFilter(shipment: MessageShipment, attempt: Attempt): Promise<IdentifiedMessage | Outcome> {
    const message = await this.openMessage(shipment);
    if ('type' in message) return message;
    const endpoint = this.endpointCache.open(shipment);
    const passes = this.runOrRetry(shipment, () => this.formats.apply(endpoint, message)?.passesFilter() !== false);
    if (passes === true) return message;
    if (passes !== false) return passes;
    // If this fails, the next probe only comes at its usual time.
    if (isProbe(attempt)) await this.filteredBacklog.replaceProbe(endpoint).catch(() => undefined);
    return cancelled(filteredKind);
  }

  /** Decrypts a shipment's message, after loading its body if that is large. Returns an outcome if it can't be read. */
  private async openMessage(shipment: MessageShipment): Promise<IdentifiedMessage | Outcome> {
    const { tenant, uuid, type } = shipment;
    const body = shipment.body ?? (await this.largeBodies.read(tenant, uuid));
    if (body === null) return failed('message_deleted');
    if (body === 'busy') return postponed(1_000);
    return this.runOrRetry(shipment, () => ({
      ...openStoredMessage(this.keyring, { tenant, id: uuid, type, body }),
      uuid,
    }));
  }

  /**
   * Runs `work`, and returns a retry if a format or a storage key of the application fails. The code or key may be
   * repaired, or another process may have it.
   */
  private runOrRetry<T>({ id, type }: Shipment, work: () => T): T | Outcome {
    try {
      return work();
    } catch (error) {
      if (error instanceof SealBrokenError) {
        return retry(error.reason === 'unknown_key' ? 'storage_key_missing' : 'seal_broken');
      }
      if (!(error instanceof FormatError)) throw error;
      this.formatErrors.add(error, { type: type ?? '', endpointId: id }, 'Nothing was sent.');
      return retry(formatFailedKind);
    }
  }

  /** Returns the names that operators see for endpoints: the customer and the description, but not the URL. */
  receiverNames(lanes: readonly string[]): Promise<Map<string, string>> {
    return this.describer.receiverNames(lanes);
  }

  /** Describes and finds this channel's messages for the dashboard and the command line. */
  get forOperators(): ChannelDescriber {
    return this.describer;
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
