import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, DeliveryRecorder } from 'nest-deliveries';
import { Client, type QueryConfig } from 'pg';
import { startPostgres } from '../../../scripts/postgres/start-postgres';
import { payload } from '../queue/contender';
import { connect, instructionsIn, profileOf, runInFolder, underCallgrind } from './callgrind';

// Counts the instructions that PostgreSQL runs for a leased event at 200 a second, from its record to its outcome.
// Valgrind is too slow for that rate, so an application runs without it, and its statements are replayed on a copy.
// Usage: npm run bench:instructions:leased

const intervalMs = 5;
const slowdown = 8;
const warmUpOrders = 60;
const countedOrders = 200;
/** Workers lease nothing in their first five seconds. */
const leasesBeginMs = 5_500;

const withoutTimeoutsSql = 'SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0';

const orderPaid = deliveryEvent<object>('order_paid');

@Injectable()
class Crm {
  @DeliveryHandler(orderPaid, { name: 'crm' })
  sync(): void {}
}

@Module({})
class Application {}

/** A statement, and the connection that sent it. */
interface Sent extends QueryConfig {
  readonly client: Client;
}

/** The statements of a run. Those from `countedFrom` on belong to the counted orders. */
interface Recording {
  readonly statements: readonly Sent[];
  readonly countedFrom: number;
  /** The connection that stores the orders. */
  readonly shop: Client;
}

async function storeOrder(client: Client, record?: () => Promise<unknown>): Promise<void> {
  await client.query('BEGIN');
  await client.query(`INSERT INTO orders (tenant, total) VALUES ($1, $2)`, ['acme', 1]);
  await record?.();
  await client.query('COMMIT');
}

function startApplication(connection: string) {
  const imports = [DeliveriesModule.forRoot({ connection, metrics: false, cleanUpInterval: false, listen: false })];
  const root = { module: Application, imports, providers: [Crm] };
  return NestFactory.createApplicationContext(root, { logger: ['fatal', 'error'], abortOnError: false });
}

/** Slows down the clock and the timers of this process, so that a busy machine keeps up with the rate. */
function slowDownTime(): void {
  const now = performance.now.bind(performance);
  const beganAt = now();
  const { setTimeout } = globalThis;
  performance.now = () => beganAt + (now() - beganAt) / slowdown;
  Reflect.set(globalThis, 'setTimeout', (work: () => void, ms = 0, ...args: []) =>
    setTimeout(work, ms * slowdown, ...args),
  );
}

async function recordRun(url: string): Promise<Recording> {
  const statements: Sent[] = [];
  const query = Reflect.get(Client.prototype, 'query') as (...args: unknown[]) => unknown;
  Reflect.set(Client.prototype, 'query', function (this: Client, ...args: [string | QueryConfig, unknown]) {
    const [given, values] = args;
    const config = typeof given === 'string' ? { text: given } : given;
    statements.push({
      client: this,
      name: config.name,
      text: config.text,
      values: Array.isArray(values) ? values : config.values,
    });
    return query.apply(this, args);
  });
  const app = await startApplication(url);
  const shop = await connect(url);
  const storeOrders = async (count: number): Promise<void> => {
    const beganAt = performance.now();
    for (let n = 1; n <= count; n++) {
      await storeOrder(shop, () => app.get(DeliveryRecorder).record(shop, orderPaid(payload(n))));
      const aheadMs = beganAt + n * intervalMs - performance.now();
      if (aheadMs > 0) await sleep(aheadMs * slowdown);
    }
    process.stdout.write(
      `${count} orders at ${((count * 1_000) / (performance.now() - beganAt)).toFixed(0)} a second\n`,
    );
    await sleep(50 * slowdown);
  };
  await sleep(leasesBeginMs);
  slowDownTime();
  await storeOrders(warmUpOrders);
  const countedFrom = statements.length;
  await storeOrders(countedOrders);
  Reflect.set(Client.prototype, 'query', query);
  await Promise.all([app.close(), shop.end()]);
  return { statements, countedFrom, shop };
}

async function replay({ statements, countedFrom, shop }: Recording, url: string, folder: string): Promise<void> {
  const clients = new Map<Client, Client>();
  for (const { client } of statements) if (!clients.has(client)) clients.set(client, await connect(url));
  const writeProfiles = () => Promise.all([...clients.values()].map((client) => client.query('SELECT pg_sleep(0)')));
  // `record_leased` names its server in its answer, and later calls pass that name back.
  let server = '';
  for (const [index, { client, ...statement }] of statements.entries()) {
    if (index === countedFrom) await writeProfiles();
    const isLeased = statement.text.includes('record_leased');
    const values = statement.values?.map((value) =>
      isLeased && /^-?\d{12,}$/.test(String(value)) && value !== statement.values![0] ? server : value,
    );
    const { rows } = await clients.get(client)!.query<{ answer: string }>({ ...statement, values });
    if (statement.text.includes('_timeout')) await clients.get(client)!.query(withoutTimeoutsSql);
    if (isLeased) server = /^[\d=]+ \d+ (\S+)/.exec(rows[0]!.answer)?.[1] ?? server;
  }
  await writeProfiles();
  const ofShop = clients.get(shop)!;
  for (let n = 0; n < countedOrders; n++) await storeOrder(ofShop);
  await ofShop.query('SELECT pg_sleep(0)');

  const perOrder = (client: Client, profile: number): number =>
    instructionsIn(profileOf(client, folder, profile)) / countedOrders / 1_000;
  const alone = perOrder(ofShop, 3);
  const total = [...clients.values()].reduce((sum, client) => sum + perOrder(client, 2), 0);
  const thousands = {
    'an order without an event': alone,
    "the event, in the order's transaction": perOrder(ofShop, 2) - alone,
    "the event, with the workers' statements": total - alone,
  };
  for (const [what, count] of Object.entries(thousands)) {
    process.stdout.write(`${count.toFixed(0).padStart(6)} thousand  ${what}\n`);
  }
  const { rows } = await ofShop.query<{ count: string }>(
    `SELECT count(*) FROM deliveries.deliveries WHERE status = 'succeeded'`,
  );
  process.stdout.write(
    `${rows[0]!.count} of ${warmUpOrders + countedOrders} deliveries have succeeded in the replay too\n`,
  );
  await Promise.all([...clients.values()].map((client) => client.end()));
}

runInFolder(async (folder) => {
  const directory = join(folder, 'server');
  const empty = await startPostgres({ directory });
  await (await startApplication(empty.url)).close();
  const client = await connect(empty.url);
  await client.query(
    'CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, tenant text, total integer)',
  );
  await client.end();
  await empty.stop();
  const copy = join(folder, 'copy');
  execFileSync('cp', ['-a', join(directory, 'data'), copy]);

  const server = await startPostgres({ directory });
  const recording = await recordRun(server.url);
  await server.stop();
  await underCallgrind(copy, server.url, folder, () => replay(recording, server.url, folder));
});
