import { Injectable } from '@nestjs/common';
import { type Outcome, type PayloadOf, skipped } from 'nest-deliveries';
import { type Email, email, emailAddress, EmailHandler } from 'nest-deliveries/email';
import { webhookEndpointChanged, webhookMessageFailed, WebhookNotFoundError, Webhooks } from 'nest-deliveries/webhooks';
import { endpointRedirected, messagesLost } from '../mail/message-kinds';
import type { EventTypes } from '../webhooks/event-types';
import { storeEndpoints } from './stores';

const hourMs = 3_600_000;

const nextFullHour = (time: string): Date => new Date((Math.floor(Date.parse(time) / hourMs) + 1) * hourMs);

/** Returns the address of a store's owner, or undefined for the other tenants. */
const ownerOf = (tenant: string): string | undefined =>
  storeEndpoints.some((endpoint) => endpoint.tenant === tenant) ? `${tenant}@stores.example` : undefined;

/** Emails the owners of stores about their webhooks. */
@Injectable()
export class StoreNotices {
  constructor(private readonly webhooks: Webhooks<EventTypes>) {}

  /** Warns of a new URL, because anyone with a link to the portal can redirect a store's orders. */
  @EmailHandler(webhookEndpointChanged, { name: 'endpoint-redirected' })
  redirected({
    tenant,
    changed,
    via,
    actor,
    host,
    previousHost,
  }: PayloadOf<typeof webhookEndpointChanged>): Email | Outcome {
    const owner = ownerOf(tenant);
    // The shop's own code moves the endpoints when the stores' server gets another port.
    if (!owner || !changed.includes('url') || via === 'code') return skipped('not_redirected');
    return email(endpointRedirected, emailAddress(owner), {
      actor: actor ?? 'Someone',
      via: via === 'api' ? 'API' : via,
      host: host ?? 'unknown',
      previousHost: previousHost ?? 'unknown',
    });
  }

  /**
   * Sends one email for all messages that an endpoint has lost in an hour. The hour is part of the key, because a
   * steady stream of failures would otherwise postpone the email for ever.
   */
  @EmailHandler(webhookMessageFailed, {
    name: 'messages-lost',
    latestOnly: ({ endpointId, failedAt }) => `${endpointId}/${nextFullHour(failedAt).getTime()}`,
    notBefore: ({ failedAt }) => nextFullHour(failedAt),
  })
  async lost({ tenant, endpointId, type }: PayloadOf<typeof webhookMessageFailed>): Promise<Email | Outcome> {
    const owner = ownerOf(tenant);
    const count = owner ? await this.countFailed(tenant, endpointId) : 0;
    if (!owner || count === 0) return skipped('nothing_lost');
    return email(messagesLost, emailAddress(owner), { count: count.toLocaleString('en'), type });
  }

  /** Counts the messages that are still failed. The store may have resent them, or removed the endpoint. */
  private async countFailed(tenant: string, endpointId: string): Promise<number> {
    try {
      return (await this.webhooks.of(tenant).countFailed(endpointId)).count;
    } catch (error) {
      if (error instanceof WebhookNotFoundError) return 0;
      throw error;
    }
  }
}
