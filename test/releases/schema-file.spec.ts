import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { functionFiles } from '../../migrations/deliveries/functions.generated';
import { generatedFile, generateModule } from '../../scripts/build-functions';
import { useApp } from '../support/fixture';
import { schemaFileOf } from './support/schema-file';

const file = join(__dirname, '../../migrations/schema.sql');

const { database } = useApp({ database: 'shared' });

it('migrations/schema.sql shows a migrated database; otherwise, run `npm run schema`', async () => {
  const text = await schemaFileOf(database);
  if (process.env.WRITE_SCHEMA) writeFileSync(file, text);
  expect(readFileSync(file, 'utf8')).toBe(text);
});

it('the package has the files of migrations/functions; otherwise, run `npm run schema`', () => {
  expect(readFileSync(generatedFile, 'utf8')).toBe(generateModule());
});

it('each function has a file, and a comment from it', async () => {
  const functions = await database.query(
    `SELECT DISTINCT proname AS name, obj_description(oid, 'pg_proc') AS comment
       FROM pg_proc WHERE pronamespace = 'deliveries'::regnamespace ORDER BY proname`,
  );
  const names = Object.keys(functionFiles).toSorted();
  expect(functions).toEqual(names.map((name) => ({ name, comment: expect.stringMatching(/^\w.+\.$/) })));
});

it('no file of a function names the default schema in place of @schema@', () => {
  const namesSchema = /"deliveries"\.|(?<!'|SET LOCAL )\bdeliveries\.\w|'deliveries\.\w+'::reg/;
  expect(Object.entries(functionFiles).filter(([, text]) => namesSchema.test(text))).toEqual([]);
});

it.each([
  ['ALTER TABLE events ADD note text COLLATE "C" DEFAULT $$a$$', `  note text COLLATE "C" DEFAULT 'a'::text,`],
  [`ALTER TABLE events ADD since timestamptz DEFAULT '2030-01-02Z'`, `DEFAULT '2030-01-02 00:00:00+00'::`],
  [`ALTER TABLE events ADD CONSTRAINT short CHECK (type <> 'a') NOT VALID`, `CHECK (type <> 'a'::text) NOT VALID`],
  ['ALTER TABLE events SET (fillfactor = 77)', 'fillfactor=77'],
  [`COMMENT ON COLUMN events.type IS 'Its name'`, '  -- Its name\n  type text'],
  ['CREATE INDEX by_actor ON events (actor)', 'CREATE INDEX by_actor ON events USING btree (actor);'],
  ['CREATE VIEW recent AS SELECT 1', '-- Not shown: view recent'],
  ['CREATE SEQUENCE numbers', '-- Not shown: sequence numbers'],
])('shows the change %s, whatever the settings of the session', async (change, shown) => {
  await database.query(`BEGIN; SET search_path = deliveries; ${change}`);
  try {
    await database.query(`RESET search_path; SET TimeZone = 'Asia/Tokyo'; SET DateStyle = 'German'`);
    expect(await schemaFileOf(database)).toContain(shown);
  } finally {
    await database.query('ROLLBACK');
  }
});
