import { randomUUID } from 'node:crypto';
import { useApp } from '../../support/fixture';
import { longTest } from '../../support/long-run';
import { until } from '../../support/until';
import type { Account } from './support/crm';
import { Incident } from './support/incident';
import { badges, chartOf, expectMinute, openTrueNow } from './support/now-page';

// Each test looks at "Now" at five moments or more. `openTrueNow` compares the numbers with the CRM's record.

const { database, keep } = useApp();
const [acme, hooli] = [randomUUID(), randomUUID()];

jest.setTimeout(240_000);

/** Lets minutes pass, in each of which every tenant gets two accounts. */
async function keepSelling(incident: Incident, minutes: number, tenants: readonly string[]): Promise<void> {
  for (let minute = 0; minute < minutes; minute += 1) {
    await incident.pass(1);
    for (const tenant of tenants) await incident.signUp(2, tenant);
    await incident.untilAllAreTried();
  }
}

it('tells a whole outage and its catch-up', async () => {
  const incident = keep(await Incident.start(database));
  const { crm } = incident;
  await keepSelling(incident, 2, [acme]);
  let page = await openTrueNow(incident);
  expect(page.heading).toMatch(/^Healthy Everything is delivered 4 deliveries in the last hour, half of them within/);

  crm.isDownFor = () => true;
  await incident.signUp(6, acme);
  await incident.untilAllAreTried();
  page = await openTrueNow(incident);
  expect(page.heading).toMatch(
    /^Retrying 6 deliveries of crm are being retried after 503 4 succeeded in the last hour/,
  );
  expect(badges(page)).toEqual(['warn Retrying', 'warn Retrying']);

  await keepSelling(incident, 7, [acme]);
  page = await openTrueNow(incident);
  expect(page.heading).toMatch(
    /^Warning crm has failed every attempt since .* 503\. 20 deliveries are safe and waiting/,
  );
  expectMinute(incident, page.headline, crm.withStatus(503)[0]!);
  expect(badges(page)).toEqual(['bad Warning', 'bad Failing']);

  await incident.pass(1);
  crm.isDownFor = () => false;
  crm.acceptsUpTo = 12;
  await incident.signUp(1, acme);
  await until('the CRM holds an answer', () => crm.withStatus('held').length > 0, 60_000);
  page = await openTrueNow(incident);
  expect(page.text).toMatch(/crm was down from [^.]*\. Some of its deliveries still wait\./);

  crm.release();
  await incident.untilWaiting(0);
  page = await openTrueNow(incident);
  expect(page.heading).toMatch(/^Healthy Everything is delivered 25 deliveries .* half of them within \d+ min\./);
  expect(chartOf(page, 'Waiting deliveries').caption).toMatch(/^0 now, down from/);
  const [, from, to] = /crm was down from (.*?) to (.*?)\. Everything has been delivered\./.exec(page.text)!;
  expectMinute(incident, from!, crm.withStatus(503)[0]!);
  expectMinute(incident, to!, crm.withStatus(204)[4]!);
});

longTest('tells the outage of one tenant', async () => {
  const incident = keep(
    await Incident.start(database, { tenant: ({ tenant }) => tenant, retry: { first: '1m', max: '16m' } }),
  );
  const { crm } = incident;
  await keepSelling(incident, 2, [acme, hooli]);
  expect((await openTrueNow(incident)).heading).toMatch(/^Healthy Everything is delivered 8 deliveries/);

  crm.isDownFor = (tenant) => tenant === hooli;
  await incident.signUp(5, hooli);
  await incident.untilAllAreTried();
  await incident.signUp(1, acme);
  await incident.untilWaiting(5);
  expect((await openTrueNow(incident)).heading).toMatch(/^Retrying 5 deliveries of crm are being retried after 503 /);

  for (const minutes of [4, 4]) {
    await keepSelling(incident, minutes, [hooli, acme]);
    const page = await openTrueNow(incident);
    expect(page.heading).toMatch(/^Warning crm keeps failing with 503 /);
    expect(badges(page)).toEqual(['bad Warning', 'bad Failing']);
    const failures = ({ accountId }: Account): number =>
      crm.requests.filter((each) => each.accountId === accountId).length;
    // The last two accounts of the tenant have not waited for a minute yet.
    const stuck = incident
      .waiting()
      .slice(0, -2)
      .filter((account) => failures(account) >= 3);
    expect(page.heading).toMatch(new RegExp(` ${stuck.length} deliver(y is|ies are) stuck`));
  }

  crm.isDownFor = () => false;
  await incident.pass(16);
  await incident.untilWaiting(0);
  const page = await openTrueNow(incident);
  expect(page.heading).toMatch(/^Healthy Everything is delivered 46 deliveries/);
  expect(chartOf(page, 'Waiting deliveries').caption).toMatch(/^0 now/);
  expect(chartOf(page, 'Delivery time').caption).toMatch(/95% within 30 min$/);
});

longTest('tells a burst behind perSecond', async () => {
  const incident = keep(await Incident.start(database, { perSecond: 1 / 59 }));
  const workOff = async (count: number): Promise<void> => {
    const target = incident.waiting().length - count;
    while (incident.waiting().length > target) {
      const before = incident.waiting().length;
      await incident.pass(1);
      await incident.untilWaiting(before - 1);
    }
  };
  await incident.signUp(1, acme);
  await incident.untilWaiting(0);
  expect((await openTrueNow(incident)).heading).toMatch(/^Healthy Everything is delivered 1 delivery/);

  await incident.pass(1);
  await incident.signUp(14, acme);
  await incident.untilWaiting(13);
  let page = await openTrueNow(incident);
  expect(page.heading).toContain(`${incident.waiting().length} deliveries are on the way`);

  await workOff(2);
  page = await openTrueNow(incident);
  expect(page.heading).toMatch(new RegExp(`^Note crm .* ${incident.waiting().length} deliveries wait`));

  await workOff(5);
  page = await openTrueNow(incident);
  expect(chartOf(page, 'Waiting deliveries').caption).toMatch(/^\d now, down from 1\d /);

  await workOff(incident.waiting().length);
  page = await openTrueNow(incident);
  expect(page.heading).toMatch(/^Healthy Everything is delivered 15 deliveries .* half of them within 10 min\./);
  expect(chartOf(page, 'Delivery time').caption).toMatch(/95% within 15 min$/);
});
