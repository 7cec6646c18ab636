import { deliveryEvent } from 'nest-deliveries';
import { Client } from 'pg';
import type { EntityManager } from 'typeorm';
import { useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { gate } from '../../support/until';

const byKey = ({ key }: { key: string }) => key;
const options = {
  ordered: { orderingKey: byKey },
  deduped: { dedupeKey: byKey },
  both: { orderingKey: byKey, dedupeKey: byKey, dedupeUntil: 'ended' },
  latest: { latestOnly: byKey },
} as const;
const types = Object.keys(options) as (keyof typeof options)[];
const eventOf = (type: string) => deliveryEvent<{ key: string }>(type);

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const app = fixture.share(() => {
  const handlers = types.map((name) => handlerOf(eventOf(name), { name, ...options[name] }));
  return fixture.start(handlers, { workers: 0 });
});

beforeEach(async () => {
  await database.query('DELETE FROM deliveries.deliveries; DELETE FROM deliveries.events');
  // PostgreSQL reads a table whole once it knows that the table is small.
  await database.query('VACUUM ANALYZE deliveries.events, deliveries.deliveries');
});

type Open = (work: (tx: any) => Promise<void>) => Promise<unknown>;

const openers: Record<string, Open> = {
  'recorder.transaction': (work) => app().recorder.transaction(work, { isolation: 'SERIALIZABLE' }),
  'dataSource.transaction': (work) => app().dataSource.transaction('SERIALIZABLE', () => work(undefined)),
  'a batch of pg': async (work) => {
    const client = new Client({ connectionString: database.url });
    await client.connect();
    fixture.onCleanup(() => client.end());
    await client.query('BEGIN ISOLATION LEVEL SERIALIZABLE');
    await app().recorder.batch(client, () => work(client));
    await client.query('COMMIT');
  },
};

/** Runs a transaction for each key. None ends before all have recorded their two events. */
async function recordTogether(open: Open, type: string, keys: string[]) {
  const allRecorded = gate();
  let recorded = 0;
  const transactions = keys.map((key) =>
    open(async (tx) => {
      for (const event of [eventOf(type)({ key }), eventOf(type)({ key: `${key} again` })]) {
        await (tx ? app().recorder.record(tx, event) : app().recorder.emit(event));
      }
      if ((recorded += 1) === keys.length) allRecorded.open();
      await allRecorded.passed;
    }),
  );
  const results = await Promise.allSettled(transactions);
  return results.map((result) => (result.status === 'fulfilled' ? 'committed' : String(result.reason.code)));
}

describe.each(Object.entries(openers))('SERIALIZABLE transactions of %s', (_, open) => {
  it.each(types)('all commit if their keys differ: %s', async (type) => {
    expect(await recordTogether(open, type, ['a', 'b', 'c', 'd'])).toEqual(Array(4).fill('committed'));
    expect(await fixture.rows()).toHaveLength(8);
  });

  it('conflict if their keys are equal', async () => {
    expect((await recordTogether(open, 'deduped', ['a', 'a'])).toSorted()).toEqual(['40001', 'committed']);
    expect(await fixture.rows()).toHaveLength(2);
  });
});

it.each(types)('keeps the deferred deliveries of a transaction that resets its settings: %s', async (type) => {
  await app().recorder.transaction(async (tx: EntityManager) => {
    await app().recorder.emit(eventOf(type)({ key: 'before' }));
    await tx.query('RESET ALL');
    await tx.query('SAVEPOINT undone');
    await app().recorder.emit(eventOf(type)({ key: 'undone' }));
    await tx.query('ROLLBACK TO undone');
    await app().recorder.emit(eventOf(type)({ key: 'after' }));
  });

  expect((await fixture.rows()).map(({ payload }) => String(payload.key)).toSorted()).toEqual(['after', 'before']);
});
