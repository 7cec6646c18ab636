import { deliveryEvent } from 'nest-deliveries';
import { Registry } from 'prom-client';
import { QueueCounter } from '../../../libs/monitoring/src';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { draft, receiver } from '../../queue/channels/order/support/parcels';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { vacuum } from '../../support/vacuum';
import { QueueState } from '../../../libs/operations/src/judging/situation/queue-state';
import { addBallast, type Columns, inKeysOf, ofHandler, retrying } from '../../support/database/ballast';
import { type Run, totalOf, watchPages } from './support/reads';

const onEachPath = (state: Columns): Columns[] =>
  [{}, ofHandler('plain'), inKeysOf('ordered', 1)].map((place) => ({ ...place, ...state }));
const ofHead = (value: string, otherwise = 'NULL'): string => `CASE n % 2 WHEN 0 THEN ${value} ELSE ${otherwise} END`;
const tomorrow = `now() + interval '1 day'`;

const ballasts: Record<string, Columns[]> = {
  succeeded: onEachPath({ status: `'succeeded'`, settled_at: 'at' }),
  failed: onEachPath({ status: `'failed'`, settled_at: 'at', attempts: '1', last_error: `'422'` }),
  retrying: onEachPath(retrying),
  blocked: [
    {
      ...inKeysOf('ordered', 2),
      status: ofHead(`'failed'`, `'pending'`),
      settled_at: ofHead('at'),
      last_error: ofHead(`'500'`),
    },
    { ordering_key: '(n / 2)::text', ordinal: 'n', due_at: ofHead(tomorrow, 'at'), last_error: ofHead(`'500'`) },
  ],
  delayed: onEachPath({ due_at: tomorrow, waiting_since: tomorrow }),
  paused: [ofHandler('paused'), inKeysOf('paused', 1)],
  'waiting for a subscriber': [
    { ...ofHandler('away'), channel: `'handlers.incoming'`, ordering_key: `'away'`, ordinal: 'n' },
    ofHandler('away'),
    inKeysOf('away', 1),
  ],
};

const [few, many] = [200, 2_000];
const { channel } = receiver();
const shipped = deliveryEvent<{ orderId: string }>('order_shipped');
const placed = deliveryEvent<{ orderId: string }>('order_placed');
const providers = [
  channel,
  handlerOf([orderPaid, placed], { name: 'plain' }),
  handlerOf([orderPaid, shipped], { name: 'ordered', orderingKey: ({ orderId }) => orderId }),
  handlerOf(deliveryEvent('never'), { name: 'paused' }),
];

const fixture = useApp();
const { database } = fixture;
let app: DeliveriesApp;
let pagesOf: Awaited<ReturnType<typeof watchPages>>;
let orders = 0;

beforeEach(async () => {
  await database.query('ALTER TABLE deliveries.deliveries SET (autovacuum_enabled = off)');
  pagesOf = await watchPages(database);
  app = await fixture.start(providers, {
    pollInterval: '1h',
    runsOperations: false,
    metrics: { registry: new Registry() },
  });
  await app.operations.pause({ channel: 'handlers', lane: 'paused' }, { actor: 'ada' });
});

/** Commits wake no worker here, so claims have to scan, as for an event of another process. */
async function workUntilNone(where: string): Promise<void> {
  app.workers.wake();
  const left = `SELECT FROM deliveries.deliveries WHERE status = 'pending' AND ${where} LIMIT 1`;
  await until(`none has ${where}`, async () => (await database.query(left)).length === 0);
}

const isHealthy = `created_at > now() - interval '5 minutes'`;

/** One on each path. They run one at a time, because the cost of outcomes depends on how they fall into batches. */
async function healthyEvents(): Promise<void> {
  const { recorder } = app;
  const orderId = `order ${(orders += 1)}`;
  for (const event of [placed, shipped]) {
    await recorder.transaction((tx) => recorder.record(tx, event({ orderId })));
    await workUntilNone(isHealthy);
  }
  for (const key of [undefined, orderId]) {
    await recorder.transaction((tx) => recorder.enqueue(tx, channel, [draft(key, { n: 1 })]));
    await workUntilNone(isHealthy);
  }
}

/** Timers run these, so their number does not depend on the events. */
const isTimed = ({ statement }: Run): boolean =>
  /delivery_(counts|processes|receivers)|report_process|AS overdue/.test(statement);

function stepOf({ statement }: Run): string {
  if (/\bsettled AS/.test(statement)) return 'settle';
  return /SKIP LOCKED|AS copied/.test(statement) ? 'claim' : 'record';
}

async function pagesBeside(kind: string, from: number, to: number): Promise<Record<string, number>> {
  for (const columns of ballasts[kind]!) await addBallast(database, columns, from, to);
  await healthyEvents();
  if (kind === 'blocked') await workUntilNone('asleep IS NULL');
  await vacuum(database);
  await healthyEvents();
  const runs = (await pagesOf(() => healthyEvents().then(healthyEvents))).filter((run) => !isTimed(run));
  // How often a worker scans depends on timing, so each claim counts once, with its most expensive run.
  const worst = new Map(runs.toSorted((a, b) => a.pages - b.pages).map((run) => [run.statement, run]));
  const of = (step: string): number =>
    totalOf((step === 'claim' ? [...worst.values()] : runs).filter((run) => stepOf(run) === step));
  app.module.get(QueueState).forget();
  return {
    record: of('record'),
    claim: of('claim'),
    settle: of('settle'),
    firstLine: totalOf(await pagesOf(() => app.operations.situation())),
    scrape: totalOf(await pagesOf(() => app.module.get(QueueCounter).runOnce())),
  };
}

const mostGrowth = { record: 2, claim: 2, settle: 2, firstLine: 10, scrape: 10 };

it.each(Object.keys(ballasts))('ten times as many deliveries that are %s', async (kind) => {
  const before = await pagesBeside(kind, 0, few);
  const after = await pagesBeside(kind, few, many);
  const grown = Object.entries(mostGrowth)
    .filter(([step, factor]) => !(after[step]! / before[step]! <= factor))
    .map(([step]) => `${step}: from ${before[step]} to ${after[step]} pages`);
  expect(grown).toEqual([]);
});

it('an ordered event takes at most 300 pages beside 1,000 blocked keys', async () => {
  await addBallast(database, ballasts.blocked![0]!, 0, 2_000);
  await healthyEvents();
  await workUntilNone('asleep IS NULL');
  await vacuum(database);
  await healthyEvents();
  const runs = await pagesOf(async () => {
    for (let n = 0; n < 10; n++) {
      await app.recorder.transaction((tx) => app.recorder.record(tx, shipped({ orderId: String(n) })));
      await workUntilNone(isHealthy);
    }
  });
  expect(totalOf(runs.filter((run) => !isTimed(run))) / 10).toBeLessThanOrEqual(300);
});
