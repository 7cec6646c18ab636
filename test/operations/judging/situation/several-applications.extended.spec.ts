import type { Type } from '@nestjs/common';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DeliveriesModule } from 'nest-deliveries';
import { Doctor } from '../../../../libs/operations/src';
import { firstInCi } from '../../../support/long-run';
import { startRelay } from '../../../support/servers/relay';
import { asApplication, subscribe } from '../../../support/handlers/named-applications';
import { startApp, startDeliveriesApp, testPace } from '../../../support/deliveries-app';
import { bug, emailHandler, handler, pace, withEmail } from './application';
import { useSite } from './site';

const site = useSite();
const crm = handler({ name: 'crm' });
const startWorker = (handlers = [crm], options = {}) =>
  asApplication('worker', () => startDeliveriesApp(site.database.url, handlers, { ...pace, ...options }));

/** The first line and the doctor must give the same advice. */
async function expectEverywhere(severity: string, words: string): Promise<void> {
  await site.expectLines(new RegExp(`^${severity}: ${words}`));
  const complaints = (await site.outsider.module.get(Doctor).examine()).filter(({ status }) => status !== 'ok');
  expect(complaints.map(({ text, action }) => `${text} ${action}`)).toEqual([expect.stringMatching(words)]);
}

it('warns that an application records events for a handler that it has dropped, until they are replayed', async () => {
  await asApplication('worker', () => site.deploy([crm]));
  await (await startDeliveriesApp(site.database.url, [crm], { run: [] })).close();
  await site.pass(12, () => site.sell(20, site.outsider));
  await expectEverywhere('warning', '.*crm.*does not get the events.*subscribe: true');
  site.expectAlert('alertname="DeliveriesWorkAtRisk",handler="crm"');
  await asApplication('worker', () => site.deploy([crm], subscribe));
  await expectEverywhere('warning', '.*crm.*has subscribed.*replay --handler crm');
  await site.app.operations.replay({ handler: 'crm' }, { actor: 'test' });
  await site.expectRecovery();
});

it('warns that two environments share the tables', async () => {
  await site.deploy([crm]);
  const typeOrm = TypeOrmModule.forRoot({ type: 'postgres', url: site.database.url, schema: 'staging' });
  const imports = [typeOrm, DeliveriesModule.forRoot(testPace)];
  // A newcomer would be refused, so the handler comes with a later deployment.
  await (await asApplication('staging', () => startApp({ imports }))).close();
  const staging = await asApplication('staging', () => startApp({ imports, providers: [crm] }));
  try {
    await expectEverywhere('warning', '.*"public".*"staging".*option schema');
  } finally {
    await staging.close();
  }
  await site.expectRecovery();
});

it('names an email handler that was renamed', async () => {
  const relay = await startRelay();
  try {
    await site.deploy([emailHandler('receipt')], { ...withEmail(relay.port), run: [] });
    await site.sell(10);
    site.stalled = ['receipt'];
    await site.deploy([emailHandler('receipts')], withEmail(relay.port));
    await site.pass(12);
    await expectEverywhere('critical', 'No worker has run the handler receipt .* 10 deliveries wait.*renamed');
    site.expectAlert('alertname="DeliveriesHandlerMissing"');
    await site.change('cancel', (await site.problems())[0]!.messages!);
    await site.expectRecovery();
  } finally {
    await relay.close();
  }
});

it.each(
  firstInCi<[string, Type[], object]>([
    ['has the code', [crm], {}],
    ['relies on a subscription', [], subscribe],
  ]),
)('tells a stopped worker from a removed handler if the recorder %s', async (_, handlers, options) => {
  await (await startWorker([crm], options)).close();
  await site.deploy(handlers, { run: [] });
  await site.sell(5);
  await site.skip(30);
  await site.pass(12);
  const waits = 'No worker has run the handler crm since .* 5 deliveries wait';
  await expectEverywhere('critical', `(?!.*cancel)${waits}.*apps/worker.* was shut down. Start it again`);
  site.expectAlert('alertname="DeliveriesWorkLate",channel="handlers",handler="crm"');

  const without = await startWorker([handler({ name: 'other' })], subscribe);
  try {
    await expectEverywhere('critical', `${waits}.*removed or renamed`);
  } finally {
    await without.close();
  }
  await site.deploy([crm], options);
  await site.expectRecovery();
});

it('counts a delivery that could not be prepared under its handler', async () => {
  await site.deploy([handler({ name: 'ledger', orderingKey: bug })], subscribe);
  await site.sell(1, site.outsider);
  await site.pass(8);
  await expectEverywhere('warning', 'ledger has given up on 1 delivery');
  const { deliveries } = await site.app.operations.list((await site.problems())[0]!.messages!);
  expect(deliveries).toMatchObject([{ channel: 'handlers', lane: 'ledger' }]);
  site.expectAlert('alertname="DeliveriesWorkLost",channel="handlers",handler="ledger"');
});
