// @runs-alone
// Writers also wait while the migration holds its locks, which takes twice as long on busy cores.
import { currentVersion, migrationScript } from 'nest-deliveries/migrations';
import { setTimeout as delay } from 'node:timers/promises';
import { startPostgres } from '../../scripts/postgres/start-postgres';
import { startMailSink } from '../support/mail-sink';
import { runTs } from '../support/ts-child';
import { until } from '../support/until';
import { effectsTable, ofEvents, ofInbox } from './support/back-office';
import { readFixture } from './support/fixture';
import { insertRows, useNeighbours } from './support/neighbours';
import { startReceiver } from './support/receiver';
import { lastRelease } from '../support/releases/checkout';
import { releaseProcess } from '../support/releases/release-process';
import type { Writes } from './support/steady-writes.child';

const { connect, afterTest } = useNeighbours();

const rows = 2_000_000;

/** Webhooks that were sent. Rising ids and no triggers make this several times faster. */
const fill = `SET LOCAL session_replication_role = replica;
  CREATE TEMP VIEW sent AS
    SELECT (lpad(to_hex((extract(epoch FROM now() - interval '1 day') * 1000)::bigint + n), 12, '0') || '70008000000000000000')::uuid AS id,
           'tenant ' || n / 20000 AS tenant, n, now() - interval '1 day' + n * interval '1 ms' AS at
      FROM generate_series(1, ${rows}) n;
  INSERT INTO deliveries.events (id, type, payload, delivery_ids, occurred_at)
  SELECT id, 'delivery_enqueued', '{"channel": "webhooks"}', ARRAY[id], at FROM sent;
  INSERT INTO deliveries.deliveries (id, event_id, channel, destination, payload, status, attempts, lane, tenant, due_at, created_at, settled_at)
  SELECT id, id, 'webhooks', 'endpoint', jsonb_build_object('message', id), 'succeeded', 1, tenant, tenant, at, at, at FROM sent;
  INSERT INTO deliveries.webhook_messages (tenant, id, type, deliveries, key, body)
  SELECT tenant, id, 'sale', ARRAY[id], lpad(n::text, 8, '0'), 'sealed' FROM sent`;

/** The longest current wait of an old process for a lock on a table, in ms. */
const longestWait = `SELECT coalesce(max(date_part('epoch', clock_timestamp() - waitstart)), 0) * 1000 AS ms
  FROM pg_locks WHERE NOT granted AND locktype = 'relation' AND mode IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')`;

it(`upgrades 2 million deliveries, events and messages of ${lastRelease} under load, and no write fails or waits a second`, async () => {
  // On disk, since the shared server keeps its data in memory.
  const server = await startPostgres({ settings: { max_wal_size: '4GB' } });
  afterTest(() => server.stop('immediate'));
  const [receiver, mail, client] = [await startReceiver(), await startMailSink(), await connect(server.url)];
  afterTest(() => (receiver.close(), mail.close()));
  const value = async (sql: string): Promise<number> => Number(Object.values((await client.query(sql)).rows[0])[0]);
  await client.query(effectsTable);

  const processes = [1, 2].map(() =>
    releaseProcess(lastRelease, 'steady-writes.child.ts', [server.url, String(receiver.port), mail.url]),
  );
  afterTest(() => Promise.all(processes.map(({ stop }) => stop())));
  await Promise.all(processes.map(({ started }) => started()));
  await client.query(fill);
  expect(await value('SELECT max(version) FROM deliveries.schema_migrations')).toBe(
    readFixture(lastRelease).rows.schema_migrations!.length,
  );

  await processes[0]!.ask('create the endpoint');
  await Promise.all(processes.map(({ ask }) => ask('start')));
  const ended = new AbortController();
  const repeat = async (step: () => Promise<unknown>): Promise<void> => {
    while (!ended.signal.aborted) await step();
  };
  afterTest(() => ended.abort());
  const [slow, sampler] = [await connect(server.url), await connect(server.url)];
  let lockWait = 0;
  const load = Promise.all([
    repeat(() => slow.query(`${insertRows()}; SELECT pg_sleep(0.6)`)),
    repeat(async () => {
      lockWait = Math.max(lockWait, (await sampler.query(longestWait)).rows[0].ms);
      await delay(5);
    }),
  ]);
  load.catch(() => undefined);
  async function sendMore(): Promise<void> {
    const arrived = receiver.requests.length;
    await until('the old processes send', () => receiver.requests.length >= arrived + 50, 60_000);
  }

  const slowestWrite = async (): Promise<number> => {
    const answers = await Promise.all(processes.map(({ ask }) => ask<Writes>('report')));
    return Math.round(Math.max(...answers.map(({ slowest }) => slowest)));
  };

  // The first writes open connections.
  await sendMore();
  await slowestWrite();
  await sendMore();
  const before = await slowestWrite();
  // The script holds the locks of all steps at once, as TypeORM does.
  await client.query(`BEGIN; ${migrationScript('deliveries')} ROLLBACK`);
  await sendMore();
  const command = await runTs('libs/commands/src/bin.ts', { args: ['migrate'], env: { DATABASE_URL: server.url } });
  expect(command).toMatchObject({ code: 0, stdout: expect.stringContaining(`at version ${currentVersion}.`) });
  await sendMore();
  const during = await slowestWrite();

  const results = await Promise.all(processes.map(({ ask }) => ask<Writes>('stop')));
  ended.abort();
  await load;
  const notes = results.reduce((sum, result) => sum + result.notes, 0);
  // A write also waits for a core and for the disk. So only its wait for locks has a limit.
  process.stdout.write(
    `Longest wait for a table: ${Math.round(lockWait)} ms. Slowest write: ${before} ms before, ${during} ms during the upgrade.\n`,
  );
  expect(results.flatMap(({ errors }) => errors)).toEqual([]);
  expect(lockWait).toBeLessThan(1_000);

  const effects = notes * (ofEvents.length + ofInbox.length);
  await until(
    'all was sent',
    async () => receiver.requests.length >= notes && (await value('SELECT count(*) FROM effects')) >= effects,
    120_000,
  );
  expect([receiver.requests.length, await value('SELECT count(*) FROM effects')]).toEqual([notes, effects]);
  expect(await value('SELECT count(*) FROM deliveries.webhook_messages')).toBe(rows + notes);
});
