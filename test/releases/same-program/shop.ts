// A shop that uses only what the last release offered, and what its operators and their programs can read.
import { MailerModule } from '@nestjs-modules/mailer';
import { Controller, Get, type INestApplication, Inject } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { HealthCheck, HealthCheckService, TerminusModule } from '@nestjs/terminus';
import { Test } from '@nestjs/testing';
import { Command } from 'commander';
import {
  DeliveriesHealthIndicator,
  DeliveriesModule,
  deliveriesToken,
  deliveryEvent,
  DeliveryHandler,
  firstLine,
  type Outcome,
  retry,
} from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { EmailHandler, EmailHealthIndicator, EmailModule } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { eventType, WebhookKeyring, Webhooks, WebhooksModule } from 'nest-deliveries/webhooks';
import type { PoolConfig } from 'pg';
import { Registry } from 'prom-client';
import { QueueCounter } from '../../../libs/monitoring/src';
import { signatureOf } from '../support/moved';
import { withOperators } from './admin-options';

export const events = {
  welcome: deliveryEvent<string>('signed_up'),
  reset: deliveryEvent<string>('password_forgotten'),
  news: deliveryEvent<string>('newsletter_issued'),
  ledger: deliveryEvent<string>('order_paid'),
  crm: deliveryEvent<string>('order_shipped'),
  export: deliveryEvent<string>('export_asked'),
  /** Its handler asks to be retried after the payload. */
  busy: deliveryEvent<string>('partner_called'),
};

const letterTo = (to: string) => ({ to, subject: 'Hello', text: 'Hello.' });

class Handlers {
  @EmailHandler(events.welcome, { name: 'welcome' })
  welcome(to: string) {
    return letterTo(to);
  }

  @EmailHandler(events.reset, { name: 'reset' })
  reset(to: string) {
    return letterTo(to);
  }

  @EmailHandler(events.news, { name: 'news' })
  news(to: string) {
    return letterTo(to);
  }

  @DeliveryHandler(events.ledger, { name: 'ledger', orderingKey: () => 'all' })
  ledger(): void {}

  @DeliveryHandler(events.crm, { name: 'crm' })
  crm(): void {}

  @DeliveryHandler(events.export, { name: 'export', perSecond: 1 })
  export(): void {}

  @DeliveryHandler(events.busy, { name: 'busy' })
  busy(retryAfter: string): Outcome {
    return retry('busy', { retryAfter });
  }
}

@Controller('health')
class HealthController {
  constructor(
    @Inject(HealthCheckService) private readonly health: HealthCheckService,
    @Inject(DeliveriesHealthIndicator) private readonly deliveries: DeliveriesHealthIndicator,
    @Inject(EmailHealthIndicator) private readonly email: EmailHealthIndicator,
  ) {}

  @Get('live')
  @HealthCheck()
  live() {
    return this.health.check([() => this.deliveries.liveness()]);
  }

  @Get('ready')
  @HealthCheck()
  ready() {
    return this.health.check([() => this.deliveries.readiness(), () => this.email.check()]);
  }
}

class Operators {
  canActivate = (): boolean => true;
}

const formats = {
  signed: { headers: ({ body, secret }: any) => ({ 'X-Signature': signatureOf(secret, body) }) },
  token: { headers: ({ secret }: any) => ({ 'X-Token': secret }) },
  short: { body: ({ type }: any) => JSON.stringify({ type }) },
  filtering: { filter: () => false },
  broken: {
    body: (): never => {
      throw new TypeError('The format has a bug.');
    },
  },
};
const eventTypes = {
  'order.paid': eventType<unknown>({ description: 'Paid', example: {} }),
  'order.shipped': eventType<unknown>({ description: 'Shipped', example: {} }),
};

export interface ShopOptions {
  readonly connection: string | PoolConfig;
  /** The options of the mailer's transport. */
  readonly transport?: object;
  readonly emailsPerSecond?: number;
  /** Without workers, the testing kit sends. */
  readonly hasWorkers?: boolean;
}

export type Shop = Awaited<ReturnType<typeof openShop>>;

