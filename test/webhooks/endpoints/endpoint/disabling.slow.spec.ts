import { explain } from 'nest-deliveries';
import type { EndpointOptions } from 'nest-deliveries/webhooks';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { ServedPage } from '../../../support/operators/served-page';
import { until } from '../../../support/until';
import { publishMessage } from '../formats/support';
import { SenderApp, type SenderAppOptions } from '../../../support/webhooks/sender-app';

const dayMs = 86_400_000;

let database: TestDatabase;
let sender: SenderApp;

async function start(options: SenderAppOptions, isolation = 'DEFAULT') {
  database = await createTestDatabase();
  await database.query(`ALTER DATABASE ${database.name} SET default_transaction_isolation = ${isolation}`);
  sender = await SenderApp.start(database.url, options);
}

afterEach(async () => {
  await sender.close();
  await database.drop();
});

it('disables an endpoint at READ COMMITTED, although the default is SERIALIZABLE', async () => {
  await start({}, 'serializable');
  await database.query(`ALTER TABLE deliveries.events ADD level text DEFAULT current_setting('transaction_isolation')`);
  const { receiver, publish } = await sender.customer();
  receiver.answer(() => 410);

  await publish();
  await sender.tester.drain();

  const events = await database.query("SELECT level FROM deliveries.events WHERE type = 'webhook_endpoint_disabled'");
  expect(events).toEqual([{ level: 'read committed' }]);
});

describe('with disableAfter', () => {
  /** An endpoint that answers 500. `failsAfter` makes it fail once more, that many days after its first failure. */
  async function failing(disableAfter: EndpointOptions['disableAfter']) {
    await start({ webhooks: { endpoints: { disableAfter } } });
    const customer = await sender.customer();
    customer.receiver.answer(() => 500);
    async function failsAfter(days: number) {
      await database.query("UPDATE deliveries.webhook_endpoints SET failing_since = now() - $1 * interval '1 d'", [
        days,
      ]);
      await customer.publish();
      await sender.tester.drain();
      await database.query('DELETE FROM deliveries.deliveries');
      const warnings = await database.query("SELECT FROM deliveries.events WHERE type = 'webhook_endpoint_failing'");
      return `${(await customer.own.endpoint(customer.id)).status}, ${warnings.length}`;
    }
    return { ...customer, failsAfter };
  }

  it('the customer is warned after one day, after three, and a day before the endpoint is disabled', async () => {
    const { own, id, failsAfter } = await failing('30d');

    const states: string[] = [];
    for (const days of [0.99, 1.01, 2.99, 3.01, 5.01, 28.99, 29.01, 29.99]) states.push(await failsAfter(days));

    expect(states).toEqual([0, 1, 1, 2, 2, 2, 3, 3].map((warnings) => `enabled, ${warnings}`));
    const { failingSince, disablesAt } = await own.endpoint(id);
    expect(disablesAt!.getTime() - failingSince!.getTime()).toBe(30 * dayMs);
    const [{ payload }] = await database.query<any>(
      "SELECT payload FROM deliveries.events WHERE type = 'webhook_endpoint_failing'",
    );
    expect(Date.parse(payload.disabledFrom) - Date.parse(payload.failingSince)).toBe(30 * dayMs);
    expect(await failsAfter(30.01)).toBe('disabled, 3');
  });

  it('ten years keep a failing endpoint enabled, but a 410 still disables it', async () => {
    const { receiver, failsAfter } = await failing('3650d');

    expect([await failsAfter(2), await failsAfter(3_000)]).toEqual(['enabled, 1', 'enabled, 2']);
    receiver.answer(() => 410);
    expect(await failsAfter(3_000)).toBe('disabled, 2');
  });
});

it.each([
  ['one message', 1, false],
  ['many messages', 6, false],
  ['ordered messages', 6, true],
])('operators see that %s to an endpoint that its customer switched off need no action', async (_, count, ordered) => {
  await start({ deliveries: { admin: { guards: [{ canActivate: () => true }], isOperator: () => true } } });
  const { own, id, tenant } = await sender.customer({ ordered });
  await own.disable(id);
  for (let n = 0; n < count; n += 1) await publishMessage(sender, tenant, { data: n, subject: `order ${n % 2}` });
  await sender.tester.drain();
  await until(
    'the failures are reported',
    async () => (await database.query('SELECT FROM deliveries.delivery_receivers')).length,
  );
  await sender.tester.clock.advance('10m');

  const situation = await sender.operations.situation();

  expect(situation).toMatchObject({ kind: 'disabled', severity: 'note', further: [] });
  expect(JSON.stringify(explain(situation))).toContain('This is no outage.');
  const page = await (await fetch(`${await sender.app.getUrl()}/admin/deliveries`)).text();
  expect(page).toContain('all at disabled receivers, which need no action');
  expect((await own.endpoint(id)).condition.failed).toBe(ordered ? 2 : count);
});

it('the dashboard says that an endpoint is disabled or removed, and offers a retry only while it is enabled', async () => {
  await start({
    deliveries: { admin: { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'grace' } },
  });
  const { own, id, receiver, publish } = await sender.customer();
  receiver.answer(() => 410);
  await publish();
  await sender.tester.drain();
  const [delivery] = await database.query<{ id: string }>('SELECT id FROM deliveries.deliveries WHERE lane = $1', [id]);
  const root = `${await sender.app.getUrl()}/admin/deliveries`;
  const headings = async (): Promise<string[]> => [
    (await ServedPage.open(`${root}/messages/${delivery!.id}`)).heading,
    (await ServedPage.open(`${root}/receiver?channel=webhooks&lane=${id}`)).heading,
  ];

  for (const heading of await headings()) {
    expect(heading).toContain('The endpoint is disabled');
    expect(heading).not.toMatch(/Retry (now|failed)/);
  }

  await own.enable(id);
  for (const heading of await headings()) {
    expect(heading).toMatch(/Retry (now|failed)/);
    expect(heading).not.toMatch(/is disabled|turned off/);
  }

  const openedEarlier = await ServedPage.open(`${root}/messages/${delivery!.id}`);
  await own.remove(id);
  expect((await openedEarlier.click('Retry now')).notice).toMatch(/^Nothing was changed. The endpoint was removed/);
  for (const heading of await headings()) expect(heading).not.toMatch(/Retry (now|failed)/);
});
