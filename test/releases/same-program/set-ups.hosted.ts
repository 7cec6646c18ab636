// Programs of 1.7.0 whose pool, roles or tables are unusual. Each has the readings that it must keep.
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveryDrainer, deliveryEvent, DeliveryHandler, DeliveryOperations } from 'nest-deliveries';
import { applyMigrations } from 'nest-deliveries/migrations';
import { DataSource } from 'typeorm';
import type { Hosted } from '../../support/releases/host.child';
import { gate } from '../../support/until';
import { openApp } from './small-app';
import { column, createRole, endOf, hostPrograms, keep, releasedRights, stage, storedDeliveries } from './stage';

const orderPaid = deliveryEvent<number>('order_paid');

/** Migrates a further schema as an owner that revokes `EXECUTE` from new functions, until the end of the program. */
async function migrateWithoutExecute(schema: string): Promise<void> {
  const { client } = stage;
  await client.query('BEGIN; ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC');
  await applyMigrations(async (sql: string, values?: unknown[]) => (await client.query(sql, values)).rows, schema);
  await client.query('ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO PUBLIC; COMMIT');
  keep({ close: () => client.query(`DROP SCHEMA ${schema} CASCADE`) });
}

/**
 * Lets a transaction of an ordinary role time out when it has read 1,000 delayed deliveries, as one does that reads
 * millions. The sequence counts these timeouts, because it survives their rollbacks.
 */
async function timeOutLongReads(): Promise<void> {
  await stage.client.query(`
    CREATE SEQUENCE timeouts;
    GRANT USAGE ON timeouts TO PUBLIC;
    CREATE FUNCTION read_delayed() RETURNS boolean LANGUAGE plpgsql AS $$
    DECLARE earlier CONSTANT integer := coalesce(nullif(current_setting('test.read', true), ''), '0');
    BEGIN
      PERFORM set_config('test.read', (earlier + 1)::text, true);
      IF earlier < 1000 THEN RETURN true; END IF;
      PERFORM nextval('public.timeouts');
      RAISE query_canceled USING MESSAGE = 'canceling statement due to statement timeout';
    END $$;
    CREATE POLICY slow ON deliveries.deliveries USING (due_at < now() + interval '1 hour' OR read_delayed()) WITH CHECK (true);
    ALTER TABLE deliveries.deliveries ENABLE ROW LEVEL SECURITY`);
  const undo = `ALTER TABLE deliveries.deliveries DISABLE ROW LEVEL SECURITY;
    DROP FUNCTION read_delayed CASCADE; DROP SEQUENCE timeouts`;
  keep({ close: () => stage.client.query(undo) });
}

export const programs = {
  'the only handler, which needs two connections of a pool of 20 for each attempt': {
    kept: { deliveries: ['succeeded 1'], leavesConnections: true },
    async run() {
      /** Opens when the handler has all the slots that a slow one gets. */
      const crowded = gate();
      let running = 0;
      let mostRunning = 0;
      class Invoices {
        @DeliveryHandler(orderPaid, { name: 'invoice', sendTimeout: '10m', maxAttempts: 1 })
        async write(): Promise<void> {
          const dataSource = app.get(DataSource);
          await dataSource.transaction(async () => {
            running += 1;
            mostRunning = Math.max(mostRunning, running);
            if (running === 15) crowded.open();
            await crowded.passed;
            await dataSource.query('SELECT 1').finally(() => (running -= 1));
          });
        }
      }
      // Without the timeout, a pool whose connections all wait for a second one could never be closed.
      const typeorm = { type: 'postgres', url: stage.connection, poolSize: 20, connectTimeoutMS: 20_000 } as const;
      const imports = [TypeOrmModule.forRoot(typeorm)];
      const { app, recorder, tester } = await openApp({ imports, providers: [Invoices], hasWorkers: true });
      await recorder.emit(Array.from({ length: 40 }, (_, order) => orderPaid(order)));
      await tester.settled({ within: '2m' });
      return { deliveries: [...new Set(await storedDeliveries())], leavesConnections: mostRunning <= 18 };
    },
  },

  'a role with pg_read_all_data, where EXECUTE is revoked by default': {
    kept: { story: 'resolved', waitFor: 'resolved', eventProgress: 'resolved' },
    async run() {
      const schema = 'guarded';
      const { url } = await createRole('GRANT pg_read_all_data TO application');
      await migrateWithoutExecute(schema);
      class Invoices {
        @DeliveryHandler(orderPaid, { name: 'invoice' })
        write(): void {}
      }
      const owner = await openApp({ schema, providers: [Invoices] });
      const { eventId } = await owner.recorder.emit(orderPaid(1));
      await owner.tester.drain();

      const reader = await openApp({ schema, providers: [Invoices], connection: url });
      const operations = reader.app.get(DeliveryOperations);
      const readings = {
        story: await endOf(operations.story(eventId)),
        waitFor: await endOf(operations.waitFor(eventId, 'invoice', { timeout: '1m' })),
        eventProgress: await endOf(operations.eventProgress(eventId, 'invoice')),
      };
      await Promise.all([reader.close(), owner.close()]);
      return readings;
    },
  },

  'workers without metrics, beside more delayed deliveries than can be counted in time': {
    kept: { repeatsTimeouts: false, warnsOfEachTimeout: true, hasWorkload: true },
    async run() {
      const signedUp = deliveryEvent<number>('signed_up');
      class Shop {
        @DeliveryHandler(signedUp, { name: 'reminder', delay: '1d' })
        remind(): void {}

        @DeliveryHandler(orderPaid, { name: 'invoice' })
        write(): void {}
      }
      const { url } = await createRole(releasedRights('rights'));
      await stage.client.query('TRUNCATE deliveries.delivery_counts');
      await timeOutLongReads();
      const warnings: string[] = [];
      const { app, recorder } = await openApp({ connection: url, providers: [Shop], warnings });
      await recorder.emit(Array.from({ length: 1_500 }, (_, account) => signedUp(account)));
      await stage.client.query('ANALYZE deliveries.deliveries');

      // Each drain ends with a sample for the charts.
      for (const order of [1, 2, 3]) {
        await recorder.emit(orderPaid(order));
        await app.get(DeliveryDrainer).drain({ cleanUp: false });
      }

      const [timeoutCount] = await column(
        'SELECT CASE WHEN is_called THEN last_value::integer ELSE 0 END FROM timeouts',
      );
      const workloads = await column('SELECT due FROM deliveries.delivery_counts WHERE due IS NOT NULL');
      return {
        repeatsTimeouts: timeoutCount > 1,
        warnsOfEachTimeout: warnings.filter((text) => text.includes('chart')).length === timeoutCount,
        hasWorkload: workloads.length > 0,
      };
    },
  },
};

export const start = ([, url]: string[]): Promise<Hosted> => hostPrograms(url!, programs);
