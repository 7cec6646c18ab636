import { InjectRepository } from '@nestjs/typeorm';
import {
  DeliveryChannel,
  type Attempt,
  type ChannelHandler,
  type Delivery,
  type DeliveryDraft,
  type DeliveryEvent,
  type Outcome,
} from 'nest-deliveries';
import { OutboundHttp, outcomeOf } from 'nest-deliveries/outbound-http';
import { In, type EntityManager, type Repository } from 'typeorm';
import { isAccountCreated } from '../accounts/account-created';
import { Account } from '../accounts/account.entity';
import { ReplicaName } from '../configuration';
import { type Order, orderPlaced } from '../orders/order-placed';
import { Partner } from './partner.entity';

/**
 * The stored payload. It has everything that sending needs, so changing or deleting a partner doesn't affect recorded
 * deliveries.
 */
interface PartnerNotification {
  readonly url: string;
  readonly body: { readonly type: string } & ({ readonly accountId: string; readonly handle: string } | Order);
}

interface Recipient {
  readonly partnerId: string;
}

/**
 * Notifies every partner of every new account and order. Each partner has a lane, so that a slow one doesn't delay the
 * others.
 */
@DeliveryChannel({ name: 'partner_notification', maxAge: '1d' })
export class PartnerNotificationChannel implements ChannelHandler<PartnerNotification, Recipient> {
  constructor(
    private readonly http: OutboundHttp,
    private readonly replica: ReplicaName,
    @InjectRepository(Partner) private readonly partners: Repository<Partner>,
  ) {}

  async deliveries(event: DeliveryEvent, tx: EntityManager): Promise<DeliveryDraft<PartnerNotification, Recipient>[]> {
    const body = await notificationBody(event, tx);
    if (!body) return [];
    const partners = await tx.find(Partner);
    return partners.map((partner) => ({
      destination: partner.name,
      recipient: { partnerId: partner.id },
      lane: partner.id,
      payload: { url: partner.endpoint, body },
    }));
  }

  /** Returns the partner's name for each lane, which the dashboard shows instead of the id. */
  async receiverNames(lanes: readonly string[]): Promise<Map<string, string>> {
    const partners = await this.partners.findBy({ id: In(lanes) });
    return new Map(partners.map(({ id, name }) => [id, name]));
  }

  async send({ id, payload }: Delivery<PartnerNotification>, attempt: Attempt): Promise<Outcome> {
    const result = await this.http.post(payload.url, {
      headers: {
        'content-type': 'application/json',
        // The same on every attempt, so that partners can detect duplicates and answer them with 200.
        'delivery-id': id,
        'user-agent': `nest-deliveries-reference (replica ${this.replica.name})`,
      },
      body: JSON.stringify(payload.body),
      // Time out before the attempt's signal aborts: an abort does not tell in which phase the request was.
      timeout: Math.max(1, attempt.remaining() - 100),
      signal: attempt.signal,
    });
    return outcomeOf(result);
  }
}

/** Returns the JSON body that partners receive for an event, or undefined if they aren't notified of it. */
async function notificationBody(
  event: DeliveryEvent,
  tx: EntityManager,
): Promise<PartnerNotification['body'] | undefined> {
  if (orderPlaced.is(event)) {
    const { number, item } = event.payload;
    return { type: event.type, number, item };
  }
  if (!isAccountCreated(event)) return undefined;
  const { id, handle } = await tx.findOneByOrFail(Account, { id: event.payload.accountId });
  return { type: event.type, accountId: id, handle };
}
