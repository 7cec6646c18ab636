import { useApp } from '../../../support/fixture';

const { database } = useApp({ database: 'shared' });

// docs/operations/database.md gives this as the reason why the warnings of Supabase's linter are harmless.
it("fixes the search_path of every function that runs with its owner's rights", async () => {
  const functions = await database.query<{ name: string; settings: string[] | null }>(
    `SELECT proname AS name, proconfig AS settings FROM pg_proc WHERE pronamespace = 'deliveries'::regnamespace AND prosecdef`,
  );
  expect(functions.length).toBeGreaterThan(0);
  expect(functions.filter(({ settings }) => !settings?.includes('search_path=pg_catalog, pg_temp'))).toEqual([]);
});
