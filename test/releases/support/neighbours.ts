import { applyMigrations } from 'nest-deliveries/migrations';
import { Client } from 'pg';
import { useCleanup } from '../../support/fixture';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';

/** Inserts `count` events with a delivery each. It works from version 1 on. */
export const insertRows = (count = 1): string => `WITH event AS (
    INSERT INTO deliveries.events (id, type, payload, occurred_at)
    SELECT gen_random_uuid(), 'sale', '{}', now() FROM generate_series(1, ${count}) RETURNING id)
  INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, due_at, created_at)
  SELECT id, id, 'letters', 'ada', '{}', now(), now() FROM event`;

export async function migrateTo(client: Client, version?: number): Promise<void> {
  await client.query('BEGIN');
  try {
    await applyMigrations(async (sql, values) => (await client.query(sql, values)).rows, 'deliveries', version);
  } finally {
    await client.query('COMMIT');
  }
}

export type Connection = Client & { readonly pid: number };

async function createTemplate(version: number): Promise<TestDatabase> {
  const template = await createTestDatabase({ empty: true });
  const client = new Client(template.url);
  await client.connect();
  await migrateTo(client, version);
  await client.end();
  return template;
}

/** Databases and connections that are closed after each test. */
export function useNeighbours() {
  const { onCleanup } = useCleanup();
  /** A file migrates to each version only once, because copying a database takes a fraction of that time. */
  const templates = new Map<number, Promise<TestDatabase>>();
  afterAll(async () => {
    for (const template of templates.values()) await (await template).drop();
  });

  function templateAt(version: number): Promise<TestDatabase> {
    const template = templates.get(version) ?? createTemplate(version);
    templates.set(version, template);
    return template;
  }

  async function connect(url: string, name = 'shop'): Promise<Connection> {
    const client = new Client({ connectionString: url, application_name: name }).on('error', () => {});
    await client.connect();
    onCleanup(() => client.end());
    return Object.assign(client, (await client.query<{ pid: number }>('SELECT pg_backend_pid() AS pid')).rows[0]!);
  }

  /** @param version 0 for no tables */
  async function databaseAt(version: number): Promise<TestDatabase> {
    const database = await createTestDatabase(version > 0 ? { copyOf: await templateAt(version) } : { empty: true });
    onCleanup(() => database.drop());
    return database;
  }

  return { connect, databaseAt, afterTest: onCleanup };
}
