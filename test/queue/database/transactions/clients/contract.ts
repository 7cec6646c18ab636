import { setImmediate as turn } from 'node:timers/promises';
import { type DeliveryEvent, draftsFrom, TransactionRequiredError, type TransactionHandle } from 'nest-deliveries';
import { Letters, letter, lettersWritten, storedTexts } from '../../../../support/channels/letters';
import type { Clients } from '../../../../support/clients/clients';
import type { OpenClient } from '../../../../support/clients/table';
import type { DeliveriesApp } from '../../../../support/deliveries-app';
import { useApp } from '../../../../support/fixture';
import { gate, until } from '../../../../support/until';

class Failed extends Error {}

/** Transactions end within a few microtasks. The tests try a call at each of these moments. */
const moments = Array.from({ length: 15 }, (_, index) => 4 * index);
const microtasks = async (count: number): Promise<void> => {
  for (let done = 0; done < count; done += 1) await Promise.resolve();
};
const failAfter = async (count: number): Promise<never> => {
  await microtasks(count);
  throw new Failed();
};

/** Values that a client could change: JSON null, `?`, `$1`, quotes, an emoji, long text, large numbers, microseconds. */
const awkward: readonly unknown[] = [
  null,
  'null',
  '"',
  ['?', '$1', ':a', '??', '\\', "'", '{}'],
  { '?| $2': '👍', big: 2 ** 53, small: 1e-7, long: 'x'.repeat(60_000) },
];

