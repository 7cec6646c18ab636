import { setTimeout as sleep } from 'node:timers/promises';
import { DeliveryStateError, type RecordedDelivery } from 'nest-deliveries';
import type { EntityManager } from 'typeorm';
import type { DeliveriesApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { handlerOf } from '../support/handlers/handlers';
import { Random } from '../support/random';
import { lastRelease } from '../support/releases/checkout';
import { releaseProcess, useRelease } from '../support/releases/release-process';
import { until } from '../support/until';
import { type Snapshot, snapshotTablesSql, snapshotWanted } from './support/snapshots.hosted';

// `dedupeUntil: 'ended'` with workers in other processes, also of the last release, whose handler has only the key.

const fixture = useApp();
const { database } = fixture;
const startInOld = useRelease(lastRelease);
const asOperator = { actor: 'ops' };

/** Notes each commit after which a key has two pending deliveries. The lock makes commits see each other. */
const watchSql = `
CREATE TABLE doubles (key text);
CREATE FUNCTION note_doubles() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(1);
  INSERT INTO public.doubles SELECT NEW.payload->>'key' FROM deliveries.deliveries
   WHERE channel = 'handlers' AND status = 'pending' AND payload->>'key' = NEW.payload->>'key' HAVING count(*) > 1;
  RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER note_doubles AFTER INSERT OR UPDATE OF status, channel ON deliveries.deliveries
  DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.status = 'pending') EXECUTE FUNCTION note_doubles()`;

let api: DeliveriesApp;

beforeEach(async () => {
  await database.query(`${snapshotTablesSql}; ${watchSql}`);
  const options = { name: 'snapshot', dedupeKey: ({ key }: Snapshot) => key, dedupeUntil: 'ended' } as const;
  api = await fixture.start([handlerOf(snapshotWanted, options)], { workers: 0 });
});

const emit = async (snapshot: Snapshot) => (await api.recorder.emit(snapshotWanted(snapshot))).deliveries[0]!;

async function startOldWorker() {
  const old = await startInOld('snapshots.hosted.ts', [database.url]);
  fixture.onCleanup(() => old.stop());
  return old;
}

async function startTodaysWorker() {
  const worker = releaseProcess('today', '../../support/releases/host.child.ts', []);
  fixture.onCleanup(() => worker.stop());
  await worker.ask({ start: 'snapshots.hosted.ts', args: [database.url] });
  return worker;
}

describe('a process of the last release', () => {
  it('waits for an open repeat, and its outcome frees the key', async () => {
    await emit({ key: 'a' });
    await api.dataSource.transaction(async (tx) => {
      await tx.query(`INSERT INTO changes VALUES (1, 'a')`);
      await api.recorder.record(tx, snapshotWanted({ key: 'a' }));
      await api.recorder.outside(() => emit({ key: 'b' }));
      await startOldWorker();
      await fixture.reach(1);
    });
    await fixture.reach(2);
    expect(await database.query('SELECT seen FROM runs ORDER BY seen')).toEqual([{ seen: [] }, { seen: [1] }]);
    expect(await emit({ key: 'a' })).toMatchObject({ state: 'inserted' });
  });

  it('ignores a repeat also after the delivery has ended', async () => {
    const old = await startOldWorker();
    const { id } = await emit({ key: 'a' });
    await fixture.ended();
    expect(await old.ask({ emit: { key: 'a' } })).toMatchObject({ id, state: 'duplicate' });
  });

  it('refuses to retry a delivery whose key was taken', async () => {
    const old = await startOldWorker();
    const { id } = await emit({ key: 'a', plan: 'fail' });
    await fixture.ended();
    await emit({ key: 'a' });
    expect(await old.ask({ retry: id })).toContain('has taken its dedupeKey');
  });
});

/** A committed change, which each attempt of its delivery after the `attempts` so far must see. */
interface Expected {
  readonly change: number;
  readonly id: string;
  readonly attempts: number;
  readonly state: RecordedDelivery['state'];
}

/** Returns the attempts of each delivery that waits. */
async function readWaiting(tx: EntityManager): Promise<Map<string, number>> {
  const sql = `SELECT id, attempts FROM deliveries.deliveries WHERE status = 'pending' AND claim_token IS NULL`;
  const rows: { id: string; attempts: number }[] = await tx.query(sql);
  return new Map(rows.map(({ id, attempts }) => [id, attempts]));
}

/** Changes two of six keys in a transaction, and rolls a fifth of those back. */
async function change(random: Random, firstChange: number): Promise<Expected[]> {
  const snapshots = [0, 1].map(() => ({
    key: `key-${random.below(6)}`,
    plan: random.pick(['succeed', 'succeed', 'fail', 'retry']),
  }));
  const runner = api.dataSource.createQueryRunner();
  try {
    await runner.startTransaction();
    for (const [index, { key }] of snapshots.entries()) {
      await runner.query('INSERT INTO changes VALUES ($1, $2)', [firstChange + index, key]);
    }
    const before = await readWaiting(runner.manager);
    const recorded = await api.recorder.record(
      runner.manager,
      snapshots.map((snapshot) => snapshotWanted(snapshot)),
    );
    const after = await readWaiting(runner.manager);
    await sleep(random.below(30));
    if (random.chance(0.2)) return (await runner.rollbackTransaction(), []);
    await runner.commitTransaction();
    return recorded.flatMap(({ deliveries }, index) => {
      const { id, state } = deliveries[0]!;
      const attempts = after.get(id);
      const hasWaited = attempts === 0 || (attempts !== undefined && attempts === before.get(id));
      return hasWaited ? [{ change: firstChange + index, id, attempts, state }] : [];
    });
  } finally {
    await runner.release();
  }
}

/** Returns the id of one of the newest deliveries with this status. */
async function pickDelivery(random: Random, status: string): Promise<string | undefined> {
  const rows = await fixture.rows(`status = '${status}' AND channel = 'handlers'`);
  return random.pick(rows.slice(-4))?.id;
}

const ignoreRefusal = (error: unknown): void => {
  if (!(error instanceof DeliveryStateError)) throw error;
};

it.each([
  { seed: 1, hasOldWorker: true },
  { seed: 2, hasOldWorker: false },
])('no key has two pending deliveries, and no run misses a repeat of its wait: %j', async ({ seed, hasOldWorker }) => {
  const old = hasOldWorker ? await startOldWorker() : undefined;
  let worker = await startTodaysWorker();
  const expected: Expected[] = [];
  let nextChange = 0;
  const finished = new AbortController();

  async function keepRecording(random: Random): Promise<void> {
    while (!finished.signal.aborted) {
      nextChange += 2;
      expected.push(...(await change(random, nextChange)));
      await sleep(random.below(100));
    }
  }

  async function keepOperating(random: Random): Promise<void> {
    while (!finished.signal.aborted) {
      const [failedId, pendingId] = [await pickDelivery(random, 'failed'), await pickDelivery(random, 'pending')];
      if (failedId && old && random.chance(0.5)) await old.ask({ retry: failedId });
      else if (failedId) await api.operations.retry(failedId, asOperator).catch(ignoreRefusal);
      if (pendingId && random.chance(0.1)) await api.operations.cancel(pendingId, asOperator).catch(ignoreRefusal);
      await sleep(random.below(50));
    }
  }

  async function crashAndReplay(): Promise<void> {
    for (let round = 1; round <= 3; round += 1) {
      await until('more changes are recorded', () => nextChange >= round * 300, 120_000);
      // The last release prepares a replay by its own rule.
      if (!old) await api.operations.replay({ handler: 'snapshot', again: true }, asOperator);
      await until('a delivery runs', async () => (await fixture.rows('claim_token IS NOT NULL')).length);
      await worker.stop();
      await database.query(`UPDATE deliveries.deliveries SET lease_expires_at = now() WHERE id IN (
        SELECT id FROM deliveries.deliveries WHERE claim_token IS NOT NULL FOR UPDATE SKIP LOCKED)`);
      worker = await startTodaysWorker();
    }
  }

  const recorders = [1, 2, 3, 4].map((number) => keepRecording(new Random(`${seed} recorder ${number}`)));
  const others = [keepOperating(new Random(`${seed} operator`)), crashAndReplay().finally(() => finished.abort())];
  await Promise.all([...recorders, ...others]);
  const outcomes = new Map((await fixture.ended()).map(({ id, status }) => [id, status]));

  const runs = await database.query<{ delivery_id: string; attempts: number; release: string; seen: number[] }>(
    'SELECT * FROM runs',
  );
  const missed = expected.filter(({ change: wanted, id, attempts }) => {
    const later = runs.filter((run) => run.delivery_id === id && run.attempts > attempts);
    const mayNotHaveRun = outcomes.get(id) !== 'succeeded';
    return later.length === 0 ? !mayNotHaveRun : later.some(({ seen }) => !seen.includes(wanted));
  });
  expect({ missed, doubles: await database.query('SELECT * FROM doubles') }).toEqual({ missed: [], doubles: [] });
  for (const state of ['inserted', 'duplicate']) {
    expect(expected.filter((each) => each.state === state).length).toBeGreaterThan(25);
  }
  expect(new Set(runs.map(({ release }) => release)).size).toBe(old ? 2 : 1);
});
