// Programs of 1.7.0 whose pool, roles or tables are unusual. Each has the readings that it must keep.
import { TypeOrmModule } from '@nestjs/typeorm';
import { deliveryEvent, DeliveryHandler, DeliveryOperations } from 'nest-deliveries';
import { applyMigrations } from 'nest-deliveries/migrations';
import { DataSource } from 'typeorm';
import type { Hosted } from '../../support/releases/host.child';
import { gate } from '../../support/until';
import { openApp } from './small-app';
import { createRole, endOf, hostPrograms, keep, stage, storedDeliveries } from './stage';

const orderPaid = deliveryEvent<number>('order_paid');

/** Migrates a further schema as an owner that revokes `EXECUTE` from new functions, until the end of the program. */
async function migrateWithoutExecute(schema: string): Promise<void> {
  const { client } = stage;
  await client.query('BEGIN; ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC');
  await applyMigrations(async (sql: string, values?: unknown[]) => (await client.query(sql, values)).rows, schema);
  await client.query('ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO PUBLIC; COMMIT');
  keep({ close: () => client.query(`DROP SCHEMA ${schema} CASCADE`) });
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
};

export const start = ([, url]: string[]): Promise<Hosted> => hostPrograms(url!, programs);
