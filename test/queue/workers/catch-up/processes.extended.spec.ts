import { reply, startRelay } from '../../../support/servers/relay';
import { callers, emailHandlers, type Order, start } from './outage.hosted';
import { lastRelease } from '../../../support/releases/checkout';
import { useRelease } from '../../../support/releases/release-process';
import { useApp } from '../../../support/fixture';
import { isLongRun } from '../../../support/long-run';
import { startTestReceiver } from '../../../support/receiver';
import { until } from '../../../support/until';
import { awaitFailing, passMinutes, range, urlWithRightsOf } from './support';

const fixture = useApp();
const { database } = fixture;
const program = require.resolve('./outage.hosted');
const startToday = useRelease('today');
/** How many emails wait, and how many jobs or deliveries of each caller. */
const backlog = isLongRun ? 100 : 31;

/** A relay and an HTTP receiver, which are down at first. The applications get the rights of the last release. */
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

  const url = await urlWithRightsOf(lastRelease, fixture);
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

it('after an outage and one success, two processes send all waiting emails, jobs and deliveries once', async () => {
  const { state, relay, args } = await startReceivers();
  const child = await startToday(program, args);
  fixture.onCleanup(child.stop);
  const here = await startHere(args);
  for (const [index, name] of emailHandlers.entries()) {
    await child.ask({ name, numbers: range(Math.floor(backlog / 3) + (index === 0 ? 1 : 0)) });
  }
  for (const name of callers) await here.answer({ name, numbers: range(backlog) });
  // Only the heads of the 25 keys are tried.
  await awaitRetries(4 * backlog + 25);
  await awaitFailing(database, 7);

  // Without a catch-up, the last retries would be due 18 minutes later.
  state.isDown = false;
  await passMinutes(database, 2);
  await here.answer({ name: 'welcome', numbers: [backlog] });
  for (const name of ['plain', 'batch', 'fax']) await child.ask({ name, numbers: [backlog] });
  await child.ask({ name: 'ordered', numbers: [-1] });
  const ended = await fixture.ended();

  expect(ended.filter(({ status, attempts }) => status !== 'succeeded' || attempts > 2)).toEqual([]);
  expect([...relay.mailboxes.values()].map((messages) => messages.length)).toEqual(Array(backlog + 1).fill(1));
  const callsOf = (name: string) => state.calls.filter((call) => call.name === name);
  const numbersOf = (name: string) => callsOf(name).flatMap(({ numbers }) => numbers);
  for (const name of ['plain', 'batch', 'fax']) {
    expect(numbersOf(name).toSorted((a, b) => a - b)).toEqual(range(backlog + 1));
  }
  const byKey = (a: number, b: number) => (a % 25) - (b % 25);
  expect(numbersOf('ordered').toSorted(byKey)).toEqual(range(backlog + 1, -1).toSorted(byKey));
  expect(callsOf('batch').length).toBeLessThan(backlog + 1);
});