export async function openShop({ connection, transport, emailsPerSecond, hasWorkers }: ShopOptions) {
  const registry = new Registry();
  const admin = withOperators({ guards: [Operators], actor: () => 'ada' });
  const imports = [
    DeliveriesModule.forRoot({ connection, admin, migrate: false, logAttempts: 'none', metrics: { registry } }),
    MailerModule.forRoot({
      transport: transport ?? { jsonTransport: true },
      defaults: { from: 'hello@shop.example' } as object,
    }),
    EmailModule.forRoot({ perSecond: emailsPerSecond }),
    WebhooksModule.forRoot({
      keyring: WebhookKeyring.from(`1:${Buffer.alloc(32, 1).toString('base64')}`),
      eventTypes,
      endpoints: { formats },
      http: { testMode: true },
    }),
    hasWorkers ? DeliveriesTestingModule.withWorkers() : DeliveriesTestingModule,
    DeliveriesCommandModule.forRoot(),
    TerminusModule,
  ];
  const module = Test.createTestingModule({ imports, controllers: [HealthController], providers: [Handlers] });
  const app = (await module.compile()).createNestApplication({ logger: false });
  await app.listen(0, '127.0.0.1');
  const tester = app.get(DeliveriesTester);
  const webhooks = app.get<Webhooks<typeof eventTypes>>(Webhooks);
  return {
    app,
    registry,
    tester,
    webhooks,
    own: webhooks.of('acme'),
    url: await app.getUrl(),
    record: (handler: keyof typeof events, ...payloads: string[]) =>
      tester.recorder.transaction((tx) =>
        tester.recorder.record(
          tx,
          payloads.map((each) => events[handler](each)),
        ),
      ),
    publish: (count = 1, type: keyof typeof eventTypes = 'order.paid') => {
      const messages = Array.from({ length: count }, (_, n) => ({ tenant: 'acme', type, data: { n } }));
      return tester.recorder.transaction((tx) => webhooks.publish(tx, messages));
    },
  };
}

/** All providers, including those that the package doesn't export. */
const instancesOf = (app: INestApplication): any[] =>
  [...app.get(ModulesContainer).values()].flatMap(({ providers }) =>
    [...providers.values()].map(({ instance }) => instance),
  );

/** Stores what the process has seen of its receivers, which it otherwise does on a timer. */
export const storeReceiverReports = (app: INestApplication): Promise<void> =>
  instancesOf(app)
    .find((instance) => instance?.constructor?.name === 'ReceiverReports')
    .flush();

/** Runs a command of the command line in this process. */
export async function runCommand(app: INestApplication, ...args: string[]) {
  const program = new Command().exitOverride();
  instancesOf(app)
    .find((instance) => instance?.addTo && instance.name === args[0])
    .addTo(program);
  const output = { stdout: '', stderr: '' };
  const streams = ['stdout', 'stderr'] as const;
  for (const name of streams) process[name].write = (text) => Boolean((output[name] += String(text)));
  try {
    await program.parseAsync(args, { from: 'user' });
  } finally {
    for (const name of streams) Reflect.deleteProperty(process[name], 'write');
  }
  const exitCode = process.exitCode ?? 0;
  process.exitCode = 0;
  return { ...output, exitCode };
}

/** What a run has shown, by a name such as `GET /health/ready`. */
export type Readings = Record<string, unknown>;

export async function readHealth({ url }: Shop): Promise<Readings> {
  const readings: Readings = {};
  for (const path of ['/health/live', '/health/ready']) {
    const response = await fetch(url + path);
    const { details } = (await response.json()) as { details: Record<string, object> };
    readings[`GET ${path}`] = response.status;
    for (const [key, { schema: _version, ...detail }] of Object.entries<any>(details)) {
      readings[`${path} ${key}`] = detail;
    }
  }
  return readings;
}

/** Matches the metrics that measure the machine. Only their names and labels can be compared. */
const measuredPattern = /_(duration|time_to_send|timestamp|oldest_transaction_age)_seconds/;

/** Rounds ages down to five minutes, and hides times that depend on the machine. */
function comparableValue(series: string, value: number): number | string {
  if (!series.includes('_seconds') || series.includes('_count')) return value;
  return measuredPattern.test(series) ? 'measured' : `${Math.floor(value / 300) * 5} min`;
}

/** Reads the findings, all metrics, the health checks, and the exit code of `doctor`. */
export async function readEverything(shop: Shop): Promise<Readings> {
  const { app, registry, tester } = shop;
  await storeReceiverReports(app);
  // The first call may join a pass that began earlier.
  for (let nth = 0; nth < 2; nth += 1) await app.get<QueueCounter>(deliveriesToken(QueueCounter)).runOnce();
  const readings = await readHealth(shop);
  for (const line of (await registry.metrics()).split('\n')) {
    if (line.startsWith('# TYPE')) readings[line] = true;
    const [, series, value] = /^(deliveries_.*) (\S+)$/.exec(line.replace(/\{queue=.*\}/, '{queue}')) ?? [];
    // The first clean-up begins at a random time.
    if (!series || /^deliveries_clean(ed|_up)/.test(series)) continue;
    readings[series] = comparableValue(series, Number(value));
  }
  const situation = await tester.operations.situation();
  readings['findings'] = [situation, ...situation.further].map((finding) => {
    const { severity, kind, harm, channel, handler, error } = finding;
    return [severity, kind, harm, channel, handler, error].filter(Boolean).join(' ');
  });
  readings['first line'] = firstLine(situation)
    .map((part) => (typeof part === 'string' ? part : '<time>'))
    .join('');
  readings['doctor exits with'] = (await runCommand(app, 'doctor')).exitCode;
  return readings;
}
