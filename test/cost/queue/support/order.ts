import { escapeLiteral } from 'pg';
import { giveBackSql } from '../../../../libs/queue/src/workers/claim/after-claim.sql';
import { Claimer } from '../../../../libs/queue/src/workers/claim/claimer';
import { noLimits, withClosedMembers } from '../../../../libs/queue/src/workers/claim/limits';
import { ScanCursor } from '../../../../libs/queue/src/workers/claim/scan-cursor';
import { WorkerDatabase } from '../../../../libs/queue/src/database/connections/worker-database';
import { probeSchedule } from '../../../../libs/queue/src/workers/limits/probing';
import { type OutcomeToWrite, Settler } from '../../../../libs/queue/src/workers/settle/settler';
import { settled } from '../../../support/settled';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { toQuery } from '../../../../libs/queue/src/database/connections/named-sql';

/** Cost of a statement: its total buffers, and buffers per claimed or settled row. */
export interface Cost {
  readonly rows: number;
  readonly perRow: number;
  readonly buffers: number;
}

interface Plan {
  readonly 'Shared Hit Blocks': number;
  readonly 'Shared Read Blocks': number;
  readonly 'Actual Rows': number;
}

/**
 * A worker's connection with its prepared statements, so that the measured statements and plans are the real ones. Each
 * measurement is rolled back.
 */
export interface Meter {
  readonly database: TestDatabase;
  claim(slots: number): Promise<Cost>;
  heads(slots: number): Promise<Cost>;
  /** What an idle worker asks. */
  poll(): Promise<Cost>;
  makeReady(): Promise<Cost>;
  /** @param busy Lanes that have no slots left; every other lane may use two */
  lanes(slots: number, busy: string): Promise<Cost>;
  /** Claims what may be sent in held lanes, such as probes. */
  held(slots: number): Promise<Cost>;
  /** Settles the claimed deliveries as succeeded and claims the next ones of their keys. */
  settle(): Promise<Cost>;
  /** Uses the statement for plain successes. */
  settleSuccesses(): Promise<Cost>;
  giveBack(): Promise<Cost>;
  /** Runs each statement until the connection has a generic plan for the current table. */
  planNow(): Promise<void>;
  close(): Promise<void>;
}

const lease = 60_000;
const probing = probeSchedule({ maxAge: 86_400_000, sendTimeout: 10_000, retry: { first: 10_000, max: 3_600_000 } });
const anyToken = '00000000-0000-4000-8000-000000000001';

/** Writes a parameter as SQL, because `EXECUTE` takes no bound values. Lists hold only numbers and plain names. */
function toLiteral(value: unknown): string {
  if (value === null) return 'NULL';
  if (Array.isArray(value)) return escapeLiteral(`{${value.join()}}`);
  return escapeLiteral(typeof value === 'string' ? value : JSON.stringify(value));
}

