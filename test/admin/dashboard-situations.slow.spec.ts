import { QueueState } from '../../libs/operations/src/judging/situation/queue-state';
import { type BusinessApp, startBusinessApp } from './browser/support/business-app';
import { useApp } from '../support/fixture';
import { flushReports } from '../support/reports';
import { until } from '../support/until';
import { ServedPage } from '../support/operators/served-page';

describe('the first page of a webhook business', () => {
  const { database, keep } = useApp();
  let app: BusinessApp;
  let orders = 0;

  beforeEach(async () => {
    app = keep(await startBusinessApp(database.url));
  });

  async function publish(
    tenants: readonly string[],
    count: number,
    type: Parameters<BusinessApp['publish']>[1] = 'order.paid',
  ): Promise<void> {
    for (const tenant of tenants) {
      for (let nth = 0; nth < count; nth++) await app.publish(tenant, type, `ord_${orders++}`);
    }
  }

  async function send(...what: Parameters<typeof publish>): Promise<void> {
    await publish(...what);
    const open = `SELECT FROM deliveries.deliveries WHERE status = 'pending' AND (attempts = 0 OR claim_token IS NOT NULL)`;
    await until('all were tried', async () => (await database.query(open)).length === 0);
  }

  async function customers(prefix: string, count: number, status: number): Promise<string[]> {
    const tenants = Array.from({ length: count }, (_, nth) => `${prefix}-${nth}`);
    for (const tenant of tenants) await app.endpoint(tenant, 'Shop', status);
    return tenants;
  }

  /** Moves what has happened so far into the past. Retries stay where they are. */
  async function letPass(interval: string): Promise<void> {
    await flushReports(app.nest);
    const earlier = (...columns: string[]): string =>
      columns.map((name) => `${name} = ${name} - interval '${interval}'`).join();
    await database.query(`
      UPDATE deliveries.delivery_receivers SET ${earlier('failing_since', 'last_success_at', 'last_failure_at', 'last_retry_at')};
      UPDATE deliveries.deliveries SET ${earlier('created_at', 'waiting_since', 'settled_at')}`);
  }

  async function firstPage(): Promise<ServedPage> {
    await flushReports(app.nest);
    app.nest.get(QueueState).forget();
    return ServedPage.open(`${app.url}now`);
  }

  it('doesn’t predict the end of a backlog that mostly waits for retries', async () => {
    await send(await customers('down', 1, 500), 20);
    await app.operations.pause({ channel: 'webhooks' }, { actor: 'bob' });
    await publish(await customers('up', 1, 204), 1);
    await database.query(`INSERT INTO deliveries.delivery_counts (channel, lane, at, due) VALUES ('webhooks', '', now() - interval '5 minutes', 100);
      UPDATE deliveries.deliveries SET due_at = now() + interval '1 hour' WHERE attempts > 0`);
    expect((await firstPage()).text).toMatch(/webhooks .*Oldest from/);
  });

  it('names a receiver that is behind, and leads to its page', async () => {
    const { id, server } = await app.endpoint('initech', 'ERP', 204);
    await app.operations.pause({ channel: 'webhooks' }, { actor: 'bob' });
    await publish(['initech'], 120);
    let answer!: (status: number) => void;
    const gate = new Promise<number>((resolve) => (answer = resolve));
    server.answer(() => gate);
    await database.query(`UPDATE deliveries.deliveries SET due_at = due_at - interval '5 minutes', waiting_since = due_at - interval '5 minutes';
      INSERT INTO deliveries.delivery_counts (channel, lane, at, succeeded, took_ms) VALUES ('webhooks', '${id}', now(), 10, 80000)`);
    await app.operations.resume({ channel: 'webhooks' }, { actor: 'bob' });
    await until('requests are in flight', () => server.arrivals.length > 0);
    const page = await firstPage();
    const receiver = await page.follow(/^See the receiver$/);
    answer(204);
    expect(page.heading).toMatch(/^Watch initech: ERP is behind 120 deliveries wait, .* It takes 8 s per delivery\./);
    expect(receiver.heading).toMatch(/initech: ERP Behind .*120 deliveries wait/);
    expect(receiver.text).toContain('Latency 8.0 s on average');
  });

  it('names the event type and the status that a receiver rejects, also in the list of receivers', async () => {
    const { server } = await app.endpoint('globex', 'ERP', 204);
    server.answer(({ body }) => (String(body).includes('order.refunded') ? 400 : 204));
    await send(['globex'], 25, 'order.refunded');
    await letPass('5 minutes');
    await send(['globex'], 5);
    const page = await firstPage();
    expect(page.heading).toMatch(/^Warning globex: ERP has rejected order\.refunded with 400 /);
    expect(page.rows('Channels')[0]).toMatch(/^webhooks Warning /);
    const list = await page.follow(/^Receivers$/);
    expect(list.rows('Receivers')).toEqual([
      expect.stringMatching(/^globex: ERP Rejects some order\.refunded: 400 webhooks 25 0 /),
    ]);
    expect((await list.follow(/^globex: ERP$/)).heading).toContain('has rejected order.refunded with 400.');
  });

  it('shows disabled endpoints as disabled, and not as an outage', async () => {
    const tenants = await customers('shop', 6, 204);
    for (const own of tenants.slice(1).map((tenant) => app.webhooks.of(tenant))) {
      await own.disable((await own.endpoints()).items[0]!.id);
    }
    await send(tenants, 3);
    await letPass('5 minutes');
    const page = await firstPage();
    expect(page.heading).toMatch(/^Note 5 receivers of webhooks were disabled or removed /);
    const rows = (await page.follow(/^Receivers$/)).rows('Receivers');
    expect(rows.map((row) => row.split(' ')[2])).toEqual([...Array(5).fill('Disabled'), 'Accepting']);
    expect((await page.follow(/^webhooks$/)).heading).toContain('No receiver is failing.');
    expect(await app.operations.receivers({ failing: true })).toMatchObject(Array(5).fill({ cause: 'disabled' }));
  });

  it('names the answer of many receivers, and DNS if that is what fails', async () => {
    await send([...(await customers('broken', 5, 404)), ...(await customers('shop', 1, 204))], 3);
    await letPass('5 minutes');
    const page = await firstPage();
    expect(page.heading).toMatch(/^Warning 5 of 6 receivers of webhooks answer 404 /);
    expect(page.text).not.toContain('network');
    await database.query(
      `UPDATE deliveries.delivery_receivers SET last_error = 'dns:ESERVFAIL' WHERE last_error IS NOT NULL`,
    );
    expect((await firstPage()).heading).toMatch(/^Critical DNS lookups fail for 5 of 6 receivers of webhooks /);
  });

  it('stays calm about endpoints that always fail, with a link to them', async () => {
    await send(await customers('shop', 10, 204), 1);
    await letPass('3 hours');
    await send(await customers('dead', 8, 404), 3);
    await letPass('2 days');
    const page = await firstPage();
    expect(page.heading).toMatch(/^Note 8 receivers of webhooks keep failing /);
    expect(page.html).not.toMatch(/badge (bad|warn)/);
    const list = await page.follow(/^See the receivers$/);
    expect(list.headline).toBe('8 failing receivers of webhooks');
    expect(list.rows('Receivers')).toEqual(Array(8).fill(expect.stringMatching(/^dead-\d: Shop Failing 404 since /)));
  });

  it('keeps offering "Send all" after "Try one now" has succeeded, until all are sent', async () => {
    const { server } = await app.endpoint('hooli', 'ERP', 503);
    await send(['hooli'], 12);
    await letPass('2 hours');
    server.answer(() => 204);
    expect((await (await firstPage()).click('Try one now')).notice).toBe('hooli: ERP accepted the delivery.');
    await letPass('1 minute');
    const page = await firstPage();
    expect(page.heading).toMatch(/ hooli: ERP answers again, 11 deliveries wait .* Send all 11 deliveries\./);
    await page.click('As fast as possible');
    await until('the page reports it', async () => (await firstPage()).text.includes('11 deliveries sent.'));
    await until('all have arrived', async () => (await firstPage()).headline === 'Everything is delivered');
    expect(await app.operations.count({ status: 'succeeded' })).toMatchObject({ count: 12 });
  });
});
