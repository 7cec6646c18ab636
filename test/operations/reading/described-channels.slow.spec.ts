import { mkdtempSync, rmdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Module, type Type } from '@nestjs/common';
import {
  type ChannelDescriber,
  DeliveriesModule,
  DeliveryChannel,
  type DeliveryEvent,
  type SearchHit,
  succeeded,
} from 'nest-deliveries';
import { BrokerChannel } from 'nest-deliveries/brokers';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { EmailChannel, emailChannel, EmailModule } from 'nest-deliveries/email';
import { type CommandResult, runCommand } from '../../support/operators/commands';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import type { DeliveriesApp, TestOptions } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';

const actor = 'ada';
const later = new Date(Date.now() + 3_600_000);
const fixture = useApp();
const { database } = fixture;
let app: DeliveriesApp;

const start = async (channels: Type[], options: TestOptions = { run: [] }): Promise<DeliveriesApp> =>
  (app = await fixture.start(channels, options));

const pay = ({ recorder }: DeliveriesApp, orderId: string, accountId = 'acc_1') =>
  recorder.transaction((tx) => recorder.record(tx, orderPaid({ orderId, accountId })));

/** Runs a command in a process that knows no channels, like `npx nest-deliveries`. */
function command(...args: string[]): Promise<CommandResult> {
  @Module({ imports: [DeliveriesModule.forRoot({ connection: database.url }), DeliveriesCommandModule.forRoot()] })
  class Commands {}
  return runCommand(args, database.url, Commands);
}

const channelsOf = (hits: readonly SearchHit[]): string[] =>
  hits.flatMap((hit) => (hit.kind === 'message' ? hit.message.channel : [])).toSorted();

@DeliveryChannel({ name: 'warehouse', maxAge: '1d' })
class Warehouse {
  readonly forOperators: ChannelDescriber<{ orderId: string }> = {
    describe: (deliveries) =>
      deliveries.map(({ payload: { orderId } }) => {
        if (orderId === 'broken') throw new TypeError('a bug');
        return { title: 'pick list', subject: orderId, content: `Pick ${orderId}` };
      }),
  };

  deliveries = ({ payload }: DeliveryEvent) => [{ destination: 'warehouse', payload, notBefore: later }];
  send = async () => succeeded();
}

@DeliveryChannel({ name: 'once', maxAge: '1d', revivesCancelled: false })
class Once extends Warehouse {}

@DeliveryChannel({ name: 'orders', maxAge: '1d' })
class Orders extends BrokerChannel {
  constructor() {
    super({
      name: 'none',
      publish: async () => succeeded(),
      check: async () => undefined,
      close: async () => undefined,
    } as never);
  }

  deliveries(event: DeliveryEvent) {
    return orderPaid.is(event) ? [{ destination: 'orders.paid', payload: {}, orderingKey: event.payload.orderId }] : [];
  }
}

@DeliveryChannel(emailChannel)
class Receipts extends EmailChannel {
  deliveries = () => [{ destination: 'account 42', payload: {} }];

  message(): never {
    throw new Error('Operators must not cause an email to be rendered.');
  }
}

