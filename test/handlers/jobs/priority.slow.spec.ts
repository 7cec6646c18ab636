import { type DeliveryHandlerOptions, postponed, retry, scheduled } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { received, WebhookInbox } from 'nest-deliveries/webhooks';
import { WakeUps } from '../../../libs/queue/src';
import { from, receipt, templates } from '../../support/channels/email-kinds';
import { endHoldsIn, isHeld } from '../../support/database/holds';
import { becomesIdle, noPolls } from '../../support/handlers/idle-replicas';
import type { TestOptions } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { longOnly } from '../../support/long-run';
import { startMailSink } from '../../support/mail-sink';
import { until } from '../../support/until';
import { startInboxApp } from '../../support/webhooks/inbox-app';
import { handlerOf, orderPaid, orders, useHandlers } from '../../support/handlers/handlers';
import { asked, priority, type Quote, quotes, steps } from '../../support/handlers/priorities';
import { clockOf, noWorkers, sendAll } from '../../support/handlers/jobs';

type Options = Partial<DeliveryHandlerOptions<Quote>>;

const fixture = useHandlers();
const key = (quote: Quote) => quote.key ?? quote.n;
const levels = (started: readonly Quote[]) => started.map(({ level }) => level);
const numbers = (started: readonly Quote[]) => started.map(({ n }) => n);

async function start(options: Options = {}, settings?: TestOptions, ...others: unknown[]) {
  const runs = steps();
  const handler = handlerOf(asked, { name: 'quotes', priority, concurrency: 1, ...options }, runs.run);
  const app = await fixture.start([handler, ...others], settings);
  fixture.keep({ close: async () => runs.open() });
  return { app, runs };
}

/** For a transaction with several levels. A scan that begins while it records would find only its first deliveries due. */
async function startIdle(options: Options) {
  const started = await start(options, noPolls);
  await until('it listens', () => started.app.module.get(WakeUps).state === 'listening');
  await becomesIdle(started.app);
  return started;
}

