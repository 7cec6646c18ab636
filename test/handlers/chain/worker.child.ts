import 'reflect-metadata';
import { createHash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { Controller, Injectable, Post } from '@nestjs/common';
import {
  type Delivery,
  DeliveryChannel,
  type DeliveryEvent,
  deliveryEvent,
  DeliveryHandler,
  DeliveryRecorder,
  type Handling,
} from 'nest-deliveries';
import { BrokerChannel, jetStream } from 'nest-deliveries/brokers';
import { email, emailAddress, emailChannel, EmailChannel, EmailModule } from 'nest-deliveries/email';
import {
  Received,
  received,
  type ReceivedMessage,
  VerifyWebhook,
  WebhookInbox,
  WebhookKeyring,
  Webhooks,
  WebhooksModule,
} from 'nest-deliveries/webhooks';
import { from, receipt, templates } from '../../support/channels/email-kinds';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { oneEventType } from '../../support/webhooks/webhooks-app';
import { countStarts, skipWarmUp } from '../../support/handlers/leases';
import { booked, handlerTimeout, lease, type Payment, pollInterval, type WorkerSetup } from './setup';

// An application that books payments. Its handlers call a service, ignore their signal, and sometimes throw or hang.

const setup: WorkerSetup = JSON.parse(process.argv[2]!);
let starts = { count: 0 };
const diceOf = (...of: unknown[]) =>
  createHash('sha256')
    .update(JSON.stringify([setup.seed, of]))
    .digest()[0]! / 256;

/** Its only handler has no key, so it is recorded with its lease. */
const earned = deliveryEvent<Payment>('points_earned');

@Injectable()
class Ledger {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly webhooks: Webhooks<typeof oneEventType>,
  ) {}

  book({ account, n }: Payment) {
    return this.recorder.transaction(async (tx) => {
      await tx.query('UPDATE accounts SET balance = balance + 1 WHERE id = $1', [account]);
      await tx.query('INSERT INTO ledger (account, n, version) VALUES ($1, $2, $3)', [account, n, setup.version]);
      await this.webhooks.publish(tx, { tenant: 'shop', type: 'sale', data: { account, n }, subject: `a${account}` });
      await this.recorder.record(tx, booked({ account, n }));
      await this.recorder.emit(earned({ account, n }));
    });
  }
}

@Injectable()
class Credits {
  constructor(private readonly ledger: Ledger) {}

  @DeliveryHandler(received<Payment>('payments'), {
    name: 'credits',
    transactional: true,
    orderingKey: ({ account }) => account,
    sendTimeout: handlerTimeout,
  })
  async grant(payment: Payment, { attempt }: Handling<unknown>) {
    await this.ledger.book(payment);
    process.send!({ fromMemory: starts.count });
    await delay(20);
    const dice = attempt === 1 ? diceOf(payment) : 1;
    if (dice < 0.02) await new Promise(() => undefined);
    else if (dice < 0.03) await delay(1.5 * handlerTimeout).then(() => this.ledger.book(payment));
    else if (dice < 0.1) throw new Error('once');
  }
}

@Injectable()
class Audit {
  @DeliveryHandler(booked, { name: 'audit', transactional: true })
  async write({ account, n }: Payment, { tx }: Handling<any>) {
    await tx.query('INSERT INTO audit VALUES ($1, $2)', [account, n]);
  }
}

@Injectable()
class Points {
  @DeliveryHandler(earned, { name: 'points', transactional: true })
  async write({ account, n }: Payment, { tx }: Handling<any>) {
    await tx.query('INSERT INTO points VALUES ($1, $2)', [account, n]);
  }
}

@DeliveryChannel({ name: 'bus', maxAge: '1d' })
class Bus extends BrokerChannel {
  constructor() {
    super(jetStream({ url: setup.nats }));
  }

  deliveries(event: DeliveryEvent) {
    return booked.is(event)
      ? [{ destination: 'payments.booked', payload: event.payload, orderingKey: `a${event.payload.account}` }]
      : [];
  }
}

@DeliveryChannel(emailChannel)
class Receipts extends EmailChannel<Payment> {
  deliveries = (event: DeliveryEvent) =>
    booked.is(event) ? [{ destination: 'a customer', payload: event.payload }] : [];
  message = ({ payload: { account, n } }: Delivery<Payment>) =>
    email(receipt, emailAddress(`${account}.${n}@example.com`), {
      customer: 'Ada',
      message: 'Paid.',
      link: 'https://shop.example',
      items: [],
    });
}

@Controller()
class Hooks {
  constructor(private readonly inbox: WebhookInbox) {}

  @Post()
  @VerifyWebhook('payments')
  take(@Received() message: ReceivedMessage) {
    return this.inbox.store(message);
  }
}

async function main() {
  const providers = [Ledger, Credits, Points, Bus, Receipts, ...(setup.version === 2 ? [Audit] : [])];
  const settings = { sendTimeout: lease - 5_000, lease, retry: { first: 100, max: 300 } };
  const module = await compileDeliveriesApp(setup.database, providers, {
    ...settings,
    channels: { webhooks: settings },
    pollInterval,
    connectTimeoutMS: lease,
    controllers: [Hooks],
    imports: [
      WebhooksModule.forRoot({
        keyring: WebhookKeyring.from(setup.keys),
        eventTypes: oneEventType,
        http: { testMode: { ca: setup.ca } },
        receive: { payments: { verify: ({ headers }) => ({ id: headers['x-id']! }) } },
      }),
      EmailModule.forRoot({ url: setup.smtp, from, kinds: [receipt], templates }),
    ],
  });
  const app = module.createNestApplication({ rawBody: true, logger: process.env.TEST_LOG ? undefined : false });
  await app.enableShutdownHooks().listen(0, '127.0.0.1');
  skipWarmUp(app);
  starts = countStarts(app);
  process.send!({ url: await app.getUrl() });
}

void main();
