import { once } from 'node:events';
import { deliveryEvent, DeliveryRecorder } from 'nest-deliveries';
import { type ClientName, openAsApplication } from '../../support/clients/clients';
import { startWith } from '../../support/clients/plain-app';
import { grantsOf } from '../../support/documented-grants';
import { useApp } from '../../support/fixture';
import { handlerOf } from '../../support/handlers/handlers';
import { firstInCi } from '../../support/long-run';
import { endOf, spawnTs } from '../../support/ts-child';
import { until } from '../../support/until';
import { allClients, driverCount } from '../all-clients';

const syncDue = deliveryEvent<{ key: string; at: string }>('sync_due');

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
afterEach(() => database.truncate('deliveries.event_schedules, deliveries.deliveries, deliveries.events'));

const storedKeys = async () =>
  (await database.query<{ key: string }>('SELECT key FROM deliveries.event_schedules')).map(({ key }) => key);

const clientNames = firstInCi(allClients, driverCount).map(([name]) => name as ClientName);

it.each(clientNames)('schedules, unschedules and records ticks in the transactions of %s', async (name) => {
  const client = fixture.keep(await openAsApplication(name, database.url, 3));
  const runs: string[] = [];
  const handler = handlerOf(syncDue, { name: 'sync', latestOnly: ({ key }) => key }, ({ key }) => void runs.push(key));
  const options = { transaction: client.transaction, standaloneCalls: 'direct', pollInterval: 50 } as const;
  const recorder = fixture.keep(await startWith(database.url, [handler], options)).get(DeliveryRecorder);
  const schedule = (tx: any, key: string) =>
    recorder.schedule(tx, syncDue, { key, cron: '0 0 1 1 *', timeZone: 'UTC', payload: { key } });

  const nextAt = await client.transaction(async (tx: any) => {
    await expect(schedule(tx, '')).rejects.toThrow('key must have');
    await schedule(tx, 'removed');
    expect(await recorder.unschedule(tx, syncDue, 'removed')).toBe(true);
    return await schedule(tx, 'kept');
  });
  expect(nextAt).toEqual(new Date(Date.UTC(new Date().getUTCFullYear() + 1, 0)));
  const undone = client.transaction(async (tx: any) => {
    await schedule(tx, 'undone');
    await recorder.unschedule(tx, syncDue, 'kept');
    throw new Error('undone');
  });
  await expect(undone).rejects.toThrow('undone');
  expect(await storedKeys()).toEqual(['kept']);

  await database.query('UPDATE deliveries.event_schedules SET next_at = now(), due_at = now()');
  await until('the tick has run', () => runs.length > 0);
  expect(runs).toEqual(['kept']);
});

/** Creates a role with the rights that the guide lists under this marker, and returns its URL. */
async function urlOfRole(marker: string, documented: string): Promise<string> {
  const role = `${database.name}_${documented}`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'x'; ${grantsOf(marker, documented, role).join(';')}`);
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  return Object.assign(new URL(database.url), { username: role, password: 'x' }).href;
}

async function startWorker(url: string) {
  const child = spawnTs(`${__dirname}/run-time.child.ts`, { args: [url] });
  const ended = endOf(child);
  fixture.onCleanup(() => (child.kill('SIGKILL'), ended));
  await Promise.race([once(child, 'message'), ended.then(({ stderr }) => Promise.reject(new Error(stderr)))]);
  return { child, ended };
}

it('records every tick once with three workers of a narrow role, two of which crash inside a portion', async () => {
  const workerUrl = await urlOfRole('rights', 'application');
  const [survivor, ...victims] = await Promise.all([1, 2, 3].map(() => startWorker(workerUrl)));
  const { recorder } = await fixture.startAt(await urlOfRole('rights-of-recording', 'web'), [], {
    run: [],
    migrate: false,
  });
  const firstTicks = new Map<string, number>();
  for (let n = 0; n < 20; n++) {
    const key = String(n);
    const times = n % 2 === 0 ? { every: 1_000 + n } : { cron: '* * * * * *', timeZone: 'UTC' };
    const options = { key, ...times, minInterval: '1s', payload: { key } } as const;
    firstTicks.set(key, Number(await recorder.transaction((tx) => recorder.schedule(tx, syncDue, options))));
  }
  const readTicks = () =>
    database.query<{ key: string; times: string[] }>(`
      SELECT payload->>'key' AS key, array_agg(payload->>'at' ORDER BY payload->>'at') AS times
        FROM deliveries.events WHERE type = 'sync_due' GROUP BY 1`);
  const untilAllTickAfter = (time: number) =>
    until('every schedule has ticked again', async () => {
      const all = await readTicks();
      return all.length === 20 && all.every(({ times }) => Date.parse(times.at(-1)!) > time) && all;
    });

  await untilAllTickAfter(Date.now());
  for (const { child } of victims) child.send('crash');
  // The survivor is frozen meanwhile, or it could win every portion. It may hold some schedules, which then are late.
  survivor!.child.kill('SIGSTOP');
  await Promise.race(victims.map(({ ended }) => ended));
  survivor!.child.kill('SIGCONT');
  await Promise.all(victims.map(({ ended }) => ended));

  for (const { key, times } of await untilAllTickAfter(Date.now())) {
    const stepMs = Number(key) % 2 === 0 ? 1_000 + Number(key) : 1_000;
    const planned = times.map((_, nth) => new Date(firstTicks.get(key)! + nth * stepMs).toISOString());
    expect({ key, times }).toEqual({ key, times: planned });
  }
}, 120_000);
