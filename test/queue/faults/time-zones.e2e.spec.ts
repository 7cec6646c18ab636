import type { ChildProcess } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { join } from 'node:path';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { runTs, spawnTs } from '../../support/ts-child';
import type { ClockSetting, Order, Question, Told } from './support/time-zone-main';
import { firstInCi } from '../../support/long-run';

// This must not happen: times are shifted by the local time zone. One application is in Mexico City, one in Kolkata,
// the database in Auckland.

/** In ms; no lease expires in these tests. */
const lease = 30_000;

let west: Application;
let east: Application;

interface Application {
  readonly child: ChildProcess;
  readonly offset: number;
  readonly sends: NonNullable<Told['sending']>[];
  /**
   * Records a delivery for the other application.
   *
   * @returns The delivery's id
   */
  record(order: Order): Promise<string>;
  /** The operators' view of a delivery, as JSON. */
  show(id: string): Promise<string>;
  /**
   * Sets the process's clock, if the clock file was preloaded.
   *
   * @returns The local hour
   */
  setClock(ms: number): Promise<number>;
}

async function start(runs: 'west' | 'east', zone: string, env: Record<string, string> = {}): Promise<Application> {
  const child = spawnTs(join(__dirname, 'support/time-zone-main.ts'), {
    args: [database.url, runs, String(lease)],
    env: { TZ: zone, ...env },
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  const sends: Application['sends'] = [];
  // One event per field, so that messages that arrive together each reach their own listener.
  const told = new EventEmitter();
  child.on('message', (message: Told) => {
    for (const [what, value] of Object.entries(message)) told.emit(what, value);
  });
  told.on('sending', (sending: Application['sends'][number]) => sends.push(sending));
  const next = async <What extends keyof Told>(what: What): Promise<NonNullable<Told[What]>> =>
    ((await once(told, what)) as [NonNullable<Told[What]>])[0];
  const ask = <What extends keyof Told>(
    message: Order | Question | ClockSetting,
    what: What,
  ): Promise<NonNullable<Told[What]>> => {
    const answer = next(what);
    child.send(message);
    return answer;
  };
  return {
    child,
    offset: await next('offset'),
    sends,
    record: (order) => ask(order, 'recorded'),
    show: (id) => ask({ show: id }, 'shown'),
    setClock: async (ms) => {
      const { hour, now } = await ask({ clock: ms }, 'local');
      expect(now).toBeGreaterThanOrEqual(ms);
      return hour;
    },
  };
}

async function end({ child }: Application): Promise<void> {
  child.kill('SIGTERM');
  await once(child, 'exit');
}

const { database } = useApp({ database: 'shared', tearDown: () => Promise.all([west, east].map(end)) });

beforeAll(async () => {
  await database.query(`ALTER DATABASE ${database.name} SET timezone = 'Pacific/Auckland'`);
  [west, east] = await Promise.all([start('west', 'America/Mexico_City'), start('east', 'Asia/Kolkata')]);
}, 180_000);

/** A timestamp column of a delivery, converted to ms since 1970 by the database. */
async function instant(column: string, id: string): Promise<number> {
  const [row] = await database.query<{ ms: number }>(
    `SELECT (extract(epoch FROM ${column}) * 1000)::float8 AS ms FROM deliveries.deliveries WHERE id = $1`,
    [id],
  );
  return row!.ms;
}
const statusOf = async (id: string): Promise<unknown> =>
  (await database.query('SELECT status FROM deliveries.deliveries WHERE id = $1', [id]))[0]?.status;
const named = ({ sends }: Application, name: string): Application['sends'] =>
  sends.filter((each) => each.name === name);
/**
 * The sends that have started so far. The table can show the outcome of a send before the message about its start
 * arrives.
 */
async function begunByNow(application: Application, name: string, id: string): Promise<Application['sends']> {
  // Messages from a process arrive in order, so everything sent before this reply has arrived.
  await application.show(id);
  return named(application, name);
}

it('runs in two time zones, and stores all times with a time zone', async () => {
  expect([west.offset, east.offset]).toEqual([360, -330]);
  const columns = await database.query<{ data_type: string }>(
    `SELECT DISTINCT data_type FROM information_schema.columns
      WHERE table_schema = 'deliveries' AND data_type SIMILAR TO '(time|date)%'`,
  );
  expect(columns).toEqual([{ data_type: 'timestamp with time zone' }]);
});

describe.each(firstInCi(['west', 'east'] as const))(
  'recorded in one time zone and sent in the other (%s)',
  (direction) => {
    const sender = (): Application => (direction === 'west' ? west : east);
    const recorder = (): Application => (direction === 'west' ? east : west);

    it('waits until notBefore, and no longer', async () => {
      const name = 'later';
      const notBefore = Date.now() + 60_000;
      const id = await recorder().record({ payload: { name }, notBefore });
      expect(await instant('due_at', id)).toBe(notBefore);
      const first = await recorder().record({ payload: { name: 'now' } });
      await until('what is due arrives', async () => (await statusOf(first)) === 'succeeded');
      expect(await begunByNow(sender(), name, id)).toEqual([]);
      await database.query(`UPDATE deliveries.deliveries SET due_at = due_at - interval '60 s' WHERE id = $1`, [id]);
      await until('it arrives', () => named(sender(), name).length === 1);
      expect(Math.abs(named(sender(), name)[0]!.createdAt - (await instant('created_at', id)))).toBeLessThan(1);
    });

    it.each([
      '2026-03-29T00:59:59.000Z',
      '2026-03-29T01:00:01.000Z',
      '2036-10-26T00:30:00.000Z',
      '2036-10-26T01:30:00.000Z',
    ])('stores a time next to a daylight saving change exactly: %s', async (text) => {
      const at = Date.parse(text);
      const name = `deadline ${text}`;
      // Past deadlines expire the delivery, future ones don't.
      const id = await recorder().record({ payload: { name }, deadline: at });
      expect(await instant('deadline', id)).toBe(at);
      await until('it ends', async () => (await statusOf(id)) !== 'pending');
      const future = at > Date.now();
      const sends = await begunByNow(sender(), name, id);
      expect(sends.map(({ deadline }) => deadline)).toEqual(future ? [at] : []);
      expect(await statusOf(id)).toBe(future ? 'succeeded' : 'failed');
    });

    it('waits until the date in Retry-After', async () => {
      const began = Date.now();
      const retryAt = Math.ceil(began / 1_000) * 1_000 + 60_000;
      const id = await recorder().record({ payload: { name: 'again', retryAt } });
      await until('it has been tried', async () => (await instant('due_at', id)) > Date.now() + lease + 1_000);
      // HTTP dates have whole seconds, and the delay is added when the outcome is written.
      expect(Math.abs((await instant('due_at', id)) - retryAt)).toBeLessThan(2_000 + Date.now() - began);
    });

    it('sets a lease of the configured length', async () => {
      const name = 'held';
      const id = await recorder().record({ payload: { name, hold: true } });
      await until('it is being sent', () => named(sender(), name).length === 1);
      const left = (await instant('lease_expires_at', id)) - Date.now();
      sender().child.send('go on');
      expect(left).toBeGreaterThan(0);
      expect(left).toBeLessThanOrEqual(lease);
      await until('it is settled', async () => (await statusOf(id)) === 'succeeded');
    });
  },
);

it('shows the same times in UTC to both applications and to a command in a third zone, around daylight saving changes', async () => {
  const instants = [
    // Berlin, where one hour is skipped and one repeated.
    '2055-03-28T00:59:59.999Z',
    '2055-03-28T01:00:00.000Z',
    '2055-10-31T00:30:00.000Z',
    '2055-10-31T01:30:00.000Z',
    // Auckland, where the database is.
    '2055-09-25T13:59:59.999Z',
    '2055-09-25T14:00:00.000Z',
    '2055-04-03T13:30:00.000Z',
    '2055-04-03T14:30:00.000Z',
  ];
  for (const [index, text] of instants.entries()) {
    const at = Date.parse(text);
    // Not due before 2055, so that the delivery stays pending.
    const id = await west.record({ payload: { name: text }, notBefore: at, deadline: at + 1 });
    const [inWest, inEast] = [await west.show(id), await east.show(id)];
    expect(JSON.parse(inWest)).toMatchObject({ dueAt: text, deadline: new Date(at + 1).toISOString() });
    expect(inEast).toBe(inWest);
    if (index !== 2) continue;
    const env = { TZ: 'Europe/Berlin', DATABASE_URL: database.url };
    const command = await runTs('src/cli.ts', { args: ['show', id, '--json'], env });
    const { createdAt, dueAt, deadline } = JSON.parse(inWest) as Record<string, string>;
    expect(JSON.parse(command.stdout)).toMatchObject({ id, createdAt, dueAt, deadline });
  }
});

// The database uses its own clock, not that of the application. Here the latter is set to a daylight saving change in Berlin, at
// 01:00 UTC, months from now.
describe('an application whose clock passes a daylight saving change', () => {
  beforeAll(async () => {
    await end(west);
    const preloaded = { NODE_OPTIONS: `--require ${join(__dirname, 'support/clock.cjs')}` };
    west = await start('west', 'Europe/Berlin', preloaded);
  }, 60_000);

  it.each([
    ['skips an hour', '2027-03-28T01:00:00.000Z', [1, 3]],
    ['repeats an hour', '2027-10-31T01:00:00.000Z', [2, 2]],
  ] as const)('uses the clock of the database if its own %s', async (what, text, hours) => {
    const change = Date.parse(text);
    expect(await west.setClock(change - 60_000)).toBe(hours[0]);
    const held = await east.record({ payload: { name: what, hold: true } });
    await until('it is being sent', () => named(west, what).length === 1);
    const left = (await instant('lease_expires_at', held)) - Date.now();
    expect(await west.setClock(change)).toBe(hours[1]);
    west.child.send('go on');
    expect(left).toBeGreaterThan(0);
    expect(left).toBeLessThanOrEqual(lease);
    await until('it is settled', async () => (await statusOf(held)) === 'succeeded');
    expect(named(west, what)).toHaveLength(1);

    const began = Date.now();
    const retryAt = Math.ceil(began / 1_000) * 1_000 + 60_000;
    const again = await east.record({ payload: { name: `${what}, again`, retryAt } });
    await until('it has been tried', async () => (await instant('due_at', again)) > Date.now() + lease + 1_000);
    expect(Math.abs((await instant('due_at', again)) - retryAt)).toBeLessThan(2_000 + Date.now() - began);

    const before = Date.now();
    const ahead = await west.record({ payload: { name: `${what}, recorded` } });
    await until('what it recorded has arrived', async () => (await statusOf(ahead)) === 'succeeded');
    expect(await instant('created_at', ahead)).toBeGreaterThanOrEqual(before - 1);
    expect(await instant('settled_at', ahead)).toBeLessThanOrEqual(Date.now() + 1);
    expect(await west.show(ahead)).toBe(await east.show(ahead));
  });
});
