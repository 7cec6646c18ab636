import {
  type Attempt,
  type CallerTransaction,
  type Delivery,
  DeliveryChannel,
  type DeliveryEvent,
  type Outcome,
  type TransactionHandle,
} from 'nest-deliveries';
import type { EntityManager } from 'typeorm';
import { purgeHook, tuning } from '../../../queue/src';
import { endpointChannel } from '../endpoint/endpoint-store';
import { EndpointSender, senderOptions } from '../endpoint/endpoint.channel';
import type { MessageReference } from '../message/publisher';
import type { EndpointDraft, TenantMessage, TenantMessages } from './tenant-messages';

/**
 * The channel that sends messages to the endpoints of tenants. It also supports the methods and the deliveries of
 * release 0.1.0.
 */
@DeliveryChannel(senderOptions)
export class EndpointChannel extends EndpointSender {
  constructor(
    private readonly tenantMessages: TenantMessages,
    ...parts: ConstructorParameters<typeof EndpointSender>
  ) {
    super(...parts);
    Object.assign(this[tuning], { ignoresEvents: !tenantMessages.readsEvents });
  }

  /**
   * Returns the deliveries that the deprecated option `endpoints.messages` derives from an event. Without that option
   * there are none, because `Webhooks.publish` records messages directly.
   */
  deliveries(): [];
  deliveries(event: DeliveryEvent, tx: TransactionHandle): Promise<EndpointDraft[]>;
  deliveries(event?: DeliveryEvent, tx?: TransactionHandle): [] | Promise<EndpointDraft[]> {
    return event && tx ? this.tenantMessages.draftsOfEvent(event, tx) : [];
  }

  /** @deprecated Use `Webhooks.publish`. */
  drafts(tx: Pick<EntityManager, 'query'>, message: TenantMessage): Promise<EndpointDraft[]> {
    return this.tenantMessages.drafts(tx, message);
  }

  /** @deprecated Use `Webhooks.publish`. */
  draft(endpoint: { id: string; tenant: string }, kind: string, body: Uint8Array): EndpointDraft {
    return this.tenantMessages.draft(endpoint, kind, body);
  }

  /**
   * Deletes the deliveries, messages and attempts of a purged recipient, and counts the deliveries.
   *
   * @internal
   */
  [purgeHook](tx: CallerTransaction, recipient: unknown): Promise<number> {
    return this.tenantMessages.purge(tx, endpointChannel, recipient);
  }

  /**
   * Sends a delivery, after copying a message that is embedded in its payload to the message log. Deliveries of the
   * deprecated API have a recipient and skip the subscription check, because a draft can name any endpoint.
   */
  override async send(delivery: Delivery<MessageReference>, attempt: Attempt): Promise<Outcome> {
    const claimedAt = performance.now();
    if ('sealedBody' in Object(delivery.payload)) await this.tenantMessages.store(delivery.id);
    return super.send(delivery, attempt, { claimedAt, needsSubscription: delivery.recipient === null });
  }
}
