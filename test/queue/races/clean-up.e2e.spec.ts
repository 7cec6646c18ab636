import { DeliveryNotFoundError, failed, succeeded, type CleanUpReport } from 'nest-deliveries';
import { countOf, deadlocks, insertRows } from '../../support/database/ended-rows';
import { enqueue } from '../../support/channels/enqueue';
import { useApp } from '../../support/fixture';
import { isLongRun } from '../../support/long-run';
import { until } from '../../support/until';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { type DeliveriesApp, startDeliveriesApp } from '../../support/deliveries-app';

const [expired, expiredFailures, retries, sent] = isLongRun ? [20_000, 2_000, 300, 1_500] : [10_000, 1_000, 120, 450];
let apps: DeliveriesApp[] = [];

const { database } = useApp({
  async tearDown() {
    await Promise.all(apps.map((app) => app.close()));
    apps = [];
  },
});

async function start(...given: Parameters<typeof startDeliveriesApp>): Promise<DeliveriesApp> {
  const app = await startDeliveriesApp(...given);
  apps.push(app);
  return app;
}

it('clean-ups by four replicas and an operator don’t deadlock with workers or a bulk retry, and delete each row once', async () => {
  const channel = scriptedChannel({ name: 'mail', maxAge: '1d', workers: 1, concurrency: 5 });
  channel.on('fails', (_, { number }) => (number === 1 ? failed(410) : succeeded()));
  const quiet = { cleanUpInterval: false, pollInterval: 50 } as const;
  const replicas = await Promise.all(Array.from({ length: 4 }, () => start(database.url, [channel.type], quiet)));
  const byHand = await start(database.url, [channel.type], { ...quiet, run: [] });
  await insertRows(database, { count: expired, settledAgo: "interval '8 days'" });
  // Also past their retention, so that clean-up and the operator compete for the same rows.
  await insertRows(database, { count: expiredFailures, status: 'failed', settledAgo: "interval '31 days'" });
  const dead = await database.query<{ id: string }>(
    "SELECT id FROM deliveries.deliveries WHERE status = 'failed' ORDER BY random() LIMIT $1",
    [retries],
  );
  await enqueue(
    byHand,
    channel,
    Array.from({ length: sent }, (_, n) => (n % 3 === 0 ? { script: 'fails' } : {})),
  );
  const total = expired + expiredFailures + sent;

  const reports: CleanUpReport[] = [];
  const clean = async ({ cleaner }: DeliveriesApp): Promise<void> => {
    // Repeated, because a pass that meets another cleaner ends early.
    while ((await countOf(database, 'deliveries', "settled_at < now() - interval '7 days'")) > 0) {
      reports.push(await cleaner.runOnce());
    }
  };
  let retried = 0;
  const retryEach = async (): Promise<void> => {
    for (let next = dead.pop(); next; next = dead.pop()) {
      try {
        await byHand.operations.retry(next.id, { actor: 'ops' });
        retried += 1;
      } catch (error) {
        if (!(error instanceof DeliveryNotFoundError)) throw error;
      }
    }
  };
  // One for each connection. More would only wait for the pool, and time out on a busy machine.
  const bulkRetry = Promise.all([retryEach(), retryEach(), retryEach()]);
  for (const { workers } of replicas) workers.wake();
  await Promise.all([...replicas, byHand].map(clean));
  await bulkRetry;
  await until('the workers are done', async () => (await countOf(database, 'deliveries', "status = 'pending'")) === 0);
  expect(
    (await countOf(database, 'deliveries', "status = 'succeeded'")) +
      (await countOf(database, 'deliveries', "status = 'failed'")),
  ).toBe(sent + retried);

  const reported = reports.reduce((sum, { deleted }) => sum + deleted.succeeded + deleted.failed, 0);
  expect(reported).toBe(total - (await countOf(database, 'deliveries')));
  // The trigger writes one row per event that lost a delivery, and here each delivery has its own event.
  expect(await countOf(database, 'delivery_removals')).toBe(reported);
  expect(reported).toBe(expired + expiredFailures - retried);
  expect(reports.filter(({ deleted }) => deleted.succeeded > 0).length).toBeGreaterThan(1);
  await Promise.all(apps.map((app) => app.close()));
  expect(await deadlocks(database)).toBe(0);
}, 60_000);
