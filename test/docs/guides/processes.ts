import { DeliveriesModule } from 'nest-deliveries';

const { CHANNELS, DIRECT_DATABASE_URL } = process.env;

/**
 * `CHANNELS=warehouse,reminder` sends these channels only, and an empty `CHANNELS=` sends none. Unset, the process
 * sends all.
 */
export const deliveries = DeliveriesModule.forRoot({
  migrate: false,
  ...(CHANNELS === undefined ? {} : { run: CHANNELS.split(',').filter((name) => name !== '') }),
  // LISTEN doesn't work through a pooler in transaction mode, so connect directly.
  ...(DIRECT_DATABASE_URL === undefined ? {} : { listen: { connection: DIRECT_DATABASE_URL } }),
});
