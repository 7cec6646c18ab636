import { useApp } from '../../../support/fixture';
import { startTestReceiver } from '../../../support/receiver';
import { lastRelease } from '../../../support/releases/checkout';
import { useRelease } from '../../../support/releases/release-process';
import { gate, until } from '../../../support/until';
import { awaitFailing, urlWithRightsOf } from './support';
import { type Job, start } from './tenants.hosted';

const fixture = useApp();
const { database } = fixture;
const program = require.resolve('./tenants.hosted');
const startToday = useRelease('today');
const startReleased = useRelease(lastRelease);

const count = async (where: string) => (await fixture.rows(where)).length;
const laterJobs = (tenant: string): Job[] => Array.from({ length: 20 }, () => ({ tenant, isLater: true }));

/** Lets the scheduled jobs fail as if for the 41st time, so that none of their retries becomes due by itself. */
async function failOften(): Promise<void> {
  await database.query(`UPDATE deliveries.deliveries SET attempts = 40, due_at = now(), waiting_since = now()`);
  await until('all have failed', async () => (await count('last_error IS NULL')) === 0, 60_000);
}

async function startHere(args: string[]) {
  const application = await start(['today', ...args]);
  fixture.onCleanup(application.stop);
  return application;
}

it('the backlog of one tenant follows its first retry, and a rollback sends that of another', async () => {
  const down = new Set(['acme', 'globex']);
  const receiver = fixture.keep(await startTestReceiver());
  receiver.answer(({ body }) => (down.has(body.toString()) ? 503 : 204));
  const args = [await urlWithRightsOf(lastRelease, fixture), receiver.url];
  const child = await startToday(program, args);
  fixture.onCleanup(child.stop);
  const here = await startHere(args);
  await here.answer([...laterJobs('acme'), ...laterJobs('globex')]);
  await failOften();
  await child.ask([{ tenant: 'initech' }]);
  await fixture.reach(1);

  down.delete('acme');
  await database.query(`UPDATE deliveries.deliveries SET due_at = now()
                         WHERE id = (SELECT id FROM deliveries.deliveries WHERE tenant = 'crm acme' LIMIT 1)`);
  await fixture.reach(21);
  await Promise.all([child.stop(), here.stop()]);
  expect(await count(`tenant = 'crm acme' AND attempts = 42`)).toBe(20);
  expect(await count(`tenant = 'crm globex' AND attempts = 41`)).toBe(20);

  down.clear();
  await database.query(`UPDATE deliveries.deliveries SET due_at = now() WHERE status = 'pending'`);
  fixture.onCleanup((await startReleased(program, args)).stop);
  await fixture.reach(41);
});

it('the retries that a replica of the last release with a bug fails during a deployment get another round', async () => {
  const firstRetry = gate();
  const receiver = fixture.keep(await startTestReceiver());
  receiver.answer(({ body }) => (body.toString() === 'acme' ? firstRetry.passed.then(() => 204) : 204));
  const args = [database.url, receiver.url];
  const before = await startReleased(program, [...args, 'bug']);
  fixture.onCleanup(before.stop);
  await before.ask(laterJobs('acme'));
  await failOften();
  await awaitFailing(database, 1);
  await before.stop();

  // The repaired process ends the outage. While its only slot is taken, the old replica gets the next retries.
  const repaired = await startHere(args);
  fixture.onCleanup(firstRetry.open);
  await repaired.answer([{ tenant: 'globex' }]);
  await until('the first retry has arrived', () => receiver.arrivals.length === 2);
  const beside = await startReleased(program, [...args, 'bug']);
  fixture.onCleanup(beside.stop);
  await until('the old replica has failed one', () => count('attempts = 42 AND claim_token IS NULL'));
  await beside.stop();
  firstRetry.open();

  await until('all have succeeded', async () => (await count(`status = 'succeeded'`)) === 21, 60_000);
  expect(await count('attempts = 43')).toBeGreaterThan(0);
});
