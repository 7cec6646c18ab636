import {
  type Attempt,
  cancelled,
  type ChannelDescriber,
  type Delivery,
  type DeliveryChannelOptions,
  failed,
  type Outcome,
  postponed,
  retry,
} from 'nest-deliveries';
import {
  BatchLoader,
  isProbe,
  isSubjectKey,
  Pacer,
  slotOf,
  type QueueSeam,
  readWithClaim,
  type Tuning,
  tuning,
} from '../../../queue/src';
import type { OutboundHttp } from 'nest-deliveries/outbound-http';
import { validate } from 'uuid';
import { type FilteredBacklog, filteredKind } from './filtered-backlog';
import { FormatError, FormatErrorLog } from '../format/format-error';
import type { Formats, IdentifiedMessage } from '../format/formats';
import { type AttemptLog, type ShownResult, successesWait } from '../message/attempt-log';
import { openStoredMessage } from '../message/old-messages';
import { LargeBodies } from '../message/large-bodies';
import type { MessageReference } from '../message/publisher';
import { type BodyInFormat, EndpointDescriber } from '../operators/endpoint-describer';
import { SealBrokenError, type WebhookKeyring } from '../seal/keyring';
import { toEndpoints } from '../send/endpoint-http';
import { endpointOutcome } from '../send/endpoint-outcome';
import { EndpointRequests, type LegacyHeaders } from './endpoint-requests';
import { postWebhook } from '../send/post-webhook';
import type { EndpointHealth, Trigger } from './endpoint-health';
import { endpointsAt } from './endpoint-hosts';
import { endpointChannel, openContent } from './endpoint-store';
import { OpenedEndpoints } from './opened-endpoints';
import { type Shipment, shipmentOfDeliverySql, shipmentsSql } from './shipment.sql';

/**
 * A claim is checked again before the request only if it is older than this. The lease of a younger claim can't have
 * expired, and a cancel could as well have come just after the check.
 */
const freshClaim = 250;

/** The error of an attempt for which the application's format or `legacyHeaders` failed. */
const formatFailed = 'format_failed';

/** A shipment whose message exists. `uuid` is the message's. */
type MessageShipment = Shipment & { readonly type: string; readonly uuid: string };

/**
 * The default options of the channel that sends to endpoints. The retry delays are the example of the Standard Webhooks
 * specification: ten attempts in 75 hours outlast a weekend.
 */
export const senderOptions: DeliveryChannelOptions = {
  name: endpointChannel,
  maxAge: '4d',
  sendTimeout: '10s',
  lease: '30s',
  retry: ['5s', '5m', '30m', '2h', '5h', '10h', '14h', '20h', '24h'],
  // An endpoint that doesn't answer occupies a slot for ten seconds.
  concurrency: 50,
};

/**
 * Sends messages to the endpoints of tenants. URL and secrets are read at each attempt, so changes apply to waiting
 * messages too.
 */
