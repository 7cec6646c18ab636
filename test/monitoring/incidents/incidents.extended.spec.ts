import { Logger } from '@nestjs/common';
import { firstLine, type Severity } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { plainLine } from '../../../libs/operations/src';
import { QueueState } from '../../../libs/operations/src/judging/situation/queue-state';
import { findProgram, isMissing } from '../../support/find-program';
import { until } from '../../support/until';
import { rulesOfRelease, todaysRules } from '../../support/monitoring/promtool';
import { bugs, orderArchived, orderShipped, stripeSecret } from './shop';
import { fetchOnce, Stage } from './stage';
import { isLongRun, longOnly } from '../../support/long-run';

// Incidents with alerts last 14 minutes, in which the shop sells 24 orders. That is expensive, so independent incidents
// share a test. The rules behind the lines have tables in test/operations/judging/situation/rules.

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
  /** One pattern for each line of a severity, in any order. The worst severity comes first. */
  readonly lines: Partial<Record<Severity, readonly RegExp[]>>;
  /** The channel, handler and sender of each series of each alert. Only for tests in which Prometheus has scraped. */
  readonly alerts?: Readonly<Record<string, readonly string[]>>;
  /** What acme reads. Default: that its endpoint works. */
  readonly portal?: RegExp;
}

function expectLines(lines: readonly string[], patterns: readonly RegExp[]): void {
  expect(lines).toEqual(expect.arrayContaining(patterns.map((pattern) => expect.stringMatching(pattern))));
  expect(lines).toHaveLength(patterns.length);
}

function expectAlerts(alerts: NonNullable<Truth['alerts']>): void {
  const firing = 'group by (alertname, channel, handler, sender) (ALERTS{alertstate="firing"})';
  const series = Object.entries(alerts).flatMap(([name, all]) =>
    all.map((labels) => `{alertname="${name}",${labels}}`),
  );
  expect(stage.prometheus.differenceOfSeries(promtool!, firing, series)).toBe('');
  expect(stage.prometheus.differenceTo(promtool!, Object.keys(alerts), todaysRules)).toBe('');
  if (!isLongRun) return;
  // Teams upgrade the library without importing the rules again.
  expect(stage.prometheus.differenceOfSeries(promtool!, firing, series, rulesOfRelease())).toBe('');
  expect(stage.prometheus.differenceTo(promtool!, Object.keys(alerts), rulesOfRelease())).toBe('');
}

/** The web process, the worker, the command, the portal and Prometheus must all tell this. */
async function expectEverywhere({ lines, alerts, portal = /Working/ }: Truth): Promise<void> {
  const [worst] = Object.keys(lines);
  const allLines = Object.values(lines).flat();
  const { stdout, code } = await stage.command();
  expectLines(stdout.trim().split('\n'), allLines);
  expect(code).toBe(worst === 'critical' ? 1 : 0);

  stage.worker.module.get(QueueState).forget();
  const situation = await stage.worker.operations.situation();
  for (const severity of ['critical', 'warning', 'note', 'ok'] as const) {
    const problems = [situation, ...situation.further].filter((problem) => problem.severity === severity);
    const ofWorker = problems.map((problem) => plainLine(firstLine(problem)));
    expectLines(ofWorker, lines[severity] ?? []);
  }

  const dashboard = await stage.dashboard();
  expect(dashboard.toLowerCase()).toMatch(new RegExp(`^${worst === 'ok' ? 'healthy' : worst} `));
  for (const line of allLines) expect(dashboard).toMatch(line);
  const page = await stage.portal();
  expect(page).toMatch(portal);
  // The endpoint always answers at once.
  expect(page).not.toMatch(/If your application is slow/);
  if (alerts && hasPromtool) expectAlerts(alerts);
}

const ofHandler = (name: string): string => `channel="handlers",handler="${name}"`;
const nothingSent = /Nothing sent yet/;

