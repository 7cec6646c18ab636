import { join } from 'node:path';
import { Logger, type Type } from '@nestjs/common';
import { email, emailAddress, EmailHandler, EmailModule } from 'nest-deliveries/email';
import { ProcessReports } from '../../../libs/queue/src/applications/process-reports';
import { OwnDatabase } from '../../../libs/queue/src/database/own-database';
import { TestClock } from '../../../libs/testing/src/test-clock';
import { from, receipt, templates } from '../../email/support/kinds';
import { orderPaid } from '../support';
import { type DeliveriesApp, startDeliveriesApp, type TestOptions } from '../../support/deliveries-app';
import { startMailSink } from '../../support/mail-sink';
import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';

export const subscribe = { handlers: { subscribe: true } } as const;

/** Runs `start` as if the process had been started with the entry script of an application in a monorepo. */
export async function asApplication<T>(name: string, start: () => Promise<T>): Promise<T> {
  const { argv } = process;
  process.argv = [argv[0]!, join(__dirname, `../../../dist/apps/${name}/main.js`), '--password=hunter2'];
  return start().finally(() => (process.argv = argv));
}

export function emailHandlerOf(name: string): Type {
  class Provider {
    @EmailHandler(orderPaid, { name })
    write({ orderId }: { orderId: string }) {
      return email(receipt, emailAddress(`${orderId}@customer.example`), {
        customer: 'Ada',
        message: 'Paid.',
        link: 'https://shop.example',
        items: [],
      });
    }
  }
  return Provider;
}

/** Does what each process does once a minute. */
export async function report(...apps: Pick<DeliveriesApp, 'module'>[]): Promise<void> {
  for (const { module } of apps) await module.get(ProcessReports).report();
}

/** A new database for each test, on which it starts applications. */
export function useApplications() {
  const closing: (() => unknown)[] = [];
  const stage = {
    database: undefined as unknown as TestDatabase,
    log: [] as string[],
    logged: (part: string) => stage.log.filter((line) => line.includes(part)),
    afterwards: (close: () => unknown) => closing.push(close),
    async start(name: string, providers: Type[] = [], options: TestOptions = {}, url?: string): Promise<DeliveriesApp> {
      const app = await asApplication(name, () => startDeliveriesApp(url ?? stage.database.url, providers, options));
      let closed: Promise<void> | undefined;
      const close = () => (closed ??= app.close());
      closing.push(close);
      return { ...app, close };
    },
    async mail() {
      const sink = await startMailSink();
      closing.push(() => sink.close());
      return {
        sink,
        withEmail: () => ({
          imports: [EmailModule.forRoot({ url: sink.url, from, kinds: [receipt], templates })],
        }),
      };
    },
    async advance(by: Parameters<TestClock['advance']>[0]) {
      const own = new OwnDatabase({ connectionString: stage.database.url }, { max: 1, name: 'clock' });
      closing.push(() => own.onApplicationShutdown());
      await new TestClock(own, 'deliveries').advance(by);
    },
    /** In the order of their events. The ids of subscribed deliveries are random within a millisecond. */
    rows: (where = 'true') =>
      stage.database.query<any>(`SELECT * FROM deliveries.deliveries WHERE ${where} ORDER BY event_id, id`),
    reach: (count: number, status = 'succeeded') =>
      until(
        `${count} deliveries have ${status}`,
        async () => (await stage.rows(`status = '${status}'`)).length === count,
      ),
  };
  beforeEach(async () => {
    stage.database = await createTestDatabase();
    stage.log.length = 0;
    for (const level of ['warn', 'error'] as const) {
      jest.spyOn(Logger.prototype, level).mockImplementation((entry) => {
        // TypeORM warns of a second application in the same process.
        if (!String(entry).startsWith('A data source')) stage.log.push(String(entry));
      });
    }
  });
  afterEach(async () => {
    for (const close of closing.splice(0).toReversed()) await close();
    jest.restoreAllMocks();
    await stage.database.drop();
  });
  return stage;
}
