import { reply, startRelay } from '../../../support/servers/relay';
import { callers, emailHandlers, type Order, start } from './outage.hosted';
import { useRelease } from '../../../support/releases/release-process';
import { useApp } from '../../../support/fixture';
import { startTestReceiver } from '../../../support/receiver';
import { until } from '../../../support/until';
import { awaitFailing, passMinutes, range, urlWithRightsOf } from './support';

const fixture = useApp();
const { database } = fixture;
const program = require.resolve('./outage.hosted');
const startToday = useRelease('today');
const startReleased = useRelease('1.7.0');

/** A relay and an HTTP receiver, which are down at first. The applications get the rights that 1.7.0 has documented. */
async function startReceivers() {
  const state = { isDown: true, calls: [] as Order[] };
  const onConnect = (_: unknown, done: (error?: Error) => void) => done(state.isDown ? reply(421) : undefined);
  const relay = fixture.keep(await startRelay({}, { onConnect, closeTimeout: 100 }));
  const receiver = fixture.keep(await startTestReceiver());
  receiver.answer(({ body }) => {
    if (state.isDown) return 503;
    state.calls.push(JSON.parse(body.toString()) as Order);
    return 204;
  });

  const url = await urlWithRightsOf('1.7.0', fixture);
  return { state, relay, args: [url, String(relay.port), receiver.url] };
}

async function startHere(args: string[]) {
  const application = await start(['today', ...args]);
  fixture.onCleanup(application.stop);
  return application;
}

const awaitRetries = (count: number, attempts = 1) =>
  until(
    `${count} deliveries wait for a retry`,
    async () => (await fixture.rows(`attempts = ${attempts} AND due_at > now()`)).length >= count,
    90_000,
  );

it('after an outage and one success, two processes send all waiting emails, jobs and deliveries once [SEND-13]', async () => {
  const { state, relay, args } = await startReceivers();
  const child = await startToday(program, args);
  fixture.onCleanup(child.stop);
  const here = await startHere(args);
  for (const [index, name] of emailHandlers.entries()) {
    await child.ask({ name, numbers: range(index === 0 ? 34 : 33) });
  }
  for (const name of callers) await here.answer({ name, numbers: range(100) });
  // Only the heads of the 25 keys are tried.
  await awaitRetries(425);
  await awaitFailing(database, 7);

  // Without a catch-up, the last retries would be due 18 minutes later.
  state.isDown = false;
  await passMinutes(database, 2);
  await here.answer({ name: 'welcome', numbers: [100] });
  for (const name of ['plain', 'batch', 'fax']) await child.ask({ name, numbers: [100] });
  await child.ask({ name: 'ordered', numbers: [-1] });
  const ended = await fixture.ended();

  expect(ended.filter(({ status, attempts }) => status !== 'succeeded' || attempts > 2)).toEqual([]);
  expect([...relay.mailboxes.values()].map((messages) => messages.length)).toEqual(Array(101).fill(1));
  const callsOf = (name: string) => state.calls.filter((call) => call.name === name);
  const numbersOf = (name: string) => callsOf(name).flatMap(({ numbers }) => numbers);
  for (const name of ['plain', 'batch', 'fax']) expect(numbersOf(name).toSorted((a, b) => a - b)).toEqual(range(101));
  const byKey = (a: number, b: number) => (a % 25) - (b % 25);
  expect(numbersOf('ordered').toSorted(byKey)).toEqual(range(101, -1).toSorted(byKey));
  expect(callsOf('batch').length).toBeLessThan(101);
});

it('leaves the retries that 1.7.0 has stored, also if it has rewritten a newer one', async () => {
  const { state, args } = await startReceivers();
  const first = await startToday(program, args);
  fixture.onCleanup(first.stop);
  await first.ask({ name: 'plain', numbers: range(5) });
  await awaitRetries(5);
  await first.stop();

  // The release retries those five, and gets five more.
  await database.query('UPDATE deliveries.deliveries SET due_at = now()');
  const released = await startReleased(program, args);
  fixture.onCleanup(released.stop);
  await released.ask({ name: 'plain', numbers: range(5, 5) });
  await Promise.all([awaitRetries(5), awaitRetries(5, 2)]);
  await released.stop();

  const here = await startHere(args);
  await here.answer({ name: 'plain', numbers: range(5, 10) });
  await awaitRetries(10);
  await awaitFailing(database, 1);
  state.isDown = false;
  await passMinutes(database, 2);
  const storedByRelease = `payload::text::integer < 10 AND due_at > now() + interval '3 minutes'`;
  const before = await fixture.rows(storedByRelease);
  await here.answer({ name: 'plain', numbers: [15] });
  const pending = `payload::text::integer >= 10 AND status = 'pending'`;
  await until('the newer retries have followed', async () => (await fixture.rows(pending)).length === 0, 60_000);

  // The catch-up goes from old to new, so it has passed the others.
  expect(before.length).toBeGreaterThan(0);
  expect(await fixture.rows()).toEqual(expect.arrayContaining(before));
});