it('describes and finds the messages of handlers, brokers, emails and an application’s own channel', async () => {
  const loyalty = handlerOf(orderPaid, { name: 'loyalty', orderingKey: ({ orderId }) => orderId });
  const templates = mkdtempSync(join(tmpdir(), 'no-templates-'));
  const imports = [EmailModule.forRoot({ from: { name: 'Shop', address: 'shop@example.com' }, kinds: [], templates })];
  const { operations } = await start([Warehouse, Orders, Receipts, loyalty], { run: [], imports });
  rmdirSync(templates);
  await pay(app, 'ord_1');
  const { deliveries } = await operations.list();
  const rows = deliveries.map(({ channel, title, subject, customer }) => [channel, title, subject, customer]);
  expect(rows.toSorted((a, b) => a[0]!.localeCompare(b[0]!))).toEqual([
    ['email', 'order_paid', null, 'account 42'],
    ['handlers', 'order_paid', 'ord_1', null],
    ['orders', 'orders.paid', 'ord_1', null],
    ['warehouse', 'pick list', 'ord_1', null],
  ]);
  await pay(app, 'ord_2');
  expect(channelsOf(await operations.search('ord_1'))).toEqual(['handlers', 'orders', 'warehouse']);
  expect(channelsOf(await operations.search('account 42'))).toEqual(['email', 'email']);
  const idOf = (channel: string): string => deliveries.find((each) => each.channel === channel)!.id;
  expect(await operations.search(`<${idOf('email')}@example.com>`)).toEqual([{ kind: 'delivery', id: idOf('email') }]);
  const { content, message } = await operations.show(idOf('warehouse'));
  expect(content).toBe('Pick ord_1');
  expect(message!.deliveries.map(({ receiver }) => receiver.name)).toEqual(['email', 'loyalty', 'orders', 'warehouse']);
});

it('lists deliveries without descriptions if their channel throws', async () => {
  const { operations } = await start([Warehouse]);
  await pay(app, 'broken');
  expect((await operations.list()).deliveries).toMatchObject([{ title: 'order_paid', subject: null }]);
});

it('finds ordering keys and event types in a process without channels', async () => {
  await pay(await start([Orders]), 'ord_1');
  expect((await command('search', 'ord_1')).stdout).toMatch(/ordering key +ord_1/);
  expect((await command('search', 'order_paid')).stdout).toMatch(/order_paid .* orders +pending/);
});

it('retries a cancelled delivery in a process without channels, unless its channel forbids that', async () => {
  const { operations } = await start([Warehouse, Once], {});
  await pay(app, 'ord_1');
  const codes: Record<string, unknown> = {};
  for (const { id, channel } of (await operations.list()).deliveries) {
    await operations.cancel(id, { actor });
    codes[channel] = (await command('retry', id)).code;
  }
  expect(codes).toEqual({ warehouse: 0, once: 1 });
  expect((await operations.list({ status: 'cancelled' })).deliveries).toMatchObject([{ channel: 'once' }]);
});

it('purges the deliveries of handlers by their recipient', async () => {
  const loyalty = handlerOf(orderPaid, { name: 'loyalty', recipient: ({ accountId }) => ({ accountId }) });
  const { operations, recorder } = await start([loyalty]);
  await pay(app, 'ord_1', 'acc_1');
  await pay(app, 'ord_2', 'acc_2');
  const purge = (channel: string): Promise<number> =>
    recorder.transaction((tx) => operations.purge(tx, channel, { recipient: { accountId: 'acc_1' } }));
  expect(await purge('handlers')).toBe(1);
  const left = await database.query(
    'SELECT payload FROM deliveries.deliveries UNION ALL SELECT payload FROM deliveries.events',
  );
  expect(JSON.stringify(left).match(/acc_\d/g)).toEqual(['acc_2', 'acc_2']);
  await expect(purge('handler')).rejects.toThrow(
    '"handler" is not a channel of this application. Known channels: handlers.',
  );
});

it('advises a command’s user only to migrate tables that exist, because a start may be refused on them', async () => {
  await database.query(
    'DELETE FROM deliveries.schema_migrations WHERE version = (SELECT max(version) FROM deliveries.schema_migrations)',
  );
  const { stdout } = await command('doctor');
  expect(stdout).toMatch(/is at version \d+ of \d+\. Run "npx nest-deliveries migrate"\./);
});

it('doesn’t advise doctor’s users to set the default of migrate', async () => {
  await database.query('DROP SCHEMA deliveries CASCADE');
  const { stdout } = await command('doctor');
  expect(stdout).toContain('Start the application, which by default creates and updates the tables');
  expect(stdout).not.toContain('migrate: true');
});
