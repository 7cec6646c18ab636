import { type BatchHandlerOptions, deliveryEvent, gaveUp, type Handling, scheduled } from 'nest-deliveries';
import { EmailQueue, queuedEmail } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { received, WebhookInbox, WebhooksModule } from 'nest-deliveries/webhooks';
import { paceKeys } from '../../../libs/queue/src/channels/rates/pace-keys';
import { queueImports, refusal } from '../../support/channels/email-queue';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { record, useApp } from '../../support/fixture';
import { keyringOf } from '../../support/webhooks/inbox-app';
import { asApplication } from '../../support/handlers/named-applications';
import { handlerOf } from '../../support/handlers/handlers';

/** Personal data. It is in each payload, and from there gets into subjects, outputs and thrown errors. */
export const marker = 'MARKER-OF-ADA';
/** Personal data that is used as an ordering key or a dedupe key. */
export const keyMarker = 'KEY-OF-ADA';
/** Personal data that is used as a tenant, or as the group of an email. */
export const tenantMarker = 'TENANT-OF-ADA';
export const person = { customerId: 'CUSTOMER-ADA' };
export const address = 'ada@example.com';

const job = { ...person, note: marker, key: keyMarker, tenant: tenantMarker };
type Job = typeof job;
type Options = Partial<BatchHandlerOptions<Job>>;

const keyOf = ({ key }: Job) => key;
const common: Options = { maxAttempts: 1, recipient: ({ customerId }) => ({ customerId }) };

/** The options of the handlers whose events the shop records. Each is named after its row of the table. */
export const optionsByRow = {
  plain: { ...common, tenant: ({ tenant }) => tenant },
  orderingKey: { ...common, orderingKey: keyOf },
  latestOnly: { ...common, latestOnly: keyOf, notBefore: () => new Date(Date.now() + 600_000) },
  delay: { ...common, delay: '1h', priority: () => 1 },
  dedupeKey: { ...common, dedupeKey: keyOf },
  dedupeUntil: { ...common, dedupeKey: keyOf, dedupeUntil: 'ended', tenant: ({ tenant }) => tenant, keys: 'perTenant' },
  batchSize: { ...common, batchSize: 10, batchRetries: false },
  perSecondPerTenant: { ...common, tenant: ({ tenant }) => tenant, perSecondPerTenant: 1 / 60 },
} satisfies Record<string, Options>;

/** The tables that are emptied before each test. Triggers and foreign keys empty the others. */
const filledTables = [
  'deliveries',
  'events',
  'delivery_orderings',
  'delivery_purges',
  'delivery_waitlists',
  'webhook_paces',
  'webhook_inbox',
  'webhook_receipts',
];

const eventOf = (row: string) => deliveryEvent<Job>(`${row}_asked`, { subject: ({ note }) => note });
const leapDay = scheduled('0 0 29 2 *');

/**
 * Starts the shop, which has a handler for each way to record. A subscription needs a second application. Each handler
 * and the mailer note their calls, and each has a reaction to `gaveUp`, except that of the inbox.
 */
