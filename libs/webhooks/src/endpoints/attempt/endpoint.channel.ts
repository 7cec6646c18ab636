// Secrets aren't stored with a delivery. A rotation would not apply to pending deliveries, and a leaked secret would
// stay in use.
import { Inject, Injectable } from '@nestjs/common';
import {
  type Attempt,
  type ChannelDescriber,
  type Delivery,
  DeliveryChannel,
  type Outcome,
} from '../../../../deliveries/src';
import {
  type CallerTransaction,
  purgeHook,
  QueueSeam,
  type Tuning,
  tuning,
  webhookErrors,
  webhooksChannel,
} from '../../../../queue/src';
import type { OutboundHttp } from '../../../../outbound-http/src';
import { failureEvents } from '../endpoint/failure-events';
import { FilteredBacklog } from '../endpoint/filtered-backlog';
import { Formats } from '../format/formats';
import { AttemptLog, successBatchDelayMs } from '../log/attempt-log';
import { purgeWebhooks } from '../message/purge';
import type { MessageReference } from '../publish/publisher';
import { type BodyInFormat, EndpointDescriber } from '../operators/endpoint-describer';
import type { WebhookKeyring } from '../../core/seal/keyring';
import type { LegacyHeaders } from './endpoint-requests';
import { EndpointHealth } from '../endpoint/endpoint-health';
import { findEndpointsByHost } from './endpoint-hosts';
import { openContent } from '../endpoint/endpoint-store';
import { shipmentOfDeliverySql } from './shipment.sql';
import { endpointKeyringToken, httpToken, legacyHeadersToken } from '../../core/tokens';
import { EndpointSender, kindsWithoutCall } from './endpoint-sender';

/**
 * The channel that sends messages to the endpoints of tenants. URL and secrets are read at each attempt, so changes
 * apply to waiting messages too.
 */
@Injectable()
@DeliveryChannel({
  name: webhooksChannel,
  maxAge: '4d',
  sendTimeout: '10s',
  lease: '30s',
  // The example of the Standard Webhooks specification: ten attempts in 75 hours outlast a weekend.
  retry: ['5s', '5m', '30m', '2h', '5h', '10h', '14h', '20h', '24h'],
  // An endpoint that doesn't answer occupies a slot for ten seconds.
  concurrency: 50,
})
export class EndpointChannel {
  /** @internal */
  readonly [tuning]: Tuning = {
    reads: { name: 'shipments', sql: shipmentOfDeliverySql },
    successBatchWaitMs: successBatchDelayMs,
    filteredKind: webhookErrors.filtered,
    kindsWithoutCall,
    failureEvents,
    usesSubjectKeys: true,
    ignoresEvents: true,
  };
  private readonly sender: EndpointSender;
  /** Describes and finds customers' webhooks for operators. */
  private readonly describer: EndpointDescriber;

  constructor(
    private readonly seam: QueueSeam,
    @Inject(endpointKeyringToken) keyring: WebhookKeyring,
    @Inject(httpToken) http: OutboundHttp,
    health: EndpointHealth,
    log: AttemptLog,
    @Inject(legacyHeadersToken) legacyHeaders: LegacyHeaders | undefined,
    formats: Formats,
    filteredBacklog: FilteredBacklog,
  ) {
    this.sender = new EndpointSender(seam, keyring, http, health, log, legacyHeaders, formats, filteredBacklog);
    const bodyInFormat: BodyInFormat = (endpoint, message) =>
      formats.bodyFor({ ...endpoint, ...openContent(keyring, endpoint) }, message);
    this.describer = new EndpointDescriber(
      seam,
      keyring,
      (text, limit) => findEndpointsByHost(seam, keyring, text, limit),
      formats.isEmpty ? undefined : bodyInFormat,
    );
  }

  /** Returns no deliveries for recorded events, because `Webhooks.publish` records the messages. */
  deliveries(): [] {
    return [];
  }

  /** Makes one attempt to send a message to its endpoint, and logs it for the tenant. */
  send(delivery: Delivery<MessageReference>, attempt: Attempt): Promise<Outcome> {
    return this.sender.send(delivery, attempt);
  }

  /** Returns the names that operators see for endpoints: the customer and the description, but not the URL. */
  receiverNames(lanes: readonly string[]): Promise<Map<string, string>> {
    return this.describer.receiverNames(lanes);
  }

  /** Describes and finds this channel's messages for the dashboard and the command line. */
  get forOperators(): ChannelDescriber {
    return this.describer;
  }

  /**
   * Deletes the deliveries, messages and attempts of a purged recipient, and counts the deliveries.
   *
   * @internal
   */
  [purgeHook](tx: CallerTransaction, recipient: unknown): Promise<number> {
    return purgeWebhooks(tx, this.seam.schema, recipient);
  }
}
