import { currentVersion, deliveriesMigrations } from 'nest-deliveries/migrations';
import { DataSource } from 'typeorm';
import { rarePolls } from '../support/deliveries-app';
import { runCommand } from '../support/operators/commands';
import type { TestDatabase } from '../support/test-database';
import { booked, messageOf, reminderSet } from './support/bookings';
import { lastRelease, withBookings } from '../support/releases/checkout';
import { restore } from './support/fixture';
import { type Installation, installationOf } from './support/installation';
import { startShop } from './support/shop';
import { startingPoints } from './support/starting-points';
import { firstInCi, isLongRun } from '../support/long-run';

/** CI tries the other ways only for the longest upgrade, which runs every migration. */
const inEveryWay = '0.1.0';
/** CI reads the rows of every release, but sends only those of the first, and of the last, which has every kind. */
const drainedInCi: string[] = [inEveryWay, lastRelease];

describe.each(startingPoints)('a database of $name', ({ name, release, prepare }) => {
  const isInEveryWay = isLongRun || name === inEveryWay;
  const isDrained = isLongRun || drainedInCi.includes(name);
  let template: TestDatabase | undefined;
  let old: Installation;
  beforeAll(async () => void (template = isInEveryWay ? await restore(release) : undefined));
  beforeEach(async () => {
    old = await installationOf(release, template);
    await prepare?.(old.database);
  });
  afterEach(() => old.close());
  afterAll(() => template?.drop());

  const drained = new Set<string>();

  /** Databases with the same schema and contents send the same, so only the first of them is drained. */
  async function expectDrainedOnce(): Promise<void> {
    const contents = await old.contents();
    if (drained.has(contents)) return;
    await old.expectEachOpens();
    await old.start(rarePolls);
    await old.expectDrained();
    drained.add(contents);
  }

  const migrate = (...args: string[]) => runCommand(['migrate', ...args], old.database.url);

  it(`is upgraded whole at startup, and every ${isDrained ? 'waiting message is sent' : 'delivery opens'}`, async () => {
    // Without channels, so that nothing changes before the rows are compared.
    await (await startShop(old.database.url, { migrate: true })).module.close();
    await old.expectWhole();
    await (isDrained ? expectDrainedOnce() : old.expectEachOpens());
  });

  if (!isInEveryWay) return;

  it('is upgraded by three applications that start and send at once', async () => {
    await Promise.all([1, 2, 3].map(() => old.start({ migrate: true, ...rarePolls })));
    await old.expectDrained();
  });

  it('is upgraded whole by "deliveries migrate"', async () => {
    const stdout = expect.stringContaining(`is at version ${currentVersion}`);
    expect(await migrate()).toMatchObject({ code: 0, stdout, stderr: '' });
    await old.expectWhole();
    await expectDrainedOnce();
  });

  it('is upgraded whole by the output of "deliveries migrate --sql"', async () => {
    const [, version] = /is at version (\d+)/.exec((await migrate('--status')).stdout)!;
    await old.database.query((await migrate('--sql', '--from', version!)).stdout);
    await old.expectWhole();
    await expectDrainedOnce();
  });

  it('is upgraded whole by TypeORM’s migrations', async () => {
    const dataSource = await new DataSource({
      type: 'postgres',
      url: old.database.url,
      migrations: deliveriesMigrations(),
    }).initialize();
    try {
      // Creates TypeORM's table, which then lists what the release has run.
      await dataSource.showMigrations();
      const ran = await old.database.query(
        'INSERT INTO migrations (timestamp, name) SELECT right(name, 13)::bigint, name FROM deliveries.schema_migrations RETURNING name',
      );
      expect(await dataSource.runMigrations()).toHaveLength(currentVersion - ran.length);
    } finally {
      await dataSource.destroy();
    }
    await old.expectWhole();
    await expectDrainedOnce();
  });
});

it.each(firstInCi(withBookings.toReversed()))(
  'a subscriber of %s gets what an upgraded application records before it returns',
  async (release) => {
    const old = await installationOf(release);
    try {
      const { due, later, bookings } = old.fixture;
      const [fourth, moved] = [
        { guest: 'ada', text: 'fourth' },
        { guest: 'ada', text: 'moved', minutes: 20 },
      ];
      const { module, recorder } = await startShop(old.database.url, { migrate: true });
      await recorder.emit(booked(fourth));
      await recorder.emit(reminderSet(moved));
      await module.close();
      for (const list of [due, bookings!.inOrder]) list.push(messageOf('calendar', fourth));
      later[later.findIndex(({ id }) => id === 'reminder/ada/kept')] = messageOf('reminder', moved);
      await old.start(rarePolls);
      await old.expectDrained();
    } finally {
      await old.close();
    }
  },
);
