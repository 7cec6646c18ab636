import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { backlogsSql } from '../../../libs/monitoring/src';
import { handlerCountsSql, storedHandlerChannels } from '../../../libs/operations/src/judging/handlers/handlers.sql';
import { OwnDatabase } from '../../../libs/queue/src';
import { TestClock } from '../../../libs/testing/src/test-clock';
import { changeAll } from '../../support/change-all';
import { countRoundTrips } from '../../support/database/round-trips';
import { record, useApp } from '../../support/fixture';
import { commandsOn } from '../../support/operators/commands-on';
import { ServedPage } from '../../support/operators/served-page';
import { until } from '../../support/until';
import { accountCreated, Incident } from './support/incident';
import { badges, chartOf, counters } from './support/now-page';

const fixture = useApp();
const { database, keep } = fixture;
const command = commandsOn(fixture);
const acme = randomUUID();
const everyTwoMinutes = { retry: Array.from({ length: 9 }, () => '100s' as const) };

/** Takes the CRM down, and lets the deliveries of new accounts fail this often, every two minutes. */
async function fail(incident: Incident, accounts: number, attempts: number): Promise<string[]> {
  incident.crm.isDownFor = () => true;
  const ids = await incident.signUp(accounts, acme);
  for (let attempt = 1; attempt <= attempts; attempt += 1) {
    if (attempt > 1) await incident.pass(2);
    await until('all have failed', () => incident.crm.withStatus(503).length >= accounts * attempt);
  }
  return ids;
}

async function recover(incident: Incident): Promise<void> {
  incident.crm.isDownFor = () => false;
  await incident.pass(2);
  await incident.untilWaiting(0);
}

describe('the first minute of an outage', () => {
  it('says what is retried and why, and keeps its severity', async () => {
    const incident = keep(await Incident.start(database, everyTwoMinutes));
    await fail(incident, 3, 1);

    const page = await incident.open('now');

    expect(await incident.operations.situation()).toMatchObject({ kind: 'fine', severity: 'ok', waiting: 3 });
    expect(page.heading).toBe('Retrying 3 deliveries of crm are being retried after 503 See the retries');
    expect((await page.follow(/^See the retries$/)).headline).toMatch(/^3 /);
    expect(await command('situation', '--strict')).toMatchObject({
      code: 0,
      stdout: '3 deliveries of crm are being retried after 503.\n',
    });
  });
});

describe('the story of a delivery that has succeeded', () => {
  const words = /Succeeded at [^,]*UTC, after 4 attempts that failed with 503\. Delivery time: 8 min/;

  it('has its attempts, their error, and when it arrived', async () => {
    const incident = keep(await Incident.start(database, everyTwoMinutes));
    const [late] = await fail(incident, 1, 4);
    await recover(incident);
    const [prompt] = await incident.signUp(1, acme);
    await incident.untilWaiting(0);

    expect((await incident.open(`search?q=${late}`)).text).toMatch(words);
    expect((await incident.open(`search?q=${prompt}`)).text).toMatch(/ crm Handler Succeeded$/);
    const { stdout, stderr } = await command('story', late!);
    expect(stdout).toMatch(/^TIME .*\n.* Recorded account_created\n +Handler: crm +succeeded +[\w-]{36}\n/);
    expect([stdout, stderr]).toEqual([expect.stringMatching(words), '']);
    expect((await command('story', prompt!)).stdout).not.toContain('Succeeded at');
  });

  it('reads the errors of all its deliveries in one statement', async () => {
    const incident = keep(await Incident.start(database, everyTwoMinutes));
    const proxy = keep(await countRoundTrips(database.url));
    const reader = await fixture.startAt(proxy.url, [], { workers: 0, runsOperations: false, pollInterval: '1h' });
    const events = Array.from({ length: 12 }, () => accountCreated({ accountId: 'ada', tenant: acme }));
    incident.crm.isDownFor = () => true;
    await record(incident.app, ...events);
    await until('all have failed', () => incident.crm.requests.length === events.length);
    await recover(incident);
    await fixture.ended();

    const { result, sent } = await proxy.of(() => reader.operations.story('ada'));

    const failedAttempts = { count: 1, lastError: '503', sameError: true };
    expect(result.entries).toMatchObject(events.map(() => ({ deliveries: [{ failedAttempts }] })));
    expect(sent.match(/delivery_attempts/g)).toHaveLength(1);
  });

  it('counts the attempts without their error for a role that may not read them', async () => {
    const incident = keep(await Incident.start(database, everyTwoMinutes));
    const [id] = await fail(incident, 1, 2);
    await recover(incident);
    await fixture.ended();
    const role = `${database.name}_reader`;
    await database.query(`
      CREATE ROLE ${role} LOGIN PASSWORD 'secret';
      GRANT USAGE ON SCHEMA deliveries TO ${role};
      GRANT SELECT ON ALL TABLES IN SCHEMA deliveries TO ${role};
      REVOKE SELECT ON deliveries.delivery_attempts FROM ${role}`);
    fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
    const url = Object.assign(new URL(database.url), { username: role, password: 'secret' }).href;

    const { code, stdout } = await commandsOn({ database: { url } })('story', id!);

    expect(code).toBe(0);
    expect(stdout).toMatch(/Succeeded at .*, after 2 failed attempts\. Delivery time: 4 min/);
  });
});

