// Programs of 1.6.0 that call its routes, or run their interceptors around them.
import type { NestInterceptor } from '@nestjs/common';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { Test } from '@nestjs/testing';
import { DeliveriesModule } from 'nest-deliveries';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { DeliveriesTestingModule } from 'nest-deliveries/testing';
import { eventType, WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import { tap } from 'rxjs';
import { encryptionKeys, from, letter } from './small-app';
import { createRole, keep, releasedRights, stage } from './stage';

class Everybody {
  canActivate = (): boolean => true;
}

interface SiteOptions {
  readonly connection?: string;
  readonly isFastify?: boolean;
  readonly interceptors?: NestInterceptor[];
}

async function openSite({ connection = stage.connection, isFastify, interceptors = [] }: SiteOptions) {
  const admin = { guards: [Everybody], actor: () => 'ada', canSeePayload: () => true };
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
  const app = keep(isFastify ? module.createNestApplication(new FastifyAdapter()) : module.createNestApplication());
  app.useLogger(false);
  await app.useGlobalInterceptors(...interceptors).listen(0, '127.0.0.1');
  return { app, url: await app.getUrl() };
}

const exported = { status: 200, header: 'no-store', isCsv: true };

export const routePrograms = {
  'an interceptor that adds a header to the result of the CSV export': {
    kept: { express: exported, fastify: exported },
    async run() {
      const noStore: NestInterceptor = {
        intercept: (context, next) =>
          next.handle().pipe(tap(() => context.switchToHttp().getResponse().header('x-cache', 'no-store'))),
      };
      async function download(isFastify: boolean) {
        const { url } = await openSite({ isFastify, interceptors: [noStore] });
        const response = await fetch(`${url}/webhooks/messages.csv`);
        const isCsv = (await response.text()).includes('subject');
        return { status: response.status, header: response.headers.get('x-cache'), isCsv };
      }
      return { express: await download(false), fastify: await download(true) };
    },
  },

  'operators whose role may not read queued emails': {
    kept: { statuses: [200, 200, 200, 200, 200], cancelled: { was: 'pending', wasInFlight: false } },
    async run() {
      const role = await createRole(
        `${releasedRights('rights')} REVOKE SELECT ON deliveries.queued_emails FROM application`,
      );
      const { app, url } = await openSite({ connection: role.url });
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
