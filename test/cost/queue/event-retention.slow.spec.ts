import { Logger } from '@nestjs/common';
import { DeliveriesOptionsError, deliveryEvent, type Duration, failed } from 'nest-deliveries';
import { Client } from 'pg';
import { optionDefaults } from '../../../libs/deliveries/src/deliveries.options';
import { queueSql } from '../../../libs/operations/src/changing/replay/replay.sql';
import { Letters } from '../../support/channels/letters';
import { handlerOf, orderPaid, orders } from '../../support/handlers/handlers';
import { report, subscribe, useApplications } from '../../support/handlers/named-applications';
import type { DeliveriesApp } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { until } from '../../support/until';

const fixture = useApplications();
const [invoices, crm] = [handlerOf(orderPaid, { name: 'invoices' }), handlerOf(orderPaid, { name: 'crm' })];
const keeping = (events: Duration | 'manual') => ({ retention: { succeeded: 0, events } });
const count = async (rows: string) => (await fixture.database.query(`SELECT FROM deliveries.${rows}`)).length;
const unhandled = { type: 'nothing_follows' };

/** The number of events that are left by a clean-up after this time. */
async function eventsAfter(time: Duration, { cleaner }: DeliveriesApp): Promise<number> {
  await fixture.advance(time);
  expect(await cleaner.runOnce()).toMatchObject({ complete: true });
  return count('events WHERE NOT audit');
}

it('counts from the deletion of the last delivery, or from an event without any, and leaves nothing behind', async () => {
  const named = deliveryEvent<{ id: string }>('named', { subject: ({ id }) => id });
  const causing = handlerOf(named, { name: 'a' }, () => app.recorder.emit(unhandled).then(() => undefined));
  const app: DeliveriesApp = await fixture.start('shop', [causing], { retention: { events: '1d' } });
  await record(app, named({ id: 'order_1' }));
  await fixture.reach(1);
  const left: number[] = [];
  for (const time of ['23h', '2h', '6d', '23h', '2h'] as const) left.push(await eventsAfter(time, app));
  expect(left).toEqual([2, 1, 1, 1, 0]);
  for (const table of ['delivery_subjects', 'delivery_causes', 'delivery_removals']) expect(await count(table)).toBe(0);
});

it.each([
  [{ events: '90d' }, [1, 1, 0]],
  [{ events: 'manual' }, [1, 1, 1]],
  ['manual', [1, 0, 0]],
] as const)('with retention %j, leaves %j events after 29, 89 and 91 days', async (retention, expected) => {
  const app = await fixture.start('shop', [], { retention });
  await record(app, unhandled);
  expect([await eventsAfter('29d', app), await eventsAfter('60d', app), await eventsAfter('2d', app)]).toEqual(
    expected,
  );
});

it('refuses an invalid value, and one for a channel, which still takes the defaults of the module', async () => {
  for (const events of ['soon', -1, '3651d', true]) {
    const start = fixture.start('shop', [], keeping(events as never));
    await expect(start).rejects.toThrow(DeliveriesOptionsError);
    await expect(start).rejects.toThrow('retention.events');
  }
  await expect(fixture.start('shop', [Letters], { channels: { letters: keeping('1d') } })).rejects.toThrow('"events"');
  await fixture.start('shop', [Letters], { channels: { letters: { retention: optionDefaults.retention } } });
});

it('keeps the event of a subscriber that is down, even with a retention of 0', async () => {
  const ofWorker = { ...subscribe, retention: { events: 0 } };
  await (await fixture.start('worker', [crm], ofWorker)).close();
  const api = await fixture.start('api', [invoices], keeping(0));
  await record(api, ...orders(1), unhandled);
  await fixture.reach(1);
  expect([await eventsAfter('1h', api), await eventsAfter('40d', api)]).toEqual([1, 1]);
  expect(await fixture.rows()).toMatchObject([{ lane: 'crm', status: 'pending' }]);
  await fixture.start('worker', [crm], ofWorker);
  await fixture.reach(1);
});

