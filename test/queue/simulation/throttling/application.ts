import { callbackify } from 'node:util';
import { type DynamicModule, type INestApplicationContext, Module, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, retry } from 'nest-deliveries';
import { EmailHandler, EmailModule, nodemailerTransport } from 'nest-deliveries/email';
import { eventType, WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import type { Server } from '../driver/server';
import type { ThrottlingPlan } from './plan';
import type { LimitedReceiver } from './receiver';

interface Letter {
  readonly id: number;
  /** The name of the receiver. */
  readonly via: string;
  readonly to: string;
}

export const announced = deliveryEvent<Letter>('announced');
export const changed = deliveryEvent<number>('changed');
export const linkAsked = deliveryEvent<Letter>('link_asked');

/** The first is the type of a crowd. */
export const eventTypes = ['crowd', ...Array.from({ length: 10 }, (_, index) => `job${index}`)];

const mailOf = ({ id, via, to }: Letter) => ({
  to,
  subject: String(id),
  text: '.',
  transporterName: via,
});

/** Counts how often the handler of the backlog has run, in all processes. */
export const handlerRuns = { count: 0 };

class Emails {
  @EmailHandler(announced, { name: 'announcement' })
  announcement(letter: Letter) {
    handlerRuns.count += 1;
    return mailOf(letter);
  }

  @EmailHandler(linkAsked, { name: 'link' })
  link(letter: Letter) {
    return mailOf(letter);
  }
}

function handlerCalling(api: LimitedReceiver): Type {
  class Sync {
    @DeliveryHandler(changed, { name: api.plan.name })
    async sync(id: number) {
      return (await api.call(id)) === undefined ? undefined : retry(429);
    }
  }
  return Sync;
}

const smtpError = (command: string, response: string) => ({ command, response, responseCode: parseInt(response) });

/** The properties of the errors that nodemailer and the clients of providers throw. */
const errors = {
  relay: smtpError('DATA', '454 Throttling failure: Maximum sending rate exceeded.'),
  login: smtpError('AUTH PLAIN', '454 4.7.0 Too many login attempts, please try again later.'),
  recipient: smtpError('RCPT TO', '450 4.7.1 Too many messages for this recipient, slow down.'),
  unworded: smtpError('DATA', '421 4.3.0 Temporary System Problem. Try again later.'),
  provider: { statusCode: 429 },
  forbidding: { statusCode: 403 },
  endpoint: {},
  api: {},
};

async function sendMail(receiver: LimitedReceiver, { subject }: { subject: string }): Promise<object> {
  if ((await receiver.call(Number(subject))) === undefined) return {};
  throw Object.assign(new Error('Refused.'), errors[receiver.plan.kind]);
}

function emailModules(plan: ThrottlingPlan, receivers: readonly LimitedReceiver[]): DynamicModule[] {
  const from = { name: 'Shop', address: 'shop@example.com' };
  const perSecond = plan.emailsPerSecond;
  const [first, second] = receivers;
  if (!first) return [];
  if (!second) {
    const transport = nodemailerTransport({ sendMail: (mail) => sendMail(first, mail) });
    return [EmailModule.forRoot({ transport, from, perSecond })];
  }
  const { MailerModule } = require('@nestjs-modules/mailer');
  const pluginOf = (receiver: LimitedReceiver) => ({
    name: receiver.plan.name,
    version: '1',
    send: callbackify((mail: { data: { subject: string } }) => sendMail(receiver, mail.data)),
  });
  const transports = Object.fromEntries(receivers.map((receiver) => [receiver.plan.name, pluginOf(receiver)]));
  return [MailerModule.forRoot({ transports, defaults: { from } }), EmailModule.forRoot({ perSecond })];
}

function webhooksModules(endpoints: readonly LimitedReceiver[]): DynamicModule[] {
  if (endpoints.length === 0) return [];
  const job = eventType<object>({ description: 'A job of the simulation.', example: {} });
  return [
    WebhooksModule.forRoot({
      keyring: WebhookKeyring.from(`simulation:${Buffer.alloc(32, 7).toString('base64')}`),
      http: { testMode: true },
      eventTypes: Object.fromEntries(eventTypes.map((type) => [type, job])),
    }),
  ];
}

/** Starts what a user would write for the plan. It uses only the public API, so that it also runs on a release. */
export function startApplication(
  plan: ThrottlingPlan,
  receivers: readonly LimitedReceiver[],
  { server, database, log }: { server: Server; database: string; log: (line: unknown) => void },
): Promise<INestApplicationContext> {
  const { host, port, user: username } = server.address;
  const endpoints = receivers.filter((receiver) => receiver.plan.kind === 'endpoint');
  const apis = receivers.filter((receiver) => receiver.plan.kind === 'api');
  const transports = receivers.filter((receiver) => !endpoints.includes(receiver) && !apis.includes(receiver));
  const channels = {
    ...(endpoints.length > 0 && { webhooks: { retry: plan.retry, ...plan.givesUp } }),
    ...(apis.length > 0 && { handlers: { ...plan.givesUp } }),
    ...(transports.length > 0 && { 'email.handlers': { ...plan.givesUp } }),
  };

  @Module({
    imports: [
      TypeOrmModule.forRoot({ type: 'postgres', host, port, username, database, installExtensions: false }),
      DeliveriesModule.forRoot({ metrics: false, logAttempts: 'none', pollInterval: plan.pollIntervalMs, channels }),
      ...webhooksModules(endpoints),
      ...emailModules(plan, transports),
    ],
    providers: [...(transports.length > 0 ? [Emails] : []), ...apis.map(handlerCalling)],
  })
  class AppModule {}

  const logger = { log: () => undefined, warn: log, error: log };
  return NestFactory.createApplicationContext(AppModule, { abortOnError: false, logger });
}
