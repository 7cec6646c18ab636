import { DataSource } from 'typeorm';
import { useApp } from '../support/fixture';
import { until } from '../support/until';
import { type Customer, idsAt, type SenderApp } from '../support/webhooks/sender-app';
import { settled } from './support/incidents';
import { verified } from './support/journeys';
import { open, type Seen, startWithPortal } from '../support/webhooks/portal-visitor';

const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;

beforeAll(async () => {
  sender = keep(await startWithPortal(database.url));
});

const pageOf = (customer: Customer, rest = '') => open(sender, customer, `endpoints/${customer.id}${rest}`);

describe('a double click', () => {
  const twice = (page: Seen, label: string, fields?: Record<string, string>) =>
    Promise.all([page.press(label, fields), page.press(label, fields)]);

  it('adds one endpoint, and shows its secret', async () => {
    const receiver = await sender.receiver();
    const form = await open(sender, { tenant: 'twice' }, 'endpoints/new');
    const [first, second] = await twice(form, 'Add endpoint', { url: receiver.url, which: 'all' });
    expect(second.value('secret')).toBe(first.value('secret'));
    expect((await sender.webhooks.of('twice').endpoints()).items).toHaveLength(1);
    await (await second.follow('Continue')).press('Send test');
    expect(verified(second.value('secret'), await until('it arrived', () => receiver.arrivals[0]))).toBeDefined();
  });

  it('rotates once, and shows the secret', async () => {
    const customer = await sender.customer();
    const [first, second] = await twice(await pageOf(customer, '/rotate'), 'Rotate secret');
    expect(second.value('secret')).toBe(first.value('secret'));
    await customer.publish();
    const arrival = await until('it arrived', () => customer.receiver.arrivals[0]);
    expect(arrival.headers['webhook-signature']!.split(' ')).toHaveLength(2);
    expect(verified(second.value('secret'), arrival)).toBeDefined();
  });

  it('tests once, resends once, and removes without an error', async () => {
    const customer = await sender.customer();
    const [test, sameTest] = await twice(await pageOf(customer), 'Send test');
    expect(sameTest.url).toBe(test.url);
    const id = await customer.publish();
    await until('it was accepted', async () => (await customer.stateOf(id)).state === 'accepted');
    const page = await open(sender, customer, `messages/${id}`);
    await twice(page, 'Resend');
    expect((await settled(await page.press('Resend'))).rows('Attempts')).toHaveLength(2);
    expect(customer.receiver.arrivals).toHaveLength(3);
    const removed = await twice(await pageOf(customer, '/edit'), 'Remove endpoint');
    expect(removed.map(({ text }) => text.includes('No endpoints yet'))).toEqual([true, true]);
  });
});

