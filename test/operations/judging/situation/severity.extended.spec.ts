import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { retry } from 'nest-deliveries';
import { longTest } from '../../../support/long-run';
import { gate, until } from '../../../support/until';
import { answers, hooli, Partners, record } from '../../support/partners';
import { bug, handler, orderPaid } from './application';
import { Turnstile, useSite } from './site';

const site = useSite();
const crm = handler({ name: 'crm' });
const actor = 'ada';

it('names work that was given up above a customer’s outage, and raises an alert until it is retried', async () => {
  let isFixed = false;
  const invoice = handler({ name: 'invoice', maxAttempts: 3 }, (order) => !isFixed && order % 5 === 0 && bug());
  await site.deploy([invoice, crm, Partners], { channels: { partners: { retry: { first: '2m', max: '3m' } } } });
  answers.set(hooli, () => retry(503));
  await record(site.app, hooli, 12);
  await site.sell(36);
  await site.pass(16, () => site.sell(1));
  const lost = /^warning: invoice has given up on 8 deliveries with TypeError, at application\.ts:\d+\..* retry/;
  await site.expectLines(lost, /^warning: .* has answered 503/);
  await site.pass(4);
  site.expectAlert('alertname="DeliveriesWorkLost",handler="invoice"');
  expect(await site.registry.metrics()).not.toMatch(new RegExp(`hooli|${hooli}`, 'i'));

  await site.change('cancel', { channel: 'partners', status: 'pending' });
  await site.skip(3 * 24 * 60);
  await site.expectLines(lost);
  isFixed = true;
  await site.change('retry', (await site.problems())[0]!.messages!);
  await site.expectRecovery();
});

it('raises an alert for late work, whether its handler is slow, paused, or hours from its only retry', async () => {
  const slow = new Turnstile();
  const paused = { channel: 'handlers', lane: 'crm' };
  const invoice = handler({ name: 'invoice', retry: ['12h'] }, (order) => order === 0 && bug());
  await site.deploy([handler({ name: 'export', concurrency: 1 }, slow.enter), crm, invoice]);
  site.stalled = ['export'];
  await site.app.operations.pause(paused, { actor });
  await site.sell(8);
  await slow.turn(1);
  await site.skip(6 * 60);
  await site.pass(12, () => slow.turn(1));
  await site.expectLines(
    /^warning: export is .* deliveries wait.*concurrency/,
    /^warning: invoice is late.*TypeError/,
    /^warning: crm .*paused/,
  );
  for (const name of ['export', 'invoice', 'crm']) site.expectAlert(`alertname="DeliveriesWorkLate",handler="${name}"`);

  slow.allow(Infinity);
  await site.app.operations.resume(paused, { actor });
  await site.change('cancel', { channel: 'handlers', lane: 'invoice', status: 'pending' });
  await site.expectRecovery();
});

it('names the handler that crashes its process, and not the one with the backlog', async () => {
  const crashing = { culprit: 'thumbnail', every: 1_000, neighbours: ['crm'] };
  await site.deploy([handler({ name: 'thumbnail' }), crm], { run: [] });
  await site.sell(200);
  await site.pass(8, () => site.startCrashing(crashing));
  await site.pass(4);
  expect((await site.lines())[0]).toMatch(/^critical: .*crash.*thumbnail/);
  await site.pass(8, () => site.startCrashing(crashing));
  await site.pass(20);
  const [first, ...further] = await site.lines(site.outsider);
  expect(first).toMatch(/^critical: (?!.*(crm|cancel))thumbnail crashes its process.*Pause/);
  // The last crash may have come before the end of the backlog.
  const isBehind =
    (await site.database.query(`SELECT FROM deliveries.deliveries WHERE lane = 'crm' AND status = 'pending'`)).length >
    0;
  const late = expect.stringMatching(/^warning: crm is late.*the critical problem first/);
  expect(further).toEqual(isBehind ? [late] : []);
  site.expectAlert('alertname=~"DeliveriesWork.*",handler="thumbnail"');

  const thumbnail = { channel: 'handlers', lane: 'thumbnail' };
  await site.app.operations.pause(thumbnail, { actor });
  await site.startCrashing(crashing);
  await site.expectLines(/thumbnail has been paused/);
  await site.deploy([handler({ name: 'thumbnail' }), crm]);
  await site.app.operations.resume(thumbnail, { actor });
  await site.expectRecovery();
});