describe('the delivery time', () => {
  const slowest = async ({ operations }: Incident): Promise<object | undefined> =>
    (await operations.chart({})).buckets.findLast(({ succeeded }) => succeeded > 0);

  it('includes backoff, which the waiting time still leaves out', async () => {
    const incident = keep(await Incident.start(database, everyTwoMinutes));
    await fail(incident, 3, 2);
    await recover(incident);

    const page = await incident.open('now');

    expect(chartOf(page, 'Delivery time').caption).toMatch(/^Slowest successes around .* UTC: 95% within 5 min$/);
    expect(page.heading).toContain('half of them within 5 min');
    const waits = { medianWaitMs: expect.any(Number), p95WaitMs: expect.any(Number) };
    expect(await slowest(incident)).toMatchObject({ ...waits, medianDeliveryMs: 300_000, p95DeliveryMs: 300_000 });
    const { lastHour } = await incident.operations.situation();
    expect(lastHour!.medianDeliveryMs).toBe(300_000);
  });

  it('begins at the scheduled time', async () => {
    const incident = keep(await Incident.start(database, { delay: '2d' }));
    const [id] = await incident.signUp(1, acme);
    await incident.pass(2 * 24 * 60 + 6);
    await incident.untilWaiting(0);

    expect((await incident.open(`search?q=${id}`)).text).toMatch(/Succeeded at [^,]*UTC\. Delivery time: 6 min/);
    expect(await slowest(incident)).toMatchObject({ medianDeliveryMs: 600_000 });
  });

  it('includes the time in which the worker of a subscribed handler was stopped', async () => {
    const incident = keep(await Incident.start(database, {}, { handlers: { subscribe: true } }));
    await incident.app.close();
    const api = await fixture.start([], { workers: 0 });
    await record(api, accountCreated({ accountId: randomUUID(), tenant: acme }));
    await new TestClock(api.module.get(OwnDatabase), 'deliveries').advance('20m');
    await incident.deploy();
    await fixture.ended();

    expect(chartOf(await incident.open('now'), 'Delivery time').caption).toMatch(/95% within 30 min$/);
  });

  it('reaches days, and does not restart with the retry of an operator', async () => {
    const incident = keep(await Incident.start(database, { maxAttempts: 1 }));
    const [id] = await fail(incident, 1, 1);
    await incident.pass(36 * 60);
    incident.crm.isDownFor = () => false;
    await changeAll(incident.operations, 'retry', { channel: 'handlers' });
    await incident.untilWaiting(0);

    expect(chartOf(await incident.open('now'), 'Delivery time').caption).toMatch(/95% within 2 d$/);
    expect((await incident.open(`search?q=${id}`)).text).toContain(
      '1 attempt that failed with 503. Delivery time: 1 d 12 h',
    );
  });
});

