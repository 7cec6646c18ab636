import { Webhooks } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';
import { LaneControl } from '../../libs/queue/src';
import { createTestCa, type TestCa } from '../support/certificates';
import { useApp } from '../support/fixture';
import { gate, until } from '../support/until';
import { startTestReceiver } from '../support/receiver';
import type { Customer, SenderApp } from '../support/webhooks/sender-app';
import { answering, noNames, open, startWithPortal } from '../support/webhooks/portal-visitor';

const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;
let ca: TestCa;

beforeAll(async () => {
  ca = await createTestCa();
  const http = { testMode: { ca: ca.certificate }, resolver: noNames };
  sender = keep(await startWithPortal(database.url, { webhooks: { http } }));
});

const attempted = ({ own, id }: Customer, count: number) =>
  until('the attempts are logged', async () => (await own.attempts(id)).items.length === count);

it('never shows what an attempt threw, which goes when the customer is forgotten', async () => {
  const customer = await sender.customer();
  customer.receiver.answer(() => 500);
  const id = await customer.publish();
  await attempted(customer, 1);
  const update = `UPDATE deliveries.delivery_attempts a SET place = 'sk_live_1', details = '{"message": "sk_live_1", "stack": "sk_live_1"}'
                    FROM deliveries.deliveries d WHERE d.id = a.delivery_id AND d.tenant = $1 RETURNING 1`;
  await until('the attempt has its row', async () => (await database.query(update, [customer.tenant])).length);
  for (const path of ['endpoints', `endpoints/${customer.id}`, 'messages', `messages/${id}`, 'messages.csv']) {
    const { status, html } = await open(sender, customer, path);
    expect([status, html.includes('sk_live_1')]).toEqual([200, false]);
  }
  await sender.app.get(Webhooks).forget(customer.tenant);
  expect(await database.query('SELECT FROM deliveries.delivery_attempts WHERE details IS NOT NULL')).toEqual([]);
});

it('attempts a resent message once, even if that attempt fails before the call returns', async () => {
  const customer = await sender.customer();
  const message = await customer.publish();
  const rows = (where: string) =>
    database.query(`SELECT attempts FROM deliveries.deliveries WHERE tenant = $1 AND ${where}`, [customer.tenant]);
  const backedOff = () => rows(`claim_token IS NULL AND due_at > now() + interval '30 min'`);
  await until('it has succeeded', async () => (await rows(`status = 'succeeded'`)).length);
  customer.receiver.answer(() => 500);
  const late = jest.spyOn(LaneControl.prototype, 'sendFirst');
  late.mockImplementation(async function (this: LaneControl, id) {
    late.mockRestore();
    await until('the attempt has failed', async () => (await backedOff()).length);
    return this.sendFirst(id);
  });
  await customer.own.resend(message, customer.id);
  expect(await backedOff()).toEqual([{ attempts: 1 }]);
});

describe('the label of an endpoint', () => {
  it('is "Nothing sent yet" until a request was made', async () => {
    const customer = await sender.customer();
    for (const path of ['endpoints', `endpoints/${customer.id}`]) {
      const { text } = await open(sender, customer, path);
      expect(text).toContain('Nothing sent yet');
      expect(text).not.toContain('Working');
    }
    await customer.publish();
    await attempted(customer, 1);
    expect((await open(sender, customer, 'endpoints')).rows('Endpoints')[0]).toMatch(
      /Working All events 100% 1 accepted/,
    );
  });

  it('names the event type that is rejected, and the status', async () => {
    const customer = await sender.customer();
    customer.receiver.answer(({ body }) => (body.includes('order.refunded') ? 400 : 204));
    for (const [at, type] of ['order.refunded', 'order.refunded', 'order.paid'].entries()) {
      await customer.publish(type);
      await attempted(customer, at + 1);
    }
    const list = await open(sender, customer, 'endpoints');
    expect(list.rows('Endpoints')[0]).toMatch(/Rejects some events Answers 400 to order\.refunded .*33\.3%/);
    const { text } = await open(sender, customer, `endpoints/${customer.id}`);
    expect(text).toContain('It answers 400 to order.refunded: 2 messages since');
    expect(text).not.toContain('Working');
  });

  it('tells endpoints on one host apart', async () => {
    const { tenant, own, receiver } = await sender.customer();
    const at = (path: string) => receiver.url.replace('/hooks', path);
    await own.create({ url: at('/billing') });
    await own.create({ url: at('/eu'), description: 'Shop' });
    await own.create({ url: at('/us'), description: 'Shop' });
    for (const region of ['a', 'b']) await own.create({ url: at(`/in?region=${region}`) });
    await sender.publish(tenant, 'order.paid', 1);
    const [row] = (await open(sender, { tenant }, 'messages')).rows('Messages');
    const names = row!.replaceAll(new URL(receiver.url).host, 'host').split(/ (?:Accepted|Waiting) /);
    expect(names.slice(1, 5)).toEqual(['host/hooks', 'host/billing', 'Shop (host/eu)', 'Shop (host/us)']);
    expect(new Set(row!.match(/\/in \(…\w{6}\)/g)).size).toBe(2);
  });
});

