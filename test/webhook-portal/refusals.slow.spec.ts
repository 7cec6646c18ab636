import { DataSource } from 'typeorm';
import { useApp } from '../support/fixture';
import { until } from '../support/until';
import { open, portalUrl, Seen, startWithPortal } from '../support/webhooks/portal-visitor';
import type { Customer } from '../support/webhooks/sender-app';
import { Incidents, repair } from './support/incidents';

const fixture = useApp({ database: 'shared' });
const sender = fixture.share(async () =>
  fixture.keep(await startWithPortal(fixture.database.url, { webhooks: { endpoints: { maxPerTenant: 2 } } })),
);
const play = (): Incidents => new Incidents(sender(), fixture.database);

const pageOf = (customer: Customer, rest = ''): Promise<Seen> =>
  open(sender(), customer, `endpoints/${customer.id}${rest}`);

describe('an older tab', () => {
  it('saves only the headers and event types that it has changed', async () => {
    const customer = await sender().customer({ headers: { A: '1', B: '2', C: '3' }, eventTypes: ['order.paid'] });
    const { own, id } = customer;
    const tab = await pageOf(customer, '/edit');
    await own.update(id, { headers: { A: true, B: true, D: '4' }, eventTypes: ['order.refunded'], perSecond: 5 });

    const headers = `${tab.value('headers').replace(/^B.*\n/m, '')}\nE: 5`;
    await tab.click('Save', { headers, ordered: 'on' });

    const saved = await own.endpoint(id);
    expect(saved).toMatchObject({ eventTypes: ['order.refunded'], perSecond: 5, ordered: true });
    expect(saved.headerNames.toSorted()).toEqual(['A', 'D', 'E']);
  });

  it('ends only the secrets that it showed as earlier ones', async () => {
    const customer = await sender().customer();
    const { own, id, receiver } = customer;
    await own.rotateSecret(id);
    const tab = await pageOf(customer, '/rotate');
    await own.rotateSecret(id);

    const page = await tab.click('End earlier secrets now');

    await customer.publish();
    const { headers } = await until('it arrived', () => receiver.arrivals[0]);
    expect(headers['webhook-signature']!.split(' ')).toHaveLength(2);
    expect(page.text).toContain('Requests are also signed with an earlier secret');
  });

  it('doesn’t send a waiting message that was accepted meanwhile', async () => {
    const customer = await sender().customer();
    const [message] = await play().waiting(customer, 1);
    const tab = await open(sender(), customer, `messages/${message}`);
    repair(customer);
    await (await tab.reload()).click('Send now');

    const page = await tab.click('Send now');

    expect([page.status, page.text]).toEqual([200, expect.stringContaining('Accepted')]);
    expect(customer.receiver.arrivals).toHaveLength(1);
  });
});

describe('a limit', () => {
  it('of endpoints is named above the filled form', async () => {
    const customer = await sender().customer();
    const form = await open(sender(), customer, 'endpoints/new');
    await customer.own.create({ url: customer.receiver.url });

    const page = await form.click('Add endpoint', { url: customer.receiver.url, description: 'Typed' });

    expect([page.status, page.text]).toEqual([
      409,
      expect.stringContaining('You have 2 endpoints, which is the limit.'),
    ]);
    expect(page.value('description')).toBe('Typed');
  });

  it('of changes per minute is named above the filled form, and never as a fault', async () => {
    const customer = await sender().customer();
    const form = await pageOf(customer, '/edit');
    const endpoint = await pageOf(customer);
    await endpoint.click('Disable');
    await fixture.database.query(
      `UPDATE deliveries.webhook_paces SET next_at = now() + interval '1 h' WHERE id LIKE $1`,
      [`%${customer.tenant}`],
    );

    const page = await form.click('Save', { description: 'Typed' });

    expect([page.status, page.text]).toEqual([429, expect.stringContaining('Wait a minute')]);
    expect(page.value('description')).toBe('Typed');
    expect((await endpoint.click('Disable')).text).toMatch(/^Nothing was changed That was a lot at once/);
  });

  it('of secrets advises what the page offers', async () => {
    const customer = await sender().customer();
    for (let count = 0; count < 4; count += 1) await customer.own.rotateSecret(customer.id);

    const page = await (await pageOf(customer, '/rotate')).click('Rotate secret');

    expect(page.text).not.toContain('overlap');
    expect(page.text).toMatch(/End the earlier secrets first.* End earlier secrets now/);
  });
});

it('says at a message that its endpoint is disabled, and enables it there', async () => {
  const customer = await sender().customer();
  await customer.own.disable(customer.id);
  const message = await customer.publish();
  await play().untilTried(customer.id);
  const page = await open(sender(), customer, `messages/${message}`);
  expect(page.text).toContain('The endpoint is disabled. Enable it first.');

  await (await page.click('Enable')).click('Resend');

  expect(customer.receiver.arrivals).toHaveLength(1);
});

it('doesn’t claim that a test disables the endpoint with 410', async () => {
  const customer = await sender().customer();
  customer.receiver.answer(() => 410);
  const { text } = await (await pageOf(customer)).click('Send test');
  expect(text).toMatch(/The test failed\. Answered 410 Except in a test, this status disables the endpoint\./);
});

it('suggests the subject of which a search is a part', async () => {
  const { tenant } = await sender().customer();
  const message = { tenant, type: 'order.paid', subject: 'order-9002', data: {} };
  await sender()
    .app.get(DataSource)
    .transaction((tx) => sender().webhooks.publish(tx, message));

  const page = await open(sender(), { tenant }, 'messages?search=9002');

  expect(page.text).toMatch(/Did you mean order-9002\? Enter a whole subject/);
  expect((await page.follow('order-9002')).rows('Messages')).toHaveLength(1);
  expect((await open(sender(), { tenant: 'stranger' }, 'messages?search=9002')).text).not.toContain('order-9002');
});

it('answers a link that was cut short with a page', async () => {
  const link = await portalUrl(sender(), { tenant: 'cut' }, 'endpoints');
  const start = link.indexOf('/link/') + '/link/'.length;
  const end = link.lastIndexOf('/');
  const quarter = Math.floor((end - start) / 4);

  for (const length of [start, start + 5, start + quarter + 5, end - quarter - 5, end - 5]) {
    const page = await Seen.at(link.slice(0, length));
    expect([page.status, page.text]).toEqual([404, expect.stringContaining('Open it again from Acme.')]);
    const style = new URL(/rel="stylesheet" href="([^"]+)"/.exec(page.html)![1]!, page.url);
    expect((await Seen.at(style)).status).toBe(200);
  }
  for (const length of [end, end + 1, end + 5]) {
    expect((await Seen.at(link.slice(0, length))).text).toContain('No endpoints yet');
  }
});
