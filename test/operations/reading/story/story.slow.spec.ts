import { randomBytes, randomUUID } from 'node:crypto';
import { Logger } from '@nestjs/common';
import { DeliveryRecorder, draftsFrom, type Story } from 'nest-deliveries';
import { ServedPage, textOf } from '../../../support/operators/served-page';
import { startTestReceiver } from '../../../support/receiver';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { Emails, type Shop, startShop, stockCounted } from './shop';
import { runBin } from '../../../support/operators/commands';

let database: TestDatabase;
let shop: Shop;

beforeAll(async () => {
  jest.spyOn(Logger.prototype, 'error').mockImplementation();
  database = await createTestDatabase();
  shop = await startShop(database.url);
  await shop.pay('ord_123', 'evt_123');
  // Each of the other orders belongs to one test, which changes it.
  await shop.pay('ord_124', 'evt_124');
  await shop.pay('ord_125', 'evt_125');
  const receiver = await startTestReceiver();
  await shop.webhooks.of('initech').create({ url: receiver.url });
  await shop.pay('ord_126', 'evt_126', 'initech').finally(() => receiver.close());
  await shop.record([stockCounted({ shelf: 'shelf 7' })]);
  await shop.drain();
  await database.query('DELETE FROM deliveries.delivery_orderings');
  // 501 newer deliveries in each channel.
  await database.query(`
    INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, lane, status, due_at, created_at, settled_at)
    SELECT gen_random_uuid(), gen_random_uuid(), channel, 'another', '{}', '', 'succeeded', now(), now(), now()
      FROM unnest('{handlers,email,email.handlers,bus}'::text[]) channel, generate_series(1, 501)`);
});

afterAll(async () => {
  await shop?.close();
  await database?.drop();
});

const search = (text: string, operator = 'grace'): Promise<ServedPage> =>
  ServedPage.open(`${shop.url}search?q=${encodeURIComponent(text)}`, `operator=${operator}`);

/** A line for each entry: what it is, the handler that caused it, and its deliveries. */
function linesOf({ entries }: Story): string[] {
  const all = entries.flatMap(({ deliveries }) => deliveries);
  return entries.map(({ kind, title, causedBy, deliveries }) => {
    const by = causedBy ? ` by ${all.find(({ id }) => id === causedBy)?.receiver.lane}` : '';
    const states = deliveries.map(({ receiver, status }) => `${receiver.name} ${status}`);
    return `${kind} ${title}${by}: ${states.join(', ')}`;
  });
}

const storyOf = async (text: string): Promise<string[]> => linesOf(await shop.operations.story(text));

const wholeStory = [
  'received payment_intent.succeeded: payments (from stripe) succeeded',
  'recorded order_paid by payments: bus succeeded, loyalty pending, receipt succeeded, warehouse succeeded',
  'published order.paid by payments: acme: ERP succeeded',
  'recorded parcel_packed by warehouse: email succeeded',
  'published parcel.packed by warehouse: acme: ERP succeeded',
];

describe('after 500 newer deliveries', () => {
  it.each([
    ['an order', 'ord_123', ['bus', 'email.handlers', 'handlers', 'handlers', 'webhooks']],
    ["a sender's id", 'evt_123', ['handlers']],
    ['an ordering key', 'shelf 7', ['handlers']],
    ['the ordering key of a received message', 'pay-ord_123', ['handlers']],
    ["an email's account", 'account 42', ['email', 'email', 'email', 'email']],
  ])('a search finds the deliveries of %s', async (_, text, channels) => {
    const hits = await shop.operations.search(text);
    expect(hits.flatMap((hit) => (hit.kind === 'message' ? hit.message.channel : [])).toSorted()).toEqual(channels);
  });

  it.each(['ord_123', ' ord_123\n', '"ord_123"', 'evt_123', 'pay-ord_123'])('%j has the whole story', async (text) => {
    expect(await storyOf(text)).toEqual(wholeStory);
  });

  it('the id of a delivery leads to its causes', async () => {
    const { entries } = await shop.operations.story('ord_123');
    expect(await storyOf(entries[3]!.deliveries[0]!.id)).toEqual([wholeStory[0], wholeStory[1], wholeStory[3]]);
  });

  it('an unknown text has an empty story', async () => {
    expect(await shop.operations.story('ord_12')).toMatchObject({ entries: [], isCut: false });
  });
});

