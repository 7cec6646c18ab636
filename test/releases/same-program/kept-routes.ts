// Programs of 1.6.0 that call its routes, or run their interceptors around them.
import { ForbiddenException, type NestInterceptor, StreamableFile } from '@nestjs/common';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { Test } from '@nestjs/testing';
import type { Response } from 'express';
import { DeliveriesModule } from 'nest-deliveries';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { DeliveriesTestingModule } from 'nest-deliveries/testing';
import { eventType, WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import { text } from 'node:stream/consumers';
import { delay, mergeMap } from 'rxjs';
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

/** What an interceptor does with a route's result, after it has awaited other work. */
const lateSteps: Record<string, (file: StreamableFile, response: Response) => unknown> = {
  header(file, response) {
    response.header('x-cache', 'no-store');
    return file;
  },
  rename: (file) => new StreamableFile(file.getStream(), { ...file.options, disposition: 'inline' }),
  upload: async (file) => ({ isUploaded: (await text(file.getStream())).includes('subject') }),
  throw: () => Promise.reject(new ForbiddenException({ refused: true })),
  refuse(_file, response) {
    response.status(402);
    return { refused: true };
  },
};

const exported = { status: 200, header: null, disposition: 'attachment; filename="webhook-messages.csv"', body: 'CSV' };
const refused = { header: null, disposition: null, body: '{"refused":true}' };
const afterLateSteps = {
  header: { ...exported, header: 'no-store' },
  rename: { ...exported, disposition: 'inline' },
  upload: { ...exported, disposition: null, body: '{"isUploaded":true}' },
  throw: { ...refused, status: 403 },
  refuse: { ...refused, status: 402 },
};

export const routePrograms = {
  'an interceptor that awaits other work, and then changes the response of the CSV export': {
    kept: { express: afterLateSteps, fastify: afterLateSteps },
    async run() {
      const late: NestInterceptor = {
        intercept: (context, next) =>
          next.handle().pipe(
            delay(20),
            mergeMap(async (file) => {
              const http = context.switchToHttp();
              return lateSteps[http.getRequest().headers['x-step']]!(file, http.getResponse());
            }),
          ),
      };
      async function download(isFastify: boolean) {
        const { url } = await openSite({ isFastify, interceptors: [late] });
        const results: Record<string, unknown> = {};
        for (const step of Object.keys(lateSteps)) {
          const response = await fetch(`${url}/webhooks/messages.csv`, { headers: { 'x-step': step } });
          const body = await response.text();
          results[step] = {
            status: response.status,
            header: response.headers.get('x-cache'),
            disposition: response.headers.get('content-disposition'),
            body: body.includes('subject') ? 'CSV' : body,
          };
        }
        return results;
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
