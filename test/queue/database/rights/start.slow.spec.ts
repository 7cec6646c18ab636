import type { Type } from '@nestjs/common';
import { DeliveryDrainer, scheduled } from 'nest-deliveries';
import { EmailModule } from 'nest-deliveries/email';
import { WebhooksModule } from 'nest-deliveries/webhooks';
import { from, receipt, templates } from '../../../support/channels/email-kinds';
import { queueImports } from '../../../support/channels/email-queue';
import type { TestOptions } from '../../../support/deliveries-app';
import { grantsOf } from '../../../support/documented-grants';
import { useApp } from '../../../support/fixture';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { emailHandlerOf } from '../../../support/handlers/named-applications';
import { runBin } from '../../../support/operators/commands';
import { checkout, lastRelease } from '../../../support/releases/checkout';
import { newKeyring, oneEventType } from '../../../support/webhooks/webhooks-app';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const role = (): string => `start_${database.name}`;
const url = (): string => Object.assign(new URL(database.url), { username: role(), password: 'x' }).href;

// The role has what the last release gives an application without emails, webhooks and rate limits.
beforeEach(async () => {
  const common = grantsOf('rights', 'application', role(), checkout(lastRelease)).filter(
    (grant) => !/webhook_|queued_emails|delivery_waitlists/.test(grant),
  );
  await database.query([`CREATE ROLE ${role()} LOGIN PASSWORD 'x'`, ...common].join(';'));
  fixture.onCleanup(async () => {
    await database.query(`DROP OWNED BY ${role()}; DROP ROLE ${role()}`);
    await database.truncate('deliveries.deliveries, deliveries.delivery_processes, deliveries.delivery_handlers');
  });
});

const start = (providers: Type[], options: TestOptions = {}) =>
  fixture.startAt(url(), providers, { migrate: false, ...options });

/** Returns the statements in the error of a start or a drain. */
const grantsIn = (error: Error): string[] => error.message.match(/GRANT .*?;/g) ?? [];

const crm = handlerOf(orderPaid, { name: 'crm' });
const paced = handlerOf(orderPaid, { name: 'paced', perSecond: 100 });
const mail = (options: object = {}): TestOptions => ({
  imports: [EmailModule.forRoot({ url: 'smtp://127.0.0.1:1', from, kinds: [receipt], templates, ...options })],
});

it('a start names the right that perSecond needs, and the handler runs once it is granted', async () => {
  const error: Error = await start([paced]).then(
    () => new Error('It has started.'),
    (thrown) => thrown,
  );
  expect(error.message).toMatch(`The database role "${role()}" lacks rights that handler "paced" needs`);
  expect(grantsIn(error)).toEqual([`GRANT SELECT, INSERT, UPDATE ON deliveries.webhook_paces TO ${role()};`]);

  await database.query(grantsIn(error)[0]!);
  await (await start([paced])).recorder.emit(orderPaid({ orderId: '1' }));
  expect(await fixture.ended()).toMatchObject([{ lane: 'paced', status: 'succeeded' }]);
});

it('a process without workers starts, but its drain is refused, and doctor reports a problem', async () => {
  const { module } = await start([paced], { workers: 0 });
  await expect(module.get(DeliveryDrainer).drain()).rejects.toThrow('ON deliveries.webhook_paces');
  const { code, stdout } = await runBin(['doctor'], { DATABASE_URL: url() });
  expect({ code, stdout }).toMatchObject({ code: 1, stdout: expect.stringMatching(/PROBLEM.*\n.*webhook_paces/) });

  await database.query(`GRANT ALL ON deliveries.webhook_paces TO ${role()}`);
  expect(await module.get(DeliveryDrainer).drain()).toMatchObject({ complete: true });
});

