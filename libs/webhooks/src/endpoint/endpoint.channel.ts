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
  isSubjectKey,
  Pacer,
  type QueueSeam,
  readWithClaim,
  type Tuning,
  tuning,
} from '../../../queue/src';
import type { OutboundHttp } from 'nest-deliveries/outbound-http';
import { validate } from 'uuid';
import type { SentRequest } from '../message/attempt-details';
import { type AttemptLog, type ShownResult, successesWait } from '../message/attempt-log';
import { openStoredMessage } from '../message/old-messages';
import { LargeBodies } from '../message/large-bodies';
import type { MessageReference } from '../message/publisher';
import { EndpointDescriber } from '../operators/endpoint-describer';
import { SealBrokenError, type WebhookKeyring } from '../seal/keyring';
import { toEndpoints } from '../send/endpoint-http';
import { endpointOutcome } from '../send/endpoint-outcome';
import { postWebhook, signedHeaders } from '../send/post-webhook';
import type { SignedHeaders } from '../sign/signing-key';
import { messageIdOf } from '../sign/values';
import type { EndpointHealth, Trigger } from './endpoint-health';
import { endpointsAt } from './endpoint-hosts';
import { endpointChannel } from './endpoint-store';
import { OpenedEndpoints } from './opened-endpoints';
import { type Shipment, shipmentOfDeliverySql, shipmentsSql } from './shipment.sql';

/** What the application's own headers are made of. */
export interface LegacySignature {
  /** `msg_…` */
  readonly id: string;
  readonly type: string;
  /** The exact bytes of the body. */
  readonly body: Buffer;
  /** Seconds since 1970, as in the header `webhook-timestamp`. */
  readonly timestamp: number;
  /** The bytes of the valid secrets, newest first. There are several during a rotation. */
  readonly secrets: readonly Buffer[];
  /** The headers of the endpoint's schemes, such as `webhook-signature`. */
  readonly headers: Readonly<Record<string, string>>;
}

/** Returns headers in the format that the application used before, beside the standard ones. */
export type LegacyHeaders = (message: LegacySignature) => Readonly<Record<string, string>>;

/**
 * A claim is checked again before the request only if it is older than this, in ms. Its lease can't have expired by then, and a cancel
 * could as well have come just after the check.
 */
const freshClaim = 250;

/** Marks a message that an ordered endpoint gets outside the order of its subject. */
const outOfOrder = { 'webhook-out-of-order': 'true' };

/** The delays are the example of the Standard Webhooks specification: ten attempts in 75 hours outlast a weekend. */
export const senderOptions: DeliveryChannelOptions = {
  name: endpointChannel,
  maxAge: '4d',
  sendTimeout: '10s',
  lease: '30s',
  retry: ['5s', '5m', '30m', '2h', '5h', '10h', '14h', '20h', '24h'],
  // An endpoint that doesn't answer occupies a slot for ten seconds.
  concurrency: 50,
};

/** Sends messages to the endpoints of tenants. URL and secrets are read at each attempt, so changes apply to waiting messages too. */
export class EndpointSender {
  /** @internal */
  readonly [tuning]: Tuning = { reads: { name: 'shipments', sql: shipmentOfDeliverySql }, successesWait };
  private readonly shipments = new BatchLoader((all: readonly Delivery<MessageReference>[]) => this.read(all));
  private readonly largeBodies: LargeBodies;
  private readonly opened: OpenedEndpoints;
  private readonly pacer: Pacer;
  private readonly describer: EndpointDescriber;

