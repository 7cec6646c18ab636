// Applications reset the sessions of their pool, for example between tenants. That drops the module's prepared statements too.
import { Pool } from 'pg';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { outcomeOf, paid, useNotes } from './support';

const fixture = useNotes();
const handler = () => handlerOf(orderPaid, { name: 'mail' }, () => undefined);
// Once the workers have connected, an event would be recorded with its lease. That is another statement, which the
// connection would prepare after the reset instead of missing it. So is the first one without a note, which follows a
// report in the background.
const withOneStatement = { leases: false, runsOperations: false };

const resets: Record<string, (query: (text: string) => Promise<any>) => Promise<unknown>> = {
  'DISCARD ALL': (query) => query('DISCARD ALL'),
  'DEALLOCATE ALL among other statements': (query) => query('RESET ALL; DEALLOCATE ALL; SELECT 1'),
  async 'DEALLOCATE of each statement'(query) {
    const result = await query('SELECT name FROM pg_prepared_statements');
    for (const { name } of result.rows ?? result) await query(`DEALLOCATE "${name}"`);
  },
};

/** Each runs all of its statements on one connection. */
const sessions = {
  async TypeORM() {
    const app = await fixture.start([handler()], withOneStatement, 1);
    return {
      query: (text: string) => app.dataSource.query(text),
      record: () => app.dataSource.transaction((tx) => app.recorder.record(tx, paid)),
    };
  },
  async pg() {
    const { recorder } = await fixture.start([handler()], withOneStatement);
    const pool = new Pool({ connectionString: fixture.database.url, max: 1 });
    fixture.keep({ close: () => pool.end() });
    return {
      query: (text: string) => pool.query(text),
      record: async () => {
        const client = await pool.connect();
        await client.query('BEGIN');
        try {
          await recorder.record(client, paid);
        } finally {
          await client.query('COMMIT');
          client.release();
        }
      },
    };
  },
};

describe.each(Object.entries(sessions))('with %s', (_, open) => {
  async function prepared() {
    const session = await open();
    for (let count = 0; count < 3; count += 1) await session.record();
    const result = await session.query('SELECT name FROM pg_prepared_statements');
    expect(result.rows ?? result).not.toEqual([]);
    return session;
  }

  it.each(Object.entries(resets))('records after %s', async (_name, reset) => {
    const { query, record } = await prepared();
    for (let count = 0; count < 2; count += 1) {
      await reset(query);
      await record();
    }
    expect(await fixture.stored()).toHaveLength(5);
  });

  it('fails only once after a function has dropped the statements unseen', async () => {
    const { query, record } = await prepared();
    await query(`DO $$ BEGIN EXECUTE 'DEALLOCATE ALL'; END $$`);
    expect(await outcomeOf(record())).toMatchObject({ code: '26000' });
    await record();
    expect(await fixture.stored()).toHaveLength(4);
  });
});
