import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule, DeliveryChannel, DeliveryRecorder, succeeded } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { startPostgres } from '../../../scripts/postgres/start-postgres';
import { until } from '../../support/until';
import { payload } from '../queue/contender';
import { type eventTypes, messageOf, webhooksModule } from '../queue/webhooks/application';
import { connect, instructionsIn, profileOf, runInFolder, underCallgrind } from './callgrind';

// Counts the instructions that a call adds to the PostgreSQL backend of a transaction. They are the same on a busy machine. Needs valgrind.
// Usage: npm run bench:instructions [-- <folder for callgrind's profiles>]

const tenants = 1_000;
/** Transactions per count. As many run before, so that PostgreSQL has settled on its plans. */
const transactions = 10;

@DeliveryChannel({ name: 'crm', maxAge: '1d' })
class CrmChannel {
  deliveries(event: { payload?: unknown }) {
    return [{ destination: 'crm', payload: event.payload }];
  }

  async send() {
    return succeeded();
  }
}

@Module({})
class Application {}

function startApplication(connection: string) {
  const options = { connection, workers: 0, metrics: false, cleanUpInterval: false } as const;
  const imports = [ScheduleModule.forRoot(), DeliveriesModule.forRoot(options), webhooksModule({})];
  return NestFactory.createApplicationContext(
    { module: Application, imports, providers: [CrmChannel] },
    { logger: ['fatal', 'error'], abortOnError: false },
  );
}

/**
 * Without valgrind, which slows the server down fifty times.
 *
 * @returns the server's URL
 */
async function prepare(directory: string): Promise<string> {
  const server = await startPostgres({ directory });
  const app = await startApplication(server.url);
  await app.get(Webhooks).of('tenant-0').create({ url: 'https://127.0.0.1/never-called' });
  await app.close();
  const client = await connect(server.url);
  await client.query(`
    INSERT INTO deliveries.webhook_endpoints (id, tenant, event_types, schemes, sealed, created_at)
    SELECT gen_random_uuid(), 'tenant-' || n, event_types, schemes, sealed, created_at
      FROM deliveries.webhook_endpoints, generate_series(1, ${tenants - 1}) n;
    CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, tenant text NOT NULL, total integer NOT NULL);
    CREATE TABLE plain (id uuid PRIMARY KEY, payload jsonb NOT NULL);
    ANALYZE deliveries.webhook_endpoints`);
  await client.end();
  await server.stop();
  return server.url;
}

async function count(url: string, folder: string, keepIn: string | undefined): Promise<void> {
  const client = await connect(url);
  const app = await startApplication(url);
  const [webhooks, recorder] = [app.get<Webhooks<typeof eventTypes>>(Webhooks), app.get(DeliveryRecorder)];
  // Like Prisma, Drizzle, Kysely and Knex, and like every client behind a pooler.
  const unprepared = { query: (text: string, values: never[]) => client.query(text, values) };
  const event = { type: 'order_updated', payload: payload(1) };
  let [next, dumps] = [0, 0];

  const thousandsOf = async (name: string, call: (tenant: string) => unknown): Promise<number> => {
    for (let n = 1; n <= 2 * transactions; n++) {
      const tenant = `tenant-${(next++ * 7_919) % tenants}`;
      await client.query('BEGIN');
      await client.query('INSERT INTO orders (tenant, total) VALUES ($1, $2)', [tenant, n]);
      await call(tenant);
      await client.query('COMMIT');
      if (n % transactions === 0) await client.query('SELECT pg_sleep(0)');
    }
    const file = profileOf(client, folder, (dumps += 2));
    if (keepIn) copyFileSync(file, join(keepIn, `${name.replaceAll(/\W+/g, '-')}.callgrind`));
    return instructionsIn(file) / transactions / 1_000;
  };

  const calls: Record<string, (tenant: string) => unknown> = {
    'plain INSERT': () => client.query('INSERT INTO plain VALUES (gen_random_uuid(), $1)', [event.payload]),
    'publish, nothing prepared': (tenant) => webhooks.publish(unprepared, messageOf(tenant, 1)),
    'publish with key and subject, nothing prepared': (tenant) =>
      webhooks.publish(unprepared, { ...messageOf(tenant, 1), key: `key-${next}`, subject: `order-${next}` }),
    'publish, pg': (tenant) => webhooks.publish(client, messageOf(tenant, 1)),
    'record, nothing prepared': () => recorder.record(unprepared, event),
    'record, pg': () => recorder.record(client, event),
    'record with a subject, nothing prepared': () =>
      recorder.record(unprepared, { ...event, subject: `order-${next}` }),
    'record with a subject, pg': () => recorder.record(client, { ...event, subject: `order-${next}` }),
  };
  // Until a report lists the event's type, each call also inserts a note. That takes about 130 thousand instructions.
  await recorder.emit(event);
  const reportSql = 'SELECT FROM deliveries.delivery_processes WHERE recorded::text LIKE $1';
  await until('the type is reported', async () => (await client.query(reportSql, [`%${event.type}%`])).rowCount);

  const alone = await thousandsOf('alone', () => undefined);
  let plain: number | undefined;
  process.stdout.write('thousands  INSERTs\n');
  for (const [name, call] of Object.entries(calls)) {
    const added = (await thousandsOf(name, call)) - alone;
    plain ??= added;
    process.stdout.write(`${added.toFixed(0).padStart(9)}${(added / plain).toFixed(1).padStart(9)}  ${name}\n`);
  }
  await Promise.all([app.close(), client.end()]);
}

runInFolder(async (folder) => {
  const url = await prepare(join(folder, 'server'));
  await underCallgrind(join(folder, 'server/data'), url, folder, () => count(url, folder, process.argv[2]));
});
