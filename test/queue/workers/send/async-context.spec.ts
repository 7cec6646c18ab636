import { Controller, Post, type INestApplication } from '@nestjs/common';
import {
  ChannelPauses,
  DeliveriesHealthIndicator,
  DeliveryChannel,
  DeliveryOperations,
  DeliveryRecorder,
  DeliveryWorkers,
  failed,
  retry,
  succeeded,
  type Attempt,
  type ChannelHandler,
  type Delivery,
  type DeliveryDraft,
  type DeliveryEvent,
  type Outcome,
} from 'nest-deliveries';
import { AsyncLocalStorage } from 'node:async_hooks';
import { Socket } from 'node:net';
import { DataSource } from 'typeorm';
import { QueueSeam } from '../../../../libs/queue/src';
import { compileDeliveriesApp } from '../../../support/deliveries-app';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';

/** Data about the current user, as CLS and i18n libraries keep it. */
const requests = new AsyncLocalStorage<string>();
const noRequest = 'no request';
const here = (): string => requests.getStore() ?? noRequest;

/** The request context in which each callback ran. */
let ran: { readonly what: string; readonly user: string; readonly in: string }[] = [];
const inRequestsOf = (what: string): string[] => ran.filter((each) => each.what === what).map((each) => each.in);

interface Order {
  readonly user: string;
  readonly ends: 'succeeded' | 'failed';
}

@DeliveryChannel({ name: 'orders', maxAge: '1d' })
class OrdersChannel implements ChannelHandler<Order> {
  deliveries({ payload }: DeliveryEvent): DeliveryDraft<Order>[] {
    const order = payload as Order;
    ran.push({ what: 'deliveries', user: order.user, in: here() });
    return [{ destination: order.user, payload: order }];
  }

  async send({ payload: { user, ends } }: Delivery<Order>, attempt: Attempt): Promise<Outcome> {
    ran.push({ what: 'send', user, in: here() });
    // Some libraries enter a context without leaving it.
    requests.enterWith(`entered by the send for ${user}`);
    if (attempt.number === 1) return retry('busy');
    return ends === 'succeeded' ? succeeded() : failed('refused');
  }

  onFailed({ payload: { user } }: Delivery<Order>): void {
    ran.push({ what: 'onFailed', user, in: here() });
    requests.enterWith(`entered by the hook for ${user}`);
  }
}

/** Runs a test's code inside an HTTP request. */
@Controller()
class WorkController {
  static work: () => Promise<unknown> = () => Promise.resolve();

  @Post()
  async run(): Promise<void> {
    await WorkController.work();
  }
}

let app: INestApplication;
let recorder: DeliveryRecorder;
let connectedIn: string[] = [];

const { database } = useApp({ tearDown: () => app.close() });

beforeEach(() => {
  ran = [];
  connectedIn = [];
});

async function start(options: { run?: string[] } = {}): Promise<void> {
  const stream = (): Socket => {
    connectedIn.push(here());
    return new Socket();
  };
  const module = await compileDeliveriesApp(database.url, [OrdersChannel], {
    controllers: [WorkController],
    connection: { stream },
    runsOperations: false,
    ...options,
  });
  app = module.createNestApplication();
  app.use((request: { headers: Record<string, string> }, _response: unknown, next: () => void) =>
    requests.run(`request of ${request.headers['user']}`, next),
  );
  // The start itself may run in a context, such as a tracing span.
  await requests.run('startup', () => app.listen(0, '127.0.0.1'));
  recorder = app.get(DeliveryRecorder);
}

async function inRequestOf(user: string, work: () => Promise<unknown>): Promise<void> {
  WorkController.work = work;
  const { status } = await fetch(await app.getUrl(), { method: 'POST', headers: { user } });
  expect(status).toBe(201);
}

const order = (user: string, ends: Order['ends'] = 'succeeded'): Promise<unknown> =>
  recorder.transaction((tx) => recorder.record(tx, { type: 'ordered', payload: { user, ends } }));
const ended = (count: number): Promise<unknown> =>
  until(`${count} have ended`, async () => {
    const rows = await database.query(`SELECT FROM deliveries.deliveries WHERE status <> 'pending'`);
    return rows.length === count;
  });

it('runs deliveries() in the context of the recording request, and send and onFailed outside of it', async () => {
  await start();
  const users = ['ada', 'ben', 'cem', 'dot', 'eve', 'fay'];
  for (const user of users) await inRequestOf(user, () => order(user, user < 'd' ? 'failed' : 'succeeded'));
  await ended(users.length);

  expect(inRequestsOf('deliveries')).toEqual(users.map((user) => `request of ${user}`));
  expect(inRequestsOf('send')).toEqual(Array(2 * users.length).fill(noRequest));
  expect(inRequestsOf('onFailed')).toEqual(Array(3).fill(noRequest));
});

it('sends outside of any request after a retry, a manual send, or in a channel opened at run time', async () => {
  await start({ run: [] });
  await inRequestOf('ada', async () => {
    await order('ada', 'failed');
    const workers = app.get(DeliveryWorkers);
    await workers.sendDue();
    await until('the retry is due', async () => (await workers.sendDue()) !== undefined);
    const operations = app.get(DeliveryOperations);
    const [delivery] = (await operations.list({ status: 'failed' })).deliveries;
    await operations.retry(delivery!.id, { actor: 'ada' });
    await workers.sendDue();
    expect(here()).toBe('request of ada');
  });
  await inRequestOf('ben', async () => {
    const late = app.get(QueueSeam).open({ name: 'late', maxAge: '1d', workers: 1 }, new OrdersChannel());
    await app
      .get(DataSource)
      .transaction((tx) => late.enqueue(tx, { destination: 'ben', payload: { user: 'ben', ends: 'failed' } }));
    await until('it has failed', () => inRequestsOf('onFailed').length === 2);
  });
  expect(new Set([...inRequestsOf('send'), ...inRequestsOf('onFailed')])).toEqual(new Set([noRequest]));
});

it('opens database connections outside of any request', async () => {
  await start({ run: [] });
  const atStart = connectedIn.length;
  await inRequestOf('ada', () => app.get(ChannelPauses).pause('orders', 'holiday', '1m'));
  await inRequestOf('ben', () => app.get(DeliveriesHealthIndicator).readiness());
  expect(connectedIn.length - atStart).toBe(2);
  expect(new Set(connectedIn)).toEqual(new Set([noRequest]));
});
