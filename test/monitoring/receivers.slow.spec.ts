import { randomUUID } from 'node:crypto';
import { OwnDatabase } from '../../libs/queue/src/database/connections/own-database';
import { addCountsSql, mergeReceiversSql } from '../../libs/monitoring/src/reports/receiver-reports.sql';
import type { Queue } from '../../libs/queue/src/database/queue';
import type { AttemptObserver } from '../../libs/queue/src/workers/attempt/attempt-observer';
import type { CatchUps } from '../../libs/queue/src/workers/catch-up/catch-ups';
import { ReceiverReports, reportParameters } from '../../libs/monitoring/src/reports/receiver-reports';
import { ReceiverTally } from '../../libs/monitoring/src/reports/receiver-tally';
import { useApp } from '../support/fixture';

const observer = { subscribe: () => undefined, onFlush: () => undefined } as unknown as AttemptObserver;
const catchUps = { begin: () => undefined } as unknown as CatchUps;
const samples = { sampleActive() {}, forgetTimes() {}, stop() {} } as never;
let own: OwnDatabase;

const { database } = useApp({ database: 'shared', tearDown: () => own.onApplicationShutdown() });

beforeAll(() => {
  own = new OwnDatabase({ connectionString: database.url }, { max: 1, name: 'test' });
});

const minute = 60_000;

/** A generator with a seed, so that a failure can be repeated. */
function randomFrom(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state * 1_103_515_245 + 12_345) % 2_147_483_648;
    return state / 2_147_483_648;
  };
}

/** Makes JSON of maps, but leaves out the connections and the timer. */
const keepMaps = (key: string, value: unknown): unknown =>
  ['database', 'logger', 'timer'].includes(key) ? undefined : value instanceof Map ? [...value] : value;

interface Attempted {
  readonly at: number;
  readonly ok: boolean;
}

/** What an observer of all attempts would say. */
function truthOf(attempts: readonly Attempted[]): { failingSince: number | undefined; outages: [number, number][] } {
  const outages: [number, number][] = [];
  let since: number | undefined;
  let failures = 0;
  for (const { at, ok } of attempts) {
    if (!ok) {
      since ??= at;
      failures += 1;
    } else if (since !== undefined) {
      if (at - since >= minute && failures >= 3) outages.push([since, at]);
      since = undefined;
      failures = 0;
    }
  }
  return { failingSince: since, outages };
}

/** An attempt that has taken 5 ms, and has succeeded unless it has an error. */
function attempt(lane: string, error?: string, { waited = 0, endedAt = performance.now() } = {}) {
  const outcome = error ? 'retried' : 'succeeded';
  return {
    channel: 'mail',
    lane,
    deliveryId: randomUUID(),
    attempt: 1,
    outcome,
    error,
    times: { waited, took: 5, endedAt },
    deliveryMs: waited + 5,
  } as const;
}

it('counts a delay in the first bucket that it does not exceed', () => {
  const tally = new ReceiverTally();
  for (const ms of [10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 30_000, 60_000, 300_000, 3_600_000]) {
    tally.add(attempt('a', undefined, { waited: ms - 5 }));
    tally.add(attempt('a', undefined, { waited: ms - 4 }));
  }
  expect(tally.takeChannels().get('mail')!.delays).toEqual([1, ...Array(13).fill(2), 1]);
});

it('notes whether the errors since the last success differ, and ignores refused addresses of email handlers', () => {
  const tally = new ReceiverTally();
  const errors = { same: ['500', '503', '', '503', '503'], mixed: ['500', '503'] };
  Object.entries(errors).forEach(([lane, all]) => all.forEach((error) => tally.add(attempt(lane, error))));
  tally.add({ ...attempt('a', '550'), channel: 'email.handlers', handler: 'a' });
  expect(tally.takeReceivers(() => true).map(({ report }) => report.errorsDiffer)).toEqual([false, true]);
});

it('writes the first three failures after a second, further ones once a minute, and counts every 5 seconds', async () => {
  jest.useFakeTimers();
  const written = { receivers: [] as number[], counts: [] as number[] };
  const run = (sql: unknown, values?: { lanes: string[] }) => {
    if (sql === mergeReceiversSql) written.receivers.push(performance.now() / 1_000);
    if (sql === addCountsSql && values!.lanes.includes('')) {
      written.counts.push(performance.now() / 1_000);
    }
    return [{ ms: minute }];
  };
  const connection = { rows: () => [], transaction: (work: (given: unknown) => unknown) => work(run) };
  const reports = new ReceiverReports(
    connection as never,
    { schema: 'deliveries' } as Queue,
    observer,
    catchUps,
    samples,
  );
  for (let second = 0; second < 61; second += 1) {
    reports.add(attempt('a', '503'));
    await jest.advanceTimersByTimeAsync(1_000);
  }
  jest.useRealTimers();
  expect([written.receivers, written.counts.slice(0, 3)]).toEqual([
    [1, 2, 3, 60],
    [1, 6, 11],
  ]);
});

