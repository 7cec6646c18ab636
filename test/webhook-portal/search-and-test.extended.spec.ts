import { readFileSync } from 'node:fs';
import type { Frame } from 'playwright-core';
import { until } from '../support/until';
import { addEndpoint, type Customer, visit } from './support/journeys';
import { backdate, hoursAgo } from './support/incidents';
import { PortalStage } from './support/portal-stage';
import { answering } from '../support/webhooks/portal-visitor';
import { describeInBrowser } from '../support/operators/browser';
import { pressLiveControls, probeLiveUpdates } from '../support/operators/live-controls';
import { isLongRun, longOnly } from '../support/long-run';

const order = (tenant: string, number: number) =>
  ({ tenant, type: 'order.paid', subject: `ord_${number}`, data: { orderId: `ord_${number}`, total: 1 } }) as const;

const publishAll = ({ app, tenant }: Customer, numbers: readonly number[]) =>
  app.dataSource.transaction((tx) =>
    app.webhooks.publish(
      tx,
      numbers.map((number) => order(tenant, number)),
    ),
  );

/** Copies of a message with other subjects, each with its outcomes, a millisecond apart. $1 tenant · $2 copies */
const copiesSql = `
INSERT INTO deliveries.webhook_messages (tenant, id, type, subject, deliveries, outcomes, body)
SELECT m.tenant, (lpad(to_hex((extract(epoch FROM now()) * 1000)::bigint + n), 12, '0') || '70008000' || lpad(to_hex(n), 12, '0'))::uuid,
       m.type, 'ord_' || 1000 + n, '{}', (SELECT jsonb_object_agg(d.id, jsonb_build_array(d.lane, 'succeeded', NULL))
                                            FROM deliveries.deliveries d WHERE d.id = ANY (m.deliveries)), m.body
  FROM deliveries.webhook_messages m, generate_series(1, $2::integer) n
 WHERE m.tenant = $1`;

/** Lists the words of a page that stand on more than one line. */
const brokenWordsScript = `(() => {
  const broken = [];
  const texts = document.createTreeWalker(document.querySelector('main'), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    for (const { 0: word, index } of texts.currentNode.data.matchAll(/[a-z]+/g)) {
      const range = new Range();
      range.setStart(texts.currentNode, index);
      range.setEnd(texts.currentNode, index + word.length);
      if (range.getClientRects().length > 1) broken.push(word);
    }
  }
  return broken;
})()`;

const section = (portal: Frame, name: string) =>
  portal.locator('section', { has: portal.getByRole('heading', { name }) });

