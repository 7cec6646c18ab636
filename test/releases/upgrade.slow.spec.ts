import { currentVersion, deliveriesMigrations } from 'nest-deliveries/migrations';
import { DataSource } from 'typeorm';
import { booked, messageOf, reminderSet } from './support/bookings';
import { withBookings } from './support/checkout';
import { type Installation, installationOf } from './support/installation';
import { startShop } from './support/shop';
import { startingPoints } from './support/starting-points';

describe.each(startingPoints)('a database of %s', (_, open) => {
  let old: Installation;
  beforeEach(async () => void (old = await open()));
  afterEach(() => old.close());

  it('is upgraded whole at startup, and every waiting message is sent', async () => {
    // Without channels, so that nothing changes before the rows are compared.
    await (await startShop(old.database.url, { migrate: true })).module.close();
    await old.expectWhole();
    await old.start();
    await old.expectDrained();
  });

  it('is upgraded by three applications that start and send at once', async () => {
    await Promise.all([1, 2, 3].map(() => old.start({ migrate: true })));
    await old.expectDrained();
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
    await old.start();
    await old.expectDrained();
  });
});

it.each(withBookings)(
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
      await old.start();
      await old.expectDrained();
    } finally {
      await old.close();
    }
  },
);