describe('the order', () => {
  it.each<[string, Options]>([
    ['without a key', {}],
    ['with ordering keys', { orderingKey: key }],
    ['in transactions', { transactional: true }],
    ...longOnly<[string, Options]>(['with latestOnly', { latestOnly: key }]),
  ])('is by level %s, and null counts as 5', async (_, options) => {
    const { app, runs } = await startIdle(options);
    runs.open();
    const given = [10, 6, null, 2, 4, 1, 9];
    await record(app, ...given.map((level, n) => asked({ n, level })));
    await fixture.ended();
    expect(levels(runs.started)).toEqual([1, 2, 4, null, 6, 9, 10]);
  });

  it('is by due time within a level, and interrupts nothing', async () => {
    const { app, runs } = await start();
    await record(app, asked({ n: 0, level: 10 }));
    await runs.reach(1);
    for (const [n, level] of [10, 1, 10, 1].entries()) await record(app, asked({ n: n + 1, level }));
    expect(runs.started).toHaveLength(1);
    runs.open();
    expect(await fixture.ended()).toMatchObject(Array(5).fill({ status: 'succeeded', attempts: 1 }));
    expect(numbers(runs.started)).toEqual([0, 2, 4, 1, 3]);
  });

  it.each<[string, Options]>([
    ['without a key', {}],
    // Each new key sorts before the position of the scans.
    ['with keys', { latestOnly: ({ n }) => 9_999 - n }],
  ])('lets no ordinary job %s start while urgent ones keep coming', async (_, options) => {
    const { app, runs } = await start({ ...options, concurrency: 2 });
    await record(app, ...quotes(20));
    await until('two run', () => runs.started.length === 2);
    await record(app, ...quotes(3, 1, 100));
    // Two slots become free at once, so a scan has room left at the end of a level.
    for (let n = 0; n < 16; n += 2) {
      await record(app, ...quotes(2, 1, 200 + n));
      runs.end();
      runs.end();
      await runs.reach(4 + n);
    }
    expect(levels(runs.started.slice(2))).toEqual(Array(16).fill(1));
    runs.open();
    await fixture.ended();
  });

  it('keeps the level of a retry, and of an attempt that has crashed', async () => {
    const { app, runs } = await start({ retry: ['1h'] });
    await record(app, asked({ n: -1, level: 1 }), ...quotes(6));
    await runs.reach(1);
    runs.end(retry(500));
    await runs.reach(2);
    await until('the retry is stored', async () => (await fixture.deliveries()).some(({ error }) => error === '500'));
    await record(app, asked({ n: -2, level: 2 }));
    await fixture.database.query(
      `UPDATE deliveries.deliveries SET due_at = now(), ready_at = now() WHERE payload->>'n' = '-1';
       UPDATE deliveries.deliveries SET attempts = 1, claim_token = gen_random_uuid(), lease_expires_at = now() WHERE payload->>'n' = '-2'`,
    );
    runs.open();
    await fixture.ended();
    expect(levels(runs.started).slice(0, 4)).toEqual([1, undefined, 1, 2]);
  });

  it('holds after a hold that an ordinary job has caused', async () => {
    const { app, runs } = await start();
    await record(app, ...quotes(30));
    await runs.reach(1);
    runs.end(postponed('1h'));
    await isHeld(fixture.database);
    await record(app, ...quotes(3, 1, 100));
    runs.open();
    await endHoldsIn(fixture.database, '0');
    await runs.reach(5);
    expect(levels(runs.started.slice(1, 5))).toEqual([1, 1, 1, undefined]);
  });

  it('holds after an ordinary job has kept its place', async () => {
    const { app, runs } = await start();
    await record(app, ...quotes(3));
    await runs.reach(1);
    await record(app, asked({ n: 100, level: 1 }));
    runs.end(postponed(50, { keepPlace: true }));
    await runs.reach(2);
    expect(runs.started[1]).toMatchObject({ n: 100 });
  });

  it('yields to an ordering key, which doesn’t keep its slot from more urgent keys', async () => {
    const { app, runs } = await start({ orderingKey: key });
    for (const [n, level] of [9, 9, 1].entries()) await record(app, asked({ n, level, key: 'a' }));
    await runs.reach(1);
    await record(app, asked({ n: 3, level: 5, key: 'b' }));
    runs.open();
    await fixture.ended();
    expect(numbers(runs.started)).toEqual([0, 3, 1, 2]);
  });

  it('takes the level of the newest event with latestOnly', async () => {
    const { app, runs } = await start({ latestOnly: key });
    await record(app, asked({ n: 0 }));
    await runs.reach(1);
    const events = [
      ['up', 9],
      ['down', 1],
      ['same', 5],
      ['up', 2],
      ['down', 8],
    ] as const;
    for (const [n, [name, level]] of events.entries()) await record(app, asked({ n, level, key: name }));
    runs.open();
    await fixture.ended();
    expect(levels(runs.started.slice(1))).toEqual([2, 5, 8]);
  });

  it('reaches a later level behind more blocked keys than a scan reads', async () => {
    const options = { name: 'quotes', priority, orderingKey: key };
    const recorder = await fixture.start([handlerOf(asked, options)], noWorkers);
    await record(recorder, ...quotes(1_500, 1), ...quotes(1_500, 2, 1_500));
    await fixture.database.query(
      `UPDATE deliveries.deliveries SET attempts = 1, claim_token = gen_random_uuid(), lease_expires_at = now() + interval '1 h'`,
    );
    await record(recorder, asked({ n: -1, level: 10 }));
    const { runs } = await start(options);
    await runs.reach(1);
    expect(runs.started).toEqual([{ n: -1, level: 10 }]);
  });

  it('lets a level expire that has waited for longer than maxAge', async () => {
    const { app, runs } = await start({ maxAge: '1h' }, noWorkers);
    runs.open();
    await record(app, asked({ n: 0, level: 10 }));
    await clockOf(app).advance('61m');
    await record(app, asked({ n: 1, level: 1 }));
    await sendAll(app);
    expect(await fixture.deliveries()).toMatchObject([{ error: 'expired' }, { status: 'succeeded' }]);
  });

  it('gives replayed events their levels', async () => {
    await fixture.database.truncate('deliveries.events');
    await record(await fixture.start([], noWorkers), ...[7, 2].map((level, n) => asked({ n, level })));
    const { app, runs } = await start();
    runs.open();
    await app.operations.replay({ handler: 'quotes' }, { actor: 'ada' });
    await runs.reach(2);
    const shown = await Promise.all((await fixture.ended()).map(({ id }) => app.operations.show(id)));
    expect(shown.map((each) => each.priority)).toEqual(shown.map(({ payload }) => (payload as Quote).level));
  });

  it('begins with what was recorded without the option', async () => {
    const [older, newer] = [{}, { priority }].map((more) => handlerOf(asked, { name: 'quotes', ...more }));
    await record(await fixture.start([newer], noWorkers), asked({ n: 0, level: 1 }));
    await record(await fixture.start([older], noWorkers), asked({ n: 1, level: 10 }));
    const { runs } = await start();
    runs.open();
    await fixture.ended();
    expect(numbers(runs.started)).toEqual([1, 0]);
  });
});

