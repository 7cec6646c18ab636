import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { DeliveryDrainer, scheduled } from 'nest-deliveries';
import { startPgBouncer, testWithPgBouncer } from '../../support/servers/pgbouncer';
import { lastRelease, spawnRelease } from '../../support/releases/checkout';
import { grantsOf } from '../../support/documented-grants';
import { endOf, spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import { useApplications } from '../../support/handlers/named-applications';
import { handlerOf } from '../../support/handlers/handlers';
import { isLongRun } from '../../support/long-run';

const fixture = useApplications();
const query = <Row extends object>(sql: string) => fixture.database.query<Row>(sql);

/** With the rights that the guide lists. */
async function restrictedUrl(): Promise<string> {
  const role = `${fixture.database.name}_role`;
  await query(`CREATE ROLE ${role} LOGIN PASSWORD 'x'; ${grantsOf('rights', 'application', role).join(';')};
    CREATE TABLE runs (id uuid DEFAULT gen_random_uuid(), handler text, at timestamptz, began timestamptz DEFAULT clock_timestamp(), ended timestamptz);
    GRANT ALL ON runs TO ${role}`);
  fixture.onCleanup(() => query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  return Object.assign(new URL(fixture.database.url), { username: role, password: 'x' }).href;
}

async function load(url: string, skew: number, spawn: typeof spawnTs = spawnTs) {
  const child = spawn(`${__dirname}/replica.child.ts`, { args: [url, String(skew)] });
  const ended = endOf(child);
  const answer = () =>
    Promise.race([once(child, 'message'), ended.then(({ stderr }) => Promise.reject(new Error(stderr)))]);
  const kill = () => (child.kill('SIGKILL'), ended);
  fixture.onCleanup(kill);
  await answer();
  return { kill, start: () => (child.send('start'), answer()) };
}

/** In seconds since 1970. */
async function ticksOf(handler: string): Promise<number[]> {
  const rows = await fixture.rows(`lane = '${handler}'`);
  return rows.map(({ payload }) => Date.parse(payload.at) / 1_000).toSorted((a, b) => a - b);
}

async function twoMoreTicks(): Promise<void> {
  const wanted = Date.now() / 1_000 + 1;
  await until('two more ticks are recorded', async () => (await ticksOf('every')).at(-1)! > wanted);
}

const steps = (ticks: number[]) => [...new Set(ticks.slice(1).map((at, n) => at - ticks[n]!))];

async function playKills(): Promise<void> {
  const direct = await restrictedUrl();
  const pooler = await startPgBouncer(direct, { serverConnections: 6 });
  fixture.onCleanup(() => pooler.close());
  const [last, ...replicas] = await Promise.all([
    load(pooler.url, -90_000),
    load(direct, 0),
    load(pooler.url, -90_000),
    load(pooler.url, 90_000),
  ]);
  await Promise.all(replicas.map(({ start }) => start()));
  const from = Date.now() / 1_000;
  await until(
    'slow runs have followed each other',
    async () => (await query(`SELECT FROM runs WHERE handler = 'slow'`)).length >= 3,
  );

  // The first is killed in the middle of the statement that records a tick, and the others just after a full second.
  await query('BEGIN; SELECT FROM deliveries.delivery_schedules ORDER BY name FOR UPDATE');
  const writers = `SELECT FROM pg_locks WHERE relation = 'deliveries.delivery_schedules'::regclass AND mode = 'RowExclusiveLock'
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`;
  await until('all three are recording', async () => (await query(writers)).length >= 3);
  await replicas[0].kill();
  await query('COMMIT');
  for (const [nth, { kill }] of replicas.slice(1).entries()) {
    await twoMoreTicks();
    await sleep(1_003 + nth * 10 - (Date.now() % 1_000));
    await kill();
  }

  const downFrom = Date.now() / 1_000;
  await sleep(3_000);
  // Instead of waiting for the leases of the killed processes.
  await query(
    `UPDATE deliveries.deliveries SET lease_expires_at = now(), due_at = now() WHERE status = 'pending' AND claim_token IS NOT NULL`,
  );
  const downUntil = Date.now() / 1_000;
  await last.start();
  await twoMoreTicks();
  const recorded = await ticksOf('every');
  const done = `SELECT DISTINCT date_part('epoch', at) AS at FROM runs WHERE handler = 'every' AND ended IS NOT NULL ORDER BY 1`;
  await until('all ordered ticks have run', async () => (await query(done)).length >= recorded.length);
  await last.kill();

  expect((await query<{ at: number }>(done)).slice(0, recorded.length).map(({ at }) => at)).toEqual(recorded);
  for (const ticks of [await ticksOf('every'), await ticksOf('slow')]) {
    expect(steps(ticks)).not.toContain(0);
    expect(steps(ticks.filter((at) => at > from && at <= downFrom))).toEqual([1]);
    expect(ticks.filter((at) => at > downFrom && at < Math.floor(downUntil))).toEqual([]);
    expect(steps(ticks.filter((at) => at > downFrom))).toEqual([1]);
  }
  expect(await query(`SELECT * FROM runs WHERE began < at OR began > at + interval '80 s'`)).toEqual([]);
  expect(
    await query('SELECT * FROM runs a JOIN runs b USING (handler) WHERE b.began > a.began AND b.began < a.ended'),
  ).toEqual([]);
  // A tick whose process was killed ends as failed if the next one replaces it.
  const wasKilled = `lane = 'slow' AND last_error IS NOT DISTINCT FROM 'crashed'`;
  expect(await fixture.rows(`status IN ('failed', 'cancelled') AND NOT (${wasKilled})`)).toEqual([]);
}

testWithPgBouncer('replicas with skewed clocks record each tick once through kills', playKills);

async function playSwitches(): Promise<void> {
  const pooler = await startPgBouncer(await restrictedUrl(), { serverConnections: 6 });
  fixture.onCleanup(() => pooler.close());
  const every = handlerOf(scheduled('* * * * * *'), { name: 'every', orderingKey: () => 'all' });
  const options = { handlers: { schedules: false }, migrate: false, listen: false };
  const [web, old] = await Promise.all([
    fixture.start('web', [every], options, pooler.url),
    load(pooler.url, 0, (file, given) => spawnRelease(lastRelease, file, given)),
  ]);
  const schedule = async () => (await web.operations.schedules()).find(({ handler }) => handler === 'every');
  expect(await schedule()).toMatchObject({ off: true, lastAt: null });

  await old.start();
  await twoMoreTicks();
  await web.module.get(DeliveryDrainer).drain({ for: 200 });
  await twoMoreTicks();
  await old.kill();
  expect(steps((await ticksOf('every')).slice(1))).toEqual([1]);

  await fixture.advance('1h');
  await web.module.get(DeliveryDrainer).drain();
  expect(await schedule()).not.toHaveProperty('off');
  const situation = await web.operations.situation();
  expect([situation, ...situation.further]).toContainEqual(expect.objectContaining({ handler: 'every', harm: 'late' }));
  expect(fixture.logged('PostgreSQL refuses')).toEqual([]);
}

if (isLongRun) {
  testWithPgBouncer(
    'a process with schedules off neither stops a worker of the last release, nor hides its crash',
    playSwitches,
  );
}
