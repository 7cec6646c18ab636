import { DeliveriesHealthIndicator } from 'nest-deliveries';
import { Doctor } from '../../../../libs/operations/src';
import { bug, handler, type Order } from './application';
import { useSite } from './site';

const site = useSite();
const place = String.raw`at application\.ts:\d+`;
/** Orders from 4 on are for next week. */
const notBefore = ({ order }: Order): Date | null => (order < 4 ? null : new Date(Date.now() + 7 * 86_400_000));

async function expectLinkTo(rows: number): Promise<void> {
  const { messages, waiting } = (await site.problems())[0]!;
  expect([waiting, (await site.app.operations.count(messages!)).count]).toEqual([rows, rows]);
}

it('says how often a handler has failed and where, and selects what waits without what is scheduled', async () => {
  let isFixed = false;
  await site.deploy([handler({ name: 'crm', notBefore, retry: ['3m', '12h'] }, () => !isFixed && bug())]);
  await site.sell(9);
  await site.pass(4);
  await site.expectLines(
    new RegExp(
      `^warning: crm has failed every attempt since .* UTC, ${place}\\. Last error: TypeError\\. 4 deliveries`,
    ),
  );
  await expectLinkTo(4);

  isFixed = true;
  await site.app.operations.sendNow({ channel: 'handlers', lane: 'crm' }, { actor: 'ada' });
  await site.catchUp();
  await site.expectLines(/^warning: crm succeeds again, 3 deliveries wait\. It failed from .* Run all now/);
  await expectLinkTo(3);
  await site.app.operations.pause({ channel: 'handlers', lane: 'crm' }, { actor: 'ada' });
  await expectLinkTo(3);
});

it('names the place of stuck deliveries, and selects only them', async () => {
  await site.deploy([handler({ name: 'crm' }, (order) => order % 2 === 0 && bug())]);
  await site.sell(2);
  await site.pass(8, async () => {
    await site.catchUp();
    await site.sell(1);
    await site.catchUp();
    await site.sell(1);
  });
  await site.expectLines(new RegExp(`^warning: crm keeps failing with TypeError, ${place}\\. 1 delivery is stuck`));
  await expectLinkTo(1);
});

it('speaks of handlers in the first line, the doctor and the health check if all are paused or overdue', async () => {
  await site.deploy([handler({ name: 'crm' })], { run: [] });
  await site.sell(1);
  await site.skip(16);
  await site.pass(4);
  const { deliveries } = await site.app.module.get(DeliveriesHealthIndicator).readiness();
  expect(deliveries.degraded).toEqual([expect.stringMatching(/^handlers: .* no worker has run it/)]);
  await site.app.operations.pause({ channel: 'handlers' }, { actor: 'ada' });
  await site.expectLines(/^note: All handlers have been paused since /);
  const verdicts = await site.outsider.module.get(Doctor).examine();
  expect(verdicts.map(({ text }) => text)).toContain('All handlers are paused by ada.');
});
