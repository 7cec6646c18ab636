// A serverless host starts thousands of processes a day, and each leaves a report with all of its handlers.
import { scheduled } from 'nest-deliveries';
import { Client } from 'pg';
import { ProcessReports } from '../../../libs/queue/src';
import { workOf } from '../../support/database/work';
import { useApp } from '../../support/fixture';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { isLongRun } from '../../support/long-run';
import { until } from '../../support/until';

const fixture = useApp();
const { database } = fixture;

/** Adds reports of earlier processes that are like the only live one. */
async function addColdStarts(count: number): Promise<void> {
  await database.query(`
    INSERT INTO deliveries.delivery_processes
    SELECT (jsonb_populate_record(p, jsonb_build_object(
              'id', gen_random_uuid(), 'started_at', at, 'seen_at', at, 'live_until', at, 'stopped_at', at))).*
      FROM deliveries.delivery_processes p, generate_series(1, ${count}) n,
           LATERAL (SELECT now() - interval '23 hours' + n * interval '1 s' AS at) t
     WHERE p.live_until > now()`);
  await database.query('VACUUM FULL ANALYZE deliveries.delivery_processes');
}

/** How many pages the reports take. */
async function tablePages(): Promise<number> {
  const [table] = await database.query<{ relpages: number }>(
    `SELECT relpages FROM pg_class WHERE oid = 'deliveries.delivery_processes'::regclass`,
  );
  return table!.relpages;
}

it('cold starts cost the list of schedules two scans of the reports, however many schedules there are', async () => {
  const names = ['billing', 'clean-up', 'digest', 'exports', 'reminders'];
  const handlers = names.map((name) => handlerOf(scheduled('0 3 1 1 *'), { name }));
  const { operations } = await fixture.start(handlers, { runsOperations: false });
  await until('the schedules are stored', async () => (await operations.schedules()).length === names.length);
  const measureWithMore = async (coldStarts: number) => {
    await addColdStarts(coldStarts);
    const { buffers } = await workOf(database, () => operations.schedules());
    return { buffers, pages: await tablePages() };
  };

  const few = await measureWithMore(100);
  const many = await measureWithMore(isLongRun ? 10_000 : 900);

  expect(many.buffers - few.buffers).toBeLessThanOrEqual(2 * (many.pages - few.pages));
  expect((await operations.schedules()).map(({ handler }) => handler)).toEqual(names);
});

it('a report reads none of the reports of stopped processes', async () => {
  const { module } = await fixture.start([handlerOf(orderPaid, { name: 'crm' })], { runsOperations: false });
  const measureWithMore = async (coldStarts: number) => {
    await addColdStarts(coldStarts);
    const { buffersOfEach } = await workOf(database, () => module.get(ProcessReports).report());
    // The first statement reads the environment, and the second stores the report.
    return { buffers: buffersOfEach[1]!, pages: await tablePages() };
  };
  // Loads the catalog.
  await measureWithMore(200);

  const few = await measureWithMore(0);
  const many = await measureWithMore(isLongRun ? 10_000 : 1_800);

  expect(many.buffers - few.buffers).toBeLessThan((many.pages - few.pages) / 2);
});

it('a start leaves out the migration of current tables, and the comparisons that can find nothing', async () => {
  const query = jest.spyOn(Client.prototype, 'query');
  const countInStart = async (...parts: string[]) => {
    query.mockClear();
    await fixture.start([handlerOf(orderPaid, { name: 'crm' })], { runsOperations: false, migrate: true });
    const texts = query.mock.calls.map(([statement]: any[]) => String(statement.text ?? statement));
    return parts.map((part) => texts.filter((text) => text.includes(part)).length);
  };
  fixture.onCleanup(() => jest.restoreAllMocks());

  expect(await countInStart('$turn$', 'WITH process AS')).toEqual([0, 0]);
  expect(await countInStart('$turn$', 'WITH process AS', '"isFirstStart"')).toEqual([0, 1, 1]);
});
