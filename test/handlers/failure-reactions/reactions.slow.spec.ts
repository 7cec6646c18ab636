import { once } from 'node:events';
import type { Type } from '@nestjs/common';
import {
  deliveryEvent,
  DeliveryDrainer,
  failed,
  gaveUp,
  HandlerDefinitionError,
  retry,
  scheduled,
  skipped,
} from 'nest-deliveries';
import { email, emailAddress, EmailHandler } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { received } from 'nest-deliveries/webhooks';
import { Client } from 'pg';
import { stopBackgroundPasses } from '../../support/background-passes';
import { receipt } from '../../support/channels/email-kinds';
import { longOnly } from '../../support/long-run';
import { startPgBouncer, testWithPgBouncer } from '../../support/servers/pgbouncer';
import { compileDeliveriesApp, type TestOptions } from '../../support/deliveries-app';
import { grantsOf } from '../../support/documented-grants';
import { until } from '../../support/until';
import { gate } from '../../support/handlers/jobs';
import { subscribe, useApplications } from '../../support/handlers/named-applications';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { type Asked, broken, exportAsked, exporter, exportFailed, type Failure, reaction } from './support';

const fixture = useApplications();
const heard: Failure[] = [];
beforeEach(() => void (heard.length = 0));

const actor = { actor: 'ada' };
const recipient = ({ id }: Asked) => ({ id });
const errors = () => heard.map(({ error }) => error);
const events = () =>
  fixture.database.query(`SELECT payload FROM deliveries.events WHERE type LIKE 'gave_up%' ORDER BY id`);

/** An application with the testing kit. */
async function start(providers: Type[], { imports = [], ...options }: TestOptions = {}, name = 'shop', url?: string) {
  const app = await fixture.start(name, providers, { ...options, imports: [...imports, DeliveriesTestingModule] }, url);
  const ask = async (id = 'e1', data?: unknown) =>
    (await app.recorder.emit(exportAsked({ id, data }))).deliveries[0]?.id as string;
  return { ...app, ask, tester: app.module.get(DeliveriesTester) };
}

describe.each<[string, TestOptions]>([
  ['without subscriptions', {}],
  ...longOnly<[string, TestOptions]>(['with subscriptions', subscribe]),
])('%s', (_, options) => {
  it('reacts once to each way in which an attempt ends a delivery', async () => {
    const ways: Record<string, [error: string, ...Parameters<typeof exporter>]> = {
      attempts: ['RangeError', { maxAttempts: 3 }, broken],
      list: ['busy', { retry: ['1s', '2s'] }, () => retry('busy')],
      age: ['RangeError', { maxAge: '1h', retry: ['1m', '2h', '2h'] }, broken],
      hang: [
        'timeout',
        { maxAttempts: 1, sendTimeout: 100 },
        (__, { signal }) => once(signal, 'abort').then(() => signal.throwIfAborted()),
      ],
      outcome: ['no_account', { transactional: true }],
      commit: ['committed_early', { transactional: true }, (__, { tx }) => tx.query('COMMIT')],
      ordered: ['no_account', { orderingKey: ({ id }) => id }],
      latest: ['no_account', { latestOnly: ({ id }) => id, tenant: () => 'acme', keys: 'perTenant' }],
      expired: ['expired', { maxAge: '1m' }],
      crashed: ['crashed', {}],
    };
    const names = Object.keys(ways);
    const { tester, ask, operations } = await start(
      [
        ...Object.entries(ways).map(([name, [, settings, run]]) => exporter({ name, ...settings }, run)),
        handlerOf(
          names.map((name) => gaveUp(exportAsked, name)),
          { name: 'note' },
          (failure) => void heard.push(failure),
        ),
      ],
      options,
    );
    await operations.pause({ channel: 'handlers' }, actor);
    await ask();
    await tester.drain({ until: '2m' });
    await fixture.database.query(`UPDATE deliveries.deliveries SET crashes = 10 WHERE lane = 'crashed'`);
    await operations.resume({ channel: 'handlers' }, actor);

    const failures = (await tester.settled()).filter(({ status }) => status === 'failed');

    expect(failures).toHaveLength(names.length);
    expect(heard).toHaveLength(names.length);
    for (const { id, lane } of failures) {
      expect(heard).toContainEqual({ payload: { id: 'e1' }, error: ways[lane!]![0], deliveryId: id });
    }
  });

  it('reacts when another application expires the delivery', async () => {
    const providers = [exporter({ maxAge: '1h', delay: '1m' }), reaction(heard)];
    const worker = await start(providers, options);
    await worker.ask();
    await worker.tester.drain();
    await worker.close();
    await fixture.advance('2h');

    await fixture.start('api', [handlerOf(orderPaid, { name: 'crm' })]);
    await fixture.reach(1, 'failed');
    await (await start(providers, options)).tester.drain();

    expect(errors()).toEqual(['expired']);
  });

  it('gives each of several reactions every failure of a backlog, without waiting for a poll', async () => {
    const others: Failure[] = [];
    const { recorder } = await fixture.start(
      'shop',
      [
        exporter({}, ({ id }) => (Number(id) % 3 === 0 ? undefined : failed('no_account'))),
        reaction(heard),
        reaction(others, { name: 'ordered', orderingKey: ({ payload }) => payload.id }),
      ],
      { ...options, pollInterval: '1h', wakeUps: true },
    );

    await recorder.emit(Array.from({ length: 60 }, (__, n) => exportAsked({ id: String(n) })));
    await fixture.reach(100);

    const ids = (await fixture.rows(`status = 'failed'`)).map(({ id }) => id);
    expect(await fixture.rows()).toHaveLength(140);
    for (const each of [heard, others]) expect(each.map(({ deliveryId }) => deliveryId).toSorted()).toEqual(ids);
  });
});