it('stays calm about a healthy shop, with strangers, unhandled kinds and a passing error', async () => {
  let calls = 0;
  bugs.crm = (order) => order === 5 && (calls += 1) === 1;
  await stage.quarterOfAnHour(async () => {
    await stage.sell();
    await stage.postAsStripe({ type: 'customer.updated' });
    for (let nth = 0; nth < 4; nth += 1) await stage.postAsStripe({ type: 'invoice.paid' }, 'a guess');
  });
  await expectEverywhere({ lines: { ok: [/Everything is delivered/] }, alerts: {} });
  expect((await stage.command('--strict')).code).toBe(0);
});

it('names stuck and blocked handlers, a rejected mail login, a broker that is down, and a wrong secret', async () => {
  await stage.postAsStripe({ type: 'invoice.paid' });
  await stage.catchUp();
  Object.assign(bugs, { crm: (order: number) => order % 3 === 0, ledger: (order: number) => order === 1 });
  Object.assign(stage, { rejectsLogin: true, secret: 'whsec_rotated' });
  await stage.record(orderShipped({ order: 0 }));
  await stage.quarterOfAnHour();
  await expectEverywhere({
    lines: {
      critical: [
        /rejects the login \(535\).* the user and password.* 24 deliveries wait/,
        /The broker rabbitmq at 127\.0\.0\.1:\d+ is unreachable.* 1 delivery waits/,
        /Requests from stripe are refused: their signature is wrong.* 24 .*Check the secret/,
      ],
      warning: [
        // Of the eight orders that are divisible by three, the last has failed once, a moment ago.
        /crm keeps failing .*with TypeError.* [67] deliveries are stuck/,
        // The first of the twelve odd orders.
        /ledger keeps failing .*with RangeError.* 1 delivery is stuck, and 11 wait behind it/,
      ],
    },
    alerts: {
      DeliveriesStuck: [ofHandler('crm'), ofHandler('ledger')],
      DeliveriesChannelCannotSend: ['channel="bus"', 'channel="email.handlers"'],
      DeliveriesSenderRefused: ['sender="stripe"'],
    },
  });
  await stage.postAsStripe({ type: 'invoice.paid' }, stripeSecret);
  await stage.catchUp();
  expect(await stage.dashboard()).not.toContain('stripe');
});

it('names a removed handler, one that always throws, ignored messages, and without an alert a blocked endpoint', async () => {
  await stage.removeHandlerAfter(orderArchived({ order: 1 }), orderArchived({ order: 2 }));
  bugs.crm = () => true;
  stage.receiver.answer(({ body }) => (JSON.parse(String(body)).data.order === 1 ? 500 : 204));
  await stage.quarterOfAnHour(() => stage.sell({ event: 'invoice.paid' }));
  await expectEverywhere({
    lines: {
      critical: [/No worker has run the handler archive since .* 2 deliveries wait.* removed or renamed/],
      warning: [
        /crm has failed every attempt since .*TypeError.* 24 deliveries/,
        /Messages from stripe are ignored: they have no kind.* 24 /,
        /acme keeps failing with 500.* 1 delivery is stuck, and 11 wait behind it/,
      ],
    },
    portal: /Blocked .*11 messages wait for an earlier one.*500/,
    alerts: {
      DeliveriesHandlerMissing: [''],
      DeliveriesReceiverDown: [ofHandler('crm')],
      DeliveriesStuck: [ofHandler('crm')],
      DeliveriesSenderIgnored: ['sender="stripe"'],
    },
  });
  const ofCrm = `count(ALERTS{alertstate="firing",handler="crm",queue="${stage.database.name}"})`;
  expect(hasPromtool ? stage.prometheus.differenceOf(promtool!, ofCrm, 2) : '').toBe('');
  expect(JSON.parse(await stage.get('ready')).deliveries.degraded).toEqual([
    expect.stringMatching(/^handler "archive".* removed or renamed/),
  ]);
});

