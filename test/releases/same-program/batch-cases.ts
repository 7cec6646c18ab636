// Batch handlers that rely on the promises of 1.5.0, such as that a retry runs alone.
import { AsyncLocalStorage } from 'node:async_hooks';
import { type AroundHandler, type BatchHandling, deliveryEvent, DeliveryHandler, failed, retry } from 'nest-deliveries';
import type { Readings } from './shop';
import { type AppOptions, openApp } from './small-app';
import { keep, stage, storedDeliveries } from './stage';

const pageViewed = deliveryEvent<number>('page_viewed');
const numbers = Array.from({ length: 12 }, (_, n) => n);

/** Lets workers handle twelve payloads that are all due for the first call. Returns their deliveries' states. */
async function runBatches(
  handle: (payloads: number[], handling: BatchHandling<any>) => unknown,
  { transactional = false, ...options }: AppOptions & { transactional?: boolean } = {},
): Promise<string[]> {
  class Analytics {
    @DeliveryHandler(pageViewed, {
      name: 'analytics',
      batchSize: 100,
      batchRetries: false,
      tenant: () => 'all',
      retry: [50, 50],
      transactional,
    } as never)
    store(payloads: any, handling: any) {
      return handle(payloads, handling);
    }
  }
  const web = await openApp({ ...options, providers: [Analytics] });
  await web.recorder.emit(numbers.map((n) => pageViewed(n)));
  const { tester } = await openApp({ ...options, providers: [Analytics], hasWorkers: true });
  await tester.settled({ within: '2m' });
  return storedDeliveries();
}

export const batchCases = {
  'a batch handler that sends only the first payload of a retry': async () => {
    const sent: number[] = [];
    const stored = await runBatches((payloads, { attempt }) => {
      if (attempt === 1) return retry(503);
      return void sent.push(payloads[0]!);
    });
    return { sent: sent.toSorted((a, b) => a - b), stored };
  },

  'a transactional batch handler that writes only the first payload of a retry': async () => {
    const { client } = stage;
    await client.query('CREATE TABLE views (n integer)');
    keep({ close: () => client.query('DROP TABLE views') });
    const stored = await runBatches(
      async ([first], { attempt, tx }) => {
        if (attempt === 1) throw new Error('One row is bad.');
        await tx.query('INSERT INTO views VALUES ($1)', [first]);
      },
      { transactional: true },
    );
    return { written: (await client.query('SELECT n FROM views ORDER BY n')).rows.map(({ n }) => n), stored };
  },

  'a batch handler that takes the last payload of a retry': async () => {
    const sent: number[] = [];
    const stored = await runBatches((payloads, { attempt }) =>
      attempt === 1 ? retry(503) : void sent.push(payloads.pop()!),
    );
    return { 'all are sent once': String(sent.toSorted((a, b) => a - b)) === String(numbers), stored };
  },

  'a batch handler that looks at the first payload, and works through the deliveries': async () => {
    let rowCount = 0;
    const stored = await runBatches((payloads, { attempt, deliveries }) => {
      if (attempt === 1 || payloads[0] === undefined) return retry(503);
      return void (rowCount += deliveries.length);
    });
    return { 'a row for each event': rowCount === numbers.length, stored };
  },

  'a batch handler that gives up a refused retry': async () => {
    let retryCount = 0;
    let givenUpCount = 0;
    await runBatches((payloads, { attempt }) => {
      if (attempt === 1) return retry(503);
      retryCount += 1;
      if (retryCount !== 3) return undefined;
      givenUpCount += payloads.length;
      return payloads.map(() => failed(400));
    });
    return { 'only one is given up': givenUpCount === 1 };
  },

  "a batch handler whose tenant comes from the request's context": async () => {
    const currentShop = new AsyncLocalStorage<string>();
    let callCount = 0;
    class Analytics {
      @DeliveryHandler(pageViewed, {
        name: 'analytics',
        batchSize: 100,
        batchRetries: false,
        tenant: () => currentShop.getStore() ?? 'system',
      })
      store() {
        callCount += 1;
      }
    }
    const { recorder, tester } = await openApp({ providers: [Analytics] });
    await currentShop.run('acme', () => recorder.emit(numbers.map((n) => pageViewed(n))));
    await tester.drain();
    return { calls: callCount, stored: await storedDeliveries() };
  },

  'the recipe for final errors in a batch': async () => {
    const around: AroundHandler = ({ attempt }, run) =>
      run().catch((error: unknown) => (attempt === 1 ? Promise.reject(error) : failed('bad_row')));
    const handle = (payloads: number[]): void => {
      if (payloads.includes(5)) throw new RangeError('One row is bad.');
    };
    return { stored: await runBatches(handle, { handlers: { around } }) };
  },

  'a batch handler that returns one outcome in a retry': async () => ({
    stored: await runBatches((payloads, { attempt }) =>
      attempt === 1 ? retry(503) : [payloads[0] === 5 ? failed(400) : undefined],
    ),
  }),

  'the calls of a batch handler in the testing kit': async () => {
    const sizes: number[] = [];
    class Analytics {
      @DeliveryHandler(pageViewed, { name: 'analytics', batchSize: 5, batchRetries: false })
      store(payloads: number[]) {
        return sizes.push(payloads.length) === 1 ? retry(503) : undefined;
      }
    }
    const { recorder, tester } = await openApp({ providers: [Analytics] });
    await recorder.emit(numbers.map((n) => pageViewed(n)));
    const played = await tester.drain({ until: 'settled' });
    return { sizes, played: played.map(({ outcome }) => outcome), stored: await storedDeliveries() };
  },
} satisfies Record<string, () => Promise<Readings>>;
