import { ChannelPauses, deliveryEvent, failed, firstLine, Obstacles } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { Registry } from 'prom-client';
import { QueueCounter } from '../../../../libs/monitoring/src';
import { plainLine } from '../../../../libs/operations/src';
import { QueueState } from '../../../../libs/operations/src/judging/situation/queue-state';
import { QueueWatch } from '../../../../libs/operations/src/judging/situation/facts/queue-watch';
import { ProbedPause, ProcessReports } from '../../../../libs/queue/src';
import type { DeliveriesApp } from '../../../support/deliveries-app';
import { until } from '../../../support/until';
import { handlerOf, orderPaid, orders, useHandlers } from '../../../support/handlers/handlers';
import { record } from '../../../support/fixture';
import { flushReports } from '../../../support/reports';

const stage = useHandlers();
afterEach(() =>
  stage.database.truncate(
    'deliveries.delivery_receivers, deliveries.delivery_outages, deliveries.delivery_pauses, deliveries.webhook_senders',
  ),
);

let app: DeliveriesApp;

async function start(...handlers: unknown[]): Promise<void> {
  const retry = Array.from({ length: 10 }, () => '1m' as const);
  app = await stage.start(handlers, {
    imports: [DeliveriesTestingModule],
    retry,
    lease: '1m',
    sendTimeout: '30s',
  });
}

/** Sends what is due, and again after each of this many delays. */
async function run(times: number, between: '2m' | '25h' = '2m'): Promise<void> {
  const tester = app.module.get(DeliveriesTester);
  for (let nth = 0; nth <= times; nth += 1) {
    if (nth > 0) await tester.clock.advance(between);
    await tester.drain();
    await flushReports(app.module);
  }
}

async function lines(): Promise<string[]> {
  app.module.get(QueueState).forget();
  const situation = await app.operations.situation();
  return [situation, ...situation.further].map(
    (each) => `${each.severity}: ${plainLine(firstLine(each)).replaceAll(/\S+ \S+ UTC/g, '<time>')}`,
  );
}

function bug(): never {
  throw new TypeError('a bug');
}

describe('a handler that throws for some events', () => {
  let isDown = false;
  const crm = () =>
    handlerOf(orderPaid, { name: 'crm' }, ({ orderId }) => {
      if (isDown) throw new RangeError('down');
      if (orderId !== 'good') bug();
    });
  const stuck = expect.stringMatching(
    /^warning: crm keeps failing with TypeError, at trouble\.slow\.spec\.ts:\d+\. 4 deliveries are stuck; everything else is fine\.$/,
  );

  async function failAndSucceed(): Promise<void> {
    isDown = false;
    await record(app, ...orders(4));
    await run(1);
    await record(app, orderPaid({ orderId: 'good' }));
    await run(3);
  }

  it('is stuck while no new events come, and still after a day', async () => {
    await start(crm());
    await failAndSucceed();
    expect(await lines()).toEqual([stuck]);
    await run(1, '25h');
    expect(await lines()).toEqual([stuck]);
  });

  it('doesn’t hide an outage that begins later', async () => {
    await start(crm());
    await failAndSucceed();
    isDown = true;
    await record(app, ...orders(3));
    await run(3);
    expect(await lines()).toEqual([
      expect.stringMatching(/^warning: crm has failed every attempt .*RangeError.* 7 deliv/),
    ]);
  });
});

it('names the handler whose failed delivery blocks others, and counts both for the alert', async () => {
  await start(handlerOf(orderPaid, { name: 'ledger', orderingKey: () => 'one' }, () => failed('no_account')));
  await record(app, ...orders(5));
  await run(1);
  expect(await lines()).toEqual([
    'warning: ledger is blocked by a failure with no_account. 1 delivery is stuck, and 4 wait behind it. Retry or cancel what failed.',
  ]);
  const counter = app.module.get(QueueCounter);
  await counter.runOnce();
  expect(counter.receivers.get('handlers')).toMatchObject({ stuck: 1, blocked: 4 });
});

