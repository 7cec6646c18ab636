import { Logger } from '@nestjs/common';
import { firstLine } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { plainLine } from '../../../libs/operations/src';
import { QueueState } from '../../../libs/operations/src/situation/queue-state';
import { findProgram, isMissing } from '../../support/find-program';
import { until } from '../../support/until';
import { rulesOfRelease, todaysRules } from '../support/promtool';
import { bugs, orderArchived, orderShipped } from './shop';
import { fetchOnce, Stage } from './stage';

// Each incident lasts 14 minutes, in which the shop sells 24 orders.

const stage = new Stage();
const promtool = findProgram('promtool');
const hasPromtool = !isMissing('promtool', promtool, 'the alerts of incidents');

beforeAll(() => {
  // Each throw of a handler is logged.
  jest.spyOn(Logger.prototype, 'error').mockImplementation();
  return stage.open();
});
beforeEach(() => stage.reset());
afterAll(() => stage.close());

interface Truth {
  readonly severity: 'Healthy' | 'Note' | 'Warning' | 'Critical';
  /** One for each line, in any order. */
  readonly lines: readonly RegExp[];
  readonly alerts: readonly string[];
  /** What acme reads. Default: that its endpoint works. */
  readonly portal?: RegExp;
}

/** The web process, the worker, the command, the portal and Prometheus must all tell this. */
async function expectEverywhere({ severity, lines, alerts, portal = /Working/ }: Truth): Promise<void> {
  const { stdout, code } = await stage.command();
  stage.worker.module.get(QueueState).forget();
  const situation = await stage.worker.operations.situation();
  const ofWorker = [situation, ...situation.further].map((each) => plainLine(firstLine(each)));
  for (const said of [stdout.trim().split('\n'), ofWorker]) {
    expect(said).toEqual(expect.arrayContaining(lines.map((line) => expect.stringMatching(line))));
    expect(said).toHaveLength(lines.length);
  }
  expect(code).toBe(severity === 'Critical' ? 1 : 0);
  const dashboard = await stage.dashboard();
  expect(dashboard).toMatch(new RegExp(`^${severity} `));
  for (const line of lines) expect(dashboard).toMatch(line);
  const page = await stage.portal();
  expect(page).toMatch(portal);
  // The endpoint always answers at once.
  expect(page).not.toMatch(/If your application is slow/);
  // Teams upgrade the library without importing the rules again.
  for (const rules of hasPromtool ? [todaysRules, rulesOfRelease()] : []) {
    expect(stage.prometheus.differenceTo(promtool!, alerts, rules)).toBe('');
  }
}

const rejectFirstOrder = (status: number): void =>
  stage.receiver.answer(({ body }) => (JSON.parse(String(body)).data.order === 1 ? status : 204));

// Of the eight orders that are divisible by three, the last has failed once, a moment ago.
const crmIsStuck = /crm keeps failing .*with TypeError.* [67] deliveries are stuck/;
// The first of the twelve odd orders.
const ledgerIsBlocked = /ledger keeps failing .*with RangeError.* 1 delivery is stuck, and 11 wait behind it/;
const loginIsRejected = /rejects the login \(535\).* the user and password.* 24 deliveries wait/;
const brokerIsDown = /The broker rabbitmq at 127\.0\.0\.1:\d+ is unreachable.* 1 delivery waits/;
const secretIsWrong = /Requests from stripe are refused: their signature is wrong.* 24 .*Check the secret/;

it('stays calm about a healthy shop, with strangers, unhandled kinds and a passing error', async () => {
  let calls = 0;
  bugs.crm = (order) => order === 5 && (calls += 1) === 1;
  await stage.quarterOfAnHour(async () => {
    await stage.sell();
    await stage.postAsStripe({ type: 'customer.updated' });
    for (let nth = 0; nth < 4; nth += 1) await stage.postAsStripe({ type: 'invoice.paid' }, 'a guess');
  });
  await expectEverywhere({ severity: 'Healthy', lines: [/Everything is delivered/], alerts: [] });
  expect((await stage.command('--strict')).code).toBe(0);
});

it('names a handler that always throws', async () => {
  bugs.crm = () => true;
  await stage.quarterOfAnHour();
  await expectEverywhere({
    severity: 'Warning',
    lines: [/crm has failed \d+ times since .*TypeError.* 24 deliveries/],
    alerts: ['DeliveriesReceiverDown', 'DeliveriesStuck'],
  });
  const ofCrm = `count(ALERTS{alertstate="firing",handler="crm",queue="${stage.database.name}"})`;
  expect(hasPromtool ? stage.prometheus.differenceOf(promtool!, ofCrm, 2) : '').toBe('');
  expect((await stage.command('--strict')).code).toBe(1);
});