it("still alerts, and reacts again if an operator's retry fails", async () => {
  const { tester, ask, operations } = await start([exporter(), reaction(heard)]);
  const id = await ask();
  expect((await tester.drain()).map(({ outcome }) => outcome)).toEqual(['failed', 'succeeded']);
  expect(await operations.situation()).toMatchObject({ severity: 'warning', kind: 'failed', handler: 'export' });

  await operations.retry(id, actor);
  await tester.drain();

  expect(await tester.recordedFor('export-failed', { status: 'succeeded', payload: { deliveryId: id } })).toHaveLength(
    2,
  );
});

it('does not react to deliveries that are skipped, cancelled, replaced or purged, or to other handlers and events', async () => {
  const exportRepeated = deliveryEvent<Asked>('export_repeated');
  const purge = (id: string): Promise<number> =>
    recorder.transaction((tx) => operations.purge(tx, 'handlers', { recipient: { id } }));
  const { tester, ask, operations, recorder } = await start([
    handlerOf(
      [exportAsked, exportRepeated],
      { name: 'export', latestOnly: ({ id }) => id, recipient },
      async ({ id, data }, { delivery }): Promise<unknown> => {
        if (id === 'cancelled while running') await operations.cancel(delivery.id, actor);
        if (id === 'purged while running') await purge(id);
        return data ? skipped('done') : failed('no_account');
      },
    ),
    exporter({ name: 'other' }),
    reaction(heard),
  ]);
  await operations.cancel(await ask('cancelled'), actor);
  for (const id of ['purged', 'cancelled while running', 'purged while running', 'replaced']) await ask(id);
  await purge('purged');
  await ask('replaced', true);
  await recorder.emit(exportRepeated({ id: 'another event' }));

  const attempts = (await tester.drain()).filter(({ delivery }) => delivery.lane === 'export');

  expect(attempts.map(({ outcome }) => outcome).toSorted()).toEqual(['failed', 'lost', 'lost', 'skipped']);
  expect(await events()).toEqual([]);
});

it("reacts when an option's function fails for a subscribed event", async () => {
  const { tester } = await start(
    [exporter({ recipient: ({ data }) => (data ? broken() : { data }) }), reaction(heard)],
    subscribe,
  );
  const api = await start([], {}, 'api');
  await api.ask('throws', true);
  await api.ask('invalid');

  await tester.drain();

  expect(errors()).toEqual(['invalid_draft', 'invalid_draft']);
});

