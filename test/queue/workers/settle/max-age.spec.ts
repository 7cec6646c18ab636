import { retry, succeeded } from 'nest-deliveries';
import { QueueCounter } from '../../../../libs/monitoring/src';
import { OwnDatabase } from '../../../../libs/queue/src/database/connections/own-database';
import { TestClock } from '../../../../libs/testing/src/test-clock';
import { enqueue, enqueueOne } from '../../../support/channels/enqueue';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import { type Line, lineTo } from '../../../support/database/proxy';
import { attemptsOf, rowOf, rowsOf } from '../../../support/database/rows';
import { scriptedChannel } from '../../../support/channels/scripted-channel';
import { type DeliveriesApp, startDeliveriesApp } from '../../../support/deliveries-app';

let app: DeliveriesApp;
let line: Line | undefined;

const { database } = useApp({
  async tearDown() {
    line?.thaw();
    await app.close();
    await line?.close();
    line = undefined;
    jest.restoreAllMocks();
  },
});

/** Recorded as due in an hour, so that the test can change the row before a worker claims it. */
const ahead = (): { notBefore: Date } => ({ notBefore: new Date(Date.now() + 3_600_000) });
const release = (id: string, and: string): Promise<unknown> =>
  database.query(`UPDATE deliveries.deliveries SET due_at = clock_timestamp(), ${and} WHERE id = $1`, [id]);

const untilEnded = (ids: readonly string[]): Promise<unknown> =>
  until('all have ended', async () => (await rowsOf(database, ids)).every(({ status }) => status !== 'pending'));

it('fails deliveries older than maxAge or past their deadline without sending them; a manual retry restarts the age', async () => {
  const channel = scriptedChannel({ name: 'mail', maxAge: '1h' });
  app = await startDeliveriesApp(database.url, [channel.type]);
  const [old, justInTime, retried, retriedLongAgo] = (await enqueue(app, channel, [{}, {}, {}, {}], ahead())) as [
    string,
    string,
    string,
    string,
  ];
  const overdue = await enqueueOne(app, channel, {}, { ...ahead(), deadline: new Date(Date.now() + 7_200_000) });
  await release(old, `waiting_since = clock_timestamp() - interval '3601 s'`);
  await release(justInTime, `waiting_since = clock_timestamp() - interval '3540 s'`);
  await release(retried, `waiting_since = clock_timestamp() - interval '3540 s'`);
  await release(retriedLongAgo, `waiting_since = clock_timestamp() - interval '3601 s'`);
  await release(overdue, `deadline = clock_timestamp() - interval '1 ms', waiting_since = clock_timestamp()`);
  const expired = [old, retriedLongAgo, overdue];
  await untilEnded([...expired, justInTime, retried]);

  for (const row of await rowsOf(database, expired)) {
    expect(row).toMatchObject({ status: 'failed', last_error: 'expired', attempts: 1, claim_token: null });
    expect(row.settled_at).not.toBeNull();
  }
  expect(await attemptsOf(database, ...expired)).toEqual(
    expired.map(() => ({ number: 1, outcome: 'failed', error: 'expired' })),
  );
  expect((await rowsOf(database, [justInTime, retried])).map(({ status }) => status)).toEqual([
    'succeeded',
    'succeeded',
  ]);
  expect(channel.calls.map(({ id }) => id).toSorted()).toEqual([justInTime, retried].toSorted());
  await until('all are counted', () => app.tally.of('mail').failed === 3 && app.tally.of('mail').succeeded === 2);
  expect(app.tally.of('mail')).toEqual({ succeeded: 2, retried: 0, failed: 3, lease_lost: 0 });
});