  constructor(
    private readonly seam: QueueSeam,
    private readonly keyring: WebhookKeyring,
    private readonly http: OutboundHttp,
    private readonly health: EndpointHealth,
    private readonly log: AttemptLog,
    private readonly legacyHeaders: LegacyHeaders | undefined,
  ) {
    this.largeBodies = new LargeBodies(seam);
    this.opened = new OpenedEndpoints(keyring);
    this.pacer = new Pacer(seam);
    this.describer = new EndpointDescriber(seam, keyring, (text, limit) => endpointsAt(seam, keyring, text, limit));
  }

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
    // Fail instead of waiting: after enabling the endpoint, its failed messages can be sent again.
    if (shipment.health.disabledFor !== null) {
      await log({ duration: null, status: null, error: 'disabled' });
      return trigger === 'test' ? cancelled('endpoint_disabled') : failed('endpoint_disabled');
    }
    const turn =
      shipment.per_second === null ? undefined : await this.pacer.approach(shipment.id, shipment.per_second, attempt);
    if (typeof turn === 'object') return turn;
    const request = await this.requestOf(shipment, shipment.type, delivery);
    if ('type' in request) {
      if (request.type === 'retry')
        await log({ duration: null, status: null, error: 'interrupted', cause: request.kind });
      return request;
    }
    return this.health.judge(shipment, trigger, attempt, async () => {
      let began = performance.now();
      // The wait for the turn is no part of the endpoint's duration.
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
      if (!isWithdrawn)
        await log(await this.log.resultOf(shipment.id, delivery.payload.message, request, result, took));
      return endpointOutcome(result, shipment.now + took);
    });
  }

  /** Returns an outcome if the message can't be sent. */
  private async requestOf(
    shipment: Shipment,
    storedType: string,
    delivery: Delivery<MessageReference>,
  ): Promise<Request | Outcome> {
    const { message } = delivery.payload;
    const sealed = shipment.body ?? (await this.largeBodies.read(shipment.tenant, message));
    if (sealed === null) return failed('message_deleted');
    if (sealed === 'busy') return postponed(1_000);
    try {
      const stored = { tenant: shipment.tenant, id: message, type: storedType, body: sealed };
      const { kind: type, body } = openStoredMessage(this.keyring, stored);
      const { url, keys, headers } = this.opened.open(shipment, shipment.now);
      const [id, now] = [messageIdOf(message), Date.now()];
      const mark = shipment.expects_order && delivery.orderingKey === null ? outOfOrder : undefined;
      const signed = { ...signedHeaders(keys, { id, kind: type, body }, now), ...mark };
      const timestamp = Math.floor(now / 1_000);
      const legacy = this.legacyHeaders?.({ id, type, body, timestamp, secrets: keys.secrets, headers: signed });
      return {
        url,
        body,
        signed,
        headers: Object.assign({}, legacy ? without(headers, legacy) : headers, legacy, signed),
      };
    } catch (error) {
      if (!(error instanceof SealBrokenError)) throw error;
      // The right key may come back, or another process may have it.
      return retry(error.reason === 'unknown_key' ? 'storage_key_missing' : 'seal_broken');
    }
  }

  /** Operators see the customer and the description of an endpoint, but not its URL. */
  receiverNames(lanes: readonly string[]): Promise<Map<string, string>> {
    return this.describer.receiverNames(lanes);
  }

  get forOperators(): ChannelDescriber {
    return this.describer;
  }

  private async shipmentOf(delivery: Delivery<MessageReference>): Promise<Shipment | undefined> {
    const isValid = validate(delivery.lane) && validate(Object(delivery.payload).message);
    return isValid ? this.shipments.load(delivery) : undefined;
  }

  private async read(deliveries: readonly Delivery<MessageReference>[]): Promise<(Shipment | undefined)[]> {
    const ids = [deliveries.map(({ lane }) => lane), deliveries.map(({ payload }) => payload.message)];
    // `shipmentOf` has checked that they are UUIDs, which need no escaping.
    const values = ids.map((list) => `{${list.join()}}`);
    const text = shipmentsSql(this.seam.schema);
    const rows = await this.seam.queryForSend<Shipment & { number: number }>('webhooks_shipments', text, values);
    const byNumber = new Map(rows.map((row) => [row.number, row]));
    return deliveries.map((_, index) => byNumber.get(index + 1));
  }
}

function triggerOf({ payload, retriedAt }: Delivery<MessageReference>, { manual, number }: Attempt): Trigger {
  if (payload.test) return 'test';
  if (manual || (payload.manual && number === 1)) return 'person';
  return payload.manual || retriedAt !== null ? 'resent' : 'schedule';
}

interface Request extends SentRequest {
  readonly url: string;
  readonly body: Buffer;
}

/** The customer's headers, except those that the application sets. Their names may differ in case, and must not be sent twice. */
function without(headers: SignedHeaders, others: SignedHeaders): SignedHeaders {
  const names = new Set(Object.keys(others).map((name) => name.toLowerCase()));
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !names.has(name.toLowerCase())));
}
