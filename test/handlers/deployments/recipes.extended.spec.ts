import { deliveryEvent, skipped } from 'nest-deliveries';
import { changeAll } from '../../support/change-all';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { longOnly } from '../../support/long-run';
import { until } from '../../support/until';
import { emailHandlerOf, report, subscribe, useApplications } from '../../support/handlers/named-applications';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';
import { command, commandsIn, sectionOf } from './support/guide';

const fixture = useApplications();
const by = { actor: 'test' };
const paymentReceived = deliveryEvent<{ orderId: string }>('payment_received');
const paid = (orderId: string) => orderPaid({ orderId });
let ran: string[];
beforeEach(() => void (ran = []));

const handler = (name: string, options = {}, event: typeof paymentReceived = orderPaid) =>
  handlerOf(event, { name, ...options }, ({ orderId }) => void ran.push(orderId));
const printed = async (...args: string[]) => (await command(fixture.database.url, args)).stdout.replaceAll(/\s+/g, ' ');

const prepared = () =>
  until('the backlog is prepared', async () => (await fixture.rows(`channel = 'handlers.incoming'`)).length === 0);

async function follow(heading: string): Promise<void> {
  for (const args of commandsIn('handlers/several-applications.md', heading)) {
    expect(await command(fixture.database.url, args)).toMatchObject({ code: 0 });
  }
}

