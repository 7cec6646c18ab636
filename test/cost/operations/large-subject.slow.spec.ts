// The first page of a subject reads about a page, and its count reads only its own events.
import { workOf } from '../../support/database/work';
import { useApp } from '../../support/fixture';
import { isLongRun, longTest } from '../../support/long-run';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const app = fixture.share(() => fixture.start([], { workers: 0, cleanUpInterval: false }));
const operations = () => app().operations;

/** Ids rise with `n`, and begin with a time in the past, like those of recorded events and deliveries. */
const idSql = (kind: number) => `(lpad(to_hex(1700000000000 + n), 12, '0') || '7000800000000000000${kind}')::uuid`;

/** Adds events with one delivery and two subjects each: a person, and this payment. Only the very first has failed. */
async function add(payment: string, from: number, to: number): Promise<void> {
  await database.query(
    `WITH made AS MATERIALIZED (
       SELECT n, ${idSql(0)} AS event_id, ${idSql(1)} AS id FROM generate_series($2::integer, $3::integer - 1) n
     ), events AS (
       INSERT INTO deliveries.events (id, type, payload, delivery_ids, occurred_at)
       SELECT event_id, 'asked', '{}', ARRAY[id], now() FROM made
     ), subjects AS (
       INSERT INTO deliveries.delivery_subjects
       SELECT event_id, ('00000000-0000-0000-0000-00000000000' || slot - 1)::uuid, 'subject', name
         FROM made, unnest(ARRAY['person:' || n, $1]) WITH ORDINALITY AS subject (name, slot)
     )
     INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, status, created_at, due_at, settled_at)
     SELECT id, event_id, 'bank', 'bank', to_jsonb(n), CASE n WHEN 0 THEN 'failed' ELSE 'succeeded' END, now(), now(), now() FROM made`,
    [payment, from, to],
  );
  await database.query('ANALYZE deliveries.deliveries, deliveries.events, deliveries.delivery_subjects');
}

const measure = async () => ({
  page: (await workOf(database, () => operations().list({ subject: 'payment:3' }))).buffers,
  count: (await workOf(database, () => operations().count({ subject: 'payment:3' }))).buffers,
});

const own = isLongRun ? 100_000 : 2_000;
const all = isLongRun ? 1_000_000 : 8_000;

it('reads as much for the first page of a large, old subject as for a small one, and counts it in linear time', async () => {
  await add('payment:3', 0, own / 5);
  const small = await measure();

  await add('payment:3', own / 5, own);
  await add('payment:4', own, all);
  const large = await measure();

  if (isLongRun) process.stderr.write(`${JSON.stringify({ small, large })}\n`);
  // The indexes of larger tables have another level.
  expect(large.page).toBeLessThan(1.5 * small.page);
  expect(large.count).toBeLessThan(1.5 * 5 * small.count);
  expect(await operations().count({ subject: 'payment:3' })).toMatchObject({ count: own, capped: false });
  const failed = await operations().list({ subject: 'payment:3', status: 'failed', payloads: true });
  expect(failed.deliveries).toMatchObject([{ payload: 0 }]);
}, 600_000);

longTest('continues a search that has stopped early in a subject', async () => {
  await add('payment:3', all, all + 10);

  const first = await operations().list({ subject: 'payment:3', status: 'failed' });
  const second = await operations().list({ subject: 'payment:3', status: 'failed', after: first.next });

  expect(first).toMatchObject({ deliveries: [], searchedTo: expect.any(Date) });
  expect(second).toMatchObject({ deliveries: [{ subject: 'person:0' }], next: undefined });
});
