// A queue is often empty when autovacuum looks at it. An outage then fills it, and an operator acts on the backlog.
import type { Operation } from 'nest-deliveries';
import { insertDeliveries } from '../../support/database/insert-deliveries';
import { Partners } from '../../operations/support/partners';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { stopAutovacuum } from '../../support/test-database';
import { until } from '../../support/until';
import { watchSteps } from '../growth/support/reads';
import { callEmpty, cleanedTables } from '../queue/support/empty-statistics';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const tables = [...cleanedTables, 'delivery_operation_receivers'];
const actor = 'ada';
/** The deliveries that an action changes. As many others have succeeded. */
const backlog = 600;
/** What one step of a plan may look at. A step that compares each row of a batch with the table looks at far more. */
const limit = 20 * backlog;

let app: DeliveriesApp;
let stepsOf: Awaited<ReturnType<typeof watchSteps>>;

beforeAll(async () => {
  await database.query(stopAutovacuum);
  stepsOf = await watchSteps(database);
  app = await fixture.start([Partners], { run: [] });
});

async function ended(begun: Promise<Operation>): Promise<Operation> {
  const { id } = await begun;
  return until('the operation has ended', async () => {
    const operation = await app.operations.operation(id);
    return operation?.endedAt ? operation : false;
  });
}

const all = { channel: 'partners' };
const failed = { ...all, status: 'failed' } as const;
const cancelAll = () => ended(app.operations.begin('cancel', all, { actor, startIn: 0 }));

const actions = [
  ['retry', 'failed', async () => (await ended(app.operations.begin('retry', failed, { actor, over: 0 }))).done],
  ['send', 'pending', async () => (await ended(app.operations.begin('send', all, { actor, over: 0 }))).done],
  ['cancel', 'pending', async () => (await cancelAll()).done],
  ['restore', 'pending', async () => (await ended(app.operations.restore((await cancelAll()).id, { actor }))).done],
] as const;

describe('if the statistics call the tables empty', () => {
  it.each(actions)('%s reads about what it changes', async (name, status, act) => {
    await database.truncate(tables.map((table) => `deliveries.${table}`).join());
    const rows = {
      count: backlog,
      channel: 'partners',
      lane: `'lane ' || n % 3`,
      error: `'503'`,
      age: `interval '1 min'`,
    };
    // A cancelled delivery with an ordering key can't be restored.
    await insertDeliveries(database, {
      ...rows,
      status,
      key: name === 'restore' ? 'NULL' : `CASE WHEN n % 2 = 0 THEN 'key ' || n END`,
    });
    await insertDeliveries(database, rows);
    await database.query('ANALYZE');
    await callEmpty(database, { name, empty: tables, hadRows: true });

    const steps = await stepsOf(async () => expect(await act()).toBe(backlog));

    const overLimit = steps
      .filter((step) => Math.max(step.rows, step.pages) > limit)
      .map(
        ({ statement, step, rows: read, pages }) =>
          `${read} rows, ${pages} pages: ${step} in ${statement.slice(0, 90)}`,
      );
    expect(overLimit.join('\n')).toBe('');
  });
});