describe('deliveries that no handler takes', () => {
  beforeEach(async () => {
    await start(handlerOf(orderPaid, { name: 'crm' }));
    await record(app, ...orders(2));
    // A report that came after the advance would keep this process live.
    await app.module.get(ProcessReports).report();
    await app.module.get(DeliveriesTester).clock.advance('5m');
  });
  const missing = (name: string): unknown =>
    expect.stringMatching(
      `^critical: No worker has run the handler ${name.replaceAll(/[()]/g, '.')} since <time>. 2 deliveries wait.*Start a worker that has it. If it was removed or renamed, restore it or cancel its deliveries.$`,
    );

  it('are named by their event if the handler has moved to another one, also by a process without handlers', async () => {
    const moved = deliveryEvent<{ orderId: string }>('order_paid_v2');
    await start(handlerOf(moved, { name: 'crm' }));
    await record(app, moved({ orderId: '3' }));
    await app.module.get(DeliveriesTester).drain();
    expect(await lines()).toEqual([missing('crm (order_paid)')]);
    await start();
    expect(await lines()).toEqual([missing('crm (order_paid)')]);
  });

  it('are reported if the last handler is gone, without the advice to delete the channel', async () => {
    const registry = new Registry();
    app = await stage.start([], { metrics: { registry } });
    expect(await lines()).toEqual([missing('crm')]);
    const counter = app.module.get(QueueCounter);
    await counter.runOnce();
    expect(await registry.metrics()).toContain('deliveries_unhandled 2');
    await app.module.get(QueueWatch).checkTables([]);
    expect(app.module.get(Obstacles).current.map(({ action }) => action)).toEqual([
      expect.stringMatching(/^Start a worker that has their handlers\./),
    ]);
  });
});

it('makes an operator’s pause of everything an obstacle that names the operator', async () => {
  await start(handlerOf(orderPaid, { name: 'crm' }));
  await app.operations.pause({ channel: '*' }, { actor: 'ada' });
  // A periodic check that began before the pause may clear the obstacle once.
  const { problem } = await until('it is reported', async () => {
    await app.module.get(QueueWatch).checkTables(['handlers']);
    return app.module.get(Obstacles).current.find(({ isStored }) => isStored);
  });
  expect(problem).toBe('Nothing is sent: all channels are paused by ada.');
});

describe('a channel that pauses itself', () => {
  beforeEach(() => start(handlerOf(orderPaid, { name: 'crm' })));

  it('is critical without sentences too, and must not give half of them', async () => {
    const pauses = app.module.get(ChannelPauses);
    await expect(pauses.pause('handlers', 'key', '1h', { problem: 'A problem.' } as never)).rejects.toThrow(/why/);
    await pauses.pause('handlers', 'key_revoked', '1h');
    expect(await lines()).toEqual([
      expect.stringMatching(/^critical: All handlers have been paused .*\(key_revoked\)/),
    ]);
  });

  it('stays critical while it waits for a trial, until a delivery succeeds', async () => {
    const probe = { key: 'crm', channels: ['handlers'], checkIntervalMs: 10, checkTimeoutMs: 60_000 };
    // With obstacles of its own, like another process.
    const pause = new ProbedPause(app.module.get(ChannelPauses), new Obstacles(), {
      ...probe,
      check: () => Promise.resolve('unsure' as const),
    });
    await pause.pause({
      reason: 'key',
      obstacle: { problem: 'The CRM rejects our key.', action: 'Renew it.' },
    });
    await until('the pause is lifted', async () => (await app.operations.pauses()).length === 0);
    pause.stop();
    await record(app, ...orders(1));
    expect(await lines()).toEqual([
      'critical: The CRM rejects our key. Renew it. 1 delivery waits. It began at <time>.',
    ]);
    await app.module.get(DeliveriesTester).drain();
    expect(await lines()).toEqual([expect.stringMatching(/^ok: /)]);
  });
});

describe('refused requests of a sender that has a message every hour', () => {
  it.each([
    ['a stranger’s burst is no incident', 10, 9, false],
    ['they are one if they go on for minutes', 10, 1, true],
    ['they are forgotten after an hour', 90, 61, false],
  ])('%s', async (_, firstAgo, lastAgo, isIncident) => {
    await start();
    const ago = (minutes: number): string => `now() - interval '${minutes} min'`;
    await stage.database.query(`
      INSERT INTO deliveries.webhook_senders (source, outcome, reason, count, first_at, last_at, streak, streak_since)
      VALUES ('stripe', 'accepted', 'stored', 25, ${ago(24 * 60 + 100)}, ${ago(100)}, NULL, NULL),
             ('stripe', 'refused', 'signature', 50, ${ago(firstAgo)}, ${ago(lastAgo)}, 50, ${ago(firstAgo)})`);
    expect(await lines()).toEqual([expect.stringMatching(isIncident ? /^critical: Requests from stripe/ : /^ok: /)]);
  });
});