it('keeps a reaction whose own option throws, so that an operator can retry it', async () => {
  let key: () => string = broken;
  const { tester, ask, operations } = await start([exporter(), reaction(heard, { orderingKey: () => key() })]);
  await ask();
  await tester.drain();
  const [kept] = await tester.recordedFor('export-failed', { status: 'failed', error: 'invalid_draft' });

  key = () => 'corrected';
  await operations.retry(kept!.id, actor);
  await tester.drain();

  expect(errors()).toEqual(['no_account']);
});

it('keeps the failures for a subscribed reaction while a version without it runs', async () => {
  await (await start([exporter(), reaction(heard)], subscribe)).close();
  const rolledBack = await start([exporter()], subscribe);
  await rolledBack.ask();
  await rolledBack.tester.drain();

  await (await start([exporter(), reaction(heard)], subscribe)).tester.drain();

  expect(errors()).toEqual(['no_account']);
});

it('never stores a failure without its event, however often that is refused', async () => {
  const { tester, ask } = await start([exporter(), reaction(heard)]);
  await ask();
  await fixture.database.query(`
    CREATE SEQUENCE tries;
    CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$;
    CREATE TRIGGER refuse AFTER INSERT ON deliveries.events FOR EACH ROW WHEN (nextval('tries') <= 4) EXECUTE FUNCTION refuse()`);

  await tester.drain();

  expect(errors()).toEqual(['no_account']);
  expect(await tester.recordedFor('export')).toMatchObject([{ status: 'failed', attempts: 1 }]);
});

it('keeps a failure in order with the other events of its reaction', async () => {
  const seen = { orderingKey: [] as string[], latestOnly: [] as string[] };
  const listeners = Object.entries(seen).map(([option, types]) =>
    handlerOf<unknown>(
      [orderPaid, exportFailed],
      { name: option, [option]: () => 'key' },
      (_, { event }) => void types.push(event!.type),
    ),
  );
  const { tester, ask, workers, recorder } = await start([exporter(), ...listeners]);
  await ask();
  await workers.sendDue();

  await recorder.emit(orderPaid({ orderId: '1' }));
  await tester.settled();

  expect(seen).toEqual({ orderingKey: ['gave_up:export/export_asked', 'order_paid'], latestOnly: ['order_paid'] });
});

it('runs the reaction in the same drain', async () => {
  const { recorder, module } = await fixture.start('shop', [exporter(), reaction(heard)], { workers: 0 });
  await recorder.emit(exportAsked({ id: 'e1' }));

  await module.get(DeliveryDrainer).drain({ for: '1m' });

  expect(errors()).toEqual(['no_account']);
});

it('lets an email handler react, and reacts to one', async () => {
  class Emails {
    @EmailHandler(exportFailed, { name: 'apology' })
    apologize({ error }: Failure) {
      return email(receipt, emailAddress('ada@customer.example'), {
        customer: 'Ada',
        message: error,
        link: 'https://shop.example',
        items: [],
      });
    }

    @EmailHandler(exportAsked, { name: 'confirmation', recipient })
    confirm() {
      return failed('no_address');
    }
  }
  const { sink, withEmail } = await fixture.mail();
  const note = handlerOf(gaveUp(exportAsked, 'confirmation'), { name: 'note' });
  const { tester, ask } = await start([exporter(), Emails, note], withEmail());
  await ask();

  await tester.drain();

  expect(sink.arrivals).toMatchObject([{ text: expect.stringContaining('no_account') }]);
  expect(await tester.recordedFor('note')).toMatchObject([
    { status: 'succeeded', payload: { error: 'no_address' }, recipient: { id: 'e1' } },
  ]);
});

