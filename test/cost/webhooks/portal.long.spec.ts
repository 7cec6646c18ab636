import { loadavg } from 'node:os';
import { WebhookPortalModule } from 'nest-deliveries/webhook-portal';
import { Client } from 'pg';
import { DataSource } from 'typeorm';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import { open, type Seen } from '../../support/webhooks/portal-visitor';
import { SenderApp } from '../../support/webhooks/sender-app';
import { newKeyring } from '../../support/webhooks/webhooks-app';

interface Cost {
  readonly statements: number;
  readonly buffers: number;
  readonly ms: number;
}

/** Counts the statements of this process, and the buffers of tables and indexes that they read. */
function costMeter(database: TestDatabase): (work: () => Promise<unknown>) => Promise<Cost> {
  const clients = new Set<Client>();
  let statements = 0;
  const query = Reflect.get(Client.prototype, 'query');
  jest.spyOn(Client.prototype, 'query').mockImplementation(function (this: Client, ...given: unknown[]) {
    clients.add(this);
    statements += 1;
    return Reflect.apply(query, this, given);
  });
  const buffersSoFar = async (): Promise<number> => {
    // A connection that has closed has reported its statistics already.
    await Promise.allSettled([...clients].map((client) => client.query('SELECT pg_stat_force_next_flush()')));
    const [row] = await database.query<{ sum: string }>(
      'SELECT sum(heap_blks_hit + heap_blks_read + coalesce(idx_blks_hit + idx_blks_read, 0)) FROM pg_statio_user_tables',
    );
    return Number(row!.sum);
  };
  return async (work) => {
    const buffersBefore = await buffersSoFar();
    statements = 0;
    const startedAt = performance.now();
    await work();
    const cost = { statements, ms: Math.round(performance.now() - startedAt) };
    return { ...cost, buffers: (await buffersSoFar()) - buffersBefore };
  };
}

/** Uses the portal as a customer who has missed this many messages, of which half wait and half have failed. */
async function costsAt(missed: number): Promise<Record<string, Cost>> {
  const database = await createTestDatabase();
  const measure = costMeter(database);
  const keyring = newKeyring();
  const imports = [WebhookPortalModule.forRoot({ name: 'Acme', baseUrl: 'http://localhost' })];
  const sender = await SenderApp.start(database.url, { webhooks: { keyring }, deliveries: { imports } });
  // With a subscription to single types, counts must look up the type of each message.
  const customer = await sender.customer({ eventTypes: ['order.paid', 'order.refunded'] });
  const { tenant, id, own, receiver } = customer;
  for (let first = 0; first < missed; first += 500) {
    const messages = Array.from({ length: 500 }, (_, n) => ({
      tenant,
      type: 'order.paid',
      subject: `ord_${first + n}`,
      data: {},
    }));
    await sender.app.get(DataSource).transaction((tx) => sender.webhooks.publish(tx, messages));
  }
  await database.query(
    `UPDATE deliveries.deliveries d
        SET status = CASE WHEN has_failed THEN 'failed' ELSE 'pending' END, attempts = 1, last_error = '503',
            settled_at = CASE WHEN has_failed THEN now() END, due_at = now() + interval '5 h'
       FROM (SELECT id, row_number() OVER (ORDER BY id) % 2 = 0 AS has_failed FROM deliveries.deliveries) n
      WHERE n.id = d.id AND d.channel = 'webhooks'`,
  );
  await database.query('VACUUM ANALYZE');

  const costs: Record<string, Cost> = {};
  const step = async (name: string, load: () => Promise<Seen>): Promise<Seen> => {
    let page!: Seen;
    costs[name] = await measure(async () => (page = await load()));
    expect([name, page.status]).toEqual([name, 200]);
    return page;
  };
  const pageAt = (path: string): Promise<Seen> => open(sender, customer, path);
  await pageAt(`endpoints/${id}`);
  const endpoint = await step('the page of the endpoint', () => pageAt(`endpoints/${id}`));
  await step('the list of messages', () => pageAt('messages'));
  await step('a search that finds nothing', () => pageAt('messages?search=nothing'));
  const edit = await pageAt(`endpoints/${id}/edit`);
  await step('Save, with fewer types', () => edit.click('Save', { eventTypes: 'order.paid' }));
  const rotate = await pageAt(`endpoints/${id}/rotate`);
  await step('Rotate secret', () => rotate.click('Rotate secret'));
  const disabled = await step('Disable', () => endpoint.click('Disable'));
  const list = await step('the missed messages', () => pageAt(`endpoints/${id}/missed`));
  await own.enable(id);
  await database.query(`UPDATE deliveries.deliveries SET due_at = now() + interval '5 h' WHERE status = 'pending'`);
  const label = `Send the ${missed.toLocaleString('en')} missed messages now`;
  const enabledList = await list.reload();
  const sending = await step('Send, and the page with the progress', () => enabledList.click(label));
  await step('Stop', () => sending.click('Stop'));
  await own.disable(id);
  await step('Enable', () => disabled.click('Enable'));
  await database.query(`UPDATE deliveries.deliveries SET due_at = now() + interval '5 h' WHERE status = 'pending'`);
  const worker = await SenderApp.start(database.url, { workers: true, webhooks: { keyring } });
  costs['a whole recovery'] = await measure(async () => {
    await worker.webhooks.of(tenant).recover(id, { spreadOver: 0 });
    await until('all have arrived', () => receiver.arrivals.length === missed, 120_000);
  });
  await worker.close();
  await step('Remove endpoint', () => edit.click('Remove endpoint'));
  const add = await pageAt('endpoints/new');
  await step('Add endpoint', () => add.click('Add endpoint', { url: receiver.url }));
  jest.restoreAllMocks();
  await sender.close();
  await database.drop();
  return costs;
}

it('the portal’s pages, forms and recoveries grow at most linearly with the missed messages', async () => {
  const usual = await costsAt(500);
  const tenfold = await costsAt(5_000);

  const both = (name: string, figure: keyof Cost): string => `${usual[name]![figure]} → ${tenfold[name]![figure]}`;
  const rows = Object.keys(usual).map(
    (name) => `${name} | ${both(name, 'statements')} | ${both(name, 'buffers')} | ${both(name, 'ms')}`,
  );
  process.stdout.write(`Step | statements | buffers | ms, at a load of ${loadavg()[0]}\n${rows.join('\n')}\n`);
  // An index that gains a level makes each look-up half as dear again.
  const tooDear = Object.keys(usual).filter((name) => tenfold[name]!.buffers > 15 * usual[name]!.buffers + 100);
  expect(tooDear).toEqual([]);
  for (const name of ['the list of messages', 'Rotate secret']) {
    expect(tenfold[name]!.buffers).toBeLessThan(2 * usual[name]!.buffers);
  }
}, 600_000);