it.each<[string, Type[], () => TestOptions, string]>([
  [
    'perSecondPerTenant',
    [handlerOf(orderPaid, { name: 'crm', tenant: ({ orderId }) => orderId, perSecondPerTenant: 1 })],
    () => ({}),
    'delivery_waitlists',
  ],
  ['perSecond of EmailModule', [emailHandlerOf('receipt')], () => mail({ perSecond: 1 }), 'webhook_paces'],
  ['EmailQueue', [], () => ({ imports: queueImports() }), 'queued_emails'],
  [
    'WebhooksModule',
    [],
    () => ({ imports: [WebhooksModule.forRoot({ keyring: newKeyring(), eventTypes: oneEventType })] }),
    'webhook_endpoints',
  ],
])('a start is refused without the table of %s', async (_, providers, options, table) => {
  await expect(start(providers, options()).then(() => 'started')).rejects.toThrow(`ON deliveries.${table} TO`);
});

it('a start names all that its handlers lack, also of functions', async () => {
  await database.query(`REVOKE SELECT ON deliveries.delivery_causes FROM ${role()};
    REVOKE EXECUTE ON FUNCTION deliveries.take_seat, deliveries.save_schedules FROM PUBLIC, ${role()}`);
  fixture.onCleanup(() =>
    database.query('GRANT EXECUTE ON FUNCTION deliveries.take_seat, deliveries.save_schedules TO PUBLIC'),
  );
  const seated = handlerOf(orderPaid, { name: 'seated', globalConcurrency: 1 });
  const nightly = handlerOf(scheduled('0 3 * * *', { timeZone: 'UTC' }), { name: 'nightly' });
  const grants = await start([seated, nightly]).then(() => [], grantsIn);
  expect(grants).toEqual(
    ['delivery_causes', 'save_schedules', 'take_seat'].map((name) => expect.stringContaining(name)),
  );

  await database.query(grants[0]!);
  await start([crm]);
});

it('a start with a schedule is refused if it could not number its ticks', async () => {
  await database.query(`REVOKE EXECUTE ON FUNCTION deliveries.next_incoming_ordinal FROM PUBLIC, ${role()}`);
  fixture.onCleanup(() => database.query('GRANT EXECUTE ON FUNCTION deliveries.next_incoming_ordinal TO PUBLIC'));
  const nightly = handlerOf(scheduled('0 3 * * *', { timeZone: 'UTC' }), { name: 'nightly' });
  expect(await start([nightly]).then(() => [], grantsIn)).toEqual([expect.stringContaining('next_incoming_ordinal')]);
});

it('a start that sends webhooks is refused if it could not ask who subscribes to their failures', async () => {
  await database.query(`REVOKE EXECUTE ON FUNCTION deliveries.has_subscribers FROM PUBLIC, ${role()}`);
  fixture.onCleanup(() => database.query('GRANT EXECUTE ON FUNCTION deliveries.has_subscribers TO PUBLIC'));
  const imports = [WebhooksModule.forRoot({ keyring: newKeyring(), eventTypes: oneEventType })];
  expect(await start([], { imports }).then(() => [], grantsIn)).toContainEqual(
    expect.stringContaining('has_subscribers'),
  );
});

it('a right that only an unused feature needs is no reason', async () => {
  const { recorder } = await start([crm, paced, emailHandlerOf('receipt')], {
    ...mail(),
    handlers: { byName: { paced: { concurrency: 0 } } },
  });
  await recorder.emit(orderPaid({ orderId: '1' }));
  await fixture.reach(1);
  await expect(start([crm], { imports: queueImports(), run: ['handlers'] })).resolves.toBeDefined();
});

it.each(['REFERENCES', 'SELECT, INSERT, UPDATE', 'SELECT, DELETE', 'UPDATE, DELETE'])(
  'a role with only %s on the tables of perSecondPerTenant cleans up',
  async (rights) => {
    await database.query(`GRANT ${rights} ON deliveries.webhook_paces, deliveries.delivery_waitlists TO ${role()}`);
    const { cleaner } = await start([crm], { workers: 0 });
    expect(await cleaner.runOnce()).toMatchObject({ complete: true });
  },
);
