import { Module, type Type } from '@nestjs/common';
import {
  DeliveriesModule,
  deliveryEvent,
  type DeliveryHandlerOptions,
  type DeliveryOperations,
  type ReplayRequest,
} from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { runCommand } from '../../commands/support';
import { handlerOf } from '../../handlers/support';
import { startDeliveriesApp, type TestOptions } from '../../support/deliveries-app';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';

export const changed = deliveryEvent<{ n: number }>('product_changed', { subject: ({ n }) => `product_${n % 3}` });
export const upTo = (count: number) => Array.from({ length: count }, (_, n) => n);
export const changes = (count: number) => upTo(count).map((n) => changed({ n }));
export const by = { actor: 'ada' };

/** A new database for each test, because it remembers handlers. */
export function useReplayStage() {
  const open = new Set<{ close(): Promise<unknown> }>();
  const stage = {
    database: undefined as unknown as TestDatabase,
    /** What the handler `index` got. */
    got: [] as number[],
    index: (options: Partial<DeliveryHandlerOptions<{ n: number }>> = {}) =>
      handlerOf(changed, { name: 'index', ...options }, ({ n }) => void stage.got.push(n)),
    keep<App extends { close(): Promise<unknown> }>(app: App): App {
      open.add(app);
      return { ...app, close: () => (open.delete(app), app.close()) };
    },
    async start(providers: Type[] = [], options?: TestOptions) {
      const processes = () => stage.count('delivery_processes');
      const before = await processes();
      const app = stage.keep(await startDeliveriesApp(stage.database.url, providers, options));
      await until('the process has reported', async () => (await processes()) > before);
      return app;
    },
    count: async (rows: string) =>
      (await stage.database.query<{ n: number }>(`SELECT count(*)::integer AS n FROM deliveries.${rows}`))[0]!.n,
    settled: () =>
      until('nothing is pending', async () => (await stage.count(`deliveries WHERE status = 'pending'`)) === 0, 90_000),
    /** Replays for `index`, and waits for the handler. */
    async replay({ operations }: { operations: DeliveryOperations }, request: Partial<ReplayRequest> = {}) {
      const { id } = await operations.replay({ handler: 'index', ...request }, by);
      await until('the replay has ended', async () => (await operations.replayProgress(id)).endedAt);
      await stage.settled();
      return operations.replayProgress(id);
    },
    /** Runs a command in a process that has no handlers. */
    command(...args: string[]) {
      @Module({
        imports: [DeliveriesModule.forRoot({ connection: stage.database.url }), DeliveriesCommandModule.forRoot()],
      })
      class Commands {}
      return runCommand(args, stage.database.url, Commands);
    },
  };
  beforeEach(async () => {
    stage.database = await createTestDatabase();
    stage.got = [];
  });
  afterEach(async () => {
    for (const app of open) await app.close();
    open.clear();
    await stage.database.drop();
  });
  return stage;
}
