import * as fc from 'fast-check';
import {
  DeliveryChannel,
  InvalidDraftError,
  succeeded,
  type ChannelHandler,
  type Delivery,
  type Outcome,
} from 'nest-deliveries';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import type { DeliveriesApp } from '../../support/deliveries-app';

// This must not happen: a payload that PostgreSQL can't store must be rejected before any SQL runs, and other payloads
// must be stored unchanged.

@DeliveryChannel({ name: 'notes', maxAge: '1h' })
class Notes implements ChannelHandler {
  readonly arrived = new Map<string, unknown>();
  deliveries(): [] {
    return [];
  }
  send({ id, payload }: Delivery): Promise<Outcome> {
    this.arrived.set(id, payload);
    return Promise.resolve(succeeded());
  }
}

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
let app: DeliveriesApp;

beforeAll(async () => {
  await database.query('CREATE TABLE orders (id int PRIMARY KEY)');
  app = await fixture.start([Notes], { concurrency: 100 });
});

const cyclic: Record<string, unknown> = {};
cyclic['self'] = cyclic;

it('rejects each invalid value with its path, and the caller’s transaction can still commit', async () => {
  const bad: [unknown, string][] = [
    [{ note: 'a\0b' }, 'payload.note'],
    [{ 'a\0': 1 }, 'the key "a\\u0000" in payload'],
    [{ note: 'x\ud800' }, 'payload.note'],

    [{ note: 1n }, 'payload.note'],
    [cyclic, 'payload.self'],
    [{ note: new Date(NaN) }, 'payload.note'],
    [{ note: NaN }, 'payload.note'],
    [{ note: Infinity }, 'payload.note'],
  ];
  await app.dataSource.transaction(async (tx) => {
    await tx.query('INSERT INTO orders VALUES (1)');
    for (const [payload, path] of bad) {
      const call = app.recorder.enqueue(tx, Notes, { destination: 'a desk', payload });
      await expect(call).rejects.toThrow(InvalidDraftError);
      await expect(call).rejects.toMatchObject({ path });
    }
    await tx.query('INSERT INTO orders VALUES (2)');
  });
  expect(await database.query('SELECT id FROM orders ORDER BY id')).toEqual([{ id: 1 }, { id: 2 }]);
  expect(await database.query('SELECT FROM deliveries.deliveries')).toEqual([]);
});

it('sends the payload exactly as recorded, or refuses to record it', async () => {
  const anything = fc.oneof(
    fc.jsonValue({ stringUnit: 'binary', maxDepth: 4 }),
    fc.double().map((n) => ({ n })),
    fc.string({ unit: 'binary' }).map((text) => ({ [text]: text })),
    fc.array(fc.integer({ min: 0xd000, max: 0xe000 })).map((units) => String.fromCharCode(...units)),
  );
  const payloads = fc.sample(anything, 300);
  const recorded = new Map<string, unknown>();
  let refused = 0;
  await app.recorder.transaction(async (tx) => {
    for (const payload of payloads) {
      try {
        const { id } = await app.recorder.enqueue(tx, Notes, { destination: 'a desk', payload });
        recorded.set(id, payload);
      } catch (error) {
        if (!(error instanceof InvalidDraftError)) throw error;
        refused += 1;
      }
    }
  });
  const { arrived } = app.module.get(Notes);
  await until('all recorded payloads have arrived', () => arrived.size === recorded.size);
  expect(recorded.size + refused).toBe(300);
  expect(Math.min(recorded.size, refused)).toBeGreaterThan(20);
  for (const [id, payload] of recorded) expect(inOneForm(arrived.get(id))).toBe(inOneForm(payload));
});

/** JSON with sorted keys, because jsonb doesn't keep their order. -0 becomes 0, as in JSON. */
function inOneForm(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(inOneForm).join()}]`;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  const entries = Object.entries(value).map(([key, each]) => `${JSON.stringify(key)}:${inOneForm(each)}`);
  return `{${entries.toSorted().join()}}`;
}