it('names a handler that throws for every third order, and links to it', async () => {
  bugs.crm = (order) => order % 3 === 0;
  await stage.quarterOfAnHour();
  await expectEverywhere({ severity: 'Warning', lines: [crmIsStuck], alerts: ['DeliveriesStuck'] });
  const [headline] = /<h1.*?<\/h1>/s.exec(await stage.get('admin/deliveries/now'))!;
  expect(headline).toContain('handler?name=crm');
});

it('names an ordered handler that one event blocks', async () => {
  bugs.ledger = (order) => order === 1;
  await stage.quarterOfAnHour();
  await expectEverywhere({ severity: 'Warning', lines: [ledgerIsBlocked], alerts: ['DeliveriesStuck'] });
});

it('names an ordered endpoint that one message blocks, to its customer too, and wakes no operator', async () => {
  rejectFirstOrder(500);
  await stage.quarterOfAnHour();
  await expectEverywhere({
    severity: 'Warning',
    lines: [/acme keeps failing with 500.* 1 delivery is stuck, and 11 wait behind it/],
    portal: /Blocked .*11 messages wait for an earlier one.*500/,
    alerts: [],
  });
});

it('names a rejected mail login', async () => {
  stage.rejectsLogin = true;
  await stage.quarterOfAnHour();
  await expectEverywhere({ severity: 'Critical', lines: [loginIsRejected], alerts: ['DeliveriesChannelCannotSend'] });
});

it('names a broker that is down', async () => {
  await stage.record(orderShipped({ order: 0 }));
  await stage.quarterOfAnHour();
  await expectEverywhere({ severity: 'Critical', lines: [brokerIsDown], alerts: ['DeliveriesChannelCannotSend'] });
});

it('names a broker that is not consumed', async () => {
  await stage.deploy({ consumes: true });
  const isNoted = `SELECT FROM deliveries.webhook_senders WHERE reason = 'disconnected'`;
  await until('it has tried', async () => (await stage.database.query(isNoted)).length);
  // The consumer tries every second, also in the minutes that the clock skips.
  await stage.quarterOfAnHour(() => stage.database.query('UPDATE deliveries.webhook_senders SET last_at = now()'));
  await expectEverywhere({
    severity: 'Critical',
    lines: [/Messages from "warehouse" are not received: the broker rabbitmq at .* is unreachable/],
    portal: /Nothing sent yet/,
    alerts: ['DeliveriesSenderRefused'],
  });
});

it('names a sender whose secret is wrong, until a request is accepted', async () => {
  await stage.postAsStripe({ type: 'invoice.paid' });
  await stage.catchUp();
  const right = stage.secret;
  stage.secret = 'whsec_rotated';
  await stage.quarterOfAnHour();
  await expectEverywhere({ severity: 'Critical', lines: [secretIsWrong], alerts: ['DeliveriesSenderRefused'] });
  await stage.postAsStripe({ type: 'invoice.paid' }, right);
  await stage.catchUp();
  expect(await stage.dashboard()).toMatch(/^Healthy/);
});

it.each([
  ['at once', [3]],
  ['minutes apart', [1, 0, 1, 0, 1]],
])('on a quiet site, only notes three requests without a signature that come %s', async (_, counts) => {
  await stage.quarterOfAnHour(async (step) => {
    for (let nth = 0; nth < (counts[step] ?? 0); nth += 1) {
      await (await fetchOnce(`${stage.web}/hooks/stripe`, { method: 'POST', body: '{}' })).text();
    }
  });
  await expectEverywhere({ severity: 'Note', lines: [/no signature/], portal: /Nothing sent yet/, alerts: [] });
  expect(await stage.get('metrics')).not.toContain('deliveries_sender_failing{');
});

it('sets the gauge of a failing sender from three wrong signatures on, but only warns', async () => {
  for (let nth = 0; nth < 3; nth += 1) await stage.postAsStripe({ type: 'invoice.paid' }, 'whsec_rotated');
  await stage.catchUp();
  await stage.quarterOfAnHour(() => Promise.resolve());
  expect(await stage.get('metrics')).toContain('deliveries_sender_failing{sender="stripe",reason="signature"} 1');
  await expectEverywhere({
    severity: 'Warning',
    lines: [/Requests from stripe are refused: their signature is wrong/],
    portal: /Nothing sent yet/,
    alerts: ['DeliveriesSenderAtRisk'],
  });
});