it('reacts to each failed tick of a schedule', async () => {
  const daily = scheduled('0 6 * * *');
  const { tester } = await start([
    handlerOf(daily, { name: 'report', maxAttempts: 2 }, broken),
    handlerOf(gaveUp(daily, 'report'), { name: 'note' }),
  ]);

  await tester.drain({ until: '2d' });
  await tester.settled();

  const ticks = await tester.recordedFor('report');
  expect(ticks).toHaveLength(2);
  expect(await tester.recordedFor('note', { status: 'succeeded' })).toMatchObject(
    ticks.map(({ id, payload }) => ({ payload: { payload, error: 'RangeError', deliveryId: id } })),
  );
});

it('replays earlier failures to a second reaction, with their recipient', async () => {
  const first = await start([exporter({ recipient }), reaction([])]);
  await first.ask();
  await first.tester.drain();
  await first.close();
  const { operations } = await fixture.start('shop', [exporter({ recipient }), reaction(heard, { name: 'note' })]);

  await operations.replay({ handler: 'note', from: new Date(0) }, actor);
  await fixture.reach(2);

  expect(errors()).toEqual(['no_account']);
  expect(await fixture.rows(`lane = 'note'`)).toMatchObject([{ recipient: { id: 'e1' } }]);
});

it('shows the reaction in the story of the subject', async () => {
  const { tester, ask, operations } = await start([exporter(), reaction(heard)]);
  const id = await ask();
  await tester.drain();

  expect((await operations.story('e1')).entries).toMatchObject([
    { title: 'export_asked', deliveries: [{ id }] },
    { title: 'gave_up:export/export_asked', subject: 'e1', causedBy: id, deliveries: [{ status: 'succeeded' }] },
  ]);
});

describe('purge', () => {
  it('finds the reaction by the inherited recipient, or by its own', async () => {
    const own = reaction([], { name: 'own', recipient: ({ error }) => ({ error }) });
    const { tester, ask, operations, recorder } = await start([exporter({ recipient }), reaction(heard), own]);
    const purge = (person: object) =>
      recorder.transaction((tx) => operations.purge(tx, 'handlers', { recipient: person }));
    await ask();
    await tester.drain();

    expect(await purge({ id: 'e1' })).toBe(2);
    expect(await purge({ error: 'no_account' })).toBe(1);
    expect(await events()).toEqual([{ payload: {} }]);
  });

  it('removes a reaction that is recorded while the purge waits for a lock', async () => {
    const { tester, ask, operations, recorder, dataSource, workers } = await start([
      exporter({ recipient, notBefore: ({ data }) => (data ? new Date('2999-01-01') : null) }),
      reaction(heard),
    ]);
    const first = await ask('e1', 'later');
    await ask('e1');
    const [locked, released] = [gate(), gate()];
    const locking = dataSource.transaction(async (tx) => {
      await tx.query('SELECT FROM deliveries.deliveries WHERE id = $1 FOR UPDATE', [first]);
      locked.open();
      await released.opened;
    });
    await locked.opened;
    const purging = recorder.transaction((tx) => operations.purge(tx, 'handlers', { recipient: { id: 'e1' } }));
    const waiting = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
    await until('the purge waits', async () => (await fixture.database.query(waiting)).length > 0);

    await workers.sendDue();
    released.open();
    await Promise.all([locking, purging]);

    expect(await tester.settled()).toEqual([]);
    expect(await events()).toEqual([{ payload: {} }]);
  });
});

it('passes on payloads at the size limit, and leaves out one that the tables could not store', async () => {
  const nested = (levels: number): unknown => (levels === 0 ? 1 : [nested(levels - 1)]);
  const largest = 'x'.repeat(256 * 1_024 - JSON.stringify({ id: 'e1', data: '' }).length);
  const { tester, ask } = await start([exporter(), reaction(heard)]);
  await expect(ask('e1', `${largest}x`)).rejects.toThrow('at most 262144 bytes');

  for (const data of [largest, nested(198), nested(199), [...Array(1_685).fill(1e308), 1e200]]) {
    await ask('e1', data);
    await tester.drain();
  }

  expect(heard.map(({ payload }) => payload)).toEqual([
    { id: 'e1', data: largest },
    { id: 'e1', data: nested(198) },
    null,
    null,
  ]);
});