describeInBrowser('a customer in the portal', () => {
  let stage: PortalStage;

  beforeAll(async () => {
    stage = await PortalStage.start({ retry: '10h' });
  });

  afterAll(() => stage?.close());

  afterEach(() => stage?.browser.requireContent());

  it('finds an order among many messages with one search and one click', async () => {
    const books = await answering(500, 'The ledger is locked');
    await stage.asCustomer({}, async (customer) => {
      const { app, database, tenant, portal, receiver } = customer;
      const own = app.webhooks.of(tenant);
      await own.create({ url: receiver.url, description: 'Warehouse' });
      await own.create({ url: books.url, description: 'Accounting' });
      await publishAll(customer, [123]);
      await until('both were tried', async () => (await own.endpoints()).items.every((each) => each.lastAttempt));
      await database.query(copiesSql, [tenant, isLongRun ? 99_999 : 2_000]);
      await database.query('ANALYZE deliveries.webhook_messages');

      await portal.getByRole('searchbox').fill('ord_123');
      await portal.getByRole('searchbox').press('Enter');
      await portal.getByRole('link', { name: 'order.paid' }).click();

      await portal.getByRole('heading', { name: 'order.paid ord_123' }).waitFor();
      expect(await section(portal, 'Warehouse').innerText()).toMatch(/Accepted.*Answered 204/s);
      expect(await section(portal, 'Accounting').innerText()).toMatch(/Waiting.*Answered 500.*The ledger is locked/s);
    });
    books.server.close();
  });

  it.each([390, ...longOnly(1280)])('sees long URLs broken only at their punctuation, at %i pixels', async (width) => {
    await stage.asCustomer({ viewport: { width, height: 844 } }, async ({ app, tenant, portal, receiver }) => {
      const url = `${receiver.url}/integrations/warehouse/fulfilment/notifications/incoming?environment=production`;
      const { endpoint } = await app.webhooks.of(tenant).create({ url });
      const root = portal.url().replace(/endpoints.*/, '');
      for (const path of ['endpoints', `endpoints/${endpoint.id}`]) {
        await portal.goto(root + path);
        expect(await portal.locator('main').innerText()).toContain(url);
        expect(await portal.evaluate(brokenWordsScript)).toEqual([]);
      }
    });
  });

  it.each([
    ...longOnly<[string, object]>(['with scripts', {}]),
    ['on a phone without scripts', { viewport: { width: 390, height: 844 }, javaScriptEnabled: false }],
  ])('learns why an endpoint fails, repairs it, and gets everything that was missed: %s', async (_, browser) => {
    await stage.asCustomer(browser, async (customer) => {
      const { app, tenant, portal, receiver } = customer;
      const own = app.webhooks.of(tenant);
      const moved = receiver.url.replace('/hooks', '/v2/hooks');
      const { endpoint } = await own.create({ url: receiver.url, description: 'Shop' });
      const counts = async () => (await own.endpoint(endpoint.id)).condition;
      // Some messages fail permanently, and others wait.
      await own.disable(endpoint.id);
      const missed = await publishAll(
        customer,
        Array.from({ length: 40 }, (_each, at) => at),
      );
      await until('they have failed', async () => (await counts()).failed === 40);
      await own.enable(endpoint.id);
      receiver.answer(() => ({ status: 301, headers: { location: moved } }));
      missed.push(...(await publishAll(customer, [40, 41, 42])));
      await until(
        'they were tried',
        async () => (await own.attempts(endpoint.id)).items.filter(({ status }) => status).length === 3,
      );

      await visit(portal, 'Endpoints');
      await portal
        .getByRole('row', { name: /Failing\s+Answered 301/ })
        .getByRole('link')
        .click();
      const notices = portal.getByRole('status');
      await notices.getByText('Redirects are not followed').waitFor();
      const target = await notices.locator('code').innerText();
      receiver.arrivals.length = 0;
      receiver.answer(() => 204);
      await portal.getByRole('link', { name: 'Edit' }).click();
      await portal.getByLabel('URL').fill(target);
      await portal.getByRole('button', { name: 'Save' }).click();
      await portal.getByRole('link', { name: 'Send missed messages' }).click();
      await portal.getByRole('button', { name: /Send the 4\d missed messages now/ }).click();

      await notices.getByText(/All 4\d missed messages were accepted\./).waitFor();
      expect(await portal.locator('.title .badge').innerText()).toBe('Working');
      expect((await own.endpoint(endpoint.id)).url).toBe(moved);
      const arrived = receiver.arrivals.map(({ headers }) => headers['webhook-id']!);
      expect(arrived.sort()).toEqual(missed.map(({ id }) => id!).sort());
    });
  });

  it.each([true, false])('sees the result of a slow test without a reload; scripts: %s', async (javaScriptEnabled) => {
    await stage.asCustomer({ javaScriptEnabled }, async (customer) => {
      const { portal, receiver } = customer;
      await addEndpoint(customer);
      receiver.answer(() =>
        portal
          .getByText('The test is on its way.')
          .waitFor()
          .then(() => 401),
      );
      await portal.getByRole('button', { name: 'Send test' }).click();
      await portal.getByText('The test failed.').waitFor();
      expect(await portal.getByRole('status').innerText()).toContain('Answered 401 Check the signing secret');
    });
  });

  it('loses no press and no focus while a recovery updates the page', async () => {
    await stage.asCustomer({}, async (customer) => {
      const { app, tenant, portal, receiver } = customer;
      const own = app.webhooks.of(tenant);
      const { endpoint } = await own.create({ url: receiver.url });
      await own.disable(endpoint.id);
      await publishAll(customer, [1, 2]);
      await until('they have failed', async () => (await own.endpoint(endpoint.id)).condition.failed === 2);
      await own.enable(endpoint.id);
      await own.recover(endpoint.id, { spreadOver: '20h' });
      await until('the first is logged', async () => (await own.endpoint(endpoint.id)).recent.accepted === 1);
      await probeLiveUpdates(portal.page());
      await portal.goto(app.link({ tenant, endpoint: endpoint.id, timeZone: 'UTC' }));

      const { pressed, lost } = await pressLiveControls(portal);

      expect(pressed).toEqual(expect.arrayContaining(['Stop', 'Send test', 'Event', 'Failed', 'Show as a table']));
      expect(lost).toEqual([]);
      // A button that the page no longer offers stays as long as it has the focus, and the result appears beside it.
      const stop = portal.getByRole('button', { name: 'Stop' });
      await stop.focus();
      await own.forPortal.stopRecovery(endpoint.id, undefined);
      await portal.getByText('Sending has stopped').waitFor();
      expect(await portal.evaluate('document.activeElement.textContent')).toBe('Stop');
      await portal.page().keyboard.press('Tab');
      await stop.waitFor({ state: 'detached' });
      expect(await portal.evaluate('document.activeElement.textContent')).toBe('1 message has failed.');
    });
  });

  it('exports and sends by the values that were just typed', async () => {
    await stage.asCustomer({ timezoneId: 'UTC' }, async (customer) => {
      const { app, database, tenant, portal, receiver } = customer;
      const own = app.webhooks.of(tenant);
      const { endpoint } = await own.create({ url: receiver.url });
      await own.disable(endpoint.id);
      const [old, recent] = await publishAll(customer, [1, 2]);
      await until('they have failed', async () => (await own.endpoint(endpoint.id)).condition.failed === 2);
      await own.enable(endpoint.id);
      await backdate(database, app.keyring, { tenant, ids: [old!.id!] }, new Date(`${hoursAgo(5)}Z`));

      await visit(portal, 'Messages');
      await portal.getByRole('searchbox').fill('ord_2');
      const download = portal.page().waitForEvent('download');
      await portal.getByText('Export CSV').click();
      expect(readFileSync(await (await download).path(), 'utf8').match(/msg_\w+/g)).toEqual([recent!.id]);

      await portal.goto(app.link({ tenant, endpoint: endpoint.id, timeZone: 'UTC' }));
      await portal.getByRole('link', { name: 'Send missed messages' }).click();
      await portal.getByLabel('From').fill(hoursAgo(1));
      await portal.getByRole('button', { name: 'Send the 2 missed messages now' }).click();
      await portal.getByText('Nothing was sent yet, because you have changed the selection.').waitFor();
      await portal.getByRole('button', { name: 'Send the missed message now' }).click();
      await portal.getByText('The missed message was accepted.').waitFor();
      expect(receiver.arrivals.map(({ headers }) => headers['webhook-id'])).toEqual([recent!.id]);
    });
  });

  it('saves a description in an older tab, and keeps what another tab has saved', async () => {
    await stage.asCustomer({}, async ({ app, tenant, portal, receiver }) => {
      const own = app.webhooks.of(tenant);
      const { endpoint } = await own.create({ url: receiver.url });
      const edit = `${app.link({ tenant, endpoint: endpoint.id, timeZone: 'UTC' })}/edit`;
      await portal.goto(edit);
      const other = await portal.page().context().newPage();
      await other.goto(edit);
      await other.getByLabel('URL').fill(`${receiver.url}/v2`);
      await other.getByText('More', { exact: true }).click();
      await other.getByLabel('Headers').fill('X-Api-Key: 1');
      await other.getByRole('button', { name: 'Save' }).click();
      await other.getByText('Headers: X-Api-Key').waitFor();

      await portal.getByLabel('Description').fill('Warehouse');
      await portal.getByRole('button', { name: 'Save' }).click();

      await portal.getByRole('heading', { name: 'Warehouse' }).waitFor();
      expect(await own.endpoint(endpoint.id)).toMatchObject({ url: `${receiver.url}/v2`, headerNames: ['X-Api-Key'] });
    });
  });

  it('sees the secret after a double click', async () => {
    await stage.asCustomer({}, async ({ app, tenant, portal, receiver }) => {
      await portal.getByRole('link', { name: 'Add endpoint' }).click();
      await portal.getByLabel('URL').fill(receiver.url);
      await portal.getByRole('button', { name: 'Add endpoint' }).dblclick({ delay: 15 });
      expect(await portal.getByLabel('Signing secret', { exact: true }).inputValue()).toMatch(/^whsec_/);
      expect((await app.webhooks.of(tenant).endpoints()).items).toHaveLength(1);
    });
  });
});
