import { type BatchHandlerOptions, DeliveryDrainer, deliveryEvent, postponed, retry } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { record } from '../../support/fixture';
import { handlerOf, useHandlers } from '../../support/handlers/handlers';
import {
  clockOf,
  type Edit,
  edited,
  editsOf,
  latestOnly,
  noWorkers,
  sendAll,
  tenant,
} from '../../support/handlers/jobs';
import { until } from '../../support/until';

// The simulation checks the rates in virtual time, and `several-processes.extended.spec.ts` with real processes.

const fixture = useHandlers();
const { database } = fixture;
/** Permits are 62.5 minutes apart, so the real time that a test takes doesn't matter. */
const hourly = { name: 'prices', tenant, perSecondPerTenant: 1 / 3_600 };

afterEach(() => database.truncate('deliveries.delivery_waitlists, deliveries.webhook_paces'));

describe('in the testing kit', () => {
  const optionsByHandler = {
    plain: { retry: ['1s'] },
    named: { perSecondPerTenant: undefined },
    transactional: { transactional: true },
    quick: { perSecondPerTenant: 1 / 60, retry: ['1s'] },
    batches: { batchSize: 3, batchRetries: false },
    ordered: { orderingKey: ({ id }) => id[0] },
    latest: { latestOnly, keys: 'shared' as const },
    limited: { perSecond: 1 / 20 },
    brief: { maxAge: '90m' },
  } satisfies Record<string, Partial<BatchHandlerOptions<Edit>>>;
  const eventOf = (handler: string) => deliveryEvent<Edit>(`${handler}_wanted`);
  /** The ids of each call's payloads. */
  const calls: string[] = [];
  /** What the next call with an id returns. */
  const answers = new Map<string, unknown>();

  function run(payloads: Edit | Edit[]): unknown {
    const ids = [payloads].flat().map(({ id }) => id);
    calls.push(ids.toSorted().join('+'));
    const answer = answers.get(ids[0]!);
    answers.delete(ids[0]!);
    return answer;
  }

  const app = fixture.share(() =>
    fixture.start(
      Object.entries(optionsByHandler).map(([name, options]) =>
        handlerOf(eventOf(name), { ...hourly, name, ...options }, run),
      ),
      {
        imports: [DeliveriesTestingModule],
        handlers: { byName: { named: { perSecondPerTenant: String(1 / 3_600) } } },
      },
    ),
  );

  /** Records an event for each id, in a transaction each so that their order is known. Its letter is its tenant. */
  async function ask(handler: keyof typeof optionsByHandler, ids: string, shop?: string | null): Promise<void> {
    for (const id of ids.split(' ')) {
      await record(app(), eventOf(handler)({ id, version: 0, ...(shop !== null && { shop: shop ?? id[0]! }) }));
    }
  }

  /** Lets time pass, and returns the calls since the last time. */
  async function callsWithin(minutes?: number): Promise<string> {
    await app()
      .module.get(DeliveriesTester)
      .drain({ until: minutes && minutes * 60_000 });
    return calls.splice(0).join(' ');
  }

  it.each(['plain', 'named', 'transactional'] as const)(
    'gives each tenant of the %s handler its own rate, in order, and uses up no attempt',
    async (handler) => {
      await ask(handler, 'a1 a2 a3 a4 a5 b1 b2');
      expect(await callsWithin()).toBe('a1 b1');
      expect(await callsWithin(50)).toBe('');
      await ask(handler, 'a6 c1');
      expect(await callsWithin(20)).toBe('c1 a2 b2');
      expect(await callsWithin(250)).toBe('a3 a4 a5 a6');
      expect(await fixture.deliveries()).toMatchObject(Array(9).fill({ status: 'succeeded', attempts: 1 }));
      expect(await database.query('SELECT FROM deliveries.delivery_waitlists')).toEqual([]);
    },
  );

  it('gives the events without a tenant one rate', async () => {
    await ask('plain', 'a1 b1', null);
    expect([await callsWithin(60), await callsWithin(60)]).toEqual(['a1', 'b1']);
  });

  it('counts retries, which wait behind what fell due before them', async () => {
    answers.set('a1', retry(503));
    await ask('plain', 'a1 a2');
    expect([await callsWithin(60), await callsWithin(60), await callsWithin(60)]).toEqual(['a1', 'a2', 'a1']);
  });

  it.each([
    ['a Retry-After', retry(429, { retryAfter: '1800' }), 'a2 a3 a1'],
    ['postponed', postponed('30m'), 'a2 a3 a1'],
    ['postponed with keepPlace', postponed('30m', { keepPlace: true }), 'a1 a2 a3'],
  ])('holds only the tenant after %s', async (_, answer, order) => {
    answers.set('a1', answer);
    await ask('quick', 'a1 a2 a3 b1 b2 b3');
    expect(await callsWithin(25)).toBe('a1 b1 b2 b3');
    expect(await callsWithin(10)).toBe(order);
  });

  it.each([
    ['with onlyThis', postponed('3h', { onlyThis: true }), 'a1 a2', ''],
    ['for longer than a hold lasts', postponed('3h'), 'a1', 'a2'],
  ])('keeps the time of a delivery that is postponed %s', async (_, answer, atFirst, afterHold) => {
    answers.set('a1', answer);
    await ask('quick', 'a1 a2');
    expect([await callsWithin(50), await callsWithin(120), await callsWithin(20)]).toEqual([atFirst, afterHold, 'a1']);
  });

  it('counts a batch as one attempt, and fills it from the deliveries that wait', async () => {
    await ask('batches', 'a1 a2 a3 a4 a5 a6 a7 a8');
    expect(await callsWithin(60)).toBe('a1+a2+a3');
    expect(await callsWithin(60)).toBe('a4+a5+a6');
    expect(await callsWithin(60)).toBe('a7+a8');
  });

  it('keeps the order of each key, and lets the keys of a tenant take turns', async () => {
    await ask('ordered', 'x1 x2 x3 y1 y2', 'acme');
    expect(await callsWithin()).toBe('x1');
    // Scans read neither a waitlisted head nor what waits behind it.
    expect(await fixture.rows(`status = 'pending' AND due_at <= now() AND asleep IS NOT TRUE`)).toEqual([]);
    const later = await callsWithin(260);
    expect([later.match(/x./g), later.match(/y./g)]).toEqual([
      ['x2', 'x3'],
      ['y1', 'y2'],
    ]);
  });

  it('gives a newer delivery of a latestOnly key the place of the one that it replaces', async () => {
    await ask('latest', 'a1 a2 a3 a4');
    expect(await callsWithin(30)).toBe('a1');
    await ask('latest', 'a2');
    expect(await callsWithin(180)).toBe('a2 a3 a4');
  });

  it('keeps to perSecond as well, and spends none of it on tenants that wait', async () => {
    await ask('limited', 'a1 a2 a3 b1 c1');
    expect([await callsWithin(), await callsWithin(0.75)]).toEqual(['a1', 'b1 c1']);
    expect([await callsWithin(55), await callsWithin(10)]).toEqual(['', 'a2']);
  });

  it('fails a delivery at its maxAge, without using a permit', async () => {
    await ask('brief', 'a1 a2 a3 a4 a5 a6');
    expect(await callsWithin(100)).toBe('a1 a2');
    expect((await fixture.rows(`status = 'failed'`)).map((row) => row.last_error)).toEqual(Array(4).fill('expired'));
    await ask('brief', 'a7');
    expect(await callsWithin(30)).toBe('a7');
  });

  it('moves up behind deliveries that are cancelled', async () => {
    await ask('plain', 'a1 a2 a3 a4 a5 a6');
    expect(await callsWithin()).toBe('a1');
    for (const { id } of await fixture.rows(`payload->>'id' IN ('a3', 'a4')`)) {
      await app().operations.cancel(id, { actor: 'ops' });
    }
    expect(await callsWithin(190)).toBe('a2 a5 a6');
  });

  it('stores no name of a tenant, and forgets its rate after a day', async () => {
    await ask('plain', 'a1', 'acme');
    const keysAfter = async (minutes: number) => {
      await callsWithin(minutes);
      await app().cleaner.runOnce();
      return await database.query('SELECT id FROM deliveries.webhook_paces');
    };
    expect(await keysAfter(23 * 60)).toEqual([{ id: expect.not.stringContaining('acme') }]);
    expect(await keysAfter(3 * 60)).toEqual([]);
  });
});

