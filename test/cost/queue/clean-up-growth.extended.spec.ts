// Work that clean-up repeats must not grow with the history. `clean-up-growth.long.spec.ts` compares whole days.
import { Client } from 'pg';
import { days } from '../../support/database/ended-rows';
import { gate } from '../../support/until';
import { expiredRows, insertKeys, readsOf, withCleaner, withDatabase } from './support/clean-up';
import { isLongRun } from '../../support/long-run';

describe('ordering keys', () => {
  it('are read once in six passes that are a second apart, if there are 10,000', () =>
    withDatabase(async (database) => {
      await insertKeys(database, 10_000);
      const { entries } = await readsOf(database, 'delivery_orderings_pkey', async ({ passAfter }) => {
        for (let pass = 0; pass < 6; pass += 1) {
          await passAfter(1_000);
        }
      });
      expect(Math.round(entries / 10_000)).toBe(1);
    }));

  it('are checked again after 20 ms for each key that stayed, and at once by runOnce()', () =>
    withDatabase(async (database) => {
      await insertKeys(database, 10_000);
      await insertKeys(database, 5_000, days(2));
      await withCleaner(database, async ({ cleaner, passAfter }) => {
        await passAfter(0);
        expect(cleaner.totals.orderings).toBe(5_000);

        await insertKeys(database, 1, days(2));
        await passAfter(140_000);
        expect(cleaner.totals.orderings).toBe(5_000);
        await passAfter(60_000);
        expect(cleaner.totals.orderings).toBe(5_001);

        await insertKeys(database, 1, days(2));
        expect(await cleaner.runOnce()).toMatchObject({ orderings: 1, complete: true });
      });
    }));

  it('are checked by a pass of the timer that runOnce() joins', () =>
    withDatabase(async (database) => {
      await insertKeys(database, 5_000);
      await withCleaner(database, async ({ cleaner, passAfter }) => {
        await passAfter(0);
        await insertKeys(database, 1, days(2));
        const [reached, proceed] = [gate(), gate()];
        cleaner.add(async () => {
          reached.open();
          await proceed.passed;
          return false;
        });
        const timed = passAfter(1_000);
        await reached.passed;
        const joined = cleaner.runOnce();
        proceed.open();
        expect(await joined).toMatchObject({ orderings: 1, complete: true });
        await timed;
      });
    }));

  it('are checked to their end by the next pass, if one has ended early', () =>
    withDatabase(async (database) => {
      await insertKeys(database, 5_000);
      await withCleaner(database, async ({ cleaner, passAfter }) => {
        await passAfter(0);
        await insertKeys(database, 5_000, days(2));
        const stop = new AbortController();
        const query = Reflect.get(Client.prototype, 'query') as (...values: unknown[]) => never;
        jest.spyOn(Client.prototype, 'query').mockImplementation(function (this: Client, ...values: unknown[]) {
          if (JSON.stringify(values[0]).includes('DELETE FROM \\"deliveries\\".delivery_orderings')) {
            stop.abort();
          }
          return query.apply(this, values);
        });
        const early = await cleaner.runOnce({ signal: stop.signal });
        expect(early.complete).toBe(false);
        expect(early.orderings).toBeLessThan(1_000);
        await passAfter(1_000);
        expect(cleaner.totals.orderings).toBe(5_000);
      });
    }));
});

// Audit events have the same index as other events.
const kinds = expiredRows.filter(({ kind }) => isLongRun || kind !== 'audit events');

it.each(kinds)('deletes eight batches of $kind in at most three walks of their index', ({ index, insert }) =>
  withDatabase(async (database) => {
    await insert(database, 8_000);
    const [size] = await database.query<{ pages: number }>(
      `SELECT (pg_relation_size($1) / current_setting('block_size')::integer)::integer AS pages`,
      [`deliveries.${index}`],
    );
    const { indexPages, entries } = await readsOf(database, index, async ({ cleaner }) => {
      const { events: deletedEvents, auditEvents, deleted } = await cleaner.runOnce();
      expect(deletedEvents + auditEvents + deleted.succeeded).toBe(8_000);
    });
    expect(indexPages / size!.pages).toBeLessThanOrEqual(3);
    // A scan that reads all expired rows and sorts them needs few pages of the index, but many entries.
    expect(entries / 8_000).toBeLessThanOrEqual(3);
  }),
);

it.each(kinds)('deletes $kind that have the same time, and in the next pass older ones', ({ insert }) =>
  withDatabase(async (database) => {
    await insert(database, 2_500);
    // The microseconds are finer than a Date.
    const sameTime = `timestamptz '2020-01-01 00:00:00.000999Z'`;
    await database.query(`UPDATE deliveries.events SET occurred_at = ${sameTime}`);
    await database.query(`UPDATE deliveries.deliveries SET settled_at = ${sameTime}`);
    await database.query(`UPDATE deliveries.delivery_removals SET removed_at = ${sameTime}`);
    await withCleaner(database, async ({ cleaner }) => {
      const deleteAll = async (): Promise<number> => {
        const { events: deletedEvents, auditEvents, deleted } = await cleaner.runOnce();
        return deletedEvents + auditEvents + deleted.succeeded;
      };
      expect(await deleteAll()).toBe(2_500);

      await insert(database, 1);
      await database.query(`UPDATE deliveries.events SET occurred_at = '1999-01-01' WHERE type = 'old'`);
      await database.query(`UPDATE deliveries.deliveries SET settled_at = '1999-01-01'`);
      await database.query(
        `UPDATE deliveries.delivery_removals SET removed_at = '1999-01-01' WHERE removed_at < now() - ${days(1)}`,
      );
      expect(await deleteAll()).toBe(1);
    });
  }),
);
