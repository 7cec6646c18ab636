// Programs of 1.6.0 that call its routes.
import { Test } from '@nestjs/testing';
import { DeliveriesModule } from 'nest-deliveries';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { DeliveriesTestingModule } from 'nest-deliveries/testing';
import { eventType, WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import { withOperators } from './admin-options';
import { encryptionKeys, from, letter } from './small-app';
import { createRole, keep, releasedRights } from './stage';

class Everybody {
  canActivate = (): boolean => true;
}

async function openSite(connection: string) {
  const admin = withOperators({ guards: [Everybody], actor: () => 'ada', canSeePayload: () => true });
  const imports = [
    DeliveriesModule.forRoot({ connection, admin, migrate: false, metrics: false }),
    EmailModule.forRoot({ from, encryptionKeys, transport: nodemailerTransport({ sendMail: async () => undefined }) }),
    WebhooksModule.forRoot({
      keyring: WebhookKeyring.from(encryptionKeys),
      eventTypes: { 'order.paid': eventType<unknown>({ description: 'Paid', example: {} }) },
      api: { path: 'webhooks', guards: [Everybody], tenantOf: () => 'acme' },
    }),
    DeliveriesTestingModule,
  ];
  const module = await Test.createTestingModule({ imports }).compile();
  const app = keep(module.createNestApplication());
  app.useLogger(false);
  await app.listen(0, '127.0.0.1');
  return { app, url: await app.getUrl() };
}

export const routePrograms = {
  'operators whose role may not read queued emails': {
    kept: { statuses: [200, 200, 200, 200, 200], cancelled: { was: 'pending', wasInFlight: false } },
    async run() {
      const role = await createRole(
        `${releasedRights('rights')} REVOKE SELECT ON deliveries.queued_emails FROM application`,
      );
      const { app, url } = await openSite(role.url);
      const { id } = (await app.get(EmailQueue).sendMail(letter)).deliveries[0]!;
      const statuses: number[] = [];
      const preview = 'confirm?kind=retry&channel=email.handlers';
      for (const path of [`api/deliveries/${id}`, `messages/${id}`, 'api/situation', 'handlers', preview]) {
        const response = await fetch(`${url}/admin/deliveries/${path}`);
        await response.text();
        statuses.push(response.status);
      }
      // The OpenAPI document of 1.6.0 gave this route no body.
      const request = { method: 'POST', headers: { 'content-type': 'application/json' } };
      const cancel = await fetch(`${url}/admin/deliveries/api/deliveries/${id}/cancel`, request);
      return { statuses, cancelled: await cancel.json() };
    },
  },
};