it('applies a higher rate to the deliveries that already wait, and * of byName only to handlers with tenants', async () => {
  const slow = await fixture.start([handlerOf(edited, hourly)], noWorkers);
  await record(slow, ...editsOf('acme', 10));
  await sendAll(slow);
  await slow.close();

  const app = await fixture.start([handlerOf(edited, hourly), handlerOf(edited, { name: 'whole' })], {
    imports: [DeliveriesTestingModule],
    handlers: { byName: { '*': { perSecondPerTenant: 1 / 60 } } },
  });
  const tester = app.module.get(DeliveriesTester);
  await tester.drain({ until: '80m' });
  expect(await fixture.rows(`status = 'pending'`)).toEqual([]);
  await record(app, ...editsOf('globex', 2));
  await tester.drain();
  expect(await fixture.rows(`status = 'pending'`)).toMatchObject([{ lane: 'prices' }]);
});

describe('with workers', () => {
  it('reaches the next permits without polls, and takes no slot meanwhile', async () => {
    const calls: string[] = [];
    const options = { ...hourly, perSecondPerTenant: 10, concurrency: 1 };
    const app = await fixture.start([handlerOf(edited, options, ({ id }) => calls.push(id))], {
      pollInterval: '1h',
      wakeUps: true,
    });
    await record(app, ...editsOf('acme', 1_200));
    await until('the backlog moves', () => calls.length >= 5);
    await record(app, ...editsOf('globex', 1));
    await until('the other tenant has run', () => calls.includes('globex-0'));
    // The backlog lasts two minutes, which is longer than `until` waits.
    expect(calls.length).toBeLessThan(1_000);
    expect(await fixture.rows('attempts > 1')).toEqual([]);
  });

  it('restarts a waitlist whose front was cancelled, although no further event arrives', async () => {
    const calls: string[] = [];
    const handler = handlerOf(edited, { ...hourly, maxAge: '100d' }, ({ id }) => calls.push(id));
    const first = await fixture.start([handler], noWorkers);
    await record(first, ...editsOf('acme', 1_100));
    await sendAll(first);
    const [last] = await database.query<{ id: string }>(
      `SELECT id FROM deliveries.deliveries ORDER BY due_at DESC LIMIT 1`,
    );
    await database.query(
      `UPDATE deliveries.deliveries SET status = 'cancelled', settled_at = now() WHERE status = 'pending' AND id <> $1`,
      [last!.id],
    );
    await clockOf(first).advance('2h');

    await fixture.start([handler]);
    await until('the last delivery has run', () => calls.length === 2);
    expect(await database.query('SELECT FROM deliveries.delivery_waitlists')).toEqual([]);
  });

  it('forgets its tenants a day after the option was removed, except where a delivery still waits', async () => {
    const earlier = await fixture.start([handlerOf(edited, hourly)], noWorkers);
    await record(earlier, ...editsOf('acme', 4));
    await sendAll(earlier);
    await earlier.close();
    const app = await fixture.start([handlerOf(edited, { name: 'prices', tenant })], noWorkers);
    const [waiting, cancelled, deleted] = await fixture.rows(`status = 'pending'`);
    await app.operations.cancel(cancelled!.id, { actor: 'ops' });
    await database.query('DELETE FROM deliveries.deliveries WHERE id = $1', [deleted!.id]);
    const listedAfter = async (time: `${number}h`) => {
      await clockOf(app).advance(time);
      await app.cleaner.runOnce();
      return await database.query('SELECT delivery_id FROM deliveries.delivery_waitlists');
    };

    expect(await listedAfter('5h')).toHaveLength(3);
    expect(await listedAfter('24h')).toEqual([{ delivery_id: waiting!.id }]);
    expect(await database.query('SELECT FROM deliveries.webhook_paces')).toEqual([]);
  });

  it('lets a drain wait for the next permits', async () => {
    const app = await fixture.start([handlerOf(edited, { ...hourly, perSecondPerTenant: 5 })], noWorkers);
    await record(app, ...editsOf('acme', 4));
    await app.module.get(DeliveryDrainer).drain();
    expect(await fixture.deliveries()).toMatchObject(Array(4).fill({ status: 'succeeded', attempts: 1 }));
  });

  it('says why it waits if the waitlist cannot be read, and uses up no attempt', async () => {
    const app = await fixture.start([handlerOf(edited, { ...hourly, maxAttempts: 1 })]);
    await database.query('ALTER TABLE deliveries.delivery_waitlists RENAME TO away');
    await record(app, ...editsOf('acme', 1));
    await until('it is logged', () => fixture.errors.some((error) => /"prices" waits.*perSecondPerTenant/.test(error)));
    await database.query('ALTER TABLE deliveries.away RENAME TO delivery_waitlists');
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded', attempts: 1 }]);
  });
});

it.each([
  [{}, {}, /perSecondPerTenant needs a tenant function/],
  [{ tenant: 'all' }, {}, /perSecondPerTenant needs a tenant function/],
  [{ priority: () => 1 }, {}, /perSecondPerTenant needs a tenant function/],
  [{ tenant, perSecondPerTenant: 0 }, {}, /perSecondPerTenant.*from 0.0001 to 10000/],
  [{ perSecondPerTenant: undefined }, { prices: { perSecondPerTenant: 1 } }, /byName.prices.*no tenant function/],
] as const)('refuses to start with %j and byName %j', async (options, byName, message) => {
  const handler = handlerOf(edited, { name: 'prices', perSecondPerTenant: 1, ...options });
  await expect(fixture.start([handler], { handlers: { byName } })).rejects.toThrow(message);
});
