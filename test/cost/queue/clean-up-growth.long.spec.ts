import { expiredRows, insertKeys, intervalMs, readsOf, type TimedCleaner, withDatabase } from './support/clean-up';

const dayMs = 86_400_000;

async function cleanUpForADay({ passAfter }: TimedCleaner): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < dayMs; elapsedMs += intervalMs) {
    await passAfter(intervalMs);
  }
}

it('with ten times the ordering keys, a day of clean-up reads at most four times the pages', async () => {
  const pagesWith = (keys: number) =>
    withDatabase(async (database) => {
      await insertKeys(database, keys);
      const { indexPages, tablePages } = await readsOf(database, 'delivery_orderings_pkey', cleanUpForADay);
      return indexPages + tablePages;
    });
  const few = await pagesWith(10_000);
  const many = await pagesWith(100_000);
  expect(many / few).toBeLessThanOrEqual(4);
}, 1_800_000);

it.each(expiredRows)(
  'with ten times the $kind, a day of clean-up reads at most twelve times the pages',
  async ({ index, insert }) => {
    const readsWith = (rows: number) =>
      withDatabase(async (database) => {
        await insert(database, rows);
        return readsOf(database, index, cleanUpForADay);
      });
    const few = await readsWith(20_000);
    const many = await readsWith(200_000);
    expect(many.indexPages / few.indexPages).toBeLessThanOrEqual(12);
    expect(many.tablePages / few.tablePages).toBeLessThanOrEqual(12);
  },
  1_800_000,
);