describe('replacing a handler', () => {
  const warnings = () => fixture.logged('seems to replace');
  const both = '"loyalty" seems to replace "points"';

  it('by way of a new event type handles each event once, without a warning', async () => {
    const [earlier, later] = [handler('search-index'), handler('search', {}, paymentReceived)];
    const [first, api] = [await fixture.start('worker', [earlier], subscribe), await fixture.start('api')];
    const second = await fixture.start('worker', [earlier, later], subscribe);
    await record(api, paid('1'));
    await first.close();
    await record(api, paymentReceived({ orderId: '2' }), paid('3'));
    await fixture.reach(3);
    await fixture.start('worker', [later], subscribe);
    await second.close();
    await follow('Retire a handler');
    await record(api, paymentReceived({ orderId: '4' }));
    await fixture.reach(0, 'pending');
    await report(api);
    expect(ran.toSorted()).toEqual(['1', '2', '3', '4']);
    expect(fixture.log).toEqual([]);
  });

  it('by its name alone is reported in the log, by doctor and in the first line, until the old name is retired', async () => {
    const old = await fixture.start('worker', [handler('points')], subscribe);
    const next = await fixture.start('worker', [handler('loyalty')], subscribe);
    expect(warnings()).toEqual([expect.stringContaining(both)]);
    await old.close();
    expect(await printed('doctor')).toContain(both);
    expect(await printed('situation')).toMatch(/points seems renamed to loyalty.*unsubscribe points/);
    await record(next, paid('1'));
    await fixture.reach(1);
    await fixture.advance('2m');
    expect(await next.operations.situation()).toMatchObject({
      severity: 'critical',
      advice: expect.stringContaining('renamed to loyalty'),
    });
    await next.operations.unsubscribe('points', by);
    expect(await printed('situation')).not.toContain('points');
  });

  it('by its name alone is reported without a subscription, while deliveries are scheduled for the old name', async () => {
    const old = await fixture.start('shop', [handler('points', { delay: '7d' })]);
    await record(old, paid('1'));
    await old.close();
    const next = await fixture.start('shop', [handler('loyalty', { delay: '7d' })]);
    expect(warnings()).toEqual([expect.stringContaining(both)]);
    expect(warnings()[0]).not.toContain('unsubscribe');
    await changeAll(next.operations, 'cancel', { channel: 'handlers', lane: 'points' });
    expect(await printed('situation')).not.toContain('points');
  });

  it.each([0, ...longOnly('7d')] as const)(
    'and going back as advised handles each event once, with a retention of %s',
    async (succeeded) => {
      const options = {
        latestOnly: ({ orderId }: { orderId: string }) => orderId.split(' ')[0],
        notBefore: ({ orderId }: { orderId: string }) =>
          orderId.endsWith('later') ? new Date(Date.now() + 3_600_000) : null,
      };
      const api = await fixture.start('api');
      const old = await fixture.start('worker', [handler('points', options)], subscribe);
      await record(api, paid('1 later'), paid('2 later'));
      await prepared();
      await old.close();
      await record(api, paid('3'));
      const renamed = await fixture.start('worker', [handler('loyalty', options)], {
        ...subscribe,
        retention: { succeeded },
      });
      await record(api, paid('2 off'), paid('4'), paid('5 later'));
      await fixture.reach(2);
      expect(warnings()[0]).toMatch(/If "points" returns, it repeats.*#undo-a-rename/);

      await renamed.cleaner.runOnce();
      await renamed.close();
      await record(api, paid('6'));
      const [, wasHandled] = /```sql(.*?)```/s.exec(sectionOf('handlers/several-applications.md', 'Undo a rename'))!;
      const guarded = handlerOf(orderPaid, { name: 'points', ...options }, async ({ orderId }, { delivery }) => {
        const rows = await fixture.database.query(wasHandled!, [delivery.eventId]);
        return rows.length > 0 ? skipped('already_handled') : void ran.push(orderId);
      });
      await fixture.start('worker', [guarded], subscribe);
      expect(warnings().at(-1)).toMatch(/Keep "points".*unsubscribe loyalty/);
      expect(warnings().at(-1)).not.toMatch(/original|go back/);
      await follow('Undo a rename');
      await until('only the reminders wait', async () => (await fixture.rows(`status = 'pending'`)).length === 2);
      await fixture.advance('2h');
      await fixture.reach(0, 'pending');
      expect(ran.toSorted()).toEqual(['1 later', '2 off', '3', '4', '5 later', '6']);
      expect(await printed('situation')).not.toContain('loyalty');
    },
  );

  it('is not suspected when handlers of one event are added, removed or moved', async () => {
    const [points, crm] = [handler('points'), handler('crm')];
    for (const handlers of [[points], [points, crm], [crm]]) {
      await (await fixture.start('worker', handlers, subscribe)).close();
    }
    await fixture.start('billing', [points, crm], subscribe);
    await fixture.start('worker', [handler('loyalty')], subscribe);
    expect(warnings()).toEqual([]);
  });

  it('is not suspected of roles that have run side by side, even while one is down', async () => {
    const first = await fixture.start('worker', [handler('points')], subscribe);
    const second = await fixture.start('worker', [handler('loyalty')], subscribe);
    await fixture.advance('16m');
    await report(first, second);
    expect(await printed('situation')).not.toContain('points');
    await first.close();
    expect(await printed('situation')).not.toContain('points');
  });
});

describe('moving a handler', () => {
  const index = handler('search-index', { orderingKey: () => 'all' });

  it('to a worker and back handles each event once and in order, without a warning', async () => {
    const first = await fixture.start('api', [index]);
    await record(first, paid('1'));
    const worker = await fixture.start('worker', [index], subscribe);
    const second = await fixture.start('api');
    await record(second, paid('2'));
    await record(first, paid('3'));
    await first.close();

    const third = await fixture.start('api', [index]);
    await record(second, paid('4'));
    await record(third, paid('5'));
    await second.close();
    await worker.close();
    await follow('Move a handler');
    await record(third, paid('6'));
    await fixture.reach(0, 'pending');
    await report(third);
    expect(ran.join('')).toBe('123456');
    expect(fixture.log).toEqual([]);
  });

  it('out of the API before the worker subscribes is reported, with the replay that repairs it', async () => {
    const first = await fixture.start('api', [index]);
    await record(first, paid('1'));
    await fixture.reach(1);
    await first.close();
    const second = await fixture.start('api');
    await record(second, paid('2'));
    await report(second);
    await fixture.start('worker', [index], subscribe);
    const warnings = fixture.logged('may still lack events');
    expect(warnings).toHaveLength(1);
    const replay = /"npx nest-deliveries (.*?) --dry-run"/.exec(warnings[0]!)![1]!.split(' ');
    expect(await printed(...replay, '--dry-run')).toContain('would get 1 event');
    await printed(...replay);
    await fixture.reach(2);
    expect(ran).toEqual(['1', '2']);
    expect(await printed('situation')).not.toContain('misses events');
  });
});

describe('unsubscribe', () => {
  it('prints the command that cancels the prepared deliveries of the ended event types, and no others', async () => {
    const api = await fixture.start('api');
    const options = { name: 'points', delay: '7d' } as const;
    const old = await fixture.start('worker', [handlerOf([orderPaid, paymentReceived], options)], subscribe);
    await record(api, paid('1'), paymentReceived({ orderId: '2' }));
    await prepared();
    await old.close();
    await fixture.start('worker', [handlerOf(paymentReceived, options)], subscribe);
    const [, ...args] = /npx nest-deliveries (cancel) (\S+) '(.*?)'/.exec(await printed('unsubscribe', 'points')) ?? [];
    expect(args).toHaveLength(3);
    expect(await printed(...args)).toContain('Cancelled 1 delivery.');
    expect(await fixture.rows(`status = 'pending'`)).toMatchObject([{ destination: 'points (payment_received)' }]);
  });

  it('says that the payloads of purged people stay, unless the worker has run first', async () => {
    const api = await fixture.start('api');
    const points = handlerOf(orderPaid, { name: 'points', recipient: ({ orderId }) => ({ orderId }) });
    for (const orderId of ['erased', 'stays']) {
      const worker = await fixture.start('worker', [points], subscribe);
      await record(api, paid('other'));
      await prepared();
      await worker.close();
      expect(await command(fixture.database.url, ['pause', 'handlers', '--lane', 'points'])).toMatchObject({ code: 0 });
      await record(api, paid(orderId));
      await api.recorder.transaction((tx) => api.operations.purge(tx, 'handlers', { recipient: { orderId } }));
    }
    expect(await printed('unsubscribe', 'points')).toMatch(/payloads stay until.*retention.*purged/);
    const stored = `SELECT payload->>'orderId' AS id FROM deliveries.events UNION SELECT payload->>'orderId' FROM deliveries.deliveries`;
    expect(await fixture.database.query(`${stored} EXCEPT SELECT NULL ORDER BY 1`)).toEqual([
      { id: 'other' },
      { id: 'stays' },
    ]);
  });
});

describe('after the only application with handlers is retired', () => {
  const retention = { succeeded: '50d', cancelled: '90d' } as const;
  async function cleanUpAfter(time: `${number}d`, api: DeliveriesApp): Promise<string[]> {
    await fixture.advance(time);
    await api.cleaner.runOnce();
    return (await fixture.rows()).map(({ status }) => status);
  }

  it('the API purges a person, and deletes the rest at the retention of the handler', async () => {
    const api = await fixture.start('api');
    const index = handlerOf(orderPaid, {
      name: 'search-index',
      recipient: ({ accountId }) => ({ accountId }),
      notBefore: ({ orderId }) => (orderId === 'scheduled' ? new Date(Date.now() + 3_600_000) : null),
    });
    const ofBoth = (orderId: string) => ['ada', 'bob'].map((accountId) => orderPaid({ orderId, accountId }));
    const worker = await fixture.start('worker', [index], { ...subscribe, retention });
    await record(api, ...ofBoth('handled'), ...ofBoth('scheduled'));
    await fixture.reach(2);
    await worker.close();
    await record(api, ...ofBoth('unprepared'));
    await follow('Retire a handler');
    await fixture.reach(0, 'pending');
    const recipient = { accountId: 'ada' };
    expect(await api.recorder.transaction((tx) => api.operations.purge(tx, 'handlers', { recipient }))).toBe(2);

    expect(await cleanUpAfter('49d', api)).toHaveLength(4);
    expect(await cleanUpAfter('2d', api)).toEqual(Array(3).fill('cancelled'));
    expect(await cleanUpAfter('40d', api)).toEqual([]);
    await cleanUpAfter('31d', api);
    expect(await fixture.database.query('SELECT payload FROM deliveries.events WHERE NOT audit')).toEqual([]);
  });

  it('an application without email handlers deletes their deliveries', async () => {
    const { withEmail } = await fixture.mail();
    const worker = await fixture.start('worker', [emailHandlerOf('receipt')], {
      ...withEmail(),
      retention,
      cleanUpInterval: '10m',
    });
    await record(worker, ...orders(1));
    await fixture.reach(1);
    await worker.close();
    expect(await cleanUpAfter('51d', await fixture.start('api', [handler('crm')]))).toEqual([]);
  });

  it('the API keeps the deliveries of a handler whose retention it cannot know', async () => {
    const worker = await fixture.start('worker', [handler('crm'), handler('points')], { cleanUpInterval: '10m' });
    await record(worker, ...orders(1));
    await fixture.reach(2);
    await worker.close();
    // The stored data of 1.0.0 has no handlers.
    await fixture.database.query(`DELETE FROM deliveries.delivery_handlers WHERE name = 'points'`);
    await cleanUpAfter('200d', await fixture.start('api'));
    expect(await fixture.rows()).toMatchObject([{ lane: 'points' }]);
  });
});

describe('an API without handlers', () => {
  const off = { cleanUpInterval: false } as const;

  /** Runs one delivery in a worker with these options. */
  async function workerWith(options: object): Promise<DeliveriesApp> {
    const worker = await fixture.start('worker', [handler('crm')], options);
    await record(worker, ...orders(1));
    await fixture.reach(1);
    return worker;
  }

  async function keptByApi(): Promise<number> {
    await fixture.advance('200d');
    await (await fixture.start('api')).cleaner.runOnce();
    return (await fixture.rows()).length;
  }

  it.each([
    ['keeps', 'a running subscriber that has turned clean-up off', { ...subscribe, ...off }, false],
    ['keeps', 'a stopped subscriber that has turned clean-up off', { ...subscribe, ...off }, true],
    ...longOnly(['keeps', 'a stopped worker that has turned clean-up off', off, true]),
    ...longOnly(['deletes', 'a stopped subscriber that cleans up', { ...subscribe, cleanUpInterval: '10m' }, true]),
    ['deletes', 'a stopped worker that cleans up', { cleanUpInterval: '10m' }, true],
  ] as const)('%s the deliveries of %s', async (does, _, options, stops) => {
    const worker = await workerWith(options);
    if (stops) await worker.close();
    expect(await keptByApi()).toBe(does === 'keeps' ? 1 : 0);
  });

  it('keeps the deliveries of a stopped worker of 1.1.0, which does not report whether it cleans up', async () => {
    await (await workerWith({ cleanUpInterval: '10m' })).close();
    await fixture.database.query(`UPDATE deliveries.delivery_handlers SET settings = settings - 'cleansUp'`);
    expect(await keptByApi()).toBe(1);
  });

  it.each([
    ['deletes', 'has been unsubscribed', 0],
    ['keeps', 'has returned after it was unsubscribed', 1],
  ])('%s the deliveries of a worker without clean-up that %s', async (_, what, kept) => {
    await (await workerWith({ ...subscribe, ...off })).close();
    await (await fixture.start('api')).operations.unsubscribe('crm', by);
    if (what.includes('returned')) await (await fixture.start('worker', [handler('crm')], off)).close();
    expect(await keptByApi()).toBe(kept);
  });

  it('keeps the deliveries of a worker without clean-up whose subscription ended while it ran', async () => {
    await (await workerWith({ ...subscribe, ...off })).close();
    const worker = await fixture.start('worker', [handler('crm')], off);
    await worker.operations.unsubscribe('crm', by);
    await worker.close();
    expect(await keptByApi()).toBe(1);
  });
});