it('shows the story in the dashboard, also to users who may not see payloads', async () => {
  const page = await search(' ord_123 ', 'anna');
  expect(page.headline).toBe('The story of “ord_123”');
  expect(page.text).toContain('8 deliveries: 1 retrying, 7 succeeded.');
  const steps = page.html
    .match(/<li class="step.*?<\/ul>/gs)!
    .map((step) => textOf(step).replaceAll(/( \d+ [A-Z][a-z]+)? \d\d:\d\d(:\d\d)? UTC/g, ''));
  expect(steps).toEqual([
    'Received payment_intent.succeeded from stripe evt_123 payments Handler Succeeded',
    expect.stringMatching(
      /^Recorded order_paid by payments orders\.paid bus Succeeded loyalty Handler Retrying TypeError.* receipt Email Succeeded warehouse Handler Succeeded$/,
    ),
    'Published order.paid by payments acme: ERP Webhook Succeeded',
    'Recorded parcel_packed by warehouse account 42 Email Succeeded',
    'Published parcel.packed by warehouse acme: ERP Webhook Succeeded',
  ]);
  expect(page.rows('Deliveries')).toEqual([]);
  expect((await page.follow(/^loyalty$/)).url).toMatch(/messages\/[\da-f-]{36}$/);
});

it('answers with the story in the admin API', async () => {
  const get = (query: string) => fetch(`${shop.url}api/story?${query}`, { headers: { cookie: 'operator=anna' } });
  const data = (await (await get('text=ord_123')).json()) as Story;
  expect(linesOf(data)).toEqual(wholeStory);
  expect(data.entries[0]).toMatchObject({ sender: 'stripe', key: 'evt_123' });
  const refused = await Promise.all(['', 'text=+', 'text=a%00', 'text=a&after=1', 'text=a&q=b'].map(get));
  expect(refused.map(({ status }) => status)).toEqual([400, 400, 400, 400, 400]);
});

it.each(['story', 'search'])(
  'prints the story with `npx nest-deliveries %s`, which has no handlers',
  async (command) => {
    const { stdout, code } = await runBin([command, 'ord_123'], { DATABASE_URL: database.url });
    const lines = stdout.trimEnd().split('\n');
    expect(
      lines.map((line) =>
        line
          .replaceAll(/^\S+Z|[\da-f-]{36}$/g, '')
          .replaceAll(/ +/g, ' ')
          .trim(),
      ),
    ).toEqual([
      'TIME WHAT STATUS ERROR ID',
      'Received payment_intent.succeeded from stripe (evt_123)',
      'Handler: payments succeeded',
      'Recorded order_paid by payments',
      'bus: orders.paid succeeded',
      'Handler: loyalty pending TypeError',
      'Email: receipt succeeded',
      'Handler: warehouse succeeded',
      'Published order.paid by payments',
      'Webhook: acme: ERP succeeded',
      'Recorded parcel_packed by warehouse',
      'Email: account 42 succeeded',
      'Published parcel.packed by warehouse',
      'Webhook: acme: ERP succeeded',
      'Deliveries of the events with this subject: 1 pending, 3 succeeded. List them with --subject and --status.',
    ]);
    expect(code).toBe(0);
  },
);

it('links the progress of a subject to its list, which has the bulk actions', async () => {
  const story = await search('ord_123');
  expect(story.text).toMatch(/Deliveries of the events with this subject ?: 1 pending ?, 3 succeeded/);

  const list = await story.follow(/^1 pending$/);

  expect(Object.fromEntries(new URL(list.url).searchParams)).toEqual({ status: 'pending', subject: 'ord_123' });
  expect(list.rows('Deliveries')).toEqual([expect.stringContaining('loyalty')]);
  const confirmation = await list.follow(/^Cancel all/);
  expect(confirmation.headline).toBe('Cancel 1 delivery?');
  expect(confirmation.html).toMatch(/name="subject"\s+value="ord_123"/);
});

it('filters by subject in the admin API and the command', async () => {
  const url = `${shop.url}api/deliveries?subject=ord_123&status=pending`;
  const answer = await fetch(url, { headers: { cookie: 'operator=anna' } });
  const { stdout } = await runBin(['list', '--subject', 'ord_123', '--status', 'pending', '--json'], {
    DATABASE_URL: database.url,
  });

  const expected = { deliveries: [{ handler: 'loyalty', subject: 'ord_123' }] };
  expect(await answer.json()).toMatchObject(expected);
  expect(JSON.parse(stdout)).toMatchObject(expected);
});

it('says in lists what each delivery is about, but gives no webhook the subject of its cause', async () => {
  const ids = (await shop.operations.story('ord_123')).entries.flatMap(({ deliveries }) =>
    deliveries.map(({ id }) => id),
  );
  const { deliveries } = await shop.operations.list({ ids });
  expect(deliveries.map(({ subject }) => String(subject)).toSorted()).toEqual(['evt_123', ...Array(7).fill('ord_123')]);
  const stored = await database.query(
    `SELECT DISTINCT subject FROM deliveries.webhook_messages WHERE type = 'parcel.packed'`,
  );
  expect(stored).toEqual([{ subject: null }]);
});

it.each<[kind: string, subject: string | number, typed?: string]>([
  ['an integer', 4711],
  ['markup', '<img src=x> & 100%_'],
  ['a text with spaces around it', ' padded ', ' padded '],
  ['a UUID in another spelling', 'a0000000-0000-4000-8000-00000000000b', 'A0000000-0000-4000-8000-00000000000B'],
  ['a long text', `${'x'.repeat(199)}😀${randomBytes(2_000).toString('hex')}`],
])('finds a subject that is %s', async (_, subject, typed = ` ${subject} `) => {
  await shop.record([
    { type: 'noted', subject },
    { type: 'other', subject: `${subject}1` },
  ]);
  expect(await storyOf(typed)).toEqual(['recorded noted: ']);
  const page = await search(typed);
  expect(page.text).toMatch(/^The story of .* Recorded noted .*No deliveries/);
  expect(page.html).not.toContain('<img');
});

it('also finds deliveries from before there were names, among the newest', async () => {
  await shop.record([stockCounted({ shelf: 'old shelf' })]);
  await database.query(`
    INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, lane, ordering_key, ordinal, status, due_at, created_at, settled_at)
    VALUES ('01900000-0000-7000-8000-000000000000', gen_random_uuid(), 'handlers', 'stock (stock_counted)', '{}', 'stock', 'stock/old shelf', 1,
            'succeeded', now(), now(), now())`);
  const page = await search('old shelf');
  expect(page.text).toContain('Recorded stock_counted');
  expect(page.rows('Deliveries')).toEqual([expect.stringMatching(/old shelf stock Succeeded/)]);
});

it('finds the accounts of emails that a query has produced', async () => {
  const recorder = shop.nest.get(DeliveryRecorder);
  const query = draftsFrom(`SELECT 'reader ' || n AS destination, '{}' AS payload FROM generate_series(1, 3) n`);
  await recorder.transaction((tx) => recorder.enqueue(tx, Emails, query));
  const { entries } = await shop.operations.story('reader 2');
  expect(entries).toMatchObject([{ kind: 'enqueued', deliveries: [{ destination: 'reader 2' }], omitted: 0 }]);
});

it('has pages for a long story, and counts what it leaves out of a large event', async () => {
  await shop.record(Array.from({ length: 30 }, (_, n) => ({ type: `step ${n}`, subject: 'long' })));
  const first = await shop.operations.story('long');
  const second = await shop.operations.story('long', { after: first.next! });
  expect([first.entries.length, second.next]).toEqual([25, null]);
  expect([...second.entries, ...first.entries].map(({ title }) => title)).toEqual(
    Array.from({ length: 30 }, (_, n) => `step ${n}`),
  );
  expect((await (await search('long')).follow(/^Older$/)).text).toMatch(/step 0 .*step 4 (?!.*step 5)/);

  const payload = Array.from({ length: 130 }, () => ({ destination: 'Ada', payload: { text: 'Hello' } }));
  await shop.record([{ type: 'letters_written', payload, subject: 'wide' }]);
  const [wide] = (await shop.operations.story('wide')).entries;
  expect([wide!.deliveries.length, wide!.omitted]).toEqual([100, 30]);
});

it('ends a story whose handlers have recorded without end', async () => {
  const [{ eventId }] = (await shop.record([{ type: 'began', subject: 'endless' }])) as [{ eventId: string }];
  const ids = [eventId, ...Array.from({ length: 150 }, () => randomUUID())];
  await database.query(
    `WITH chain AS (SELECT id, lag(id) OVER (ORDER BY n) AS cause FROM unnest($1::uuid[]) WITH ORDINALITY AS e (id, n)),
          events AS (INSERT INTO deliveries.events (id, type, payload, occurred_at) SELECT id, 'again', '{}', now() FROM chain OFFSET 1)
     INSERT INTO deliveries.delivery_causes SELECT id, cause, cause FROM chain WHERE cause IS NOT NULL`,
    [ids],
  );
  const { entries, isCut } = await shop.operations.story('endless');
  expect([entries.length, isCut]).toEqual([101, true]);
});

it('keeps the story of a waiting delivery after clean-up has deleted its causes', async () => {
  const { entries } = await shop.operations.story('ord_125');
  const ids = entries.flatMap(({ deliveries }) => deliveries.filter(({ destination }) => destination !== 'account 42'));
  await database.query('DELETE FROM deliveries.deliveries WHERE id = ANY ($1)', [ids.map(({ id }) => id)]);
  const left = (await shop.operations.story('ord_125')).entries;
  expect(left.map(({ title, deliveries, deleted }) => [title, deliveries.length, deleted])).toEqual([
    ['order_paid', 0, 4],
    ['order.paid', 1, 0],
    ['parcel_packed', 1, 0],
  ]);
});

it('shows that a webhook without a subject was sent again', async () => {
  const own = shop.webhooks.of('acme');
  const { id, deliveries } = (await shop.operations.story('ord_124')).entries.at(-1)!;
  await own.resend(id, deliveries[0]!.receiver.lane!);
  const again = (await shop.operations.story('ord_124')).entries.at(-1)!;
  expect(again.deliveries.map(({ isLatest, status }) => [isLatest, status])).toEqual([
    [true, 'pending'],
    [false, 'succeeded'],
  ]);
});

it('finds endpoints by their host, and shows no URL', async () => {
  await shop.webhooks
    .of('globex')
    .create({ url: 'https://hooks.globex.example/in?token=secret', eventTypes: ['order.paid'] });
  const names = async (text: string) =>
    (await shop.operations.search(text)).map((hit) => hit.kind === 'receiver' && [hit.receiver.name, hit.isExact]);
  expect(await names('Hooks.Globex.example ')).toEqual([['globex', true]]);
  expect(await names('https://hooks.globex.example/other')).toEqual([['globex', true]]);
  expect(await names('globex.example')).toEqual([['globex', false]]);
  expect(await names(new URL(shop.endpointUrl).host)).toEqual([['acme: ERP', true]]);
  for (const other of ['obex.example', 'hooks.globex.example:8443', 'ada@globex.example']) {
    expect(await names(other)).toEqual([]);
  }
  expect((await search('hooks.globex.example')).html).not.toContain('token=secret');
  await shop.webhooks.forget('globex');
});

it("forgets a customer's webhooks in stories", async () => {
  const before = await storyOf('ord_126');
  const published = before.filter((line) => line.startsWith('published'));
  expect([before.length, published.length]).toEqual([wholeStory.length, 2]);
  await shop.webhooks.forget('initech');
  expect(await storyOf('ord_126')).toEqual(before.filter((line) => !published.includes(line)));
});
