import { DeliveryCleaner } from 'nest-deliveries';
import { hour } from '../time';
import type { World } from '../environment/world';

/** Something that happens to the whole application. Afterwards, every customer is compared. */
export interface Operation {
  readonly name: string;
  /** The days of the month on which it happens. */
  readonly days: readonly number[];
  play(world: World): Promise<void>;
}

const cleanUp: Operation = {
  name: 'clean up',
  days: [9, 18, 27, 32, 35],
  async play({ app, model, clock }) {
    await app.module.get(DeliveryCleaner).runOnce();
    for (const customer of model.customers) customer.cleanedUp(clock.now);
  },
};

const restart: Operation = {
  name: 'restart',
  days: [13, 35],
  async play(world) {
    await world.stopApplication();
    await world.startApplication();
  },
};

const loseLog: Operation = {
  name: 'restart with a gap in the log of attempts',
  days: [6, 22],
  async play(world) {
    await world.stopApplication();
    // A killed process loses the attempts that it has not logged yet. The gap is much wider here, so that it affects many messages.
    const since = new Date(world.clock.now - 24 * hour);
    await world.database.query('DELETE FROM deliveries.webhook_attempts WHERE started_at > $1', [since]);
    for (const { exchanges } of world.model.customers.flatMap(({ endpoints }) => endpoints)) {
      for (const exchange of exchanges) exchange.isLost ||= exchange.startedAt > since.getTime();
    }
    await world.startApplication();
  },
};

export const operations: readonly Operation[] = [cleanUp, restart, loseLog];