it('keeps an event to which a replay adds a delivery during the clean-up', async () => {
  const app = await fixture.start('shop', [crm], keeping('1d'));
  const [event] = await record(app, ...orders(1));
  await fixture.reach(1);
  await eventsAfter('1h', app);
  await fixture.advance('2d');
  const replay = new Client(fixture.database.url);
  await replay.connect();
  fixture.onCleanup(() => replay.end());
  await replay.query('BEGIN');
  const ids = [event!.eventId];
  await replay.query(queueSql.text('deliveries'), [
    ids,
    ids,
    'handlers.incoming',
    'index',
    { order_paid: 'index order_paid' },
  ]);
  const pass = app.cleaner.runOnce();
  const waiting = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
  await until('clean-up waits for the event', async () => (await fixture.database.query(waiting)).length > 0);
  await replay.query('COMMIT');
  expect(await pass).toMatchObject({ events: 0 });
});

it('can replay an event for as long as a failed delivery keeps it', async () => {
  const failing = handlerOf(orderPaid, { name: 'invoices' }, () => failed('refused'));
  const app = await fixture.start('shop', [crm, failing], keeping('1d'));
  await record(app, ...orders(1));
  await Promise.all([fixture.reach(1), fixture.reach(1, 'failed')]);
  for (const time of ['1h', '2d', '2d'] as const) expect(await eventsAfter(time, app)).toBe(1);
  const { operations } = await fixture.start('search', [handlerOf(orderPaid, { name: 'index' })], keeping('1d'));
  for (const [handler, expected] of [
    ['crm', { queued: 0, skipped: { handled: 1 } }],
    ['index', { queued: 1 }],
  ] as const) {
    const { id } = await operations.replay({ handler }, { actor: 'ops' });
    await until('the replay has ended', async () => (await operations.replayProgress(id)).endedAt);
    expect(await operations.replayProgress(id)).toMatchObject(expected);
  }
  await fixture.reach(1);
  expect([await eventsAfter('30d', app), await eventsAfter('25h', app)]).toEqual([1, 0]);
  expect(await count('delivery_removals')).toBe(0);
});

describe('among several applications', () => {
  it.each([
    ['without handlers', 'billing', []],
    ['with the same name but other handlers', 'shop', [invoices]],
  ])('the longest holds, also for one %s that is down, until it has been gone that long', async (_, name, handlers) => {
    const log = jest.spyOn(Logger.prototype, 'log');
    await (await fixture.start(name, handlers, keeping('90d'))).close();
    const shop = await fixture.start('shop', [crm], keeping('1h'));
    await record(shop, unhandled);
    expect(await eventsAfter('2d', shop)).toBe(1);
    await report(shop);
    expect(await eventsAfter('87d', shop)).toBe(1);
    expect(log.mock.calls.filter(([text]) => String(text).includes(`${name}/main)" has a longer`))).toHaveLength(1);
    await record(shop, unhandled);
    expect(await eventsAfter('2d', shop)).toBe(0);
  });

  it.each([{}, keeping('manual')])('one with the options %j keeps them too', async (options) => {
    await fixture.start('billing', [], options);
    const shop = await fixture.start('shop', [], keeping('1h'));
    await record(shop, unhandled);
    expect(await eventsAfter('29d', shop)).toBe(1);
  });

  it('a deployment shortens it once the earlier processes have stopped', async () => {
    const old = await fixture.start('shop', [crm]);
    await record(old, unhandled);
    await fixture.advance('2h');
    await report(old);
    const shop = await fixture.start('shop', [crm, invoices], keeping('1h'));
    expect(await eventsAfter('1s', shop)).toBe(1);
    await old.close();
    await report(shop);
    expect(await eventsAfter('1s', shop)).toBe(0);
    expect(await count('delivery_retentions')).toBe(1);
  });
});
