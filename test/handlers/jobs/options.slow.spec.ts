import { HandlerDefinitionError, InvalidDraftError } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { received, WebhookInbox } from 'nest-deliveries/webhooks';
import { MailerModule } from '@nestjs-modules/mailer';
import { startRelay } from '../../support/servers/relay';
import { startInboxApp } from '../../support/webhooks/inbox-app';
import { handlerOf, useHandlers } from '../../support/handlers/handlers';
import { record } from '../../support/fixture';
import { until } from '../../support/until';
import {
  clockOf,
  type Edit,
  edit,
  edited,
  editsOf,
  inHours,
  latestOnly,
  notBefore,
  noWorkers,
  tenant,
} from '../../support/handlers/jobs';

const fixture = useHandlers();
const byHand = { imports: [DeliveriesTestingModule] };

it.each<[object, string]>([
  [{ delay: '1h', notBefore }, 'delay cannot be combined with notBefore'],
  [{ latestOnly, orderingKey: latestOnly }, 'latestOnly cannot be combined with orderingKey'],
  [{ delay: '1h', orderingKey: latestOnly }, 'delay cannot be combined with orderingKey'],
  [{ notBefore, orderingKey: latestOnly }, 'notBefore cannot be combined with orderingKey'],
  [{ priority: () => 1, tenant }, 'priority cannot be combined with tenant'],
  [{ priority: 1 }, 'priority must be a function'],
  [{ delay: -1 }, 'delay must be a duration'],
  [{ latestOnly: true }, 'latestOnly must be a function'],
  [{ lateAfter: 'soon' }, 'lateAfter must be a duration'],
  [{ lateAfter: 0 }, 'lateAfter must be a duration'],
  [{ perSecond: 0 }, 'perSecond must be a number'],
])('does not start with %j: %s', async (options, message) => {
  const start = fixture.start([handlerOf(edited, { name: 'index', ...options })]);
  await expect(start).rejects.toThrow(HandlerDefinitionError);
  await expect(start).rejects.toThrow(`Handler "index" (Provider.handle): ${message}`);
});

it.each<[string, unknown[]]>([
  ['notBefore', [new Date(NaN), new Date(9e14), '2030-01-01', 5]],
  ['latestOnly', [{}, NaN, '', true, 'a\0']],
  ['priority', [0, 11, 1.5, NaN, '1', true]],
  ['tenant', [[], '', 'x'.repeat(151), '\uD800']],
])('names the handler and stores nothing if %s returns an invalid value or throws', async (option, values) => {
  let ask: () => unknown;
  const options = { name: 'index', [option]: ({ version }: Edit) => (version === 2 ? ask() : null) };
  const app = await fixture.start([handlerOf(edited, { name: 'first' }), handlerOf(edited, options)], noWorkers);
  for (ask of [
    ...values.map((value) => () => value),
    () => JSON.parse('{'),
    () => Promise.reject(new Error('async')),
  ]) {
    await app.dataSource.transaction(async (tx) => {
      const recorded = app.recorder.record(tx, [edit(1, { id: option }), edit(2, { id: option })]);
      await expect(recorded).rejects.toThrow(InvalidDraftError);
      await expect(recorded).rejects.toThrow(`Handler "index": ${option} `);
    });
  }
  expect(await fixture.deliveries()).toEqual([]);
  expect((await app.operations.story(option)).entries).toEqual([]);
});

it('takes the extreme values of its options, and of what their functions return', async () => {
  const handlers = [
    handlerOf(edited, { name: 'Az09._:-'.padEnd(100, 'x'), delay: '3650d', tenant: () => 'x'.repeat(150) }),
    handlerOf(edited, { name: 'a', notBefore: () => new Date('9999-12-31'), priority: () => 10, latestOnly: () => 0 }),
    handlerOf(edited, { name: 'b', delay: 0, priority: () => 1 }),
  ];
  await record(await fixture.start(handlers, noWorkers), edit(1));
  expect(await fixture.deliveries()).toHaveLength(3);
});

