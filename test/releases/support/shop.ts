// The application whose data the fixtures hold. It runs on every release and on today's code, so it imports only what all of them export.
import { type DynamicModule, Module, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { TypeOrmModule } from '@nestjs/typeorm';
import {
  DeliveriesModule,
  type DeliveriesOptions,
  type Delivery,
  DeliveryChannel,
  DeliveryOperations,
  DeliveryRecorder,
  type Outcome,
} from 'nest-deliveries';
import { BackchannelLogoutModule } from 'nest-deliveries/backchannel-logout';
import {
  email,
  emailAddress,
  emailChannel,
  EmailChannel,
  emailKind,
  EmailModule,
  EmailSender,
  field,
} from 'nest-deliveries/email';
import { OutboundHttpModule } from 'nest-deliveries/outbound-http';
import {
  StandardSecret,
  WebhookConfig,
  WebhookDestination,
  WebhookKeyring,
  WebhookSigningKey,
  WebhooksModule,
  WebhookStorageKey,
} from 'nest-deliveries/webhooks';
import { join } from 'node:path';
import { fixedOrigin } from './fixed-origin';

export const issuer = 'https://accounts.example';
export const quota = 40;
/** A send that times out on a busy machine would arrive twice. */
export const patient = { sendTimeout: '30s', lease: '1m', shutdownGrace: '30s' } as const;

const keyBytes = (name: string): Buffer => Buffer.alloc(32, `test key: ${name}`);

/** @param ids the primary key first */
export function keyringOf(...ids: string[]): WebhookKeyring {
  const [primary, ...older] = ids.map((id) => new WebhookStorageKey(id, keyBytes(id)));
  return new WebhookKeyring(primary!, ...older);
}

/** What the receivers of the two namespaces verify with. */
export const namespaceSecrets = {
  ledger: { keyId: 'ledger-1', signingKey: keyBytes('ledger').toString('base64url') },
  audit: {
    keyId: 'audit-1',
    signingKey: keyBytes('audit').toString('base64url'),
    secret: `whsec_${keyBytes('audit standard').toString('base64')}`,
  },
};

const outboxes = (workers: object) =>
  Object.entries(namespaceSecrets).map(([namespace, secrets]) => ({
    config: new WebhookConfig({
      namespace,
      destination: WebhookDestination.loopbackTest(`${fixedOrigin}/outbox/${namespace}`),
      quota,
      ...('secret' in secrets && {
        schemes: ['rullst-v1', 'standard'],
        standardKeys: [new StandardSecret(secrets.secret)],
      }),
    }),
    signingKey: new WebhookSigningKey(secrets.keyId, secrets.signingKey),
    ...workers,
  }));

/** A channel for `enqueue`, with long delays: a delivery that waits doesn't become due while a test runs. */
export function channelOf(
  name: string,
  send: (delivery: Delivery<{ text: string }>) => Outcome | Promise<Outcome>,
): Type {
  @DeliveryChannel({ name, maxAge: '1d', sendTimeout: '5m', lease: '10m', retry: { first: '20m', max: '20m' } })
  class Channel {
    deliveries = () => [];
    send = send;
  }
  return Channel;
}

export const note = emailKind('note', { text: field.text });

@DeliveryChannel(emailChannel)
export class Notes extends EmailChannel<{ text: string }> {
  // oxlint-disable-next-line no-useless-constructor -- Nest injects by its parameter types
  constructor(sender: EmailSender) {
    super(sender);
  }

  deliveries() {
    return [];
  }

  message({ payload }: Delivery<{ text: string }>) {
    return Promise.resolve(email(note, emailAddress('ada@example.com'), payload));
  }
}

export interface Features {
  readonly smtpUrl: string;
  readonly keyring: WebhookKeyring;
  /** The options that turn on endpoints, and those for the logout tokens' keys. They differ between releases. */
  readonly endpoints: object;
  readonly logoutKeys: object;
  /** The senders of the inbox. */
  readonly receive?: object;
  /** What `EmailQueue` needs. */
  readonly emailQueue?: { readonly encryptionKeys: string; readonly mailerModule: DynamicModule };
}

function modulesOf(
  { smtpUrl, keyring, endpoints, logoutKeys, receive, emailQueue }: Features,
  { workers }: DeliveriesOptions,
): DynamicModule[] {
  const clientsOf = () => Promise.resolve([{ clientId: 'portal', logoutUri: `${fixedOrigin}/logout` }]);
  return [
    OutboundHttpModule.forRoot({ isGlobal: true, testMode: true }),
    BackchannelLogoutModule.forRoot({ issuer, clientsOf, ...logoutKeys } as never),
    ...(emailQueue ? [emailQueue.mailerModule] : []),
    EmailModule.forRoot({
      url: smtpUrl,
      from: { name: 'Shop', address: 'shop@example.com' },
      kinds: [note],
      templates: join(__dirname, 'templates'),
      ...(emailQueue && { encryptionKeys: emailQueue.encryptionKeys }),
    }),
    WebhooksModule.forRoot({
      keyring,
      http: { testMode: true },
      outboxes: outboxes({ workers }),
      ...endpoints,
      ...(receive && { receive: receive as never }),
    }),
  ];
}

/** @param features without them, the application has only the queue and `channels` */
export async function startShop(url: string, options: DeliveriesOptions, channels: Type[] = [], features?: Features) {
  @Module({
    imports: [
      TypeOrmModule.forRoot({ type: 'postgres', url, retryAttempts: 0 }),
      ScheduleModule.forRoot(),
      DeliveriesModule.forRoot({ pollInterval: 50, metrics: false, cleanUpInterval: false, ...options }),
      ...(features ? modulesOf(features, options) : []),
    ],
    providers: features ? [...channels, Notes] : channels,
  })
  class Shop {}
  const module = await NestFactory.createApplicationContext(Shop, { logger: false, abortOnError: false });
  return { module, recorder: module.get(DeliveryRecorder), operations: module.get(DeliveryOperations) };
}

export type Shop = Awaited<ReturnType<typeof startShop>>;