// CI has this rule in rules/crashes-and-loops.spec.ts, and real crashes in the test above.
longTest('never blames the neighbour of a handler that crashes for every event', async () => {
  const crashing = { culprit: 'thumbnail', every: 1, neighbours: ['crm'] };
  await site.deploy([handler({ name: 'thumbnail' }), crm], { run: [] });
  await site.sell(100);
  for (let starts = 1; starts <= 5; starts += 1) {
    await site.startCrashing(crashing);
    await site.skip(4);
    expect(String(await site.lines(site.outsider))).not.toMatch(/crm crashes/);
    if (starts > 1) await site.expectLines(/^critical: (?=.*crash)(?!.*cancel).*thumbnail/);
  }
});

// CI has this rule in rules/backlog-estimates.spec.ts, and real backlogs in backlog-estimates.e2e.spec.ts.
longTest('says when an import will be done, and raises no alert', async () => {
  const slow = new Turnstile();
  await site.deploy([handler({ name: 'import', concurrency: 1 }, slow.enter)]);
  site.stalled = ['import'];
  await site.sell(2);
  await slow.turn(1);
  await site.skip(2);
  await site.sell(120);
  for (let minute = 0; minute < 4; minute += 1) {
    await site.skip(1);
    await slow.turn(12);
  }
  await site.catchUp();
  const { backlog } = (await site.app.operations.channelStates()).find(({ channel }) => channel === 'handlers')!;
  // Samples have only their minute, so three minutes can look like five.
  expect(backlog!.perMinute).toBeLessThanOrEqual(-6);
  expect(backlog!.perMinute).toBeGreaterThanOrEqual(-16);
  await site.expectLines(/import is behind.*the last runs at about/);
  await site.pass(8, () => slow.turn(30));
  slow.allow(Infinity);
  await site.expectRecovery();
  site.expectNoAlertSoFar();
});

it('names a handler that records its own event for ever, but not one that reads 50 pages', async () => {
  const stops = new Map([50, 1_050].map((order) => [order, gate()]));
  let reached = 0;
  const sync = handler({ name: 'sync' }, async (order) => {
    reached = order;
    await stops.get(order)?.passed;
    const { recorder } = site.app;
    if (order < 1_050) await recorder.transaction((tx) => recorder.record(tx, orderPaid({ order: order + 1 })));
  });
  await site.deploy([sync, crm]);
  site.stalled = ['sync'];
  await site.sell(1);
  await until('it has read 50 pages', () => reached === 50);
  await site.expectLines(/^ok: /);
  stops.get(50)!.open();
  await until('it has run 1,050 times', () => reached === 1_050, 180_000);
  await site.pass(16);
  await site.expectLines(/^warning: sync keeps triggering itself.*order_paid/);
  site.expectAlert('alertname="DeliveriesWorkAtRisk",handler="sync"');
  stops.get(1_050)!.open();
  await site.expectRecovery();
});

it('names the application’s pool if a handler gets no connection from it', async () => {
  await site.deploy([handler({ name: 'ledger', transactional: true, sendTimeout: '2s' })], {}, 2);
  await site.app.operations.pause({ channel: 'handlers' }, { actor });
  await site.sell(1);
  const holders = [1, 2].map(() => site.app.dataSource.createQueryRunner());
  try {
    for (const holder of holders) await holder.connect();
    await site.app.operations.resume({ channel: 'handlers' }, { actor });
    await site.pass(8);
    await site.expectLines(/^warning: (?!.*sendTimeout)ledger .*application's database pool/);
  } finally {
    for (const holder of holders) await holder.release();
  }
  await site.expectRecovery();
});

it('says at once that a receiver answers 401', async () => {
  await site.deploy([Partners], { channels: { partners: { retry: ['1h'] } } });
  answers.set(hooli, () => retry(401));
  await record(site.app, hooli, 1);
  await site.catchUp();
  await site.expectLines(/^note: .* has answered 401 since .* 1 delivery/);
});

it('has the same success rate in Grafana as on the dashboard', async () => {
  await site.deploy([handler({ name: 'invoice', retry: ['12h'] }, (order) => order < 42 && bug())]);
  await site.pass(8, (step) => site.sell(100 * step));
  const { panels } = JSON.parse(
    readFileSync(join(__dirname, '../../../../docs/observability/grafana-dashboard.json'), 'utf8'),
  ) as { panels: { title: string; targets: { expr: string }[] }[] };
  const { expr } = panels.find(({ title }) => title === 'Success rate')!.targets[0]!;
  site.expectValue(`round(100 * sum(${expr.replaceAll(/\$(channel|queue_id|queue)/g, '.*')}))`, 58);
});