describe('the chart of the backlog', () => {
  it('does not call a falling backlog rising', async () => {
    const incident = keep(await Incident.start(database, { ...everyTwoMinutes, concurrency: 1 }));
    await incident.signUp(1, acme);
    await incident.untilWaiting(0);
    await incident.pass(6);
    await fail(incident, 20, 1);
    incident.crm.isDownFor = () => false;
    await incident.pass(1);
    await incident.signUp(1, acme);
    await incident.untilWaiting(20);
    incident.crm.acceptsUpTo = 12;
    await incident.pass(1);
    await until('the CRM holds an answer', () => incident.crm.withStatus('held').length > 0);

    expect(chartOf(await incident.open('now'), 'Waiting deliveries').caption).toMatch(/^8 now, down from 2[01] around/);
  });

  it('does not show a backlog from the cache after it has gone', async () => {
    const incident = keep(await Incident.start(database));
    incident.crm.acceptsUpTo = 0;
    await incident.signUp(3, acme);
    await incident.untilAllAreTried();
    expect(counters(await incident.open('now'))).toMatchObject({ Running: 3 });
    incident.crm.release();
    await fixture.ended();
    // Viewers share a reading for this long.
    await sleep(2_000);

    const page = await ServedPage.open(`${incident.url}now`);

    expect(counters(page)).toMatchObject({ Running: 0 });
    expect(chartOf(page, 'Waiting deliveries').caption).toBe('0 now');
  });

  it('is grey only while no worker ran, and not before the first start or beside an idle one', async () => {
    const incident = keep(await Incident.start(database));
    await incident.signUp(1, acme);
    await incident.untilWaiting(0);
    await incident.pass(10);
    expect(chartOf(await incident.open('now'), 'Waiting deliveries').legend).toBe('');

    await incident.app.close();
    const { module } = await fixture.start([], { workers: 0 });
    await new TestClock(module.get(OwnDatabase), 'deliveries').advance('20m');
    await incident.deploy();

    for (const path of ['now', 'handler?name=crm']) {
      const page = await incident.open(path);
      expect(chartOf(page, 'Waiting deliveries').legend).toBe('No worker was running');
      const shaded = /<path class="gap" d="([^"]*)"/.exec(page.html)![1]!.split('z').length - 1;
      expect(shaded).toBeGreaterThanOrEqual(19);
      expect(shaded).toBeLessThan(29);
    }
  });
});

describe('an outage that has ended', () => {
  it('stays on Now for an hour', async () => {
    const incident = keep(await Incident.start(database, everyTwoMinutes));
    await fail(incident, 2, 2);
    await recover(incident);

    await incident.pass(55);
    expect((await incident.open('now')).text).toMatch(
      /crm was down from .* to .*\. Everything has been delivered\. Attempts failed for 4 min[^,]*, the last with 503\./,
    );
    await incident.pass(6);
    expect((await incident.open('now')).text).not.toContain('was down');
  });

  it('does not count what was cancelled as delivered', async () => {
    const incident = keep(await Incident.start(database, everyTwoMinutes));
    await fail(incident, 2, 2);
    await incident.open('now');
    await incident.operations.cancel((await fixture.deliveries())[0]!.id, { actor: 'grace' });
    incident.crm.isDownFor = () => false;
    await incident.pass(2);
    await incident.untilWaiting(1);

    expect((await incident.open('now')).text).toMatch(/crm was down from [^.]*\. 1 delivery was cancelled\. Attempts/);
  });
});

it('counts a delivery that is recorded during a reading as due, and not as scheduled', async () => {
  const incident = keep(await Incident.start(database));
  await incident.operations.pause({ channel: 'handlers', lane: 'crm' }, { actor: 'grace' });

  const counts = await incident.app.get(OwnDatabase).read(async (run) => {
    await incident.signUp(1, acme);
    const handlers = await run(handlerCountsSql('deliveries'), [storedHandlerChannels]);
    return [...handlers, ...(await run(backlogsSql('deliveries'), [['handlers']]))];
  });

  expect(counts).toMatchObject([{ due: 1, scheduled: 0 }, { backlogs: [{ pending: 1, waiting: 1 }] }]);
});

it('gives a problem one colour in the headline and in the tables', async () => {
  const incident = keep(await Incident.start(database, { maxAttempts: 1 }));
  await fail(incident, 3, 1);

  expect(badges(await incident.open('now'))).toEqual(['bad Warning', 'bad Gave up']);
  expect(badges(await incident.open('handlers'))).toEqual(['bad Gave up']);
  expect(badges(await incident.open('handler?name=crm'))[0]).toBe('bad Gave up');
});

it('has one count of failures, and says in seconds when a retry is near', async () => {
  const incident = keep(await Incident.start(database, { retry: ['100s', '100s', '50s'] }));
  const [id] = await fail(incident, 1, 3);

  const page = await incident.open('now');

  expect(page.heading).toMatch(/^Warning crm has failed every attempt since .* The next attempt is in \d\d? s\./);
  expect(page.rows('Handlers')[0]).toContain('3 of 3 runs failed');
  const story = await incident.open(`search?q=${id}`);
  expect(story.text).toMatch(/Retrying 503, next in \d\d? s$/);
  expect((await story.follow(/^crm$/)).heading).toMatch(/The next attempt is in \d\d? s\./);
});

it('speaks of one attempt in the singular', async () => {
  const incident = keep(await Incident.start(database));
  await incident.signUp(1, acme);
  await incident.untilWaiting(0);

  expect((await incident.open('receiver?channel=handlers')).text).toContain('100% of 1 attempt ');
});
