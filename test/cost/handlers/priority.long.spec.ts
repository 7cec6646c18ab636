import { type DeliveryHandlerOptions, deliveryEvent, postponed } from 'nest-deliveries';
import { asked, priority, type Quote, quotes, steps } from '../../support/handlers/priorities';
import { noWorkers } from '../../support/handlers/jobs';
import { handlerOf } from '../../support/handlers/handlers';
import { asApplication, subscribe } from '../../support/handlers/named-applications';
import { endHoldsIn, isHeld } from '../../support/database/holds';
import { buffersOf, watchStatements } from '../../support/database/statements';
import { startDeliveriesApp, type TestOptions } from '../../support/deliveries-app';
import { record, useApp } from '../../support/fixture';
import { until } from '../../support/until';

type Options = Partial<DeliveryHandlerOptions<Quote>>;

/** The number of ordinary jobs that wait. All tests share them. */
const size = 100_000;
const slots = 4;
const urgent = asked({ n: -1, level: 1 });
const plainAsked = deliveryEvent<Quote>('plain_asked');
const closing: (() => unknown)[] = [];
const { database } = useApp({ database: 'shared' });
jest.setTimeout(600_000);

async function start(name: string, providers: ReturnType<typeof handlerOf>[], settings?: TestOptions) {
  const app = await asApplication(name, () => startDeliveriesApp(database.url, providers, settings));
  let closed: Promise<void> | undefined;
  const close = () => (closed ??= app.close());
  closing.push(close);
  return { ...app, close };
}

/** Resolves when ordinary jobs are in all slots. They stay there until the test ends them. */
async function busyWorker(options: Options = {}, settings?: TestOptions) {
  const runs = steps();
  const handler = handlerOf(asked, { name: 'quotes', priority, concurrency: slots, ...options }, runs.run);
  const app = await start('worker', [handler], settings);
  closing.push(runs.open);
  await runs.reach(options.concurrency ?? slots);
  return { app, runs };
}

/** How many ordinary jobs have started before the urgent one. */
const placeOfUrgent = async ({ started }: ReturnType<typeof steps>) =>
  (await until('the urgent job has started', () => started.findIndex(({ n }) => n === -1) + 1)) - 1;

beforeAll(async () => {
  const handlers = [handlerOf(asked, { name: 'quotes', priority }), handlerOf(plainAsked, { name: 'plain' })];
  const app = await start('worker', handlers, noWorkers);
  for (let from = 0; from < size; from += 1_000) {
    const ordinary = quotes(1_000, undefined, from);
    await record(app, ...ordinary, ...ordinary.map(({ payload }) => plainAsked(payload)));
  }
  await app.close();
  await database.query('ANALYZE deliveries.deliveries');
}, 600_000);
afterEach(async () => {
  for (const close of closing.splice(0).toReversed()) await close();
  jest.restoreAllMocks();
});

describe(`behind ${size} ordinary jobs`, () => {
  it('the claim of an urgent job reads at most a quarter more pages than one without the option', async () => {
    /** Of the claim that follows the end of one run. */
    async function pagesOf(event: typeof asked, options: Options & { name: string }): Promise<number> {
      const runs = steps();
      // With `maxAttempts`, nothing is claimed ahead, so each run has its own claim.
      const handler = handlerOf(event, { concurrency: 1, maxAttempts: 3, ...options }, runs.run);
      const app = await start('worker', [handler], { pollInterval: '1h', wakeUps: true, listen: false });
      const pages: number[] = [];
      const claims: number[] = [];
      await runs.reach(1);
      watchStatements(async (on, name, text, values) => {
        if (name.startsWith('deliveries_claim_lanes')) pages.push(await buffersOf(on, text, values));
      });
      for (let n = 1; n <= 20; n++) {
        await record(app, event({ n: -1 - n, level: 1 }));
        runs.end();
        await runs.reach(1 + n);
        // The other scans found no room, and so claimed nothing.
        claims.push(Math.max(...pages.splice(0)));
      }
      jest.restoreAllMocks();
      runs.open();
      await app.close();
      // The first ones fill small indexes, and an outcome that is written meanwhile adds a few pages.
      return Math.min(...claims.slice(10));
    }
    const [without, ranked] = [
      await pagesOf(plainAsked, { name: 'plain' }),
      await pagesOf(asked, { name: 'quotes', priority }),
    ];
    process.stderr.write(`Pages of a claim: ${without} without priority, ${ranked} with it\n`);
    expect(without).toBeGreaterThan(0);
    expect(ranked).toBeLessThanOrEqual(1.25 * without);
  });

  it.each<[string, Options]>([
    ['without a rate', {}],
    ['with perSecond', { perSecond: 20 }],
  ])('an urgent one starts after those that were claimed, %s', async (_, options) => {
    const { app, runs } = await busyWorker(options);
    await record(app, urgent);
    runs.open();
    expect(await placeOfUrgent(runs)).toBe(slots);
  });

  it('an urgent job passes the backlog while the handler runs at its rate limit', async () => {
    const { app, runs } = await busyWorker({ perSecond: 10, concurrency: 2 });
    runs.open();
    await runs.reach(5);
    await record(app, urgent);
    const started = runs.started.length;
    // Two ordinary jobs may still come first: one that the rate limit has admitted, and one that is already claimed.
    expect(await placeOfUrgent(runs)).toBeLessThanOrEqual(started + 2);
  });

  it('an urgent job is the first after a hold', async () => {
    const { app, runs } = await busyWorker({ concurrency: 1 });
    runs.end(postponed('1h'));
    await isHeld(database);
    await record(app, urgent);
    await endHoldsIn(database, '0');
    expect(await placeOfUrgent(runs)).toBe(1);
  });

  it('an urgent job starts after those that were claimed when another application has recorded it', async () => {
    const { runs } = await busyWorker({}, subscribe);
    await record(await start('api', []), urgent);
    const isPrepared = `SELECT FROM deliveries.deliveries WHERE channel = 'handlers' AND status = 'pending' AND payload->>'n' = '-1'`;
    await until('it is prepared', async () => (await database.query(isPrepared)).length > 0);
    runs.open();
    expect(await placeOfUrgent(runs)).toBe(slots);
  });
});