export function useShop() {
  const fixture = useApp({ database: 'shared' });
  const state = {
    /** The payloads that handlers and the mailer have got. */
    runs: [] as unknown[],
    reactions: [] as { payload: unknown; deliveryId: string }[],
    isFailing: false,
    /** What each handler does besides. */
    alsoDo: undefined as (() => Promise<unknown>) | undefined,
  };
  let app: DeliveriesApp;
  let testers: DeliveriesTester[];

  async function run(payload: unknown, { delivery, message }: Handling): Promise<void> {
    state.runs.push(...[payload].flat());
    // Neither a batch nor a received message can have an output.
    if (!Array.isArray(payload) && !message) await app.operations.setOutput(delivery, { payload });
    await state.alsoDo?.();
    if (state.isFailing) throw new Error(`Could not handle ${JSON.stringify(payload)}`);
  }

  function sendMail(mail: unknown): void {
    state.runs.push(mail);
    if (state.isFailing) throw refusal(550);
  }

  const reactionTo = (event: any, name: string) =>
    handlerOf<any>(gaveUp(event, name), { name: `${name}-failed` }, (failure) => void state.reactions.push(failure));
  const withReaction = (event: any, name: string, options: Options) => [
    handlerOf<Job>(event, { name, ...options }, run),
    reactionTo(event, name),
  ];

  beforeAll(async () => {
    const providers = [
      ...Object.entries(optionsByRow).flatMap(([row, options]) => withReaction(eventOf(row), row, options)),
      ...withReaction(leapDay, 'schedule', { maxAttempts: 1 }),
      handlerOf(received('orders'), { name: 'inbox', maxAttempts: 1 }, (_, handling) => run('message', handling)),
      reactionTo(queuedEmail, 'email-queue'),
    ];
    const inbox = WebhooksModule.forRoot({ keyring: keyringOf('a'), receive: { orders: { broker: true } } });
    app = await fixture.start(providers, { imports: [DeliveriesTestingModule, ...queueImports(sendMail), inbox] });
    const subscribed = withReaction(eventOf('subscription'), 'subscription', common);
    const subscriber = await asApplication('warehouse', () =>
      fixture.start(subscribed, { handlers: { subscribe: true }, imports: [DeliveriesTestingModule] }),
    );
    testers = [app, subscriber].map(({ module }) => module.get(DeliveriesTester));
  });

  beforeEach(async () => {
    Object.assign(state, { runs: [], reactions: [], isFailing: false, alsoDo: undefined });
    await fixture.database.query(filledTables.map((table) => `DELETE FROM deliveries.${table}`).join(';'));
  });

  /** Records the row's event this many times, each in a transaction, and returns their ids. */
  async function recordJobs(row: string, count: number): Promise<string[]> {
    const ids: string[] = [];
    while (ids.length < count) ids.push((await record(app, eventOf(row)(job)))[0]!.eventId);
    return ids;
  }

  const eventOfOnlyDelivery = async (): Promise<string> => (await fixture.rows())[0].event_id;

  /** Each way to record. It returns the event that the cells ask about, which is the hardest one if there are two. */
  const ways = {
    plain: async () => (await recordJobs('plain', 1))[0]!,
    orderingKey: async () => (await recordJobs('orderingKey', 1))[0]!,
    // The event whose delivery is replaced
    latestOnly: async () => (await recordJobs('latestOnly', 2))[0]!,
    delay: async () => (await recordJobs('delay', 1))[0]!,
    // The repeat
    dedupeKey: async () => (await recordJobs('dedupeKey', 2))[1]!,
    dedupeUntil: async () => (await recordJobs('dedupeUntil', 2))[1]!,
    // The event that joins the batch of another
    batchSize: async () => (await recordJobs('batchSize', 2))[1]!,
    // An event whose delivery is on the waitlist of its tenant, whose next permit is a minute away
    async perSecondPerTenant() {
      await fixture.database.query(
        `INSERT INTO deliveries.webhook_paces (id, next_at) VALUES ($1, now() + interval '1 minute')
         ON CONFLICT (id) DO UPDATE SET next_at = excluded.next_at`,
        [paceKeys.tenant('perSecondPerTenant', `perSecondPerTenant ${tenantMarker}`)],
      );
      const [eventId] = await recordJobs('perSecondPerTenant', 1);
      expect(await testers[0]!.drain()).toMatchObject([{ outcome: 'postponed' }]);
      return eventId!;
    },
    subscription: async () => (await recordJobs('subscription', 1))[0]!,
    async schedule() {
      await app.operations.runNow('schedule', { actor: 'ops' });
      return await eventOfOnlyDelivery();
    },
    async inbox() {
      const message = { source: 'orders', id: 'message-1', body: Buffer.from(JSON.stringify(job)) };
      await app.module.get(WebhookInbox).store(message);
      return await eventOfOnlyDelivery();
    },
    async 'email-queue'() {
      const mail = { to: address, text: marker };
      return (await app.module.get(EmailQueue).sendMail(mail, { data: job, group: tenantMarker })).eventId;
    },
    // An email that has expired before its first attempt
    async expiresAt() {
      const options = { data: job, group: tenantMarker, expiresAt: new Date(0) };
      return (await app.module.get(EmailQueue).sendMail({ to: address, text: marker }, options)).eventId;
    },
  };

  return {
    fixture,
    state,
    ways,
    app: () => app,
    /** Runs all deliveries of both applications, also the delayed ones. */
    drain: async (): Promise<void> => {
      for (const tester of testers) await tester.drain({ until: 'settled' });
    },
    /** Runs clean-up after the retention of deliveries, and again after that of events. */
    cleanUp: async (): Promise<void> => {
      // The simulated clock doesn't move the ordinals of keys, which count the microseconds of the real one.
      await fixture.database.query('UPDATE deliveries.delivery_orderings SET last_ordinal = 1, last_taken = 1');
      for (const time of ['40d', '31d'] as const) {
        await testers[0]!.clock.advance(time);
        await app.cleaner.runOnce();
      }
    },
  };
}
