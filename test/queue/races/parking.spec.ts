import { randomUUID } from 'node:crypto';
import { Client } from 'pg';
import { Claimer } from '../../../libs/queue/src/workers/claim/claimer';
import { statements, statementText } from '../../../libs/queue/src/workers/claim/statements';
import { ScanCursor } from '../../../libs/queue/src/workers/claim/scan-cursor';
import { WorkerDatabase } from '../../../libs/queue/src/database/connections/worker-database';
import { endHoldSql, holdLaneSql } from '../../../libs/queue/src/channels/pause/lane-holds.sql';
import { insertUnordered } from '../channels/order/support/crowd';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';

const schema = '"deliveries"';
const lock = 4_712;

let workers: WorkerDatabase;
let claimer: Claimer;
let clients: Client[];

const { database } = useApp({
  async tearDown() {
    await Promise.all(clients.map((client) => client.end()));
    await workers.close();
  },
});

beforeEach(async () => {
  workers = new WorkerDatabase({ connectionString: database.url });
  claimer = new Claimer(workers, schema);
  clients = [];
  await insertUnordered(database, 3, { lane: `'a'` });
});

async function session(): Promise<Client> {
  const client = new Client({ connectionString: database.url });
  clients.push(client);
  await client.connect();
  return client;
}

/**
 * A statement that stops between its snapshot and its locks.
 *
 * @param text inserts the condition at which it waits
 * @returns `release` lets it continue
 */
async function gatedBy(text: (gate: string) => string): Promise<{ query: string; release: () => Promise<unknown> }> {
  const holder = await session();
  await holder.query('SELECT pg_advisory_lock($1)', [lock]);
  return {
    query: text(`pg_advisory_xact_lock_shared(${lock}) IS NOT NULL`),
    release: () => holder.query('SELECT pg_advisory_unlock($1)', [lock]),
  };
}

/** Resolves when the statement of {@link gatedBy} has its snapshot. */
const isWaiting = () =>
  until('the statement waits', async () => {
    const rows = await database.query(
      `SELECT FROM pg_locks WHERE locktype = 'advisory' AND objid = ${lock} AND NOT granted`,
    );
    return rows.length === 1;
  });

const hold = (ms: number) => database.query(holdLaneSql.text(schema), ['parcels', 'a', ms, ms, 'retry_after', null]);
const park = (client: { query(text: string, values: unknown[]): Promise<unknown> }) =>
  client.query(statementText(statements.park, schema, 'own'), ['parcels', ['a'], ['a'], 100]);
const claimed = async (): Promise<number> =>
  (await claimer.claimLanes({ channel: 'parcels', slots: 10, lease: 60_000, cursor: new ScanCursor() })).claims.length;
const isParked = async (): Promise<boolean[]> =>
  (await database.query<{ parked: boolean }>('SELECT parked FROM deliveries.deliveries')).map(({ parked }) => parked);

test('a resume waits for deliveries that are being parked, and they are woken afterwards', async () => {
  await hold(3_600_000);
  const parking = await session();
  await parking.query('BEGIN');
  await park(parking);
  const resuming = await session();
  const resumed = resuming.query(endHoldSql.text(schema), ['parcels', 'a', null]);
  await until('the resume waits', async () => {
    const rows = await database.query(
      `SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()`,
    );
    return rows.length === 1;
  });
  await parking.query('COMMIT');
  await resumed;
  expect(await isParked()).toEqual([true, true, true]);
  expect(await claimed()).toBe(0);
  expect(await claimer.wakeParked('parcels')).toBe(3);
  expect(await claimed()).toBe(3);
});

test('the row of a lane stays if deliveries were parked after the snapshot in which there were none', async () => {
  await hold(3_600_000);
  const parking = await session();
  // `now()` is the start of the transaction, in which the lane is still held.
  await parking.query('BEGIN');
  await parking.query('SELECT now()');
  await database.query(endHoldSql.text(schema), ['parcels', 'a', null]);

  const waking = await session();
  const { query, release } = await gatedBy((gate) =>
    statementText(statements.wake, schema, 'own').replace('h.look_at <= now()', `h.look_at <= now() AND ${gate}`),
  );
  const woken = waking.query<{ woken: number }>(query, ['parcels', 100, 100]);
  await isWaiting();
  await park(parking);
  await parking.query('COMMIT');
  expect(await isParked()).toEqual([true, true, true]);
  await release();
  expect((await woken).rows).toEqual([{ woken: 0 }]);

  expect(await claimer.wakeParked('parcels')).toBe(3);
  expect(await claimed()).toBe(3);
  await claimer.wakeParked('parcels');
  expect(await database.query('SELECT FROM deliveries.delivery_lanes')).toEqual([]);
});

test('deliveries that are parked after the snapshot of a claim stay parked, and are not claimed', async () => {
  const claiming = await session();
  const { query, release } = await gatedBy((gate) =>
    statementText(statements.lanes, schema, 'own').replace(
      'LIMIT visited.taken',
      `LIMIT CASE WHEN ${gate} THEN visited.taken END`,
    ),
  );
  const values = { channel: 'parcels', lease: 60_000, token: randomUUID(), firstGroup: '' };
  const objects = { firstMembers: '{}', rounds: '{}', groupLimits: '{}', memberLimits: '{}' };
  // The other parameters are limits.
  const claim = claiming.query<{ id: string | null }>(
    query,
    statements.lanes.parameters.map((name) => ({ ...values, ...objects })[name as string] ?? 10),
  );
  await isWaiting();
  await hold(3_600_000);
  await park(database);
  expect(await isParked()).toEqual([true, true, true]);
  await release();
  expect((await claim).rows).toMatchObject([{ id: null, report: { visits: [{ taken: 3 }] } }]);
  expect(await database.query('SELECT parked, claim_token FROM deliveries.deliveries')).toEqual(
    Array(3).fill({ parked: true, claim_token: null }),
  );
});
