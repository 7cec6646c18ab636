import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DeliveryStateError, DeliveryWorkers, type Operation } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { WebhookPortal, WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { Registry } from 'prom-client';
import { QueueCounter } from '../../../libs/monitoring/src';
import { QueueState } from '../../../libs/operations/src/judging/situation/queue-state';
import { ServedPage } from '../../support/operators/served-page';
import { run } from '../../support/operators/stage-commands';
import { samplesOf } from '../../support/monitoring/samples';
import { useApp } from '../../support/fixture';
import { flushReports } from '../../support/reports';
import { gate, type Gate, until } from '../../support/until';
import { publish } from '../../support/webhooks/ordered-messages';
import { type Customer, SenderApp } from '../../support/webhooks/sender-app';

const manual = readFileSync(join(__dirname, '../../../docs/reference/guarantees.md'), 'utf8');

const tableOf = (marker: string): string[][] =>
  manual
    .split(new RegExp(`<!-- ${marker}:\\w+ -->`))[1]!
    .trim()
    .split('\n')
    .slice(2)
    .map((row) => row.split(/ *\| */).slice(1, -1));

const channel = 'webhooks';
const ada = { actor: 'ada' };
const registry = new Registry();
const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;
let root: string;

beforeAll(async () => {
  sender = await SenderApp.start(database.url, {
    deliveries: {
      admin: { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'ada' },
      metrics: { registry },
      channels: { webhooks: { retry: ['10h'] } },
      imports: [
        WebhookPortalModule.forRoot({ name: 'Shop', baseUrl: 'http://localhost' }),
        DeliveriesCommandModule.forRoot(),
      ],
    },
  });
  keep(sender);
  root = await sender.app.getUrl();
});

/** A message with the subject `a` at a customer's endpoint. */
interface Case {
  readonly customer: Customer;
  readonly message: string;
  readonly id: string;
  /** Lets the receiver answer the attempt that is in flight. */
  readonly answer: Gate;
  inFlight?: Promise<unknown>;
}

const sendOne = (): Promise<unknown> => sender.app.get(DeliveryWorkers).sendDue();

async function sendDue(): Promise<void> {
  while (await sendOne());
}

async function attempt({ receiver }: Customer, status: number, headers = {}): Promise<void> {
  receiver.answer(() => ({ status, headers }));
  await sendOne();
  receiver.answer(() => 204);
}

async function fail(customer: Customer): Promise<void> {
  await attempt(customer, 500);
  await sender.tester.clock.advance('12h');
  await attempt(customer, 500);
}

/** What happens before and after the message is published. */
interface Recipe {
  readonly ordered?: boolean;
  readonly before?: (customer: Customer) => Promise<unknown>;
  readonly after?: (made: Case) => Promise<unknown>;
}

const recipes: Record<string, Recipe> = {
  Scheduled: {
    // `publish` has no `notBefore`, which sets these two columns.
    after: ({ id }) =>
      database.query(
        `UPDATE deliveries.deliveries SET due_at = now() + interval '7 days', waiting_since = now() + interval '7 days' WHERE id = $1`,
        [id],
      ),
  },
  Due: {},
  Running: {
    async after(made) {
      made.customer.receiver.answer(() => made.answer.passed.then(() => 204));
      made.inFlight = sendOne();
      await until('it has arrived', () => made.customer.receiver.arrivals.length > 0);
    },
  },
  Retrying: { after: ({ customer }) => attempt(customer, 500) },
  Blocked: {
    ordered: true,
    async before(customer) {
      await publish(sender, customer, 'a0');
      await fail(customer);
    },
  },
  Held: {
    async before(customer) {
      const [first] = await publish(sender, customer, 'b0');
      await attempt(customer, 429, { 'retry-after': '3600' });
      await sender.operations.cancel(first!, ada);
    },
    after: sendDue,
  },
  Paused: { before: ({ id }) => sender.operations.pause({ channel, lane: id }, ada) },
  Succeeded: { after: sendDue },
  Failed: { after: ({ customer }) => fail(customer) },
  Cancelled: { after: ({ id }) => sender.operations.cancel(id, ada) },
  Skipped: { ordered: true, after: ({ customer, message }) => customer.own.skip(message, customer.id) },
};

async function make(state: string, { ordered = false, before, after }: Recipe = recipes[state]!): Promise<Case> {
  await flushReports(sender.app);
  await database.query(
    ['deliveries', 'delivery_pauses', 'delivery_lanes', 'delivery_receivers', 'webhook_messages']
      .map((table) => `DELETE FROM deliveries.${table}`)
      .join(';'),
  );
  const customer = await sender.customer({ ordered });
  await before?.(customer);
  const [message] = await publish(sender, customer, 'a1');
  const made: Case = { customer, message: message!, id: (await sender.operations.show(message!)).id, answer: gate() };
  await after?.(made);
  return made;
}

async function finish({ answer, inFlight }: Case): Promise<void> {
  answer.open();
  await inFlight;
}

async function gauges(): Promise<{ pending: number | undefined; due: number | undefined }> {
  await sender.app.get(QueueCounter).runOnce();
  const samples = await samplesOf(registry);
  return {
    pending: samples[`deliveries_pending{channel="${channel}"}`],
    due: samples[`deliveries_due{channel="${channel}"}`],
  };
}

const dashboard = (path: string): Promise<ServedPage> => ServedPage.open(`${root}/admin/deliveries/${path}`);

function portal({ tenant }: Customer, path: string): Promise<ServedPage> {
  const link = new URL(sender.app.get(WebhookPortal).link({ tenant, timeZone: 'UTC' })).pathname;
  return ServedPage.open(`${root}${link.replace(/\/(endpoints)?$/, '')}/${path}`);
}

/** The words of the badges in the part of a page that matches. */
const badgesIn = ({ html }: ServedPage, part: RegExp): string[] =>
  [...(part.exec(html)?.[0] ?? '').matchAll(/class="badge[^>]*>([^<]*)/g)].map(([, word]) => word!);

/** The first row of a table, which is that of the newest message. */
const firstRow = /<tbody>.*?<\/tr>/s;

async function command(...args: string[]): Promise<string> {
  return (await run(sender as unknown as Parameters<typeof run>[0], ...args)).text;
}

test('the manual has the same states in both tables', () => {
  for (const marker of ['readers', 'actions']) {
    expect(tableOf(marker).map(([state]) => state)).toEqual(Object.keys(recipes));
  }
});

test.each(tableOf('readers'))('every reader sees the state %s as the manual says', async (state, ...cells) => {
  const [quoted, word, inPortal, counted, isDue] = cells as [string, string, string, string, string];
  const status = quoted.replaceAll('`', '') as 'pending';
  const made = await make(state);
  const { customer, message, id } = made;
  const { operations } = sender;
  const lane = customer.id;
  await flushReports(sender.app);
  sender.app.get(QueueState).forget();
  const hit = (await operations.search(customer.tenant)).find((each) => each.kind === 'message')!;
  const [ofChannel] = await operations.channelStates();
  const ofReceiver = await operations.receiver({ channel, lane });
  const situation = await operations.situation();
  const [portalList, portalPage] = [await portal(customer, 'messages'), await portal(customer, `messages/${message}`)];
  const seen = {
    statuses: [
      (await operations.show(id)).status,
      (await operations.list({ channel, status })).deliveries.find((each) => each.id === id)?.status,
      hit.message.deliveries[0]!.status,
      JSON.parse(await command('show', id, '--json')).status,
      JSON.parse(await command('list', '--lane', lane, '--status', status, '--json')).deliveries[0].status,
    ],
    words: [
      ...badgesIn(await dashboard(`messages?ids=${id}`), firstRow),
      ...badgesIn(await dashboard(`search?q=${customer.tenant}`), /aria-label="Deliveries".*?<tbody>.*?<\/tr>/s),
      ...badgesIn(
        await dashboard(`receiver?channel=${channel}&lane=${lane}`),
        new RegExp(`data-row="${id}".*?</tr>`, 's'),
      ),
      ...badgesIn(await dashboard(`messages/${id}`), /<div class="heading">.*?<div class="slot"/s),
    ],
    portal: [
      [...badgesIn(portalList, firstRow), portalList.rows('Messages')[0]!],
      [...badgesIn(portalPage, /<h2>.*?<\/h2>/s), portalPage.text],
    ].map(([badge, text]) => (text?.includes('waits for an earlier') ? `${badge}, with the earlier message` : badge)),
    scheduled: ofChannel!.scheduled,
    waiting: [
      ofChannel!.waiting,
      ofReceiver.waiting,
      situation.waiting,
      JSON.parse(await command('stats', '--json')).channels[0].waiting,
    ],
    failed: [ofChannel!.failed, ofReceiver.failed, (await customer.own.endpoint(lane)).condition.failed],
    gauges: await gauges(),
    hasBacklog: ofChannel!.backlog !== null,
  };
  await finish(made);
  expect(seen).toEqual({
    statuses: Array(5).fill(status),
    words: Array(4).fill(word),
    portal: [inPortal, inPortal],
    scheduled: Number(counted === 'scheduled'),
    waiting: Array(4).fill(Number(counted === 'waiting')),
    // The one that blocks has failed.
    failed: Array(3).fill(Number(counted === 'failed' || state === 'Blocked')),
    gauges: { pending: Number(status === 'pending'), due: Number(isDue === 'yes') },
    hasBacklog: isDue === 'yes',
  });
});

const ended = ({ id }: Operation): Promise<Operation> =>
  until('the operation has ended', async () => {
    const operation = await sender.operations.operation(id);
    return operation.endedAt !== null && operation;
  });

const many = async (kind: 'retry' | 'send' | 'cancel', id: string): Promise<Operation> =>
  ended(await sender.operations.begin(kind, { ids: [id] }, { ...ada, startIn: 0 }));

const isAllowed = (change: Promise<unknown>): Promise<boolean> =>
  change.then(
    () => true,
    (error: unknown) => (error instanceof DeliveryStateError ? false : Promise.reject(error)),
  );

/** Each returns whether it has changed the delivery. */
const actions: Record<string, (made: Case) => Promise<boolean>> = {
  'retry one': ({ id }) => isAllowed(sender.operations.retry(id, ada)),
  'retry many': async ({ id }) => (await many('retry', id)).done > 0,
  async 'send one'(made) {
    let isRefused = false;
    const asked = isAllowed(sender.operations.sendNow({ id: made.id }, ada)).then((is) => !(isRefused = !is));
    // The call waits for the outcome.
    await until('it is asked for', async () => {
      const { events } = await sender.operations.audit({ deliveryId: made.id, type: 'delivery_sent_now' });
      return isRefused || events.length > 0;
    });
    await finish(made);
    await sendDue();
    return asked;
  },
  'send many': async ({ id }) => (await many('send', id)).done > 0,
  'cancel one': ({ id }) => isAllowed(sender.operations.cancel(id, ada)),
  'cancel many': async ({ id }) => (await many('cancel', id)).done > 0,
  async restore({ id }) {
    const cancel = await many('cancel', id);
    if (cancel.canRestore) await ended(await sender.operations.restore(cancel.id, ada));
    return cancel.canRestore;
  },
};

test.each(tableOf('actions'))('every action treats the state %s as the manual says', async (state, ...cells) => {
  const results: Record<string, string> = {};
  let untouched: Case | undefined;
  for (const [name, act] of Object.entries(actions)) {
    const made: Case = untouched ?? (await make(state));
    const isChanged = await act(made);
    // A refused action leaves the case for the next one, except for the one that lets the workers send.
    untouched = isChanged || made.inFlight || name === 'send one' ? undefined : made;
    if (untouched) {
      results[name] = '–';
      continue;
    }
    await finish(made);
    await sendDue();
    const { status } = await sender.operations.show(made.id);
    results[name] = isChanged ? ({ succeeded: 'sent', pending: 'waits' }[status as string] ?? status) : '–';
  }
  const [retryOne, retryMany, sendNow, sendMany, cancel, restore] = cells;
  expect(Object.entries(results)).toEqual(
    [retryOne, retryMany, sendNow, sendMany, cancel, cancel, restore].map((cell, at) => [
      Object.keys(actions)[at],
      cell,
    ]),
  );
});

test('deliveries behind one that is being retried are blocked, and those behind a due one are due', async () => {
  const { customer } = await make('Due', { ordered: true });
  await publish(sender, customer, 'a2', 'a3', 'b1', 'b2');
  const words = async (): Promise<string[]> => badgesIn(await dashboard('messages'), /<tbody>.*<\/tbody>/s).toSorted();
  expect([await gauges(), await words()]).toEqual([{ pending: 5, due: 5 }, Array(5).fill('Due')]);
  await attempt(customer, 500);
  const behind = (await words()).filter((word) => word === 'Blocked').length;
  // The first message of either key may have had the attempt.
  const { subject } = (await sender.operations.list({ error: '500' })).deliveries[0]!;
  expect(behind).toBe(subject === 'a' ? 2 : 1);
  expect(await gauges()).toEqual({ pending: 5, due: 4 - behind });
  await sender.tester.clock.advance('12h');
  expect(await gauges()).toEqual({ pending: 5, due: 5 - behind });
});

test('the first line counts the ordered messages of a paused receiver', async () => {
  const { customer } = await make('Due', { ordered: true });
  await sender.operations.pause({ channel, lane: customer.id }, ada);
  expect(await sender.operations.situation()).toMatchObject({ kind: 'paused', waiting: 1 });
});

test('the page of a skipped message never says that it was cancelled', async () => {
  const { id } = await make('Skipped');
  const page = await dashboard(`messages/${id}`);
  expect(page.headline).toContain('This delivery was skipped');
  expect(page.text).not.toMatch(/cancel/i);
  expect((await dashboard('log')).rows('Log')[0]).toContain('Skipped a delivery');
});