describe('a failed attempt', () => {
  /** Its row on the page of the message, which the page of the endpoint repeats. */
  async function rowAt(url: string): Promise<string> {
    const customer = await sender.customer({ url, headers: { 'X-Api-Key': 'very-secret' } });
    const message = await customer.publish();
    await attempted(customer, 1);
    const [row] = (await open(sender, customer, `messages/${message}`)).rows('Attempts');
    const details = row!.replace(/^.*?[AP]M /, '');
    const endpoint = await open(sender, customer, `endpoints/${customer.id}`);
    // The endpoint's notice gives the advice, so its table has only the result and what was sent and received.
    const [resultAndAdvice, evidence] = details.split(
      / (?=(?:Start of the response|Redirects to|Request headers) )(.*)/s,
    );
    expect(endpoint.text).toContain(resultAndAdvice);
    expect(endpoint.rows('Attempts')[0]).toContain(`Details ${evidence}`);
    expect(endpoint.html).not.toMatch(/very-secret|<img|\u202e|href="https:/);
    return details;
  }

  it('shows the start of the response as text, and the headers of the request', async () => {
    const { url, server } = await answering(500, `<img src=x> no \u202ecolumn "total" ${'.'.repeat(2_000)}`);
    const row = await rowAt(url).finally(() => server.close());
    expect(row).toMatch(
      /^Answered 500 Your application failed .* Start of the response <img src=x> no .column "total"/,
    );
    expect(row).toMatch(/Request headers .*webhook-id: msg_/);
    expect(row).toMatch(/x-api-key: ••••••/i);
  });

  it('shows the target of a redirect', async () => {
    const receiver = await sender.receiver();
    receiver.answer(() => ({ status: 301, headers: { location: 'https://www.example.com/in' } }));
    expect(await rowAt(receiver.url)).toMatch(
      /^Answered 301 Redirects are not followed\..* Redirects to https:\/\/www\.example\.com\/in/,
    );
  });

  it('names the kind of TLS error', async () => {
    const past = { notBefore: new Date(Date.now() - 120_000), notAfter: new Date(Date.now() - 60_000) };
    const expired = await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'], ...past }));
    expect(await rowAt(expired.url).finally(() => expired.close())).toMatch(/^Certificate has expired Renew the/);
    const plain = await sender.receiver();
    expect(await rowAt(plain.url.replace('http', 'https'))).toMatch(/^The server doesn’t use HTTPS .*Turn on TLS/);
  });

  it('has neither a cause nor a duration if there was no connection', async () => {
    const row = await rowAt('https://unknown.example.com/in');
    expect(row).toMatch(/^Could not connect Check the host name/);
    expect(row).not.toMatch(/ENOTFOUND|\d ms/);
  });
});

describe('the page of an endpoint', () => {
  it('has its actions above the attempts, which are in order of time, and labelled charts', async () => {
    const customer = await sender.customer();
    const old = await customer.publish('order.refunded');
    await attempted(customer, 1);
    await customer.publish('order.paid');
    await attempted(customer, 2);
    customer.receiver.answer(() => 500);
    await customer.own.resend(old, customer.id);
    await attempted(customer, 3);
    const page = await open(sender, customer, `endpoints/${customer.id}?period=1H`);
    const order = page.rows('Attempts').map((row) => row.split(' ', 3).join(' '));
    expect(order).toEqual(['order.refunded Answered 500', 'order.paid Answered 204', 'order.refunded Answered 204']);
    expect(page.text).toMatch(/Send test Edit ?Rotate secret Disable .*Success rate 66\.6% of 3 attempts .*Attempts/);
    expect(page.html).toMatch(/aria-label="Success rate: 66\.6%".*aria-label="Response time: median \d+/s);
    expect((await open(sender, customer, `endpoints/${customer.id}`)).html).toMatch(/aria-current="true"\s*>24 hours/);
  });

  it('gives each piece of advice once, and still has the details of every attempt', async () => {
    const customer = await sender.customer();
    const messages: string[] = [];
    for (const [at, status] of [404, 404, 500, 500, 500].entries()) {
      customer.receiver.answer(() => status);
      if (at === 0) messages.push(await customer.publish());
      else await customer.own.resend(messages[0]!, customer.id);
      await attempted(customer, at + 1);
    }
    for (const path of [`endpoints/${customer.id}`, `messages/${messages[0]}`]) {
      const page = await open(sender, customer, path);
      expect(page.text.match(/Look at its logs|Check the path/g)).toEqual(['Look at its logs', 'Check the path']);
      expect(page.rows('Attempts')).toEqual(
        Array.from({ length: 5 }, () => expect.stringContaining('Request headers')),
      );
    }
  });

  it('reloads itself until a test has its result', async () => {
    const customer = await sender.customer();
    const { passed, open: answer } = gate();
    customer.receiver.answer(() => passed.then(() => 404));
    const waiting = await (await open(sender, customer, `endpoints/${customer.id}`)).press('Send test');
    expect([waiting.reloads, waiting.text]).toEqual([true, expect.stringContaining('The test is on its way.')]);
    answer();
    await attempted(customer, 1);
    const done = await waiting.reload();
    expect(done.reloads).toBe(false);
    expect(done.text).toContain('The test failed. Answered 404 Check the path of the URL');
  });

  it('reports no action that the address only claims', async () => {
    const customer = await sender.customer();
    const query = `resent=30&sent=msg_${'0'.repeat(32)}`;
    const page = await open(sender, customer, `endpoints/${customer.id}?${query}`);
    expect(page.text).toBe((await open(sender, customer, `endpoints/${customer.id}`)).text);
  });
});

describe('the search', () => {
  let customer: Customer;
  let id: string;

  beforeAll(async () => {
    customer = await sender.customer({ description: 'Shop' });
    const failing = await sender.receiver();
    failing.answer(() => 500);
    await customer.own.create({ url: failing.url, description: 'Books', eventTypes: ['order.refunded'] });
    const order = { tenant: customer.tenant, type: 'order.refunded', subject: '=ord 1&2', key: 'refund/7', data: {} };
    id = (await sender.app.get(DataSource).transaction((tx) => sender.webhooks.publish(tx, order))).id!;
    await sender.publish(customer.tenant, 'order.paid', 60);
    await until('it was attempted', async () =>
      (await customer.own.message(id)).endpoints.every(({ attempts }) => attempts.length > 0),
    );
  });

  const search = (text: string, tenant = customer.tenant) =>
    open(sender, { tenant }, `messages?search=${encodeURIComponent(text)}`);

  it('finds a message by subject, key, id and type, with its state at each endpoint', async () => {
    for (const text of ['=ord 1&2', ' refund/7 ', id, `"${id.slice(4).toUpperCase()}"`, 'Order.Refunded']) {
      const found = await search(text);
      expect(found.rows('Messages')).toEqual([expect.stringContaining(`${id} =ord 1&2 Accepted Shop Waiting Books`)]);
      expect(found.value('search')).toBe(text);
    }
    const { text } = await (await search('refund/7')).follow('order.refunded');
    expect(text).toMatch(/Shop Accepted .*Answered 204 .*Books Waiting .*Next attempt .*Answered 500 .*Key refund\/7/);
  });

  it('says what it takes if it finds nothing, and finds nothing of other customers', async () => {
    expect((await search('invoice')).text).toContain('No message matches. Enter a whole subject');
    expect((await search('order.refund')).text).toContain('Did you mean order.refunded?');
    expect((await search(id, 'stranger')).rows('Messages')).toEqual([]);
  });

  it('exports all pages of what it found as CSV, also for visitors who may only look', async () => {
    const all = await open(sender, { tenant: customer.tenant, rights: 'look' }, 'messages?type=order.paid');
    expect(all.rows('Messages')).toHaveLength(50);
    const file = await all.click('Export CSV');
    expect(Object.fromEntries(file.headers)).toMatchObject({
      'content-type': expect.stringContaining('text/csv'),
      'content-disposition': expect.stringContaining('attachment'),
      'cache-control': 'no-store',
    });
    expect(file.html.match(/msg_\w+/g)).toHaveLength(60);
    const { html } = await (await search('refund/7')).click('Export CSV');
    expect(html).toContain('ord 1&2');
    expect(html).not.toMatch(/,"?=/);
  });
});
