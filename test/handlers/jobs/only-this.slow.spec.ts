import {
  DeliveryDrainer,
  deliveryEvent,
  type DeliveryHandlerOptions,
  gaveUp,
  type Handling,
  postponed,
  retry,
} from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import { handlerOf, increment, useHandlers } from '../../support/handlers/handlers';
import { asked, type Quote, steps } from '../../support/handlers/priorities';
import { clockOf, noWorkers, sendAll } from '../../support/handlers/jobs';

type Options = Partial<DeliveryHandlerOptions<Quote>>;

const fixture = useHandlers();
const later = postponed('30m', { onlyThis: true });

const optionsByHandler = {
  plain: {},
  once: { maxAttempts: 1 },
  backoff: { retry: ['1m', '1h', '1d'] },
  brief: { maxAge: '80m' },
  ordered: { orderingKey: ({ key }) => key },
} satisfies Record<string, Options>;
const eventOf = (handler: string) => deliveryEvent<Quote>(`${handler}_asked`);

let answers: unknown[];
let ran: [n: number, attempt: number][];
/** What the reaction to the handler `brief` has got. */
let failures: unknown[];

const sharedApp = fixture.share(() => {
  const handlers = Object.entries(optionsByHandler).map(([name, options]) =>
    handlerOf(eventOf(name), { name, ...options }, ({ n }, { attempt }) => {
      ran.push([n, attempt]);
      return answers.shift();
    }),
  );
  const briefFailed = gaveUp(eventOf('brief'), 'brief');
  const reaction = handlerOf(briefFailed, { name: 'apologize' }, (failure) => void failures.push(failure));
  return fixture.start([...handlers, reaction], noWorkers);
});

/** Lets a handler give these answers, and then succeed. Nothing runs until `runDue` is called. */
function answerWith(given: unknown[], handler: keyof typeof optionsByHandler = 'plain') {
  [answers, ran, failures] = [given, [], []];
  const app = sharedApp();
  const ask = (...quotes: Quote[]) => record(app, ...quotes.map((quote) => eventOf(handler)(quote)));
  const runDue = async (after?: '29m' | '31m' | '1h') => {
    if (after) await clockOf(app).advance(after);
    await sendAll(app);
    return ran.splice(0);
  };
  return { app, ask, runDue };
}

const secondsToWait = async () =>
  (
    await fixture.database.query<{ left: number }>(
      `SELECT round(date_part('epoch', due_at - now())) AS left FROM deliveries.deliveries WHERE status = 'pending'`,
    )
  ).map(({ left }) => left);

it('lets the other deliveries of the handler run, and runs again after the delay without using an attempt', async () => {
  const { ask, runDue } = answerWith([later, undefined, later], 'once');
  for (const n of [0, 1]) await ask({ n });
  expect(await runDue()).toEqual([
    [0, 1],
    [1, 1],
  ]);
  expect(await fixture.database.query('SELECT FROM deliveries.delivery_lanes')).toEqual([]);
  expect((await secondsToWait()).map((seconds) => Math.round(seconds / 60))).toEqual([30]);
  expect(await runDue()).toEqual([]);
  expect(await runDue('31m')).toEqual([[0, 1]]);
  expect(await runDue('31m')).toEqual([[0, 1]]);
  expect(await fixture.deliveries()).toMatchObject(Array(2).fill({ status: 'succeeded', attempts: 1 }));
});

it('leaves the backoff alone, and is no longer shown as failing', async () => {
  const { app, ask, runDue } = answerWith([retry(500), later, retry(500)], 'backoff');
  await ask({ n: 0 });
  await runDue();
  expect(await runDue('1h')).toEqual([[0, 2]]);
  expect(await app.operations.count({ state: 'retrying' })).toMatchObject({ count: 0 });
  expect(await runDue('31m')).toEqual([[0, 2]]);
  const [left] = await secondsToWait();
  expect(left).toBeGreaterThan(1_000);
  expect(left).toBeLessThan(10_000);
});