it('sends a delivery that was scheduled for later than maxAge, and counts its age from the scheduled time', async () => {
  const channel = scriptedChannel({ name: 'mail', maxAge: '7d' });
  channel.on('busy', () => retry(503, { retryAfter: 6 * 86_400_000 }));
  app = await startDeliveriesApp(database.url, [channel.type]);
  const clock = new TestClock(app.module.get(OwnDatabase), '"deliveries"');
  const counted = async (): Promise<number> => {
    const counter = app.module.get(QueueCounter);
    await counter.runOnce();
    await counter.runOnce();
    return counter.latest.get('mail')!.oldest;
  };
  const oldest = async (): Promise<Date | null> => (await app.operations.channelStates())[0]!.oldestWaitingSince;
  const later = { notBefore: new Date(Date.now() + 30 * 86_400_000) };
  const ids = await enqueue(app, channel, [{}, { script: 'busy' }], later);
  await clock.advance('29d');
  expect([await counted(), await oldest()]).toEqual([0, null]);
  await clock.advance('1d');
  await until('both are sent', () => channel.calls.length === 2);
  await until('both are settled', async () => (await rowsOf(database, ids)).every((row) => row.claim_token === null));
  expect((await rowsOf(database, ids)).map(({ status }) => status)).toEqual(['succeeded', 'pending']);
  // The waiting time starts when it becomes due, which was a moment ago.
  expect(await counted()).toBeLessThan(60);
});

it('fails immediately, with the error of the attempt, if a retry would be later than maxAge or the deadline', async () => {
  const channel = scriptedChannel({ name: 'mail', maxAge: '1h', maxAttempts: 3, retry: { first: '10m', max: '10m' } });
  channel.on('busy', () => retry(503, { retryAfter: '600' }));
  app = await startDeliveriesApp(database.url, [channel.type]);
  const recorded = await enqueue(
    app,
    channel,
    Array.from({ length: 6 }, () => ({ script: 'busy' })),
    ahead(),
  );
  const [young, old, retried, retriedLongAgo, tried, triedOut] = recorded as [
    string,
    string,
    string,
    string,
    string,
    string,
  ];
  const short = await enqueueOne(app, channel, { script: 'busy' }, { deadline: new Date(Date.now() + 540_000) });
  await release(young, `waiting_since = clock_timestamp() - interval '40 min'`);
  await release(old, `waiting_since = clock_timestamp() - interval '51 min'`);
  // An operator's retry resets both the age and the number of attempts.
  const daysOld = `waiting_since = clock_timestamp()`;
  await release(retried, `${daysOld} - interval '40 min'`);
  await release(retriedLongAgo, `${daysOld} - interval '51 min'`);
  await release(tried, `${daysOld}, attempts = 5, attempts_at_retry = 4`);
  await release(triedOut, `${daysOld}, attempts = 6, attempts_at_retry = 4`);
  const ended = [old, short, retriedLongAgo, triedOut];
  await untilEnded(ended);
  expect(await rowsOf(database, ended)).toMatchObject(
    [1, 1, 1, 7].map((attempts) => ({ status: 'failed', last_error: '503', attempts })),
  );
  const waiting = [young, retried, tried];
  const rows = await until('the others wait', async () => {
    const found = await rowsOf(database, waiting);
    return found.every(({ last_error }) => last_error === '503') && found;
  });
  expect(rows).toMatchObject([1, 1, 6].map((attempts) => ({ status: 'pending', attempts })));
  expect(channel.calls).toHaveLength(7);
});

it('does not send a delivery that expired while the reply to its claim was delayed', async () => {
  line = await lineTo(database.url);
  const channel = scriptedChannel({ name: 'mail', maxAge: '1h', workers: 1, lease: '10m' });
  channel.on('', succeeded);
  app = await startDeliveriesApp(database.url, [channel.type], { connection: line.connection, pollInterval: '1h' });
  await enqueueOne(app, channel, {});
  app.workers.wake();
  await until('the first claim has ended', () => app.tally.of('mail').succeeded === 1);
  const id = await enqueueOne(app, channel, {}, { deadline: new Date(Date.now() + 60_000) });
  const frozen = line.freezeReplyTo('deliveries_claim\0');
  app.workers.wake();
  await frozen;
  const claimed = await until('the claim is committed', async () => {
    const row = await rowOf(database, id);
    return row.claim_token !== null && row;
  });
  expect(claimed.status).toBe('pending');
  const now = performance.now.bind(performance);
  jest.spyOn(performance, 'now').mockImplementation(() => now() + 61_000);
  line.thaw();
  await untilEnded([id]);
  expect(await rowOf(database, id)).toMatchObject({ status: 'failed', last_error: 'expired' });
  expect(channel.calls).toHaveLength(1);
});
