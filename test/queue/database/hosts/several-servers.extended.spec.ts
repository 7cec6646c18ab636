import { DeliveryChannel, type DeliveryEvent, type Outcome, succeeded } from 'nest-deliveries';
import { Client } from 'pg';
import { applyMigrations } from '../../../../migrations';
import { type Postgres, startPostgres } from '../../../../scripts/postgres/start-postgres';
import { type DeliveriesApp, startDeliveriesApp } from '../../../support/deliveries-app';
import { useApp } from '../../../support/fixture';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import { until } from '../../../support/until';

const sent: unknown[] = [];

@DeliveryChannel({ name: 'crm', maxAge: '1d' })
class CrmChannel {
  deliveries({ payload }: DeliveryEvent) {
    return [{ destination: 'CRM', payload, orderingKey: 'crm' }];
  }

  send({ payload }: { payload: unknown }): Promise<Outcome> {
    sent.push(payload);
    return Promise.resolve(succeeded());
  }
}

describe('an application on two PostgreSQL servers', () => {
  let second: Postgres;
  let shards: { database: TestDatabase | Postgres; app: DeliveriesApp }[];

  beforeAll(async () => {
    const database = await createTestDatabase();
    second = await startPostgres();
    shards = await Promise.all(
      [database, second].map(async (shard) => ({
        database: shard,
        app: await startDeliveriesApp(shard.url, [CrmChannel]),
      })),
    );
  });

  afterAll(async () => {
    await Promise.all(shards.map(({ app }) => app.close()));
    await (shards[0]!.database as TestDatabase).drop();
    await second.stop();
  });

  const record = ({ app }: (typeof shards)[number], payload: string): Promise<unknown> =>
    app.recorder.transaction((tx) => app.recorder.record(tx, { type: 'signed_up', payload }));

  it('sends what each records, in order, also while the other is down', async () => {
    const [first, other] = shards as [(typeof shards)[number], (typeof shards)[number]];
    await Promise.all([record(first, 'a1').then(() => record(first, 'a2')), record(other, 'b1')]);
    await until('both have sent', () => sent.length === 3);
    expect(sent.filter((payload) => String(payload).startsWith('a'))).toEqual(['a1', 'a2']);

    await second.stop('immediate');
    await record(first, 'a3');
    await until('the first server sends', () => sent.includes('a3'));
    await expect(record(other, 'b2')).rejects.toThrow(/conn/i);
  });
});

describe('migrations on Citus', () => {
  let client: Client;
  const execute = async (sql: string, values?: unknown[]) => (await client.query(sql, values)).rows;

  const { database } = useApp({ empty: true, tearDown: () => client.end() });

  beforeEach(async () => {
    client = new Client(database.url);
    await client.connect();
  });

  it('create local tables, and leave the settings as they were', async () => {
    await client.query(`CREATE TABLE seen (setting text);
      CREATE FUNCTION see() RETURNS event_trigger LANGUAGE plpgsql AS $$
        BEGIN INSERT INTO seen VALUES (current_setting('citus.enable_ddl_propagation')); END $$;
      CREATE EVENT TRIGGER see ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION see();
      SET citus.enable_ddl_propagation = 'on';
      BEGIN`);
    await applyMigrations(execute, 'deliveries');
    expect(await execute('SELECT DISTINCT setting FROM seen')).toEqual([{ setting: 'off' }]);
    expect(await execute('SHOW citus.enable_ddl_propagation')).toEqual([{ 'citus.enable_ddl_propagation': 'on' }]);
  });

  it('add no trigger for two-phase commits without Citus', async () => {
    await client.query('BEGIN');
    await applyMigrations(execute, 'deliveries');
    expect(await execute(`SELECT FROM pg_trigger WHERE tgfoid = 'deliveries.commit_in_two_phases'::regproc`)).toEqual(
      [],
    );
    expect(await execute(`SELECT FROM pg_namespace WHERE nspname LIKE '%citus%'`)).toEqual([]);
  });

  it('refuse a schema whose tables are distributed', async () => {
    await client.query(`CREATE SCHEMA queue; CREATE TABLE pg_dist_schema (schemaid oid);
      INSERT INTO pg_dist_schema VALUES ('queue'::regnamespace); BEGIN`);
    await expect(applyMigrations(execute, 'queue')).rejects.toThrow('Choose another schema');
  });
});