export async function meter(): Promise<Meter> {
  const database = await createTestDatabase();
  const worker = new WorkerDatabase({ connectionString: database.url, max: 1, idleTimeoutMillis: 0 });
  const claimer = new Claimer(worker, '"deliveries"');
  const settler = new Settler(worker, '"deliveries"');
  let statements = 0;
  const run = <Row extends object>(text: string): Promise<Row[]> => {
    statements += 1;
    return worker.query<Row>(`measured_${statements}`, text, []);
  };

  const prepare = async (): Promise<void> => {
    const noClaim = { id: '00000000-0000-0000-0000-000000000000', token: '00000000-0000-0000-0000-000000000000' };
    const outcome = {
      ...noClaim,
      attempt: 1,
      settlement: { status: 'succeeded' },
      startedAt: 0,
      giveUpAt: Infinity,
    } as const;
    await claimer.claim('unknown', 1, lease, 0);
    await claimer.claimLanes({ channel: 'unknown', slots: 1, lease, cursor: new ScanCursor() });
    await claimer.claimHeads({ channel: 'unknown', slots: 1, lease, cursor: new ScanCursor(), probing });
    await claimer.claimHeld('unknown', 1, lease, probing);
    await claimer.makeReady('unknown');
    await claimer.waiting('unknown');
    await settled(settler, { ...outcome, chainLease: lease } satisfies OutcomeToWrite);
    await settled(settler, outcome satisfies OutcomeToWrite);
    await worker.query('deliveries_give_back', giveBackSql.text('"deliveries"'), [[noClaim.id], [noClaim.token], [0]]);
  };
  await prepare();

  const measure = async (execute: string): Promise<Cost> => {
    await run('BEGIN');
    const [row] = await run<{ 'QUERY PLAN': [{ Plan: Plan }] }>(
      `EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) EXECUTE ${execute}`,
    );
    const written = await run<{ count: number }>(
      `SELECT count(*)::integer AS count FROM deliveries.deliveries WHERE xmin = pg_current_xact_id()::xid`,
    );
    await run('ROLLBACK');
    const { Plan: plan } = row!['QUERY PLAN'][0];
    const buffers = plan['Shared Hit Blocks'] + plan['Shared Read Blocks'];
    const rows = written[0]!.count;
    return { rows, buffers, perRow: buffers / Math.max(1, rows) };
  };

  /** Measures the statement that a scan would send, with the values that the claimer gives it. */
  const measureScan = async (scan: () => Promise<unknown>): Promise<Cost> => {
    const query = jest.spyOn(worker, 'query').mockRejectedValue(new Error('Not sent'));
    await expect(scan()).rejects.toThrow('Not sent');
    const [name, sql, given] = query.mock.calls[0]!;
    const { values } = toQuery('"deliveries"', sql, given);
    query.mockRestore();
    return measure(`${name}(${values.map(toLiteral).join()})`);
  };

  /** The claimed deliveries as SQL parameters. */
  const claimed = async () => {
    const rows = await database.query<{ id: string; token: string }>(
      'SELECT id, claim_token AS token FROM deliveries.deliveries WHERE claim_token IS NOT NULL',
    );
    const list = (value: (row: { id: string; token: string }) => string, type: string): string =>
      `ARRAY[${rows.map(value).join()}]::${type}[]`;
    return { list, fence: `${list(({ id }) => `'${id}'`, 'uuid')}, ${list(({ token }) => `'${token}'`, 'uuid')}` };
  };

  return {
    database,
    claim: (slots) => measure(`deliveries_claim('parcels', ${slots}, ${lease}, '${anyToken}', 0)`),
    heads: (slots) =>
      measureScan(() => claimer.claimHeads({ channel: 'parcels', slots, lease, cursor: new ScanCursor(), probing })),
    poll: () => measure(`deliveries_waiting('{parcels}')`),
    makeReady: () => measure(`deliveries_make_ready('parcels', 1000)`),
    lanes: (slots, busy) => {
      const limits = withClosedMembers({ ...noLimits, defaultMemberCapacity: 2, sameNameMemberCapacity: 2 }, [busy]);
      return measureScan(() =>
        claimer.claimLanes({ channel: 'parcels', slots, lease, cursor: new ScanCursor(), limits }),
      );
    },
    held: (slots) =>
      measure(
        `deliveries_claim_held('parcels', ${slots}, ${lease}, '${anyToken}', '${probing.late}', '{}', 2, '{1000}')`,
      ),
    settle: async () => {
      const { fence, list } = await claimed();
      // `unnest` fills the shorter lists with nulls.
      const no = list(() => 'false', 'boolean');
      return measure(`deliveries_settle(${fence}, ${list(() => `'succeeded'`, 'text')}, '{}', '{}', '{}', '{}', '[]', '{}',
        '{}', ${no}, ${no}, ${list(() => String(lease), 'float8')}, '${anyToken}', 'test')`);
    },
    settleSuccesses: async () => measure(`deliveries_settle_successes(${(await claimed()).fence}, '{}', '{}', 'test')`),
    giveBack: async () => {
      const { fence, list } = await claimed();
      return measure(`deliveries_give_back(${fence}, ${list(() => '0', 'float8')})`);
    },
    // PostgreSQL may switch to a generic plan from the sixth run on.
    planNow: async () => {
      for (let times = 0; times < 8; times += 1) await prepare();
    },
    close: async () => {
      await worker.close();
      await database.drop();
    },
  };
}
