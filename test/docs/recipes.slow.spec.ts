// The recipes that the guide links to, in the guide's application, with only what their pages name.
import { join } from 'node:path';
import { MailerModule } from '@nestjs-modules/mailer';
import { simpleParser } from 'mailparser';
import { DeliveryHandler, DeliveryOperations, type PayloadOf } from 'nest-deliveries';
import { email, emailAddress, EmailHandler, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { OutboundHttpModule } from 'nest-deliveries/outbound-http';
import { startReceiver } from 'nest-deliveries/testing';
import { WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import {
  StandardSecret,
  WebhookConfig,
  WebhookDestination,
  WebhookInbox,
  webhookMessageFailed,
  WebhookOutboxes,
  Webhooks,
  WebhookSigningKey,
} from 'nest-deliveries/webhooks';
import { createTransport } from 'nodemailer';
import { DataSource } from 'typeorm';
import { longTest } from '../support/long-run';
import { messageKinds, welcome } from './email/message-kinds';
import { limitRecipients } from './email/staging';
import { signedUp } from './existing-application/events';
import { CatchUp } from './fragments/catch-up';
import { Bounces } from './fragments/email-bounces';
import { Welcome } from './fragments/email-handler';
import { InvoiceStatus, Invoicing, transportFor } from './fragments/email-queue';
import { Invoices } from './fragments/gave-up';
import { configuredByName } from './fragments/handler-settings';
import * as handlers from './fragments/handlers';
import { Credits, store } from './fragments/inbox';
import { erase } from './fragments/operations';
import { CronController } from './fragments/serverless';
import { audited } from './fragments/recording';
import { Notices } from './fragments/webhook-events';
import { useGuideApplication } from './guide-application';
import { Account } from './guide/account.entity';
import { AccountsService } from './guide/accounts.service';
import { WarehouseChannel as GuideChannel } from './guide/warehouse.channel';
import { Customer } from './guides/entities';
import { NewsletterChannel } from './guides/newsletter.channel';
import { WarehouseChannel } from './guides/warehouse.channel';
import { UnrecoverableError, withFinalErrors } from './integrations/final-errors';
import { Reports } from './schedules/reports';
import { SettingsController } from './webhook-portal/settings.controller';

const { fixture, start } = useGuideApplication();
const { database } = fixture;
const { Analytics, Jobs, OrderList, orderCancelled, orderPaid, pageViewed, PageView, productEdited } = handlers;

// The services that the recipes leave to the reader.
const owners = { emailOf: async (tenant: string) => `owner@${tenant}.example` };
const accounts = { get: async (id: string) => ({ address: `${id}@customer.example`, name: 'Ada' }) };
const list = { add: jest.fn(async () => {}), remove: jest.fn(async () => {}) };
const search = { bulk: async (views: any[]) => views.map(({ path }) => (path === '/bad' ? { error: 'refused' } : {})) };

const parse = (messages: string[]) => Promise.all(messages.map((raw) => simpleParser(raw)));
const hello = { to: 'ada@customer.example', subject: 'Hello', text: 'Hello!' };

/** The reader's own handlers, to which the recipes for final errors, reactions, replays and erasing refer. */
class OwnHandlers {
  @DeliveryHandler(orderPaid, { name: 'invoice' })
  invoice(): void {
    throw new UnrecoverableError('no_address');
  }

  @DeliveryHandler(orderPaid, { name: 'search-index', recipient: ({ accountId }) => ({ customerId: accountId }) })
  index(): void {}
}

describe('recipes that add to the application', () => {
  const guide = fixture.share(async () => {
    await database.query(`
      CREATE TABLE invoices (id text PRIMARY KEY, status text);
      CREATE TABLE orders (id text PRIMARY KEY, invoice_error text);
      CREATE TABLE accounts (customer text PRIMARY KEY, credits integer)`);
    return start({
      options: {
        typeorm: { entities: [Account, Customer] },
        deliveries: { handlers: { around: withFinalErrors } },
        webhooks: { receive: { stripe: { stripe: ['whsec_test'], path: 'hooks/stripe' } } },
      },
      imports: [WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost:3000' })],
      controllers: [SettingsController, CronController],
      providers: [
        { provide: Notices, useFactory: () => Object.assign(new Notices(), { owners }) },
        { provide: Welcome, useFactory: () => new Welcome(accounts) },
        { provide: OrderList, useFactory: () => new OrderList(list) },
        ...[OwnHandlers, Invoices, Invoicing, InvoiceStatus, Credits, Reports, CatchUp, NewsletterChannel],
      ],
    });
  });
  beforeEach(() => guide().tester.reset());

  it('sends a security notice when an endpoint gets another URL', async () => {
    const { app, relay, tester } = guide();
    const own = app.get(Webhooks).of('acme');
    const { endpoint } = await own.create({ url: 'http://127.0.0.1:4001/hooks' });
    await own.update(endpoint.id, { description: 'Accounting' });
    await own.update(endpoint.id, { url: 'http://127.0.0.1:4002/hooks' });
    await tester.drain();

    const emails = await parse(relay.received('owner@acme.example'));
    expect(emails).toMatchObject([{ text: expect.stringContaining('now go to 127.0.0.1') }]);
  });

  it('sends one email a day about an endpoint that keeps losing messages', async () => {
    const { recorder, relay, tester } = guide();
    for (let hour = 0; hour < 48; hour += 6) {
      const failedAt = new Date(new Date().setUTCHours(48 + hour, 0, 0, 0)).toISOString();
      const lost = { tenant: 'hooli', endpointId: 'ep_1', messageId: `msg_${hour}`, type: 'order.shipped', failedAt };
      await recorder.emit(webhookMessageFailed({ ...lost, subject: null, error: '500' }));
    }
    await tester.drain({ until: '5d' });

    expect(relay.received('owner@hooli.example')).toHaveLength(2);
  });

  it('sends the email of an email handler', async () => {
    const { recorder, relay, tester } = guide();
    await recorder.emit(signedUp({ accountId: 'grace', lang: 'en' }));
    await tester.drain();

    expect(await parse(relay.received('grace@customer.example'))).toMatchObject([{ text: 'Hello Ada!\n' }]);
  });

  it('takes back an email with a rollback, with either cure, unless it is sent outside', async () => {
    const { app, recorder, tester } = guide();
    const emails = app.get(EmailQueue);
    const audit = { log: async (subject: string) => void (await emails.sendMail({ ...hello, subject })) };

    const passed = app.get(DataSource).transaction(async (tx) => {
      await emails.sendMail({ ...hello, subject: 'Passed' }, { tx });
      throw new Error('Declined');
    });
    await expect(passed).rejects.toThrow('Declined');
    const joined = recorder.transaction(async () => {
      await audit.log('Joined');
      await audited(recorder, audit, 'Outside');
      throw new Error('Declined');
    });
    await expect(joined).rejects.toThrow('Declined');

    expect(await tester.queuedEmails()).toMatchObject([{ subject: 'Outside' }]);
  });

  it('marks an invoice as sent after its email', async () => {
    const { app, tester } = guide();
    await database.query(`INSERT INTO invoices VALUES ('1', 'draft')`);
    await app.get(Invoicing).issue('1', hello);
    await tester.drain();

    expect(await database.query('SELECT status FROM invoices')).toEqual([{ status: 'sent' }]);
  });

  it('queues an email only once, and erases the emails to an address', async () => {
    const { app, tester } = guide();
    await app.get(Invoicing).sendOnce('1', hello);
    await app.get(Invoicing).sendOnce('1', hello);
    expect(await tester.queuedEmails()).toHaveLength(1);

    await app.get(Invoicing).erase(hello.to);
    expect(await tester.queuedEmails()).toEqual([]);
  });

  it('ends the retries at a final error, and reacts to the failure', async () => {
    const { recorder, tester } = guide();
    await database.query(`INSERT INTO orders VALUES ('1')`);
    await recorder.emit(orderPaid({ orderId: '1', accountId: 'ada' }));
    await tester.drain();

    expect(await database.query('SELECT invoice_error FROM orders')).toEqual([{ invoice_error: 'no_address' }]);
  });

  it('keeps the events of an order in sequence', async () => {
    const { recorder, tester } = guide();
    await recorder.emit([orderPaid({ orderId: '2', accountId: 'ada' }), orderCancelled({ orderId: '2' })]);
    await tester.drain();

    expect(list.add).toHaveBeenLastCalledWith('2', 'ada');
    expect(list.remove.mock.invocationCallOrder[0]).toBeGreaterThan(list.add.mock.invocationCallOrder.at(-1)!);
  });

  it('runs a schedule at its local time', async () => {
    const { tester } = guide();
    await tester.drain({ until: '25h' });

    const ticks = await tester.recordedFor('daily-report', { status: 'succeeded' });
    const { at } = ticks[0]!.payload as { at: string };
    expect(new Date(at).toLocaleTimeString('en-GB', { timeZone: 'Europe/Berlin' })).toBe('06:00:00');
  });

  it('replays the events of a subject', async () => {
    const { app, recorder, tester } = guide();
    await recorder.emit(['3', '4'].map((orderId) => orderPaid({ orderId, accountId: 'ada' })));
    await tester.drain();
    await app.get(CatchUp).reindex('3', 'ada');
    await tester.drain();

    const indexed = await tester.recordedFor('search-index', { status: 'succeeded' });
    expect(indexed.map(({ payload }: any): string => payload.orderId).toSorted()).toEqual(['3', '3', '4']);
  });

  it('erases the deliveries of one person', async () => {
    const { app, recorder, tester } = guide();
    const { id } = await app.get(DataSource).manager.save(Customer, {});
    await recorder.emit([id, 'grace'].map((accountId) => orderPaid({ orderId: '5', accountId })));
    await erase(app.get(DataSource), app.get(DeliveryOperations), id);

    expect(await tester.recordedFor('search-index')).toMatchObject([{ recipient: { customerId: 'grace' } }]);
  });

  it('grants credits for a webhook from Stripe', async () => {
    const { app, tester, url } = guide();
    await database.query(`INSERT INTO accounts VALUES ('cus_1', 0)`);
    await store(app.get(WebhookInbox), { type: 'invoice.paid', data: { object: { customer: 'cus_1' } } });
    await tester.drain();

    expect(await database.query('SELECT credits FROM accounts')).toEqual([{ credits: 100 }]);
    expect((await fetch(`${url}/hooks/stripe`, { method: 'POST', body: '{}' })).status).toBe(401);
  });

  it('embeds the portal', async () => {
    const { url } = guide();
    const page = await (await fetch(`${url}/settings`)).text();
    const portal = await fetch(url + /src="http:\/\/localhost:3000([^"]+)"/.exec(page)![1]!);

    expect(portal.status).toBe(200);
    expect(await portal.text()).toContain('Endpoints');
  });

  it('sends an email when a scheduler calls the route for serverless hosts', async () => {
    const { app, relay, url } = guide();
    process.env.CRON_SECRET = 'secret';
    await app.get(EmailQueue).sendMail({ ...hello, to: 'cron@customer.example' });
    await fetch(`${url}/cron/deliveries`, { headers: { authorization: 'Bearer secret' } });

    expect(relay.received('cron@customer.example')).toHaveLength(1);
  });
});

describe('recipes that change a part of the application', () => {
  it('stores a batch, and fails only the bad payload of another', async () => {
    const { recorder, tester } = await start({
      options: { typeorm: { entities: [Account, PageView] } },
      providers: [{ provide: Analytics, useFactory: () => new Analytics(search) }],
    });
    await recorder.emit(['/', '/bad'].map((path) => pageViewed({ path })));
    await tester.drain();

    expect(await database.query('SELECT path FROM page_view ORDER BY 1')).toEqual([{ path: '/' }, { path: '/bad' }]);
    expect(await tester.recordedFor('view-index', { status: 'failed' })).toMatchObject([{ payload: { path: '/bad' } }]);
    expect(await tester.recordedFor('view-index', { status: 'succeeded' })).toHaveLength(1);
  });

  it('keeps staging from emailing a customer', async () => {
    const transport = nodemailerTransport(limitRecipients(createTransport(process.env.SMTP_URL), 'inbox'));
    const { app, relay, tester } = await start({ options: { email: { transport } } });
    await app.get(EmailQueue).sendMail({ ...hello, to: 'real@customer.example' });
    await tester.drain();

    expect(relay.received('real@customer.example')).toEqual([]);
    expect(relay.received('staging@example.com')).toHaveLength(1);
  });

  it('sends checked templates beside queued emails', async () => {
    class Templated {
      @EmailHandler(signedUp, { name: 'welcome' })
      welcome({ accountId }: PayloadOf<typeof signedUp>) {
        return email(welcome, emailAddress(`${accountId}@customer.example`), {
          name: 'Kim',
          link: 'https://a.example',
        });
      }
    }
    const { app, recorder, relay, tester } = await start({
      options: { email: { kinds: messageKinds, templates: join(__dirname, 'email/templates') } },
      imports: [MailerModule.forRoot({ transport: process.env.SMTP_URL, defaults: { from: 'hello@example.com' } })],
      providers: [Templated],
    });
    await recorder.emit(signedUp({ accountId: 'kim', lang: 'en' }));
    await app.get(EmailQueue).sendMail({ ...hello, to: 'kim@customer.example' });
    await tester.drain();

    const emails = await parse(relay.received('kim@customer.example'));
    expect(emails.map(({ subject }) => subject!).toSorted()).toEqual(['Hello', 'Welcome, Kim']);
  });

  it('runs the handlers with delays, keys, limits and priorities', async () => {
    process.env.WAREHOUSE_URL = fixture.keep(await startReceiver()).url;
    const { recorder, tester } = await start({
      options: { deliveries: { handlers: { sendTimeout: '30s', maxAge: '7d', concurrency: 50 } } },
      providers: [Jobs],
    });
    const paid = orderPaid({ orderId: '1', accountId: 'ada' });
    const edited = productEdited({ productId: '1', shopId: 'a', editedAt: new Date() });
    const booked = handlers.tableBooked({ startsAt: new Date(Date.now() + 3_600_000) });
    await recorder.emit([paid, paid, edited, edited, booked, handlers.quoteAsked({ isImport: true })]);
    await tester.settled();

    const runs = await database.query<{ handler: string; count: number }>(`
      SELECT split_part(destination, ' ', 1) AS handler, count(*)::integer
        FROM deliveries.deliveries WHERE channel = 'handlers' AND status = 'succeeded' AND last_error IS NULL GROUP BY 1`);
    expect(Object.fromEntries(runs.map(({ handler, count }) => [handler, count]))).toEqual({
      'review-request': 2,
      erp: 2,
      accounting: 2,
      export: 2,
      thumbnails: 2,
      invoice: 1,
      'product-index': 1,
      'shop-index': 1,
      'price-feed': 1,
      'no-show': 1,
      quotes: 1,
    });
  });

  longTest('postpones one delivery without using an attempt', async () => {
    const { recorder, tester } = await start({ providers: [Jobs] });
    const rendering = jest.replaceProperty(handlers.render, 'isReady', false);
    await recorder.emit(handlers.quoteAsked({ isImport: false }));
    await tester.drain();
    expect(await tester.recordedFor('quotes')).toMatchObject([{ status: 'pending', attempts: 0 }]);

    rendering.restore();
    await tester.drain({ until: '31s' });
    expect(await tester.recordedFor('quotes')).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
  });

  it('takes a handler’s settings from configuration', async () => {
    const startWith = (concurrency: string) => {
      process.env.INVOICE_CONCURRENCY = concurrency;
      return start({ modules: { deliveries: configuredByName }, providers: [OwnHandlers] });
    };

    await expect(startWith('four')).rejects.toThrow(/invoice.*concurrency/);
    await expect(startWith('')).rejects.toThrow(/invoice.concurrency must be a whole number.*got ""/);
    const { recorder, tester } = await startWith('4');
    await recorder.emit(orderPaid({ orderId: '1', accountId: 'ada' }));
    expect(await tester.recordedFor('invoice')).toHaveLength(1);
  });

  longTest('leaves the events and emails of a seed script to the application', async () => {
    const crm = fixture.keep(await startReceiver());
    process.env.CRM_URL = crm.url;
    const script = await start({ options: { deliveries: { run: [] } } });
    await script.app.get(AccountsService).create('seeded', 'seeded@customer.example');
    await script.app.close();
    expect(await fixture.rows('true')).toMatchObject([{ attempts: 0 }, { attempts: 0 }]);

    const { relay, tester } = await start({ keepsDeliveries: true });
    await tester.settled();

    expect(crm.requests).toHaveLength(1);
    expect(relay.received('seeded@customer.example')).toHaveLength(1);
  });

  longTest('sends through a provider’s SDK, and finds the email of a bounce', async () => {
    await database.query('CREATE TABLE sent_emails (provider_id text PRIMARY KEY, delivery_id uuid, bounced boolean)');
    const transport = transportFor({ emails: { send: async () => ({ data: { id: 'provider-1' }, error: null }) } });
    const resend = { standard: [new StandardSecret(`whsec_${Buffer.alloc(24, 7).toString('base64')}`)], path: 'hooks' };
    const { app, tester } = await start({
      options: { email: { transport }, webhooks: { receive: { resend } } },
      providers: [Bounces],
    });
    const { deliveries } = await app.get(EmailQueue).sendMail(hello);
    const body = Buffer.from(JSON.stringify({ type: 'email.bounced', data: { email_id: 'provider-1' } }));
    await app.get(WebhookInbox).store({ source: 'resend', id: 'msg_1', body });
    await tester.settled();

    const bounced = await database.query('SELECT delivery_id AS id FROM sent_emails WHERE bounced');
    expect(bounced).toEqual([{ id: deliveries[0]!.id }]);
  });

  longTest('sends through a channel with the guarded HTTP client', async () => {
    const warehouse = fixture.keep(await startReceiver());
    process.env.WAREHOUSE_URL = warehouse.url;
    const { recorder, tester } = await start({
      imports: [OutboundHttpModule.forRoot({ testMode: true })],
      providers: [WarehouseChannel],
      without: GuideChannel,
    });
    await recorder.emit({ type: 'order_changed', payload: { orderId: '1', status: 'paid', customerId: 'ada' } });

    expect(await tester.drain()).toMatchObject([{ outcome: 'succeeded' }]);
    expect(warehouse.requests).toHaveLength(1);
  });

  longTest('sends through an outbox for one receiver', async () => {
    const school = fixture.keep(await startReceiver());
    const destination = WebhookDestination.loopbackTest(`${school.url}/events`);
    const config = new WebhookConfig({ namespace: 'school', destination, quota: 10_000 });
    const signingKey = new WebhookSigningKey(
      'receiver-key',
      Buffer.from('0123456789abcdefghijklmnopqrstuv').toString('base64url'),
    );
    const { app, tester } = await start({ options: { webhooks: { outboxes: [{ config, signingKey }] } } });
    const outbox = app.get(WebhookOutboxes).get('school');
    await app
      .get(DataSource)
      .transaction((tx) => outbox.enqueue(tx, 'completion/1/v1', 'course.completed', Buffer.from('{}')));
    await tester.drain();

    expect(school.requests).toHaveLength(1);
  });
});
