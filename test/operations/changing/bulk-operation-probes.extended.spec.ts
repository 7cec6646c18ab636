import { type DeliveryHandlerOptions, failed, type Operation, type Outcome, retry } from 'nest-deliveries';
import { handlerOf, orderPaid, orders, useHandlers } from '../../support/handlers/handlers';
import { record } from '../../support/fixture';
import { idle } from '../../support/idle';
import { until } from '../../support/until';
import { longOnly } from '../../support/long-run';

const fixture = useHandlers();
const actor = 'ada';
const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, n) => from + n);

type Answer = (n: number) => Outcome | undefined;

interface Incident {
  readonly total: number;
  /** The places of the jobs that can never succeed, from the oldest. */
  readonly hopeless: readonly number[];
  readonly hopelessAnswer: Answer;
  readonly outageAnswer: Answer;
  readonly options?: Partial<DeliveryHandlerOptions<{ orderId: string }>>;
}

const throws = (): never => {
  throw new Error('It did not work');
};

/** Every job has had its attempt during an outage, which is over. */
async function afterOutage({ total, hopeless, hopelessAnswer, outageAnswer, options }: Incident) {
  const world = { isDown: true, runs: [] as number[], succeeded: new Set<number>() };
  const handler = handlerOf(orderPaid, { name: 'crm', maxAttempts: 1, ...options }, ({ orderId }) => {
    const n = Number(orderId);
    world.runs.push(n);
    if (hopeless.includes(n)) return hopelessAnswer(n);
    return world.isDown ? outageAnswer(n) : void world.succeeded.add(n);
  });
  const app = await fixture.start([handler], { concurrency: 50 });
  await record(app, ...orders(total));
  await until('all have had their attempt', () => world.runs.length === total, 60_000);
  await idle(fixture.database);
  Object.assign(world, { isDown: false, runs: [] });

  async function act(kind: 'retry' | 'send' = 'retry'): Promise<Operation> {
    const { id } = await app.operations.begin(kind, { channel: 'handlers', lane: 'crm' }, { actor });
    await until('the operation has ended', async () => (await app.operations.operation(id)).endedAt, 30_000);
    const due = `SELECT FROM deliveries.deliveries WHERE status = 'pending' AND due_at <= now()`;
    await until('its deliveries have run', async () => (await fixture.database.query(due)).length === 0, 30_000);
    return app.operations.operation(id);
  }
  return { world, act };
}

const alike = { hopelessAnswer: throws, outageAnswer: throws };
const unavailable = { hopelessAnswer: () => retry(503), outageAnswer: () => retry(503) };
const ownErrors = { hopelessAnswer: (n: number) => failed(`unknown_product_${n}`), outageAnswer: () => retry(503) };

afterEach(() => fixture.database.truncate('deliveries.delivery_receivers'));

it.each<[string, Incident]>([
  ['the three oldest', { total: 33, hopeless: range(0, 3), ...alike }],
  ...longOnly<[string, Incident]>(
    ['the oldest two thirds', { total: 45, hopeless: range(0, 30), ...alike }],
    ['the newest', { total: 33, hopeless: range(21, 33), ...alike }],
  ),
  [
    'both ends, with the status of an outage',
    { total: 40, hopeless: [...range(0, 8), ...range(32, 40)], ...unavailable },
  ],
  ['both ends and the middle', { total: 41, hopeless: [...range(0, 5), ...range(18, 23), ...range(36, 41)], ...alike }],
  [
    'scattered, each with its own error',
    { total: 40, hopeless: range(0, 40).filter((n) => n % 8 !== 5), ...ownErrors },
  ],
  ['the oldest 600', { total: 640, hopeless: range(0, 600), hopelessAnswer: () => retry(502), outageAnswer: throws }],
  [
    'the three oldest of many ordering keys',
    { total: 20, hopeless: range(0, 3), ...alike, options: { orderingKey: ({ orderId }) => orderId } },
  ],
])('retries all that can succeed with one action, if the hopeless jobs are %s', async (_, incident) => {
  const { total, hopeless } = incident;
  const { world, act } = await afterOutage(incident);
  expect(await act()).toMatchObject({ status: 'done', expected: total, done: total, skipped: 0, gaveUp: [] });
  expect(world.succeeded.size).toBe(total - hopeless.length);
  expect(world.runs.toSorted((a, b) => a - b)).toEqual(range(0, total));
});

it('does the same for jobs that wait for their next attempt', async () => {
  const options = { maxAttempts: 2, retry: ['10h'] } as const;
  const { world, act } = await afterOutage({ total: 20, hopeless: range(0, 6), ...alike, options });
  expect(await act('send')).toMatchObject({ status: 'done', done: 20, gaveUp: [] });
  expect(world.succeeded.size).toBe(14);
});

it.each([
  ['an error that may belong to one job', alike, 5],
  ['the status of an outage', unavailable, 3],
])('spares a handler that is still down with %s, and says how to go on', async (_, answers, tried) => {
  const { world, act } = await afterOutage({ total: 30, hopeless: [], ...answers });
  world.isDown = true;
  expect(await act()).toMatchObject({
    status: 'stopped',
    gaveUp: [{ lane: 'crm', tried, left: 30 - tried, advice: expect.stringContaining('repeat') }],
  });
  expect(new Set(world.runs).size).toBe(tried);
  expect(world.runs).toHaveLength(tried);
  world.isDown = false;
  await act();
  expect(world.succeeded.size).toBe(30);
});

it('tries other jobs when the action is repeated', async () => {
  const hopeless: number[] = [];
  const { world, act } = await afterOutage({ total: 30, hopeless, ...unavailable });
  world.isDown = true;
  await act();
  hopeless.push(...world.runs);
  world.isDown = false;
  expect(await act()).toMatchObject({ status: 'done', gaveUp: [] });
  expect(world.succeeded.size).toBe(27);
});