it('works with the longest names, and for an event without a payload', async () => {
  const [event, name, other] = [deliveryEvent('📦'.repeat(100)), 'a'.repeat(100), 'b'.repeat(100)];
  const { tester, recorder } = await start([
    handlerOf(event, { name }, () => failed('no')),
    handlerOf(gaveUp(event, name), { name: other }),
  ]);
  await recorder.emit(event());

  await tester.drain();

  expect(await tester.recordedFor(other)).toMatchObject([{ status: 'succeeded', payload: { payload: null } }]);
});

it('stores the failure of a handler without a reaction in one statement, also after the reaction was removed', async () => {
  stopBackgroundPasses(fixture);
  await (await start([exporter(), reaction(heard)])).close();
  let sent!: jest.SpyInstance;
  const watched = exporter({}, () => {
    sent = jest.spyOn(Client.prototype, 'query');
    return failed('no_account');
  });
  const others = [handlerOf(orderPaid, { name: 'crm' }), handlerOf(gaveUp(orderPaid, 'crm'), { name: 'crm-failed' })];
  const { ask, workers } = await start([watched, ...others], { runsOperations: false, listen: false });
  await ask();

  await workers.sendDue();

  expect(sent.mock.calls).toMatchObject([
    [{ name: expect.stringMatching(/^deliveries_settle/) }, ...sent.mock.calls[0].slice(1)],
  ]);
});

it('needs only the documented rights', async () => {
  const url = new URL(fixture.database.url);
  const role = (url.username = url.password = `${url.pathname.slice(1)}_app`);
  await fixture.database.query(
    [`CREATE ROLE ${role} LOGIN PASSWORD '${role}'`, ...grantsOf('rights', 'application', role)].join(';'),
  );
  fixture.onCleanup(() => fixture.database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  const { tester, ask } = await start([exporter({ recipient }), reaction(heard)], { migrate: false }, 'shop', url.href);
  await ask();
  await tester.drain();

  expect(errors()).toEqual(['no_account']);
});

testWithPgBouncer('reacts behind PgBouncer', async () => {
  const pooler = await startPgBouncer(fixture.database.url);
  fixture.onCleanup(() => pooler.close());
  const { tester, ask } = await start([exporter({ maxAttempts: 1 }, broken), reaction(heard)], {}, 'shop', pooler.url);
  await ask();

  await tester.drain();

  // oxlint-disable-next-line jest/no-standalone-expect -- testWithPgBouncer declares a test
  expect(errors()).toEqual(['RangeError']);
});

it('stops the start if a reaction could never run', async () => {
  const refusals = [
    [gaveUp(exportAsked, 'exprot'), /names the handler "exprot", which .* Known handlers: export, export-failed, note/],
    [gaveUp(orderPaid, 'export'), /names "export \(order_paid\)", but that handler only has "export \(export_asked\)"/],
    [gaveUp(exportFailed, 'export-failed'), /"export-failed"\) cannot react to another gaveUp/],
    [gaveUp(received('stripe'), 'export'), /does not take received/],
    [gaveUp(exportAsked, undefined as never), /needs the name of a handler; got undefined/],
    [gaveUp([exportAsked] as never, 'export'), /takes one event/],
    [gaveUp(undefined as never, 'export'), /in gaveUp: .* circular import/],
    [[exportFailed, gaveUp(exportAsked, 'export')], /twice/],
  ] as const;
  for (const [event, message] of refusals) {
    const module = await compileDeliveriesApp(fixture.database.url, [
      exporter(),
      reaction(heard),
      handlerOf<unknown>(event, { name: 'note' }),
    ]);
    const error: unknown = await module.init().catch((thrown: unknown) => thrown);
    await module.close().catch(() => undefined);

    expect(error).toBeInstanceOf(HandlerDefinitionError);
    expect(String(error)).toMatch(/Handler "note"/);
    expect(String(error)).toMatch(message);
  }
});