export class EndpointSender {
  /** @internal */
  readonly [tuning]: Tuning = { reads: { name: 'shipments', sql: shipmentOfDeliverySql }, successesWait, filteredKind };
  /** Loads the endpoint and the message of deliveries in batches, if the claim hasn't read them already. */
  private readonly shipments = new BatchLoader((all: readonly Delivery<MessageReference>[]) => this.read(all));
  private readonly largeBodies: LargeBodies;
  private readonly opened: OpenedEndpoints;
  private readonly pacer: Pacer;
  private readonly describer: EndpointDescriber;
  private readonly formatErrors = new FormatErrorLog();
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
    this.opened = new OpenedEndpoints(keyring);
    this.pacer = new Pacer(seam);
    const bodyInFormat: BodyInFormat = (endpoint, message) =>
      formats.bodyFor({ ...endpoint, ...openContent(keyring, endpoint) }, message);
    this.describer = new EndpointDescriber(
      seam,
      keyring,
      (text, limit) => endpointsAt(seam, keyring, text, limit),
      formats.isEmpty ? undefined : bodyInFormat,
    );
  }

  /**
   * Makes one attempt to send a message to its endpoint, and logs it for the tenant.
   *
   * @param options.claimedAt when the delivery was claimed, by `performance.now()`
   * @param options.needsSubscription whether an automatic attempt is cancelled if the endpoint has unsubscribed
   */
  async send(
    delivery: Delivery<MessageReference>,
    attempt: Attempt,
    { claimedAt = performance.now(), needsSubscription = true } = {},
  ): Promise<Outcome> {
    const trustedUntil = claimedAt + freshClaim;
    const shipment = (readWithClaim.get(delivery) as Shipment | undefined) ?? (await this.shipmentOf(delivery));
    // A failure would block its subject, and customers can't skip what no longer exists.
    const giveUp = isSubjectKey(delivery.orderingKey, delivery.lane) ? cancelled : failed;
    if (!shipment) return giveUp('endpoint_deleted');
    if (shipment.type === null) return giveUp('message_deleted');
    const log = ({ duration, status, error, cause, detail }: ShownResult): Promise<void> =>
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
    const trigger = triggerOf(delivery, attempt);
    const isAutomatic = trigger === 'schedule' || trigger === 'resent';
    if (isAutomatic && needsSubscription && !shipment.is_subscribed) return cancelled('unsubscribed');
    const notSent = async (outcome: Outcome): Promise<Outcome> => {
      if (outcome.type !== 'retry') return outcome;
      await log({ duration: null, status: null, error: 'interrupted', cause: outcome.kind });
      return trigger === 'test' && outcome.kind === formatFailed ? cancelled('test_failed') : outcome;
    };
    const stored = { ...shipment, type: shipment.type, uuid: delivery.payload.message };
    // The filter comes first, so that a filtered message neither fails at a disabled endpoint nor uses up its rate
    // limit.
    const wanted = trigger !== 'test' && this.hasFilter(shipment) ? await this.filter(stored, attempt) : undefined;
    if (wanted && 'type' in wanted) return notSent(wanted);
    // Fail instead of waiting: after enabling the endpoint, its failed messages can be sent again.
    if (shipment.health.disabledFor !== null) {
      await log({ duration: null, status: null, error: 'disabled' });
      return trigger === 'test' ? cancelled('endpoint_disabled') : failed('endpoint_disabled');
    }
    const turn =
      shipment.per_second === null
        ? undefined
        : await this.pacer.approach(shipment.id, shipment.per_second, slotOf(attempt));
    if (typeof turn === 'object') return turn;
    const message = wanted ?? (await this.openMessage(stored));
    if ('type' in message) return notSent(message);
    const facts = { number: attempt.number, isOutOfOrder: shipment.expects_order && delivery.orderingKey === null };
    const request = this.orRetry(stored, () => this.requests.build(this.opened.open(shipment), message, facts));
    if ('type' in request) return notSent(request);
    return this.health.judge(shipment, trigger, attempt, async () => {
      let began = performance.now();
      // The wait for the rate limit doesn't count toward the endpoint's response time.
      const beforeSend =
        turn &&
        (async (): Promise<void> => {
          const from = performance.now();
          await turn();
          began += performance.now() - from;
        });
      const result = await postWebhook(this.http, request.url, request.headers, request.body, attempt, {
        ...toEndpoints,
        trustedUntil,
        beforeSend,
        keepOfFailure: this.log.details.responseBytes,
      });
      const took = Math.round(performance.now() - began);
      // Without the claim, nothing was sent. Another worker may log its own attempt.
      const isWithdrawn = result.type === 'unreachable' && result.kind === 'withdrawn';
      if (!isWithdrawn) {
        await log(await this.log.resultOf(shipment.id, delivery.payload.message, request, result, took));
      }
      return endpointOutcome(result, shipment.now + took);
    });
  }

  /** Whether the endpoint's format has a `filter`. False if the endpoint can't be decrypted. */
  private hasFilter(shipment: Shipment): boolean {
    if (this.formats.isEmpty) return false;
    const endpoint = this.orRetry(shipment, () => this.opened.open(shipment));
    return !('type' in endpoint) && this.formats.has(endpoint.format?.name, 'filter');
  }

  /** Returns the message if the endpoint's filter lets it pass, and an outcome otherwise. */
  private async filter(shipment: MessageShipment, attempt: Attempt): Promise<IdentifiedMessage | Outcome> {
    const message = await this.openMessage(shipment);
    if ('type' in message) return message;
    const endpoint = this.opened.open(shipment);
    const passes = this.orRetry(shipment, () => this.formats.apply(endpoint, message)?.passesFilter() !== false);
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
    return this.orRetry(shipment, () => ({
      ...openStoredMessage(this.keyring, { tenant, id: uuid, type, body }),
      uuid,
    }));
  }

  /**
   * Runs `work`, and returns a retry if a format or a storage key of the application fails. The code or key may be
   * repaired, or another process may have it.
   */
  private orRetry<T>({ id, type }: Shipment, work: () => T): T | Outcome {
    try {
      return work();
    } catch (error) {
      if (error instanceof SealBrokenError) {
        return retry(error.reason === 'unknown_key' ? 'storage_key_missing' : 'seal_broken');
      }
      if (!(error instanceof FormatError)) throw error;
      this.formatErrors.add(error, { type: type ?? '', endpointId: id }, 'Nothing was sent.');
      return retry(formatFailed);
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
  private async shipmentOf(delivery: Delivery<MessageReference>): Promise<Shipment | undefined> {
    const isValid = validate(delivery.lane) && validate(Object(delivery.payload).message);
    return isValid ? this.shipments.load(delivery) : undefined;
  }

  private async read(deliveries: readonly Delivery<MessageReference>[]): Promise<(Shipment | undefined)[]> {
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
function triggerOf({ payload, retriedAt }: Delivery<MessageReference>, { manual, number }: Attempt): Trigger {
  if (payload.test) return 'test';
  if (manual || (payload.manual && number === 1)) return 'person';
  return payload.manual || retriedAt !== null ? 'resent' : 'schedule';
}