describe('a leaked secret', () => {
  async function signatures({ publish, receiver }: Customer) {
    receiver.arrivals.length = 0;
    await publish();
    const arrival = await until('it arrived', () => receiver.arrivals[0]);
    return { arrival, count: arrival.headers['webhook-signature']!.split(' ').length };
  }

  it('ends with a rotation, if the customer asks for it', async () => {
    const customer = await sender.customer();
    await (await pageOf(customer, '/rotate')).press('Rotate secret');
    const shown = await (await pageOf(customer, '/rotate')).press('Rotate secret', { old: 'end' });
    expect(shown.text).toContain('The earlier secrets have ended.');
    const { arrival, count } = await signatures(customer);
    expect([count, verified(shown.value('secret'), arrival)]).toEqual([1, expect.anything()]);
  });

  it.each<[string, (customer: Customer, tab: Seen) => Promise<unknown>]>([
    ['a colleague has rotated it', async (customer) => (await pageOf(customer, '/rotate')).press('Rotate secret')],
    ['the application has rotated it for 30 days', ({ own, id }) => own.rotateSecret(id, { overlap: '30d' })],
    ['it was rotated twice', ({ own, id }) => own.rotateSecret(id).then(() => own.rotateSecret(id))],
    ['the same tab has rotated it and kept it', (_, tab) => tab.press('Rotate secret')],
  ])('ends in an older tab after %s', async (_, meanwhile) => {
    const customer = await sender.customer();
    const tab = await pageOf(customer, '/rotate');
    await meanwhile(customer, tab);

    const shown = await tab.press('Rotate secret', { old: 'end' });

    const { arrival, count } = await signatures(customer);
    expect(count).toBe(1);
    expect(verified(shown.value('secret'), arrival)).toEqual(expect.anything());
  });

  it('is said to have ended if its form is sent again after a further rotation, which stays as it is', async () => {
    const customer = await sender.customer();
    const tab = await pageOf(customer, '/rotate');
    await tab.press('Rotate secret', { old: 'end' });
    await customer.own.rotateSecret(customer.id);
    const before = await customer.own.update(customer.id, {});

    const reloaded = await tab.press('Rotate secret', { old: 'end' });

    expect(reloaded.text).toContain('That secret had ended already');
    expect(await customer.own.update(customer.id, {})).toEqual(before);
  });

  it('stays valid for a day after a rotation, and can be ended without the current one', async () => {
    const customer = await sender.customer();
    const shown = await (await pageOf(customer, '/rotate')).press('Rotate secret');
    const { oldSecretsExpireAt } = await customer.own.endpoint(customer.id);
    expect((oldSecretsExpireAt!.getTime() - Date.now()) / 3_600_000).toBeCloseTo(24, 0);
    expect((await pageOf(customer, '/rotate?revoked')).text).not.toContain('only with the current secret');
    const ended = await (await pageOf(customer, '/rotate')).press('End earlier secrets now');
    expect(ended.text).toContain('Requests are signed only with the current secret.');
    const { arrival, count } = await signatures(customer);
    expect([count, verified(shown.value('secret'), arrival)]).toEqual([1, expect.anything()]);
  });
});

describe('an endpoint in order', () => {
  async function blocked() {
    const customer = await sender.customer();
    const { tenant, receiver } = customer;
    const fields = { url: receiver.url, which: 'all', ordered: 'on' };
    expect((await (await pageOf(customer, '/edit')).press('Save', fields)).text).toContain('All events · In order');
    receiver.answer(() => 500);
    const message = { tenant, type: 'order.paid', subject: 'ord_1', data: {} };
    const published = await sender.app
      .get(DataSource)
      .transaction((tx) => sender.webhooks.publish(tx, [message, message, message]));
    const page = await until('the first one blocks', async () => {
      const now = await pageOf(customer);
      return now.text.includes('Messages that block others') && now;
    });
    receiver.arrivals.length = 0;
    receiver.answer(() => 204);
    return { ...customer, page, ids: published.map(({ id }) => id!) };
  }

  it('says which message blocks how many, and Resend releases them', async () => {
    const { tenant, page, ids, receiver } = await blocked();
    expect(page.rows('Messages that block others')).toEqual([
      'order.paid Waiting 2 messages about ord_1 wait for this one. Resend Skip',
    ]);
    const behind = await open(sender, { tenant }, `messages/${ids[2]}`);
    expect(behind.text).toContain(`It waits for an earlier message about the same subject: ${ids[0]}`);
    expect(behind.text).not.toMatch(/Resend|Send now|Skip/);
    expect((await open(sender, { tenant }, 'messages?state=blocking')).rows('Messages')).toHaveLength(1);
    await page.press('Resend');
    await until('all have arrived', () => receiver.arrivals.length === 3);
    expect(idsAt(receiver)).toEqual(ids);
  });

  it('sends the rest after Skip', async () => {
    const { page, ids, receiver } = await blocked();
    expect((await page.press('Skip')).text).toContain('Skipped');
    await until('the rest has arrived', () => receiver.arrivals.length === 2);
    expect(idsAt(receiver)).toEqual(ids.slice(1));
  });

  it('has the box checked, and ends without it', async () => {
    const customer = await sender.customer({ ordered: true });
    const form = await pageOf(customer, '/edit');
    expect(form.html).toMatch(/name="ordered" value="on" checked/);
    await form.press('Save', { url: customer.receiver.url, which: 'all' });
    expect((await customer.own.endpoint(customer.id)).ordered).toBe(false);
  });
});