it.each([
  ['a delay of 0', postponed(0, { onlyThis: true })],
  ['an outcome that is made by hand', { type: 'postponed', delay: 5, onlyThis: true }],
])('waits a second after %s', async (_, outcome) => {
  const { app, ask } = answerWith([outcome]);
  await ask({ n: 0 });
  await app.workers.sendDue();
  const [delivery] = (await app.operations.list({})).deliveries;
  expect(delivery!.dueAt.getTime() - delivery!.createdAt.getTime()).toBeGreaterThanOrEqual(1_000);
});

it('throws with keepPlace', () => {
  expect(() => postponed('2s', { onlyThis: true, keepPlace: true })).toThrow(
    /onlyThis cannot be combined with keepPlace.*Remove one/,
  );
});

it.each([
  ['several short waits', Array(5).fill(later)],
  ['a wait that would outlast it', [postponed('30d', { onlyThis: true })]],
])('expires at maxAge during %s, and the reaction runs', async (_, waits) => {
  const { ask, runDue } = answerWith(waits, 'brief');
  await ask({ n: 0 });
  for (const after of [undefined, '31m', '31m'] as const) await runDue(after);
  expect(failures).toEqual([]);
  expect(await runDue('29m')).toEqual([]);
  expect(failures).toMatchObject([{ error: 'expired' }]);
});

it('rolls a transactional handler back', async () => {
  answers = [later];
  const handler = handlerOf(asked, { name: 'render', transactional: true }, async (_, { tx }: Handling<any>) => {
    await tx.query(increment);
    return answers.shift();
  });
  const app = await fixture.start([handler], { imports: [DeliveriesTestingModule] });
  const tester = app.module.get(DeliveriesTester);
  await record(app, asked({ n: 0 }));
  await tester.drain();
  expect([answers, await fixture.counter()]).toEqual([[], 0]);
  await tester.drain({ until: '1h' });
  expect(await fixture.counter()).toBe(1);
});

it('keeps its ordering key waiting, and no other', async () => {
  const { ask, runDue } = answerWith([later], 'ordered');
  for (const [n, key] of ['a', 'a', 'b'].entries()) await ask({ n, key });
  expect(await runDue()).toEqual([
    [0, 1],
    [2, 1],
  ]);
  expect(await runDue('31m')).toEqual([
    [0, 1],
    [1, 1],
  ]);
});

it.each(['while it runs', 'while it waits'])('is replaced by a newer event that comes %s', async (when) => {
  const runs = steps();
  const handler = handlerOf(asked, { name: 'render', latestOnly: () => 'video' }, runs.run);
  const app = await fixture.start([handler], { pollInterval: '1h', wakeUps: true, listen: false });
  await record(app, asked({ n: 0 }));
  await runs.reach(1);
  if (when === 'while it runs') await record(app, asked({ n: 1 }));
  runs.end(later);
  runs.open();
  if (when === 'while it waits') {
    await until('it is postponed', async () => (await secondsToWait())[0]! > 0);
    await record(app, asked({ n: 1 }));
  }
  expect(await fixture.ended()).toMatchObject([{ error: 'replaced' }, { status: 'succeeded', error: null }]);
});

it('does not keep a drain from ending', async () => {
  const { app, ask } = answerWith(Array(3).fill(later));
  await ask(...Array.from({ length: 5 }, (_, n) => ({ n })));
  await app.module.get(DeliveryDrainer).drain({ for: '20s', cleanUp: false });
  expect(await app.operations.count({ status: 'succeeded' })).toMatchObject({ count: 2 });
  expect(await secondsToWait()).toHaveLength(3);
});

it('runs at once when an operator asks for it', async () => {
  const { app, ask, runDue } = answerWith([later]);
  await ask({ n: 0 });
  await runDue();
  const sent = app.operations.sendNow({ id: (await fixture.deliveries())[0]!.id }, { actor: 'ada' });
  await until('it has run', async () => (await runDue()).length > 0);
  expect(await sent).toMatchObject({ outcome: 'succeeded' });
});
