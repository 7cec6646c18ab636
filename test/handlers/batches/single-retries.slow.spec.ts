// With `batchRetries: false`, each retry has its own call, and a method may rely on that in any way.
import { type BatchHandling, DeliveryHandler, failed, retry } from 'nest-deliveries';
import { record } from '../../support/fixture';
import { noWorkers } from '../../support/handlers/jobs';
import { useHandlers } from '../../support/handlers/handlers';
import { batchHandler, pageViewed, type View, views } from './support';

const fixture = useHandlers();
const web = fixture.share(() => fixture.start([batchHandler({ batchSize: 100 }).provider], noWorkers));
const upTo = (count: number): number[] => Array.from({ length: count }, (_, n) => n);
const sorted = (payloads: readonly View[]): number[] => payloads.map(({ n }) => n).toSorted((a, b) => a - b);

/** Fails the first call, which has all payloads, and passes the retries to `onRetry`. Returns the ended deliveries. */
async function runRetries(
  count: number,
  onRetry: (payloads: View[], handling: BatchHandling) => unknown,
  options = {},
) {
  class Analytics {
    @DeliveryHandler(pageViewed, { name: 'analytics', batchSize: 100, batchRetries: false, ...options })
    store(payloads: View[], handling: BatchHandling) {
      return handling.attempt === 1 ? retry(503) : onRetry(payloads, handling);
    }
  }
  await record(web(), ...views(count, 0, { shop: 'a' }));
  await fixture.start([Analytics]);
  return fixture.ended();
}

it.each<[string, (payloads: View[], handling: BatchHandling) => View]>([
  ['the first payload', (payloads) => payloads[0]!],
  ['the last payload', (payloads) => payloads.pop()!],
  ['the first payload of a copy', (payloads) => structuredClone(payloads)[0]!],
  ['the first delivery', (_, { deliveries }) => deliveries[0]!.payload as View],
])('a method that takes only %s of a retry gets each payload once', async (_, pick) => {
  const handled: View[] = [];
  await runRetries(10, (payloads, handling) => void handled.push(pick(payloads, handling)));
  expect(sorted(handled)).toEqual(upTo(10));
});

it('a method that gives up a refused retry gives up only the bad payload of 64', async () => {
  const ended = await runRetries(64, (payloads) =>
    payloads.some(({ n }) => n === 40) ? payloads.map(() => failed('refused')) : undefined,
  );
  expect(ended.filter(({ status }) => status !== 'succeeded')).toHaveLength(1);
});

it.each([{}, { batchRetries: true }])(
  'with %j, a method that reads the first shop and works through the deliveries writes 60 rows for 60 events',
  async (options) => {
    const rows: View[] = [];
    const write = (payloads: View[], { deliveries }: BatchHandling): void => {
      for (const { payload } of deliveries) rows.push({ n: (payload as View).n, shop: payloads[0]!.shop! });
    };
    await runRetries(60, write, options);
    expect(sorted(rows)).toEqual(upTo(60));
  },
);