it('names a broker that is not consumed, and only warns of three wrong signatures, which set the gauge', async () => {
  await stage.deploy({ consumes: true });
  const isNoted = `SELECT FROM deliveries.webhook_senders WHERE reason = 'disconnected'`;
  await until('it has tried', async () => (await stage.database.query(isNoted)).length);
  for (let nth = 0; nth < 3; nth += 1) await stage.postAsStripe({ type: 'invoice.paid' }, 'whsec_rotated');
  await stage.catchUp();
  // The consumer tries every second, also in the minutes that the clock skips.
  const tryAgain = `UPDATE deliveries.webhook_senders SET last_at = now() WHERE source = 'warehouse'`;
  await stage.quarterOfAnHour(() => stage.database.query(tryAgain));
  expect(await stage.get('metrics')).toContain('deliveries_sender_failing{sender="stripe",reason="signature"} 1');
  await expectEverywhere({
    lines: {
      critical: [/Messages from "warehouse" are not received: the broker rabbitmq at .* is unreachable/],
      warning: [/Requests from stripe are refused: their signature is wrong/],
    },
    portal: nothingSent,
    alerts: { DeliveriesSenderRefused: ['sender="warehouse"'], DeliveriesSenderAtRisk: ['sender="stripe"'] },
  });
});

it('says that no worker runs, and doesn’t blame the customer', async () => {
  await stage.deploy({ hasWorkers: false });
  await stage.quarterOfAnHour();
  const handlers = ['crm', 'ledger', 'credits', 'receipt'].map((name) => `run the handler ${name}`);
  const lineAbout = (activity: string) => new RegExp(`No worker has ${activity} since .* 24 deliveries wait`);
  await expectEverywhere({
    lines: { critical: ['sent webhooks', ...handlers].map(lineAbout) },
    portal: /Behind .*The delay is at The Shop, not at your endpoint/,
    alerts: { DeliveriesNothingAttempted: ['channel="webhooks"', 'channel="handlers"', 'channel="email.handlers"'] },
  });
});

it.each<[string, number[]]>([['minutes apart', [1, 1, 1]], ...longOnly<[string, number[]]>(['at once', [3]])])(
  'on a quiet site, only notes three requests without a signature that come %s',
  async (_, counts) => {
    for (const count of counts) {
      for (let nth = 0; nth < count; nth += 1) {
        await (await fetchOnce(`${stage.web}/hooks/stripe`, { method: 'POST', body: '{}' })).text();
      }
      await stage.catchUp();
      await stage.advance(4);
    }
    await stage.catchUp();
    await expectEverywhere({ lines: { note: [/no signature/] }, portal: nothingSent });
    expect(await stage.get('metrics')).not.toMatch(/deliveries_sender_failing\{|harm="at_risk"/);
  },
);

it('on a quiet site, warns of a wrong secret at one message in two hours', async () => {
  for (const secret of [stage.secret, 'whsec_rotated', 'whsec_rotated']) {
    await stage.postAsStripe({ type: 'invoice.paid' }, secret);
    await stage.catchUp();
    await stage.advance(110);
  }
  await stage.catchUp();
  const warning = [/Requests from stripe are refused: their signature is wrong.* 2 .*Check the secret/];
  await expectEverywhere({ lines: { warning }, portal: nothingSent });
  expect((await stage.command('--strict')).code).toBe(1);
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

it('links to a failing handler, and forgets the failures of an endpoint that its customer has removed', async () => {
  bugs.crm = (order) => order === 3;
  stage.receiver.answer(() => 404);
  await stage.sell();
  for (let step = 0; step < 2; step += 1) {
    await stage.catchUp();
    await stage.advance();
  }
  await stage.catchUp();
  expect(await stage.dashboard()).toMatch(/^Warning crm .*acme has answered 404/);
  const [headline] = /<h1.*?<\/h1>/s.exec(await stage.get('admin/deliveries/now'))!;
  expect(headline).toContain('handler?name=crm');

  delete bugs.crm;
  await stage.advance();
  await stage.catchUp();
  await stage.worker.module.get(Webhooks).of('acme').remove(stage.endpoint);
  await stage.database.query(
    `UPDATE deliveries.deliveries SET due_at = now() + interval '1 hour' WHERE status = 'pending'`,
  );
  await stage.catchUp();
  for (const said of [await stage.dashboard(), (await stage.command()).stdout]) {
    expect(said).not.toMatch(new RegExp(`Warning|404|${stage.endpoint}`));
  }
});