/** Tests that `record` and similar methods work in the transactions of each client, and only there. */
export function testClients(clients: Clients): void {
  const fixture = useApp({ database: 'shared' });
  const { database } = fixture;
  let app: DeliveriesApp;
  let letters: Letters;

  beforeAll(async () => {
    // Without polls, only a commit wakes the workers.
    app = await fixture.start([Letters], { pollInterval: '1h', wakeUps: true });
    letters = app.module.get(Letters);
  });

  const written = (...texts: string[]): DeliveryEvent => ({ type: 'letters_written', payload: texts });
  const record = (tx: TransactionHandle, ...texts: string[]): Promise<unknown> =>
    app.recorder.record(tx, written(...texts));
  const forget = (): Promise<unknown> =>
    database.truncate('deliveries.deliveries, deliveries.events, deliveries.delivery_attempts');
  const stored = async (): Promise<string[]> => (await storedTexts(database)).toSorted();

  describe.each(Object.keys(clients))('%s', (name) => {
    let client: OpenClient;

    beforeAll(async () => {
      client = await clients[name]!(database.url);
    });

    afterEach(async () => {
      letters.fanOut = lettersWritten;
      letters.arrived.length = 0;
      await forget();
    });

    afterAll(() => client.close());

    it('writes with the commit, and nothing if the transaction fails', async () => {
      await client.transaction((tx) => record(tx, 'a', 'b'));
      await client.transaction((tx) => record(tx, 'c'));
      const failed = client.transaction(async (tx) => {
        await record(tx, 'lost');
        throw new Failed();
      });
      await expect(failed).rejects.toThrow();
      expect(await stored()).toEqual(['a', 'b', 'c']);
    });

    it('stores several subjects of an event', async () => {
      const subjects = [`${name} ?`, `${name} "$1"`];
      await client.transaction((tx) => app.recorder.record(tx, { ...written('a'), subject: subjects }));
      for (const subject of subjects) expect(await app.operations.count({ subject })).toMatchObject({ count: 1 });
    });

    it('wakes the workers after the commit, without polls', async () => {
      const text = `${name} wakes`;
      await client.transaction((tx) => record(tx, text));
      await until('it arrives', () => letters.texts().includes(text));
    });

    it('keeps nothing of a record that a failing transaction did not wait for', async () => {
      for (const moment of moments) {
        letters.fanOut = (event) => microtasks(moment).then(() => lettersWritten(event));
        let recorded!: Promise<unknown>;
        const failed = client.transaction((tx) =>
          Promise.all([(recorded = record(tx, 'lost').catch(() => undefined)), failAfter(moment / 2)]),
        );
        await expect(failed).rejects.toThrow();
        await client.transaction((tx) => record(tx, 'kept'));
        if (!client.forgetsLateStatements) await recorded;
      }
      expect(await stored()).toEqual(moments.map(() => 'kept'));
    });

    it('follows savepoints', async () => {
      const { nested } = client;
      if (!nested) return;
      for (const moment of moments) {
        letters.fanOut = (event) => microtasks(moment).then(() => lettersWritten(event));
        await client.transaction(async (tx) => {
          await record(tx, 'before');
          let recorded: Promise<unknown> | undefined;
          const failed = nested(tx, async (inner) => {
            recorded = record(inner, 'lost').catch(() => undefined);
            if (client.runsLateStatementsOutside) await recorded;
            await Promise.all([recorded, failAfter(moment / 2)]);
          });
          await expect(failed).rejects.toThrow();
          await record(tx, 'after');
          await recorded;
          await nested(tx, (inner) => record(inner, 'released'));
        });
      }
      const kept = ['after', 'before', 'released'];
      expect(await stored()).toEqual(kept.flatMap((text) => moments.map(() => text)));
    });

    it('refuses calls that come late, also if the connection serves another transaction by then', async () => {
      const asked = gate();
      const answered = gate();
      letters.fanOut = async (event) => {
        asked.open();
        await answered.passed;
        return lettersWritten(event);
      };
      let late!: Promise<unknown>;
      let ended!: TransactionHandle;
      const failed = client.transaction(async (tx) => {
        ended = tx as TransactionHandle;
        late = record(tx, 'lost');
        await asked.passed;
        throw new Failed();
      });
      await expect(failed).rejects.toThrow();
      letters.fanOut = lettersWritten;
      await expect(record(ended, 'lost')).rejects.toThrow(TransactionRequiredError);
      await client.transaction(async (tx) => {
        answered.open();
        await expect(late).rejects.toThrow(TransactionRequiredError);
        await record(tx, 'kept');
      });
      expect(await stored()).toEqual(['kept']);
    });

    it('records many at once, and stays usable after a refused draft', async () => {
      letters.fanOut = async (event) => {
        await turn();
        return lettersWritten(event);
      };
      await client.transaction(async (tx) => {
        await expect(app.recorder.enqueue(tx, Letters, { ...letter('a'), destination: '' })).rejects.toThrow(
          /destination/,
        );
        await Promise.all(Array.from({ length: 25 }, (_, index) => record(tx, `${index + 10}`)));
      });
      expect(await stored()).toEqual(Array.from({ length: 25 }, (_, index) => `${index + 10}`));
    });

    it('refuses what is not in a transaction, and says what to pass', async () => {
      for (const [handle, advice] of client.outside) {
        const refused = await record(handle as TransactionHandle, 'lost').catch((error: unknown) => error);
        expect(refused).toBeInstanceOf(TransactionRequiredError);
        expect((refused as Error).message).toMatch(advice);
      }
      expect(await stored()).toEqual([]);
    });

    it('writes the same rows as TypeORM', async () => {
      const notBefore = new Date('2031-02-03T04:05:06.789Z');
      const all = awkward.map((payload) => ({
        destination: `? $1 ' " 👍`,
        payload: payload as { text: string },
        notBefore,
        deadline: notBefore,
        lane: '$2',
      }));
      const keyed = all.map((draft, index) => ({
        ...draft,
        notBefore: undefined,
        orderingKey: `${index % 2} ?`,
        dedupeKey: `$${index}`,
      }));
      const query = draftsFrom(
        `SELECT 'a "person"?' AS destination, jsonb_build_object('text', $1::text, '?', '$1') AS payload WHERE '{"a": 1}'::jsonb ? 'a'`,
        ['a ? $1'],
      );
      const rowsOf = async (transaction: OpenClient['transaction']): Promise<unknown[]> => {
        await transaction(async (tx) => {
          for (const draft of all) await app.recorder.enqueue(tx, Letters, draft);
          await app.recorder.enqueue(tx, Letters, all);
          const first = await app.recorder.enqueue(tx, Letters, keyed);
          const again = await app.recorder.enqueue(tx, Letters, keyed);
          expect(again).toEqual(first.map((each) => ({ ...each, state: 'duplicate' })));
          expect(await app.recorder.enqueue(tx, Letters, query)).toBe(1);
        });
        const rows = await database.query(
          `SELECT destination, payload, recipient, lane, ordering_key, dedupe_key, deadline, ordinal IS NULL AS unordered,
                  CASE WHEN ordering_key IS NULL THEN greatest(due_at, '2031-01-01') END AS due
             FROM deliveries.deliveries ORDER BY id`,
        );
        await forget();
        return rows;
      };
      const expected = await rowsOf((work) => app.dataSource.transaction(work));
      expect(expected).toHaveLength(3 * awkward.length + 1);
      expect(await rowsOf((work) => client.transaction(work))).toEqual(expected);
    });

    it('inserts deliveries with a key at the end of a batch, in one order for all transactions', async () => {
      const ordered = (text: string, orderingKey: string) => ({ ...letter(text), orderingKey });
      const firstIsDone = gate();
      const other = app.recorder.transaction(async (tx) => {
        await app.recorder.enqueue(tx, Letters, ordered('x1', 'x'));
        await firstIsDone.passed;
        await app.recorder.enqueue(tx, Letters, ordered('y1', 'y'));
      });
      const batched = client.transaction((tx) =>
        app.recorder.batch(tx, async () => {
          const { state } = await app.recorder.enqueue(tx, Letters, ordered('y2', 'y'));
          firstIsDone.open();
          await app.recorder.enqueue(tx, Letters, ordered('x2', 'x'));
          return state;
        }),
      );
      expect(await batched).toBe('deferred');
      await other;
      expect(await stored()).toEqual(['x1', 'x2', 'y1', 'y2']);
    });
  });
}
