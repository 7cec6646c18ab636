import type { ModuleMetadata } from '@nestjs/common';
import { WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { WebhooksModule } from 'nest-deliveries/webhooks';
import type { Configuration } from '../configuration';
import type { Secrets } from '../secrets';
import { ProgramGuard } from '../operators/program.guard';
import { eventTypes, partnersTenant } from './event-types';
import { inboxKeys, webhookSecrets } from './webhook-secrets';
import { PartnerWebhooksModule } from './partner-webhooks.module';

/** Configures signed webhooks for stores, partners and accounts, and an inbox for another party's webhooks. */
export function webhookModules({
  secrets,
  shop,
  outboundHttp = {},
  publicUrl = 'http://localhost:3000',
}: Configuration & { readonly secrets: Secrets }): NonNullable<ModuleMetadata['imports']> {
  const derivedSecrets = webhookSecrets(secrets);
  const { profile: _profile, timeout: _timeout, connectTimeout: _connectTimeout, ...http } = outboundHttp;
  return [
    WebhooksModule.forRoot({
      keyring: derivedSecrets.keyring,
      http,
      eventTypes,
      // Customers see the start of failed responses. Not with `allow`: they could read what internal servers answer.
      endpoints: { responses: !http.allow?.length },
      // Operators register the endpoints of partners.
      api: { guards: [ProgramGuard], tenantOf: () => partnersTenant, path: 'admin/webhooks' },
      receive: {
        partner: inboxKeys(derivedSecrets),
        ...(shop && { stripe: { stripe: [shop.payments.secret], path: shop.payments.path } }),
      },
    }),
    // Stores and accounts manage their own endpoints.
    WebhookPortalModule.forRoot({ name: 'Reference application', baseUrl: publicUrl }),
    PartnerWebhooksModule.forRoot(derivedSecrets.inboxSecret),
  ];
}
