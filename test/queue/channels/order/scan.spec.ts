import { failed, succeeded } from 'nest-deliveries';
import { Claimer } from '../../../../libs/queue/src/workers/claim/claimer';
import { ScanCursor } from '../../../../libs/queue/src/workers/claim/scan-cursor';
import { WorkerDatabase } from '../../../../libs/queue/src/database/connections/worker-database';
import { probeSchedule } from '../../../../libs/queue/src/workers/limits/probing';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { type DeliveriesApp, startDeliveriesApp } from '../../../support/deliveries-app';
import { emptyQueue } from '../../support/empty-queue';
import { insertKeys } from './support/crowd';
import { commit, draft, everyKeyWasLookedAt, receiver, unordered } from './support/parcels';

const probing = probeSchedule({ maxAge: 86_400_000, sendTimeout: 10_000, retry: { first: 10_000, max: 3_600_000 } });

let workerDatabase: WorkerDatabase | undefined;
let app: DeliveriesApp | undefined;

const { database } = useApp({ database: 'shared' });

afterEach(async () => {
  await app?.close();
  await workerDatabase?.close();
  app = workerDatabase = undefined;
  await emptyQueue(database);
});

function claimer(): Claimer {
  workerDatabase = new WorkerDatabase({ connectionString: database.url, max: 1 });
  return new Claimer(workerDatabase, '"deliveries"');
}

/**
 * Claims until nothing is left, as a worker does.
 *
 * @returns The claimed keys of each scan
 */
async function pass(heads: Claimer, cursor: ScanCursor, slots: number, most = 50): Promise<string[][]> {
  const looks: string[][] = [];
  cursor.changed();
  while (!cursor.isDone) {
    const found = await heads.claimHeads({ channel: 'parcels', slots, lease: 60_000, cursor, probing });
    looks.push(found.claims.map(({ delivery }) => delivery.orderingKey!).toSorted());
    if (looks.length === most) throw new Error('The scan does not end.');
    // As when a send has ended.
    if (found.visits.some(({ hasMore }) => hasMore)) cursor.changed();
  }
  return looks;
}

const anew = (): ScanCursor => new ScanCursor();

describe('a scan of the keys', () => {
  it('reads at most 1,000 keys at a time, continues there, and ends after all of them', async () => {
    await insertKeys(database, { keys: 2_500, prefix: 'k', each: 2, status: 'failed' });
    await insertKeys(database, { keys: 1, prefix: 'a' });
    await insertKeys(database, { keys: 1, prefix: 'z' });
    const heads = claimer();
    const cursor = anew();
    expect(await pass(heads, cursor, 10)).toEqual([['a000001'], [], ['z000001']]);
    // Starts again from the first key, but only once: keys with stuck heads don't cause an endless loop.
    expect(await pass(heads, cursor, 10)).toEqual([[], [], []]);
  });

  it('ends after exactly 1,000 keys', async () => {
    await insertKeys(database, { keys: 1_000, prefix: 'k', each: 2, status: 'failed' });
    const cursor = anew();
    expect(await pass(claimer(), cursor, 10)).toEqual([[], []]);
    expect(cursor.start().keys.size).toBe(0);
  });

  it('stops when all slots are filled, and the next one continues from there', async () => {
    await insertKeys(database, { keys: 5, prefix: 'k' });
    const cursor = anew();
    expect(await pass(claimer(), cursor, 2)).toEqual([['k000001', 'k000002'], ['k000003', 'k000004'], ['k000005'], []]);
  });

  it('starts again after its end if a wake-up arrived in the middle', async () => {
    await insertKeys(database, { keys: 3, prefix: 'k' });
    const heads = claimer();
    const cursor = anew();
    const { claims } = await heads.claimHeads({ channel: 'parcels', slots: 2, lease: 60_000, cursor, probing });
    expect([claims.length, cursor.start().keys.get('')?.next]).toEqual([2, 'k000003']);
    await insertKeys(database, { keys: 1, prefix: 'a' });
    expect(await pass(heads, cursor, 2)).toEqual([['k000003'], ['a000001']]);
  });

  it('finds the delivery behind a cancelled head whose lease has ended, regardless of where it stopped', async () => {
    await insertKeys(database, { keys: 2, prefix: 'k', each: 2 });
    await insertKeys(database, { keys: 1, prefix: 'z' });
    await database.query(
      `UPDATE deliveries.deliveries SET status = 'cancelled', lease_expires_at = clock_timestamp(), blocks_key = true WHERE ordinal = 1 AND ordering_key <> 'z000001'`,
    );
    // The third key fills the only slot, so the scan stops there; the keys that it released come before it.
    expect(await pass(claimer(), anew(), 1)).toEqual([['z000001'], ['k000001'], ['k000002'], []]);
  });

  it('ignores other channels, unordered deliveries and those not due yet, and failed ones that nothing waits for', async () => {
    await insertKeys(database, { keys: 1_500, prefix: 'failed', status: 'failed' });
    await insertKeys(database, { keys: 2, prefix: 'k', channel: 'others' });
    await insertKeys(database, { keys: 2, prefix: 'later', due: '1 hour' });
    await commitUnordered();
    expect(await pass(claimer(), anew(), 10)).toEqual([[]]);
  });

  async function commitUnordered(): Promise<void> {
    const to = receiver();
    app = await startDeliveriesApp(database.url, [to.channel], { run: [] });
    await commit(app, to, undefined, { n: 1 });
  }
});

it('a worker in the middle of a scan also finds a new delivery of an earlier key without a poll', async () => {
  const to = receiver({ workers: 1, concurrency: 1, sendTimeout: '20s', lease: '60s' });
  const { passed, open } = gate();
  to.on('wait', async () => {
    await passed;
    return succeeded();
  });
  const recorder = (app = await startDeliveriesApp(database.url, [to.channel], { pollInterval: '1h' }));
  await everyKeyWasLookedAt(recorder, to);
  // In one transaction: the scan that follows the last probe could otherwise see only k, and end there.
  const both = [draft('k', { n: 1, script: 'wait' }), draft('z', { n: 1 })];
  await recorder.recorder.transaction((tx) => recorder.recorder.enqueue(tx, to.channel, both));
  recorder.workers.wake();
  await until('the only slot is in use', () => to.inFlight().some(({ key }) => key === 'k'));
  await commit(recorder, to, 'a', { n: 1 });
  recorder.workers.wake();
  open();
  await until('all have arrived', () => to.taken('k').length + to.taken('z').length + to.taken('a').length === 3);
  expect(to.arrivals.slice(-3).map(({ key }) => key)).toEqual(['k', 'z', 'a']);
});

it('keys with long queues don’t starve other keys', async () => {
  // One slot, and settles that claim nothing after a failure, so that every claim needs a new scan.
  const to = receiver({ workers: 1, concurrency: 1, retry: { first: 1, max: 1 }, maxAttempts: 1 });
  to.on('', () => failed(422));
  await insertKeys(database, { keys: 5, prefix: 'k', each: 200 });
  await insertKeys(database, { keys: 1, prefix: 'z' });
  app = await startDeliveriesApp(database.url, [to.channel], { pollInterval: '1h' });
  await until('the last key was sent', () => to.of('z000001').length === 1);
  expect(to.of(unordered)).toEqual([]);
});
