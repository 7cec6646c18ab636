import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { NamedSql } from '../../../libs/queue/src/database/connections/named-sql';

const libs = join(__dirname, '../../../libs');
const sources = readdirSync(libs, { recursive: true, encoding: 'utf8' })
  .filter((path) => /^[^/]+\/src\/.*\.ts$/.test(path))
  .toSorted()
  .map((path) => ({ path, text: readFileSync(join(libs, path), 'utf8') }));

const filesWith = (pattern: RegExp): string[] =>
  sources.filter(({ text }) => pattern.test(text)).map(({ path }) => path);

// If one of these fails, name the statement's parameters; see libs/queue/src/database/connections/named-sql.ts.
test('no statement has a third numbered parameter', () => {
  expect(filesWith(/\$(?:[3-9]|\d{2,})\b/)).toEqual([]);
});

test('only these files compute the number of a parameter', () => {
  expect(filesWith(/\$\$\{|'\$' \+/)).toEqual([
    // It adds each value at the place where a condition uses it.
    'operations/src/core/sql/parameters.ts',
    'queue/src/database/connections/named-sql.ts',
    // Its named parameters follow the numbered ones of a user's query.
    'queue/src/recording/record/insert-query.sql.ts',
  ]);
});

describe('named parameters', () => {
  test('the list of names decides the numbers and the order of the values', () => {
    const sql = new NamedSql(
      ['id', 'ids'],
      (schema) => `SELECT $ids::uuid[], '$.a'
        -- Mentions $other.
        FROM ${schema}.t WHERE $id IN (a, $id)`,
    );

    expect(sql.text('one')).toBe(`SELECT $2::uuid[], '$.a'\nFROM one.t WHERE $1 IN (a, $1)`);
    expect(sql.text('two')).toContain('two.t');
    expect(sql.values({ ids: [2], id: 1 })).toEqual([1, [2]]);
  });

  test('the text is built once for each schema', () => {
    const build = jest.fn(() => 'SELECT $id');
    const sql = new NamedSql(['id'], build);

    for (const schema of ['one', 'two', 'one', 'two']) sql.text(schema);

    expect(build.mock.calls).toEqual([['one'], ['two']]);
  });

  test.each([
    [
      'a misspelled name',
      ['id', 'lane'],
      'SELECT $id, $lnae',
      'The SQL uses $lnae, but its parameters are $id, $lane.',
    ],
    ['a number', ['id'], 'SELECT $id, $1', 'The SQL uses $1, but its parameters are $id.'],
    ['an unused name', ['id', 'lane'], 'SELECT $lane', "The SQL doesn't use $id"],
    ['a name that is listed twice', ['id', 'id'], 'SELECT $id', 'its list has that twice'],
  ])('%s is an error', (_, parameters, text, message) => {
    expect(() => new NamedSql(parameters, () => text).text('one')).toThrow(message);
  });

  test('a missing or misspelled value neither compiles nor runs', () => {
    const sql = new NamedSql(['id', 'lane'], () => 'SELECT $id, $lane');

    // @ts-expect-error -- `lane` is missing
    expect(() => sql.values({ id: 1 })).toThrow('lack $lane');
    // @ts-expect-error -- `lane` is misspelled
    expect(() => sql.values({ id: 1, lnae: 2 })).toThrow('lack $lane');
  });
});
