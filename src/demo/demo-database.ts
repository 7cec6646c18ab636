import { randomBytes } from 'node:crypto';
import { Client, type QueryResultRow } from 'pg';
import { chooseDatabase, lineOfUrl, startDatabase } from '../../scripts/postgres/local-database';

/** A separate database for the demo. */
export interface DemoDatabase {
  readonly url: string;
  /** Whether the demo started the server, instead of using the one at `DATABASE_URL`. */
  readonly ownsServer: boolean;
  readonly canListen: boolean;
  /** Runs a statement on a separate connection, since replicas start and stop during the demo. */
  query<Row extends QueryResultRow>(sql: string, parameters?: unknown[]): Promise<Row[]>;
  close(): Promise<void>;
}

/**
 * Creates a new database on the server of `DATABASE_URL`, without changing existing ones. Without `DATABASE_URL`,
 * starts a temporary one: an installed server or PGlite.
 *
 * @param print gets a line that names the database
 */
export async function openDemoDatabase(
  serverUrl: string | undefined,
  print: (text: string) => void,
): Promise<DemoDatabase> {
  if (!serverUrl) {
    const choice = chooseDatabase();
    print(choice.lines.join('\n'));
    const server = await startDatabase(choice);
    const { url, canListen } = server;
    return { url, ownsServer: true, canListen, query: createQueryFunction(url), close: () => server.stop() };
  }
  print(lineOfUrl(serverUrl));
  const name = `nest_deliveries_demo_${randomBytes(4).toString('hex')}`;
  const queryServer = createQueryFunction(serverUrl);
  await queryServer(`CREATE DATABASE ${name}`);
  const url = new URL(serverUrl);
  url.pathname = `/${name}`;
  return {
    url: url.toString(),
    ownsServer: false,
    canListen: true,
    query: createQueryFunction(url.toString()),
    close: async () => void (await queryServer(`DROP DATABASE IF EXISTS ${name} WITH (FORCE)`)),
  };
}

/** Returns a query function that opens a new connection to `url` for each statement. */
const createQueryFunction =
  (url: string): DemoDatabase['query'] =>
  async <Row extends QueryResultRow>(sql: string, parameters?: unknown[]) => {
    const client = new Client({ connectionString: url, connectionTimeoutMillis: 5_000 });
    client.on('error', () => undefined);
    try {
      await client.connect();
      return (await client.query<Row>(sql, parameters)).rows;
    } finally {
      await client.end();
    }
  };