it('stores an outage from three failures and a minute on', async () => {
  const tally = new ReceiverTally();
  const cases = { outage: [3, 60_001], brief: [3, 59_999], rare: [2, 60_001] };
  for (const [lane, [failures, lengthMs]] of Object.entries(cases)) {
    await database.query(`INSERT INTO deliveries.delivery_receivers (channel, lane, failing_since, failures)
      VALUES ('mail', '${lane}', '2020-01-01Z'::timestamptz - interval '${lengthMs} ms', ${failures})`);
    tally.add(attempt(lane, undefined, { endedAt: 0 }));
  }
  // The clocks of the process and of the database stand still.
  const watch = jest.spyOn(performance, 'now').mockReturnValue(0);
  const parameters = reportParameters(tally.takeReceivers(() => true));
  watch.mockRestore();
  await database.query(
    mergeReceiversSql.text('deliveries').replace('clock_timestamp()', `'2020-01-01Z'::timestamptz`),
    mergeReceiversSql.values(parameters),
  );
  expect(await database.query('DELETE FROM deliveries.delivery_outages RETURNING lane')).toEqual([{ lane: 'outage' }]);
  await database.truncate('deliveries.delivery_receivers');
});

it('forgets the oldest reports while the tables are missing', async () => {
  const missing = new OwnDatabase({ connectionString: database.url }, { max: 1, name: 'test', schema: 'missing' });
  const reports = new ReceiverReports(missing, { schema: 'missing' } as Queue, observer, catchUps, samples);
  const kept: number[] = [];
  for (let nth = 0; nth < 210; nth += 1) {
    reports.add(attempt(`${nth}`, '503'));
    await reports.flush();
    kept.push(JSON.stringify(reports, keepMaps).split('failingSince').length - 1);
  }
  expect(Math.max(...kept)).toBeLessThanOrEqual(101);
  await reports.close();
  await missing.onApplicationShutdown();
});

it('reads thousands of dead receivers once, and then only those that have begun to fail', async () => {
  const insert = `INSERT INTO deliveries.delivery_receivers (channel, lane, failing_since, failures) SELECT 'mail', $1::text || n, now() - $2::interval, 3
    FROM generate_series(1, $3::integer) n`;
  await database.query(insert, ['dead ', '30 days', 3_000]);
  const reports = new ReceiverReports(own, { schema: 'deliveries' } as Queue, observer, catchUps, samples);
  const clock = performance.now.bind(performance);
  let later = 0;
  const watch = jest.spyOn(performance, 'now').mockImplementation(() => clock() + later);
  const read = jest.spyOn(own, 'rows');
  const rowsRead: number[] = [];
  for (const step of [1, 2, 3]) {
    reports.add(attempt('alive'));
    await reports.flush();
    rowsRead.push((await (read.mock.results.at(-1)!.value as Promise<unknown[]>)).length);
    later += 6_000;
    if (step === 1) await database.query(insert, ['new ', '5 seconds', 2]);
  }
  watch.mockRestore();
  read.mockRestore();
  await reports.close();
  await database.truncate('deliveries.delivery_receivers, deliveries.delivery_counts');
  expect(rowsRead).toEqual([3_000, 2, 2]);
});

it('finds the state and the outages of receivers from the reports of three processes in any order', async () => {
  const random = randomFrom(20_261_222);
  const start = performance.now() - 60 * minute;
  const lanes = Array.from({ length: 150 }, (_, nth) => `lane ${nth}`);
  const histories = new Map(lanes.map((lane) => [lane, [] as Attempted[]]));
  const processes = [new ReceiverTally(), new ReceiverTally(), new ReceiverTally()];
  const down = new Map<string, boolean>();
  for (let step = 0; step < 150; step += 1) {
    for (const [nth, lane] of lanes.entries()) {
      if (random() < 0.03) down.set(lane, !down.get(lane));
      const at = start + step * 20_000 + nth * 10 + random() * 9_000;
      const ok = !down.get(lane);
      histories.get(lane)!.push({ at, ok });
      processes[Math.floor(random() * 3)]!.add(attempt(lane, ok ? undefined : '503', { endedAt: at }));
    }
    // Each process writes at its own time, so that a later report may arrive before an earlier one.
    for (const tally of processes) {
      if (random() < 0.6 && step < 149) continue;
      const receivers = tally.takeReceivers(() => true);
      if (receivers.length > 0) {
        await own.transaction((run) => run(mergeReceiversSql, reportParameters(receivers)));
      }
    }
  }

  const rows = await database.query<{ lane: string; failing: number | null }>(
    `SELECT lane, (extract(epoch FROM clock_timestamp() - failing_since) * 1000)::float8 AS failing FROM deliveries.delivery_receivers`,
  );
  const outages = await database.query<{ lane: string; since: Date; until: Date }>(
    'SELECT lane, since, until FROM deliveries.delivery_outages ORDER BY since',
  );
  const now = performance.now();
  const wrongStates = rows.filter(({ lane, failing }) => {
    const { failingSince } = truthOf(histories.get(lane)!);
    return (failing === null) !== (failingSince === undefined);
  });
  const late = rows.map(({ lane, failing }) => {
    const { failingSince } = truthOf(histories.get(lane)!);
    return failing === null || failingSince === undefined ? 0 : Math.abs(now - failingSince - failing);
  });
  const wrongOutages = lanes.filter(
    (lane) => outages.filter((each) => each.lane === lane).length !== truthOf(histories.get(lane)!).outages.length,
  );
  expect(rows).toHaveLength(lanes.length);
  expect(wrongStates).toEqual([]);
  // A success that another process reported earlier hides when exactly the failures before it began.
  expect(Math.max(...late)).toBeLessThan(minute);
  // Reports that arrive late can split an outage or hide one.
  expect(outages.length).toBeGreaterThan(200);
  expect(wrongOutages.length).toBeLessThan(lanes.length / 20);
});
