// A payload that several handlers get is held and sent once, so an import needs a small multiple of its size.
import { type DeliveryHandlerOptions, deliveryEvent, InvalidDraftError } from 'nest-deliveries';
import { countRoundTrips } from '../../support/database/round-trips';
import { useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { longTest } from '../../support/long-run';
import { runTs } from '../../support/ts-child';

interface Row {
  readonly n: number;
  readonly text: string;
}

const kinds: Record<string, DeliveryHandlerOptions<Row> | object> = {
  plain: {},
  ordered: { orderingKey: ({ n }: Row) => `key ${n % 3}` },
  deduped: { dedupeKey: ({ text }: Row) => text.slice(0, 40) },
};
const imported = (kind: string) => deliveryEvent<Row>(`${kind}_imported`);
const events = Object.fromEntries(Object.keys(kinds).map((kind) => [kind, imported(kind)]));
const handlerCount = 10;

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const proxy = fixture.share(async () => fixture.keep(await countRoundTrips(database.url)));
const app = fixture.share(() => {
  const handlers = Object.entries(kinds).flatMap(([kind, options]) =>
    Array.from({ length: handlerCount }, (_, n) => handlerOf(events[kind]!, { name: `${kind}-${n}`, ...options })),
  );
  return fixture.startAt(proxy().url, handlers, { workers: 0 });
});

afterEach(() => database.truncate('deliveries.deliveries, deliveries.events'));

const rowsOf = (kind: string, count: number, length: number) =>
  Array.from({ length: count }, (_, n) => events[kind]!({ n, text: `${n} "é" `.padEnd(length, 'x') }));

/** Counts the stored deliveries that have exactly the payload of their event. */
async function countIntact(): Promise<number> {
  const intact = await database.query(`
    SELECT FROM deliveries.deliveries d JOIN deliveries.events e ON e.id = d.event_id AND e.payload = d.payload`);
  return intact.length;
}

describe.each(Object.keys(kinds))('for ten %s handlers', (kind) => {
  it.each<[string, (rows: ReturnType<typeof rowsOf>) => Promise<unknown>]>([
    ['at once', (rows) => app().recorder.emit(rows)],
    ['at the end of a transaction', (rows) => app().recorder.transaction((tx) => app().recorder.record(tx, rows))],
  ])('events that are inserted %s send less than three times their size', async (_when, record) => {
    // The insert of up to 20 deliveries takes their ordinals itself.
    for (const count of [2, 8]) {
      await database.truncate('deliveries.deliveries, deliveries.events');

      const { sent } = await proxy().of(() => record(rowsOf(kind, count, 50_000)));

      expect(sent.length).toBeLessThan(3 * count * 50_000);
      expect(await countIntact()).toBe(count * handlerCount);
    }
  });
});

it('a repeat of a dedupe key that shares its payload is still recognised', async () => {
  await app().recorder.emit(rowsOf('deduped', 1, 1_000));

  const [repeat, fresh] = await app().recorder.emit(rowsOf('deduped', 2, 1_000));

  expect([repeat!.deliveries[9]!.state, fresh!.deliveries[9]!.state]).toEqual(['duplicate', 'inserted']);
  expect(await countIntact()).toBe(2 * handlerCount);
});

it('refuses a call above 128 MiB before it writes anything, and leaves the transaction usable', async () => {
  const { recorder } = app();
  const text = 'x'.repeat(250_000);
  const tooMany = Array.from({ length: 540 }, (_, n) => events.deduped!({ n, text }));

  await recorder.transaction(async (tx) => {
    const refusal = await recorder.record(tx, tooMany).catch((error: unknown) => error);
    expect(refusal).toBeInstanceOf(InvalidDraftError);
    expect(String(refusal)).toMatch(/128 MiB.*several transactions/);
    await recorder.record(tx, rowsOf('plain', 1, 10));
  });

  expect(await database.query('SELECT FROM deliveries.deliveries')).toHaveLength(handlerCount);
});

longTest('refuses the deferred deliveries of a transaction that exceed that limit together', async () => {
  const { recorder } = app();
  const half = rowsOf('ordered', 270, 250_000);

  const committed = recorder.transaction(async (tx) => {
    for (const rows of [half, half]) await recorder.record(tx, rows);
  });

  await expect(committed).rejects.toThrow(/128 MiB.*several transactions/);
  expect(await database.query('SELECT FROM deliveries.events')).toEqual([]);
});

longTest.each([
  [50, 240_000],
  [12_000, 1_000],
])(
  'records %i events of %i bytes for ten handlers in a heap of 256 MiB',
  async (count, length) => {
    const env = { DATABASE_URL: database.url, NODE_OPTIONS: '--max-old-space-size=256' };

    const end = await runTs('test/cost/queue/support/large-record.child.ts', { args: [`${count}`, `${length}`], env });

    expect(end).toMatchObject({ code: 0 });
    expect(await countIntact()).toBe(count * handlerCount);
  },
  180_000,
);
