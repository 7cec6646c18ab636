// Finds statements that read unrelated rows.
//
// Statistics stay fresh, and only recording, sending and clean-up must also survive wrong ones. A migration lets
// autovacuum analyze the busy tables early. But no analysis sees uncommitted rows, and the next one can be a minute
// away. Pages, counters and operators' actions may be slow for that minute.
//
// `growth.e2e.spec.ts` checks both halves of that rule. It plays a round of public calls beside 6,000 unrelated
// deliveries, and `auto_explain` reports each plan as it really ran, also in triggers and foreign keys. A round needs
// only a few rows. So a step that reads hundreds has read unrelated ones, and would grow with them.
//
// - From a calm time, before failures, holds and dedupe keys: Recording, sending and clean-up.
// - The same, after autovacuum has analyzed what its settings select: Those, and the operators' and customers' calls.
// - From emptied tables, with one dominant tenant: Recording, sending and clean-up.
// - Fresh, with one dominant tenant: All.
//
// `limits.ts` has the limits, and lists the surveys: statements whose job is to count or to visit each receiver. They
// may read each row twice.
//
// Add a call that runs it, and give a new table its rows in `unrelated-rows.ts`. If the test then fails, it prints the
// step of the plan, the statement and its callers.
//
// - Joins a list with a whole table: Look up each row by itself: `CROSS JOIN LATERAL (… OFFSET 0)`.
// - Takes another index that has one of the columns: Ask for an order that only the right index has, as `holdOfLaneSql`
//   does.
// - Belongs to an `UPDATE` of rows that it has locked: Find them by `ctid`, or with `byId`.
// - Plans that are made while an index is about to gain a level. If the planner expects no rows, it prefers the index
//   with fewer levels, even to one with the right order. That can happen to `delivery_lanes` at a few hundred holds,
//   and ends with the next analysis. The test's plans are made on empty or on filled tables.
// - A purge in the application's transaction has that connection's settings. If `delivery_attempts` was analyzed while
//   it was emptied, the foreign key reads all of it until the next analysis.
// - Dead rows and long lists. `growth` has the tests for those.
import { DeliveryOperations } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { QueueCounter } from '../../../libs/monitoring/src';
import { useApp } from '../../support/fixture';
import { startTestReceiver } from '../../support/receiver';
import { stopAutovacuum } from '../../support/test-database';
import { type StepRead, watchSteps } from '../growth/support/reads';
import { applicationCalls } from './application-calls';
import { describeExcess, isOfApplication, unrelatedDeliveries as count } from './limits';
import { operatorCalls } from './operator-calls';
import { type Calls, Round, type Stage } from './round';
import { startShop } from './shop';
import { addUnrelatedRows, deleteAllRows } from './unrelated-rows';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const allCalls = { ...applicationCalls, ...operatorCalls };
const timeoutMs = 300_000;
let stage: Stage;
let stepsOf: Awaited<ReturnType<typeof watchSteps>>;

beforeAll(async () => {
  await database.query(stopAutovacuum);
  stepsOf = await watchSteps(database);
  const receiver = fixture.keep(await startTestReceiver());
  receiver.answer((_, { req }) => {
    const status = Number(req.url!.slice(1));
    return status === 429 ? { status, headers: { 'retry-after': '600' } } : status;
  });
  const urlFor = (status: number): string => new URL(`/${status}`, receiver.url).href;
  const app = fixture.keep(await startShop(database.url, urlFor(200)));
  await app.get(DeliveryOperations).pause({ channel: 'handlers', lane: 'paused' }, { actor: 'ada' });
  const { endpoint } = await app
    .get(Webhooks)
    .of('large')
    .create({ url: urlFor(200) });
  stage = {
    app,
    database,
    urlFor,
    largeEndpoint: endpoint.id,
    addRows: (rows) => addUnrelatedRows(database, rows, endpoint.id),
  };
}, timeoutMs);

async function play(calls: Calls, repetitions: number): Promise<void> {
  const round = new Round(stage, repetitions);
  for (const call of Object.values(calls)) await call(round);
}

/** Lets the connections cache their plans. */
const warmUp = (): Promise<void> => play(applicationCalls, 6);

/** Waits for the counts in the background. One that began before an analysis still runs with the older statistics. */
const finishCounts = (): Promise<void> => stage.app.get(QueueCounter).runOnce();

async function stepsIn(calls: Calls): Promise<StepRead[]> {
  const steps = await stepsOf(() => play(calls, 1));
  // Without this, a run in which PostgreSQL reported no plans would pass.
  expect(new Set(steps.map(({ statement }) => statement)).size).toBeGreaterThan(100);
  return steps;
}

/** Analyzes the tables that autovacuum would analyze at its next turn, given their settings. */
async function analyzeLikeAutovacuum(): Promise<void> {
  const setting = (name: string): string =>
    `coalesce((SELECT option_value FROM pg_options_to_table(c.reloptions) WHERE option_name = '${name}'), current_setting('${name}'))::float8`;
  await database.query('SELECT pg_stat_force_next_flush()');
  const due = await database.query<{ name: string }>(`
    SELECT c.oid::regclass::text AS name FROM pg_stat_user_tables s JOIN pg_class c ON c.oid = s.relid
     WHERE s.n_mod_since_analyze > ${setting('autovacuum_analyze_threshold')} + ${setting('autovacuum_analyze_scale_factor')} * greatest(c.reltuples, 0)`);
  await database.query(`ANALYZE ${due.map(({ name }) => name).join()}`);
}

describe('trouble after a calm time', () => {
  beforeAll(async () => {
    await stage.addRows({ from: count, count: count / 2, mix: 'calm' });
    await database.query('VACUUM ANALYZE');
    await warmUp();
    await stage.addRows({ from: 0, count, mix: 'troubled' });
  }, timeoutMs);

  it(
    'recording, sending and clean-up read only their own rows before the next analysis',
    async () => {
      expect(describeExcess((await stepsIn(applicationCalls)).filter(isOfApplication))).toBe('');
    },
    timeoutMs,
  );

  it(
    'all statements read only their own rows once autovacuum has had its turn',
    async () => {
      await analyzeLikeAutovacuum();
      await finishCounts();
      expect(describeExcess(await stepsIn(allCalls))).toBe('');
    },
    timeoutMs,
  );
});

describe('tables that were analyzed while they were emptied', () => {
  beforeAll(async () => {
    await deleteAllRows(database);
    await database.query('VACUUM FULL');
    await stage.addRows({ from: 0, count: 100, mix: 'troubled' });
    await deleteAllRows(database);
    // The statistics now have pages without rows, so the planner expects no rows however many pages there are.
    await database.query('VACUUM (ANALYZE, TRUNCATE false)');
    await warmUp();
    await stage.addRows({ from: 0, count, mix: 'dominant' });
  }, timeoutMs);

  it(
    'recording, sending and clean-up read only their own rows before the next analysis',
    async () => {
      expect(describeExcess((await stepsIn(applicationCalls)).filter(isOfApplication))).toBe('');
    },
    timeoutMs,
  );

  it(
    'all statements read only their own rows with fresh statistics and a dominant tenant',
    async () => {
      await database.query('ANALYZE');
      await finishCounts();
      expect(describeExcess(await stepsIn(allCalls))).toBe('');
    },
    timeoutMs,
  );
});
