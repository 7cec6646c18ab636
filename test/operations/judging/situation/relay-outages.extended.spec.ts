import { EmailHealthIndicator } from 'nest-deliveries/email';
import { until } from '../../../support/until';
import { startRelay, type TestRelay } from '../../../support/servers/relay';
import { bug, emailHandler, withEmail } from './application';
import { useSite } from './site';

const site = useSite();
const channel = 'email.handlers';
const names = ['welcome', 'reset', 'receipt', 'invoice', 'digest', 'invitation'];
const handlers = (count: number) => names.slice(0, count).map((name) => emailHandler(name));
let relay: TestRelay;
let answer: string | undefined;

beforeAll(async () => {
  relay = await startRelay({ onRecipient: () => answer });
});
afterAll(() => relay.close());
afterEach(() => jest.restoreAllMocks());

const health = async () => (await site.app.module.get(EmailHealthIndicator).check()).email;

async function gauge(name: string): Promise<number | undefined> {
  const { values } = await site.registry.getSingleMetric(`deliveries_${name}`)!.get();
  return values.find(({ labels }) => labels['channel'] === channel)?.value;
}

/** Each of these alerts fires once, and no other does. */
function expectAlerts(...alerts: string[]): void {
  const expected = `alertname=~"${alerts.join('|')}",channel="${channel}",handler=""`;
  site.expectValue(
    `count(ALERTS{alertstate="firing"}) * count(ALERTS{alertstate="firing",${expected}})`,
    alerts.length ** 2,
  );
}

/**
 * Within a minute of an accepted email, a 421 counts as a throttle. This waits until it has started a rate, and then
 * lets that minute pass on the clocks that the site's steps don't move.
 */
async function passThrottledMinute(): Promise<void> {
  const learnedSql = 'SELECT FROM deliveries.webhook_paces WHERE learned IS NOT NULL';
  await until('a rate is learned', async () => (await site.database.query(learnedSql)).length > 0);
  const now = performance.now.bind(performance);
  jest.spyOn(performance, 'now').mockImplementation(() => now() + 61_000);
  await site.database.query(`UPDATE deliveries.webhook_paces SET accepted_at = accepted_at - interval '61 s'`);
}

it('reports one problem for six handlers while the relay answers 421, until it is back', async () => {
  answer = undefined;
  await site.deploy(handlers(6), withEmail(relay.port));
  await site.sell(1);
  await site.catchUp();
  answer = '421 4.3.2 Service shutting down';
  await site.sell(2);
  await passThrottledMinute();

  await site.pass(20);
  const outage =
    /^warning: The relay of email.handlers has answered 421 since .* 12 deliveries .*everyone else is fine/;
  await site.expectLines(outage);
  expect([await gauge('receivers_failing'), await gauge('failing_waiting')]).toEqual([1, 12]);
  expectAlerts('DeliveriesReceiverDown', 'DeliveriesStuck');
  expect(await health()).toMatchObject({ status: 'degraded', relay: 'cannot be used (421)' });
  expect(await site.app.operations.receiver({ channel })).toMatchObject({
    lane: null,
    failingSince: expect.any(Date),
    lastSuccessAt: expect.any(Date),
    nextAttemptAt: expect.any(Date),
    lastError: '421',
    cause: 'answer',
    sameError: true,
    waiting: 12,
  });
  expect((await site.app.operations.handlers()).map(({ label }) => label)).toEqual(Array(6).fill('Failing'));

  await site.pass(20);
  await site.expectLines(outage);
  expectAlerts('DeliveriesReceiverDown', 'DeliveriesStuck', 'DeliveriesWorkLate');

  answer = undefined;
  await site.expectRecovery();
  expect(await health()).toMatchObject({ status: 'up' });
  expect(await site.app.operations.receiver({ channel })).toMatchObject({ failingSince: null, waiting: 0 });
});

it('names the error of a relay that refuses connections, apart from a bug in one handler', async () => {
  const stopped = await startRelay();
  await stopped.close();
  await site.deploy([...handlers(3), emailHandler('buggy', bug)], withEmail(stopped.port));
  await site.sell(1);

  // No handler has failed three times yet, but the relay has.
  await site.pass(4);
  const outage =
    /^warning: email.handlers has accepted nothing since .*connection failed \(ECONNREFUSED\). 3 deliveries/;
  await site.expectLines(outage);
  expect(await gauge('receivers_failing')).toBe(1);

  await site.pass(8);
  await site.expectLines(/^warning: buggy has failed .*TypeError/, outage);
  expect(await gauge('receivers_failing')).toBe(2);
});

it('takes 450 for an outage if the reply is about the mail system', async () => {
  answer = '450 4.3.2 Service currently unavailable';
  await site.deploy(handlers(2), withEmail(relay.port));
  await site.sell(1);

  await site.pass(16);
  await site.expectLines(/^warning: The relay of email.handlers has answered 450 since/);
  expect(await gauge('receivers_failing')).toBe(1);
  site.expectAlert(`alertname="DeliveriesReceiverDown",channel="${channel}"`);
  expect(await health()).toMatchObject({ status: 'degraded' });
});

it('takes any 450 for an outage from the tenth email without a success', async () => {
  answer = '450 Try again later';
  await site.deploy(handlers(1), withEmail(relay.port));
  await site.sell(9);
  await site.pass(8);
  expect(await gauge('receivers_failing')).toBe(0);

  await site.sell(1);
  await site.pass(8);
  expect(await gauge('receivers_failing')).toBe(1);
  await site.expectLines(/^warning: The relay of email.handlers has answered 450 since .* 10 deliveries/);
});

it('sums up the refused emails of all handlers for the channel', async () => {
  answer = '550 5.1.1 User unknown';
  await site.deploy(handlers(2), withEmail(relay.port));
  await site.sell(1);
  await site.catchUp();

  expect(await site.app.operations.receiver({ channel })).toMatchObject({ failingSince: null, waiting: 0, failed: 2 });
  expect(await health()).toMatchObject({ status: 'up' });
});
