// Starts and stops applications of the shop as its parent asks. A process for each would spend most of its time loading Nest.
import { join } from 'node:path';
import { Test, type TestingModule } from '@nestjs/testing';
import { DeliveriesModule, DeliveryCleaner, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { Pool, type PoolClient } from 'pg';
import { gate, until } from '../../../support/until';
import type { Replica, ShopEvent } from './history';
import { events, handlerNames, handlersOf, personal } from './shop';

const running = new Map<number, { app: TestingModule; pool: Pool }>();
const appOf = (id: number): TestingModule => running.get(id)!.app;
let origin = 0;
let shouldHang = false;
let isHanging = false;

const dateOf = (hour: number): Date => new Date(origin + hour * 3_600_000);

async function afterWrite(): Promise<void> {
  if (!shouldHang) return;
  isHanging = true;
  await gate().passed;
}

const calls = {
  /** @param time when the history began, in ms since 1970 */
  setOrigin: (time: number): void => void (origin = time),

  async start({ id, application, version }: Replica, connection: string): Promise<void> {
    process.argv[1] = join(__dirname, application);
    // `pool.end()` resolves before the connection has closed, so dropping the database can still terminate it.
    const pool = new Pool({ connectionString: connection, max: 1 }).on('error', () => {});
    const deliveries = DeliveriesModule.forRoot({
      connection,
      handlers: { subscribe: application === 'worker' },
      pollInterval: 250,
      workers: 1,
      metrics: false,
      cleanUpInterval: false,
    });
    const providers = version ? [handlersOf(version, { pool, dateOf, afterWrite })] : [];
    const app = await Test.createTestingModule({ imports: [deliveries], providers }).compile();
    running.set(id, { app: await app.init(), pool });
  },

  async stop(id: number): Promise<void> {
    await appOf(id).close();
    await running.get(id)!.pool.end();
    running.delete(id);
  },

  async record(id: number, all: readonly ShopEvent[]): Promise<void> {
    const recorder = appOf(id).get(DeliveryRecorder);
    await recorder.transaction((tx: PoolClient) =>
      recorder.record(
        tx,
        all.map(({ type, ...fact }) => events[type](fact)),
      ),
    );
  },

  async purge(id: number, person: string): Promise<void> {
    const app = appOf(id);
    await app.get(DeliveryRecorder).transaction(async (tx: PoolClient) => {
      for (const table of personal) await tx.query(`DELETE FROM ${table} WHERE person = $1`, [person]);
      await app.get(DeliveryOperations).purge(tx, 'handlers', { recipient: { person } });
    });
  },

  async unsubscribe(id: number): Promise<void> {
    for (const name of handlerNames) await appOf(id).get(DeliveryOperations).unsubscribe(name, { actor: 'test' });
  },

  cleanUp: (id: number): Promise<unknown> => appOf(id).get(DeliveryCleaner).runOnce(),

  /** From now on, handlers never return after their write. */
  hang: (): void => void (shouldHang = true),
  untilHanging: (): Promise<true> => until('a handler hangs', () => isHanging),
};

export type Calls = typeof calls;

// A rejection ends the process, and the parent reports its output.
process.on('message', ([name, ...args]: [keyof Calls, ...unknown[]]) => {
  void Promise.resolve(Reflect.apply(calls[name], calls, args)).then(() => process.send!('done'));
});
