// @runs-alone
import { setTimeout as sleep } from 'node:timers/promises';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { deliveryEvent } from 'nest-deliveries';
import { Client } from 'pg';
import { useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { until } from '../../support/until';

const count = 100_000;
const reportDue = deliveryEvent<{ accountId: string; at: string }>('report_due');
const pinged = deliveryEvent('pinged');

const fixture = useApp();
const { database } = fixture;

/** Stores schedules that are due at `dueAt`, which is SQL. Half have one of 50 expressions, and half an interval. */
const storeSchedules = (schedules: number, dueAt: string) =>
  database.query(`
    TRUNCATE deliveries.event_schedules;
    INSERT INTO deliveries.event_schedules (type, key, expression, time_zone, every_ms, payload, next_at, due_at)
    SELECT 'report_due', n, CASE WHEN n % 2 = 0 THEN format('%s 8 1 1 *', n / 2 % 50) END,
           CASE WHEN n % 2 = 0 THEN 'Europe/Berlin' END, CASE WHEN n % 2 = 1 THEN 3600000 END,
           json_build_object('accountId', n::text), ${dueAt}, ${dueAt}
      FROM generate_series(1, ${schedules}) n`);

/** Starts a worker whose reports wait, so that only recording is measured. */
async function startWorker(onPing = (): void => undefined, options = {}) {
  const report = handlerOf(reportDue, { name: 'report', delay: '1h' });
  return await fixture.start([report, handlerOf(pinged, { name: 'ping' }, onPing)], { pollInterval: '1s', ...options });
}

/** Returns the bytes that the heap holds after a garbage collection. */
function liveBytes(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return getHeapStatistics().used_heap_size;
}

it('records 100,000 due schedules in at most twice the time of one emit, beside the jobs of another handler', async () => {
  const waitsMs: number[] = [];
  let pingedAt = 0;
  const { recorder } = await startWorker(() => void waitsMs.push(performance.now() - pingedAt));
  const at = new Date().toISOString();
  const emitBeganAt = performance.now();
  await recorder.emit(Array.from({ length: count }, (_, n) => reportDue({ accountId: String(n), at })));
  const emitMs = performance.now() - emitBeganAt;
  await database.truncate('deliveries.deliveries, deliveries.events');

  const bytesBefore = liveBytes();
  await storeSchedules(count, `date_trunc('second', now())`);
  const query = Reflect.get(Client.prototype, 'query');
  let statements = 0;
  Client.prototype.query = function (this: Client, ...given: any[]) {
    statements += 1;
    return Reflect.apply(query, this, given);
  } as typeof query;
  fixture.onCleanup(() => (Client.prototype.query = query));

  const beganAt = performance.now();
  let ticksMs = 0;
  let grownBytes = 0;
  const dueSql = 'SELECT FROM deliveries.event_schedules WHERE due_at <= now() LIMIT 1';
  void until(
    'all ticks are recorded',
    async () => (await sleep(200), await database.query(dueSql)).length === 0,
    30_000,
  ).then(() => (ticksMs = performance.now() - beganAt));
  const isRecording = (): boolean => ticksMs === 0;
  for (let pings = 1; isRecording(); pings += 1) {
    pingedAt = performance.now();
    await recorder.emit(pinged());
    await until('the ping has run', () => waitsMs.length === pings);
    if (pings === 8) grownBytes = liveBytes() - bytesBefore;
    await sleep(500);
  }

  const figures = { emitMs, ticksMs, statements, longestWaitMs: Math.max(...waitsMs), grownMiB: grownBytes / 2 ** 20 };
  process.stdout.write(`${JSON.stringify(figures)}\n`);
  const [recorded] = await database.query(
    `SELECT count(*)::int, count(DISTINCT payload->>'accountId')::int AS accounts FROM deliveries.events WHERE type = 'report_due'`,
  );
  expect(recorded).toEqual({ count, accounts: count });
  expect(ticksMs).toBeLessThanOrEqual(2 * emitMs);
  expect(statements).toBeLessThan(count / 50);
  expect(figures.longestWaitMs).toBeLessThan(1_000);
  expect(figures.grownMiB).toBeLessThan(64);
}, 400_000);

it('reads only the height of an index more for 100,000 schedules that are not due than for ten', async () => {
  async function buffersOf(call: string): Promise<number> {
    // The first call reads the catalog.
    await database.query(`SELECT deliveries.${call}`);
    const [row] = await database.query<any>(`EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) SELECT deliveries.${call}`);
    const { Plan: plan } = row['QUERY PLAN'][0];
    return plan['Shared Hit Blocks'] + plan['Shared Read Blocks'];
  }
  async function costWith(schedules: number): Promise<Record<string, number>> {
    await storeSchedules(schedules, `now() + interval '1 hour'`);
    return {
      poll: await buffersOf('next_event_ticks()'),
      situation: await buffersOf('event_schedule_troubles()'),
      page: await buffersOf(`find_event_schedules('report_due', NULL, 'report_due', '8', 2)`),
    };
  }
  const [few, many] = [await costWith(10), await costWith(count)];
  process.stdout.write(`${JSON.stringify({ few, many })}\n`);
  for (const name of Object.keys(few)) expect(many[name]).toBeLessThanOrEqual(few[name]! + 5);

  await startWorker(undefined, { pollInterval: 50 });
  await sleep(500);
  const spy = jest.spyOn(Client.prototype, 'query');
  await sleep(1_000);
  const texts = spy.mock.calls.map(([given]: any[]) => String(given.text ?? given));
  spy.mockRestore();
  expect(texts.filter((text) => text.includes('AS event_ticks')).length).toBeGreaterThan(0);
  expect(texts.filter((text) => /event_schedules|AS "isStopped"/.test(text))).toEqual([]);
}, 120_000);
