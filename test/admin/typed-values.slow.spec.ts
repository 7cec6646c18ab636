// What operators and customers type or paste, and the words with which the pages answer.
import { deliveryEvent, scheduled } from 'nest-deliveries';
import { WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { record, useApp } from '../support/fixture';
import { handlerOf } from '../support/handlers/handlers';
import { ServedPage } from '../support/operators/served-page';
import { gate, until } from '../support/until';
import { open as openPortal } from '../support/webhooks/portal-visitor';
import { startBusinessApp } from './browser/support/business-app';

interface Order {
  readonly number: number;
}
const subject = ({ number }: Order): string => `ord_${number}`;
const orderPaid = deliveryEvent<Order>('order_paid', { subject });
const exportAsked = deliveryEvent<object>('export_asked');
const exported = gate();
/** No tick comes during a test. */
const farHour = (new Date().getUTCHours() + 6) % 24;

const fixture = useApp({ database: 'shared', tearDown: exported.open });
const app = fixture.share(async () => {
  const started = await startBusinessApp(fixture.database.url, {
    imports: [WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost' })],
    providers: [
      handlerOf(orderPaid, { name: 'crm', maxAttempts: 1, tenant: () => 'Hooli' }, () => {
        throw new TypeError('The contact has no address');
      }),
      handlerOf(orderPaid, { name: 'tracking', latestOnly: ({ number }) => String(number % 2 ? 'odd' : number) }),
      handlerOf(exportAsked, { name: 'export', sendTimeout: '1m' }, () => exported.passed),
      handlerOf(scheduled(`0 ${farHour} * * *`), { name: 'report' }),
    ],
  });
  fixture.keep(started);
  await started.endpoint('cust-1', 'Shop', 500);
  await record(started.nest, ...[3618, 3391, 13391].map((number) => orderPaid({ number })));
  await started.publish('cust-1', 'order.paid', 'ord_3618');
  await started.publish('cust-1', 'order.paid', 'inv_77');
  await started.record('parcels', [{ destination: 'Grace Hopper', orderingKey: 'Customer 7', lane: 'Depot' }]);
  const untried = `attempts = 0 AND status = 'pending' OR claim_token IS NOT NULL`;
  await until('all were tried', async () => (await fixture.rows(untried)).length === 0);
  return started;
});

const open = (path: string, fields: Record<string, string> = {}): Promise<ServedPage> =>
  ServedPage.open(
    `${app().url}${path}?${new URLSearchParams(fields).toString()}`,
    'operator=grace; nest-deliveries-zone=Asia%2FTokyo',
  );
const portal = (path: string, fields: Record<string, string>) =>
  openPortal({ app: app().nest } as never, { tenant: 'cust-1' }, `${path}?${new URLSearchParams(fields).toString()}`);
const by = { actor: 'ada' };

describe('a search for a bare number', () => {
  it('says that it has matched a key, and leads to the subject', async () => {
    const page = await open('search', { q: '3618' });
    expect(page.text).toContain('“3618” is an ordering key, so this story may lack other deliveries of its subject.');
    expect((await page.follow(/^ord_3618$/)).text).toContain('cust-1: Shop');
    expect((await open('search', { q: 'ord_3618' })).text).not.toMatch(/is an ordering key|Did you mean/);
  });

  it.each([
    ['3391', 'ord_3391 or ord_13391'],
    ['#3391', 'ord_3391 or ord_13391'],
    [' Order #3391 ', 'ord_3391 or ord_13391'],
    ['#77', 'inv_77'],
  ])('suggests recent subjects for %j', async (q, subjects) => {
    expect((await open('search', { q })).text).toContain(`Did you mean ${subjects}?`);
  });

  it.each(['3618', '#3618', 'Order no. 3618'])('suggests the subject for %j in the portal', async (search) => {
    expect((await portal('messages', { search })).text).toContain('Did you mean ord_3618?');
  });
});

it('leads from the filters by subject and by tenant to the webhooks that they leave out', async () => {
  const ofSubject = await open('messages', { subject: 'ord_3618' });
  expect(ofSubject.text).toContain('This filter leaves out published webhooks.');
  expect((await ofSubject.follow(/^See the whole story$/)).text).toContain('cust-1: Shop');
  const ofTenant = await open('messages', { tenant: 'cust-1' });
  expect(ofTenant.headline).toBe('No deliveries');
  expect((await ofTenant.follow(/^Search all channels$/)).text).toContain('cust-1: Shop');
});

describe.each<[string, (value: string) => string]>([
  ['with spaces', (value) => ` ${value}\u00a0\t`],
  ['in capitals', (value) => value.toUpperCase()],
  ['in lower case, with spaces', (value) => `  ${value.toLowerCase()} `],
])('a value that is pasted %s', (_, paste) => {
  const hour = (offset: number): string => new Date(Date.now() + offset * 3_600_000).toISOString();
  /** The names of the visible fields of the last form that a page sends with GET. */
  const fieldsOf = (html: string): string[] => {
    const form = html.match(/<form(?![^>]*method="post").*?<\/form>/gs)!.at(-1)!;
    return [...form.matchAll(/<(?:input(?![^>]*type="(?:hidden|checkbox)")|select)[^>]*?name="(\w+)"/g)].map(
      ([, name]) => name!,
    );
  };

  it('works in every filter of the deliveries', async () => {
    const [{ event_id: eventId }] = await fixture.rows(`channel = 'parcels'`);
    const values = {
      channel: ['parcels'],
      handler: ['crm'],
      subject: ['ord_3618'],
      tenant: ['Hooli'],
      lane: ['Depot', 'cust-1: Shop', 'cust-1', 'tracking'],
      error: ['TypeError'],
      destination: ['Grace Hopper'],
      orderingKey: ['Customer 7'],
      eventId: [eventId],
      from: [hour(-1)],
      until: [hour(1)],
    };
    expect(fieldsOf((await open('messages')).html)).toEqual(Object.keys(values));
    const idsOn = async (name: string, value: string) =>
      (await open('messages', { [name]: value })).html.match(/(?<=data-row=")[^"]+/g);
    for (const [name, cleanValues] of Object.entries({ ...values, customer: ['Hooli'] })) {
      for (const clean of cleanValues) {
        expect([name, clean, await idsOn(name, paste(clean))]).toEqual([
          name,
          clean,
          (await idsOn(name, clean)) ?? 'rows',
        ]);
      }
    }
  });

  it('works in the search, the list of handlers and the replay form', async () => {
    expect((await open('search', { q: paste('ord_3618') })).headline).toBe('The story of “ord_3618”');
    expect((await open('handlers', { name: paste('crm'), event: paste('order_paid') })).rows('Handlers')).toHaveLength(
      1,
    );
    const values = { from: paste(hour(-1)), until: paste(hour(1)), subject: paste('ord_3618') };
    const page = await open('replay', { handler: 'crm', preview: 'true', ...values });
    expect(fieldsOf(page.html)).toEqual(Object.keys(values));
    expect(page.text).toContain('Left out: 1 event whose delivery is pending or has failed.');
  });

  it('works in every filter of the portal, and in its export', async () => {
    const [{ lane: endpoint }] = await fixture.rows(`channel = 'webhooks'`);
    const times = { from: paste(hour(-1)), until: paste(hour(1)) };
    const others = { search: 'ord_3618', type: 'order.paid', endpoint, state: 'waiting' };
    const values = {
      ...Object.fromEntries(Object.entries(others).map(([name, value]) => [name, paste(value)])),
      ...times,
    };
    const page = await portal('messages', values);
    expect(fieldsOf(page.html)).toEqual(Object.keys(values));
    expect(page.rows('Messages')).toEqual([expect.stringContaining('ord_3618')]);
    expect((await portal('messages.csv', values)).html.match(/msg_/g)).toHaveLength(1);
    const missed = await portal(`endpoints/${endpoint}/missed`, { ...times, state: paste('waiting') });
    expect(missed.rows('Messages')).toHaveLength(2);
  });
});

it.each([
  [{ until: '2020-01-01T00:00' }, /Recorded from and Recorded before must span .* reach from \d\d:\d\d to \d\d:\d\d\./],
  [{ from: '2021-01-01T00:00', until: '2020-01-01T00:00' }, /Recorded from must not be later than Recorded before\./],
  [{ from: '2020-01-01T00:00' }, /reach back only to \d\d:\d\d\./],
])('names the replay form’s fields by their labels, and times in the user’s zone: %j', async (times, text) => {
  expect((await open('replay', { handler: 'crm', preview: 'true', ...times })).text).toMatch(text);
});

it('names the handler or receiver and the subject in each row of the log', async () => {
  for (const { id } of await fixture.rows(`lane = 'crm'`)) await app().operations.retry(id, by);
  await app().operations.cancel((await fixture.rows(`channel = 'webhooks'`))[1].id, by);
  expect((await open('log')).rows('Log').map((row) => row.split(' ada ')[0])).toEqual([
    'Cancelled a delivery to cust-1: Shop inv_77',
    'Retried a delivery of crm ord_13391',
    'Retried a delivery of crm ord_3391',
    'Retried a delivery of crm ord_3618',
  ]);
});

it('names the pause that keeps a run waiting, after each button that starts one', async () => {
  await until('all have failed', async () => (await fixture.rows(`lane = 'crm' AND status = 'failed'`)).length === 3);
  const [{ id }] = await fixture.rows(`lane = 'crm'`);
  await app().operations.pause({ channel: 'handlers' }, by);
  fixture.onCleanup(() => app().operations.resume({ channel: 'handlers' }, by));

  const pages = [
    await (await open('handler', { name: 'report' })).click('Run now'),
    await (await open('messages', { handler: 'crm' })).click('Run now', { id }),
    await open('failures').then((page) => page.click(/Retry \d/.exec(page.text)![0])),
  ];

  const warning = expect.stringContaining('but nothing runs while handlers is paused.');
  expect(pages.map(({ notice }) => notice)).toEqual([warning, warning, warning]);
});

it('says why the retry of a cancelled job waits', async () => {
  await record(app().nest, exportAsked({}));
  const { id } = await until(
    'it runs',
    async () => (await fixture.rows(`lane = 'export' AND claim_token IS NOT NULL`))[0],
  );
  await app().operations.cancel(id, by);
  const page = await (await open(`messages/${id}`)).click('Retry now');
  expect(page.heading).toContain('The cancelled attempt may still be running');
});

it('calls an error without a place “not thrown”', async () => {
  expect((await open('messages', { place: 'none' })).text).toContain('Error not thrown');
});