it('reaches delayed and rate-limited handlers with the test clock, also beyond maxAge', async () => {
  const app = await fixture.start(
    [
      handlerOf(edited, { name: 'next-week', delay: '7d', tenant }),
      handlerOf(edited, { name: 'on-time', notBefore }),
      handlerOf(edited, { name: 'slowly', perSecond: 0.05, maxAttempts: 1 }),
    ],
    byHand,
  );
  const tester = app.module.get(DeliveriesTester);
  const ran = async (time?: '1m' | '2h' | '7d') =>
    (await tester.drain({ until: time })).flatMap(({ delivery, outcome }) =>
      outcome === 'succeeded' ? delivery.lane : [],
    );
  await record(app, edit(1, { at: inHours(2), shop: 'acme' }), edit(2, { at: -1 }));
  expect(await ran()).toEqual(['on-time', 'slowly']);
  expect(await ran('1m')).toEqual(['slowly']);
  expect(await ran('2h')).toEqual(['on-time']);
  expect(await ran('7d')).toEqual(['next-week', 'next-week']);
  expect(await tester.recordedFor('next-week', { tenant: 'acme' })).toHaveLength(1);
});

it('debounces received messages, and fails only the delivery of one that a function cannot read', async () => {
  const ran: unknown[] = [];
  const index = handlerOf(
    received<Edit>('orders'),
    { name: 'index', latestOnly, tenant, keys: 'shared', delay: '1h' },
    ({ version }, { delivery }) => ran.push([version, delivery.tenant]),
  );
  const app = fixture.keep(await startInboxApp(fixture.database.url, [index], byHand));
  const bodies = [{ id: 'lamp' }, { id: 'lamp', shop: 'acme' }, { id: {} }, { id: 'desk', shop: '' }];
  for (const [version, body] of bodies.entries()) {
    await app
      .get(WebhookInbox)
      .store({ source: 'orders', id: `m${version}`, body: Buffer.from(JSON.stringify({ ...body, version })) });
  }
  expect(await app.get(DeliveriesTester).drain()).toEqual([]);
  const ended = await app.get(DeliveriesTester).settled();
  expect(ran).toEqual([[1, 'acme']]);
  expect(ended.map(({ error }) => error)).toEqual(['replaced', null, 'invalid_latest_only', 'invalid_tenant']);
  expect(JSON.stringify(ended)).not.toContain('lamp');
});

it('gives email handlers the same options', async () => {
  const relay = fixture.keep(await startRelay());
  const offers: { shop: unknown; at: number }[] = [];
  class Emails {
    @EmailHandler(edited, { name: 'digest', latestOnly: tenant, delay: '1h' })
    digest({ shop, version }: Edit) {
      return { to: `${shop}@example.com`, subject: `Version ${version}`, text: 'Changed' };
    }

    @EmailHandler(edited, { name: 'offer', tenant, perSecond: 10 })
    offer({ shop }: Edit) {
      offers.push({ shop, at: performance.now() });
      return { to: 'all@example.com', subject: 'Offer', text: 'New' };
    }
  }
  const mailer = MailerModule.forRoot({
    transport: { host: '127.0.0.1', port: relay.port },
    defaults: { from: 'shop@example.com' },
  });
  const app = await fixture.start([Emails], { imports: [mailer, EmailModule.forRoot()] });
  await record(app, ...editsOf('big', 12), ...editsOf('small', 1));
  await until('the offers are sent', async () => (await app.operations.count({ status: 'succeeded' })).count === 13);
  expect(offers.findIndex(({ shop }) => shop === 'small')).toBeLessThan(4);
  expect(offers.at(-1)!.at - offers[0]!.at).toBeGreaterThan(1_000);
  expect(await app.operations.count({ customer: 'big' })).toMatchObject({ count: 12 });
  expect(relay.received('big@example.com')).toEqual([]);
  await clockOf(app).advance('1h');
  await fixture.ended();
  expect(relay.received('big@example.com')).toEqual([expect.stringContaining('Version 11')]);
});
