import { Client } from 'pg';
import { NamedSql, OwnDatabase, type SqlRunner, WorkerDatabase } from '../../../libs/queue/src';
import { useApp } from '../../support/fixture';

const fixture = useApp({ database: 'shared' });
const pools = fixture.share(async () => {
  const connection = { connectionString: fixture.database.url, max: 1 };
  const own = new OwnDatabase(connection, { max: 1, name: 'test', schema: 'shop' });
  fixture.onCleanup(() => own.onApplicationShutdown());
  return { own, workers: fixture.keep(new WorkerDatabase(connection, undefined, 'shop')) };
});

const limits = { deadline: 60_000, signal: new AbortController().signal };
const runners: Record<string, SqlRunner> = {
  'a read of an operator': (sql, values) => pools().own.rows(sql, values),
  'a statement of a worker': (sql, values) => pools().workers.query('echo', sql, values!),
  'a transaction of a worker': (sql, values) => pools().workers.transaction((run) => run(sql, values), limits),
};

const echoSql = new NamedSql(['id', 'lane'], (schema) => `SELECT ARRAY['${schema}', $lane, $id]::text AS echo`);
const misspelledSql = new NamedSql(['id', 'lane'], () => 'SELECT ARRAY[$lnae, $id] AS echo');

afterEach(() => jest.restoreAllMocks());

describe.each(Object.entries(runners))('%s', (_, run) => {
  it('binds each value to its name, in the schema of the pool', async () => {
    expect(await run(echoSql, { lane: 'a', id: '1' })).toEqual([{ echo: '{shop,a,1}' }]);
    expect(await run(echoSql, { lane: undefined, id: null })).toEqual([{ echo: '{shop,NULL,NULL}' }]);
  });

  it('fails before PostgreSQL sees a missing or misspelled name', async () => {
    const query = jest.spyOn(Client.prototype, 'query');
    const sent = () => query.mock.calls.filter(([statement]) => /AS echo/.test(Object(statement).text));

    // @ts-expect-error -- `lane` is missing
    await expect(run(echoSql, { id: '1' })).rejects.toThrow('lack $lane');
    // @ts-expect-error -- `lane` is misspelled
    await expect(run(echoSql, { id: '1', lnae: 'a' })).rejects.toThrow('lack $lane');
    // @ts-expect-error -- the values have no names
    await expect(run(echoSql, ['1', 'a'])).rejects.toThrow('lack $id');
    await expect(run(misspelledSql, { id: '1', lane: 'a' })).rejects.toThrow('The SQL uses $lnae');
    expect(sent()).toHaveLength(0);

    await run(echoSql, { id: '1', lane: 'a' });
    expect(sent()).toHaveLength(1);
  });
});