describe('the slots', () => {
  /** How many deliveries of each handler start while none ends, once all of them wait. */
  async function shares(options: Options) {
    const [own, other] = [steps(), steps()];
    const handlers = [
      handlerOf(asked, { name: 'quotes', ...options }, own.run),
      handlerOf(orderPaid, { name: 'crm' }, () => other.run({ n: 0 })),
    ];
    await record(
      await fixture.start(handlers, noWorkers),
      ...quotes(3, 1),
      ...quotes(30, 2, 3),
      ...quotes(30, 3, 33),
      ...orders(30),
    );
    const app = await fixture.start(handlers, { handlers: { concurrency: 10 } });
    await until('all slots are taken', () => own.started.length + other.started.length === 10);
    const counts = { own: [...own.started], other: other.started.length };
    for (const runs of [own, other]) runs.open();
    await fixture.ended();
    await app.close();
    return counts;
  }

  it('are shared with other handlers as without the option, and go to the first levels', async () => {
    const [without, ranked] = [await shares({}), await shares({ priority })];
    expect(ranked.other).toBe(without.other);
    expect(levels(ranked.own)).toEqual([1, 1, 1, ...Array(without.own.length - 3).fill(2)]);
  });

  it('are not divided among the levels', async () => {
    await record((await start({}, noWorkers)).app, ...quotes(20, 10), ...quotes(20, 1, 20));
    const { runs } = await start({ concurrency: 8 });
    await runs.reach(8);
    expect(levels(runs.started)).toEqual(Array(8).fill(1));
  });
});

describe('the option', () => {
  it('stops the start with scheduled(…), and on an email handler', async () => {
    const ticking = handlerOf(scheduled('0 6 * * *'), { name: 'report', priority: () => 1 });
    await expect(fixture.start([ticking])).rejects.toThrow('priority cannot be combined with scheduled(…)');
    class Emails {
      @EmailHandler(asked, { name: 'offer', priority } as { name: string })
      offer() {
        return { to: 'ada@example.com' };
      }
    }
    const sink = fixture.keep(await startMailSink());
    const imports = [EmailModule.forRoot({ url: sink.url, from, kinds: [receipt], templates })];
    await expect(fixture.start([Emails], { imports })).rejects.toThrow('give urgent emails their own handler');
  });

  it('says what to return instead of a level out of range', async () => {
    const { app } = await start({}, noWorkers);
    await expect(record(app, asked({ n: 0, level: 0 }))).rejects.toThrow(
      'Handler "quotes": priority must return a whole number from 1 (first) to 10, or null for 5; got 0',
    );
  });

  it('orders received messages, and fails one without a valid level', async () => {
    const runs = steps();
    runs.open();
    const handler = handlerOf(received<Quote>('orders'), { name: 'quotes', priority, concurrency: 1 }, runs.run);
    const app = fixture.keep(
      await startInboxApp(fixture.database.url, [handler], { imports: [DeliveriesTestingModule] }),
    );
    for (const [n, level] of [7, 11, 3].entries()) {
      await app
        .get(WebhookInbox)
        .store({ source: 'orders', id: `m${n}`, body: Buffer.from(JSON.stringify({ n, level })) });
    }
    await app.get(DeliveriesTester).drain();
    expect(levels(runs.started)).toEqual([3, 7]);
    expect((await fixture.deliveries()).map(({ error }) => error)).toEqual([null, 'invalid_priority', null]);
  });
});