it('on a quiet site, warns of a wrong secret at one message in two hours', async () => {
  for (const secret of [stage.secret, 'whsec_rotated', 'whsec_rotated']) {
    await stage.postAsStripe({ type: 'invoice.paid' }, secret);
    await stage.catchUp();
    await stage.advance(110);
  }
  await stage.quarterOfAnHour(() => Promise.resolve());
  await expectEverywhere({
    severity: 'Warning',
    lines: [/Requests from stripe are refused: their signature is wrong.* 2 .*Check the secret/],
    portal: /Nothing sent yet/,
    alerts: ['DeliveriesSenderAtRisk'],
  });
  await stage.postAsStripe({ type: 'invoice.paid' });
  await stage.catchUp();
  expect(await stage.dashboard()).toMatch(/^Healthy/);
});

it('shows the same number in the tiles as in the first line', async () => {
  for (const delivered of [15, 30]) {
    await stage.sell();
    await stage.catchUp();
    const page = (await stage.get('admin/deliveries/now')).replaceAll(/(<[^>]+>|\s)+/g, ' ');
    expect(page).toContain(` ${delivered} deliveries in the last hour`);
    expect(page).toContain(`of ${delivered} attempts`);
  }
});

it('names a sender whose kind is in another field', async () => {
  await stage.quarterOfAnHour(() => stage.sell({ event: 'invoice.paid' }));
  await expectEverywhere({
    severity: 'Warning',
    lines: [/Messages from stripe are ignored: they have no kind.* 24 /],
    alerts: ['DeliveriesSenderIgnored'],
  });
});

it('says that no worker runs, and doesn’t blame the customer', async () => {
  await stage.deploy({ hasWorkers: false });
  await stage.quarterOfAnHour();
  const waiting = [
    'sent webhooks',
    ...['crm', 'ledger', 'credits', 'receipt'].map((name) => `run the handler ${name}`),
  ];
  await expectEverywhere({
    severity: 'Critical',
    lines: waiting.map((what) => new RegExp(`No worker has ${what} since .* 24 deliveries wait`)),
    portal: /Behind .*The delay is at The Shop, not at your endpoint/,
    alerts: ['DeliveriesNothingAttempted'],
  });
});

it('names a handler that was removed', async () => {
  await stage.removeHandlerAfter(orderArchived({ order: 1 }), orderArchived({ order: 2 }));
  await stage.quarterOfAnHour();
  await expectEverywhere({
    severity: 'Critical',
    lines: [/No worker has run the handler archive since .* 2 deliveries wait.* removed or renamed/],
    alerts: ['DeliveriesHandlerMissing'],
  });
  expect(JSON.parse(await stage.get('ready')).deliveries.degraded).toEqual([
    expect.stringMatching(/^handler "archive".* removed or renamed/),
  ]);
});

it('names five incidents at once', async () => {
  Object.assign(bugs, { crm: (order: number) => order % 3 === 0, ledger: (order: number) => order === 1 });
  Object.assign(stage, { rejectsLogin: true, secret: 'whsec_rotated' });
  await stage.record(orderShipped({ order: 0 }));
  await stage.quarterOfAnHour();
  await expectEverywhere({
    severity: 'Critical',
    lines: [crmIsStuck, ledgerIsBlocked, loginIsRejected, brokerIsDown, secretIsWrong],
    alerts: ['DeliveriesStuck', 'DeliveriesChannelCannotSend', 'DeliveriesSenderRefused'],
  });
});

it('forgets the failures of an endpoint that its customer has removed', async () => {
  stage.receiver.answer(() => 404);
  await stage.quarterOfAnHour();
  expect(await stage.dashboard()).toMatch(/^Warning acme has answered 404/);
  await stage.worker.module.get(Webhooks).of('acme').remove(stage.endpoint);
  await stage.database.query(
    `UPDATE deliveries.deliveries SET due_at = now() + interval '1 hour' WHERE status = 'pending'`,
  );
  await stage.catchUp();
  for (const said of [await stage.dashboard(), (await stage.command()).stdout]) {
    expect(said).not.toMatch(new RegExp(`Warning|404|${stage.endpoint}`));
  }
});
