import { randomUUID } from 'node:crypto';
import { Logger, Module } from '@nestjs/common';
import { deliveryEvent, DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { DeliveryFinder } from '../../../libs/operations/src';
import { run } from '../../support/operators/stage-commands';
import { ServedPage } from '../../support/operators/served-page';
import { handlerOf } from '../../support/handlers/handlers';
import { useApp } from '../../support/fixture';
import { SenderApp } from '../../support/webhooks/sender-app';

const { database, keep } = useApp({ database: 'shared' });
const by = { actor: 'ada' };
const rowRead = deliveryEvent<object>('row_read');
const contactAdded = deliveryEvent<object>('contact_added');
let sender: SenderApp;

@Module({
  providers: [
    handlerOf(rowRead, { name: 'import-row' }, () => undefined),
    handlerOf(contactAdded, { name: 'welcome' }, () => undefined),
  ],
})
class ContactsModule {}

beforeAll(async () => {
  const admin = { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => 'ada' };
  const imports = [ContactsModule, DeliveriesCommandModule.forRoot()];
  sender = keep(await SenderApp.start(database.url, { deliveries: { admin, imports } }));
});

beforeEach(async () => {
  await database.query('TRUNCATE deliveries.deliveries, deliveries.delivery_operations CASCADE');
  const recorder = sender.app.get(DeliveryRecorder);
  await recorder.emit([rowRead({}), rowRead({}), rowRead({}), contactAdded({})]);
  await sender.publish((await sender.customer()).tenant, 'order.paid', 2);
});

afterEach(() => jest.restoreAllMocks());

const command = async (...args: string[]) => (await run({ app: sender.app, logged: [] } as never, ...args)).text;
const dashboard = async (path: string) => ServedPage.open(`${await sender.app.getUrl()}/admin/deliveries/${path}`);

describe('a bulk action says which handlers and channels it will change', () => {
  it('in its preview, the largest first', async () => {
    expect((await sender.operations.preview('cancel', { status: 'pending' })).groups).toEqual([
      { channel: 'handlers', handler: 'import-row', count: 3 },
      { channel: 'webhooks', handler: null, count: 2 },
      { channel: 'handlers', handler: 'welcome', count: 1 },
    ]);
    expect((await sender.operations.preview('send', { channel: 'webhooks' })).groups).toEqual([
      { channel: 'webhooks', handler: null, count: 2 },
    ]);
    expect((await sender.operations.preview('retry', { status: 'failed' })).groups).toEqual([]);
  });

  it('with the sum of its groups as the count, also if deliveries end between its two reads', async () => {
    const finder = sender.app.get(DeliveryFinder);
    const group = finder.group.bind(finder);
    jest.spyOn(finder, 'group').mockImplementationOnce(async (...given) => {
      await database.query(`DELETE FROM deliveries.deliveries WHERE lane = 'welcome'`);
      return group(...given);
    });
    const preview = await sender.operations.preview('cancel', { status: 'pending' });
    expect(preview).toMatchObject({ count: 5, groups: [{ count: 3 }, { count: 2 }] });
  });

  it('on the command line, in a dry run and before it begins', async () => {
    const groups = '3 of the handler import-row, 2 of the channel webhooks, 1 of the handler welcome';

    expect(await command('cancel', '--status', 'pending', '--dry-run')).toBe(
      `It would cancel 6 deliveries. Nothing was changed.\nThey are ${groups}.\n`,
    );
    expect(await command('cancel', '--handler', 'welcome', '--dry-run')).toBe(
      'It would cancel 1 delivery. Nothing was changed.\n',
    );
    expect(await command('cancel', '--status', 'pending')).toBe(
      `nest-deliveries: About to cancel ${groups}.\nCancelled 6 deliveries.\n`,
    );
  });

  it('in the dashboard, where the operator can narrow it', async () => {
    const confirmation = await (await dashboard('messages?status=pending')).follow(/^Cancel all$/);

    expect(confirmation.headline).toBe('Cancel 6 deliveries?');
    expect(confirmation.rows('Deliveries by handler and channel')).toEqual([
      'import-row Handler 3 Only these',
      'webhooks Channel 2 Only these',
      'welcome Handler 1 Only these',
    ]);
    expect(await sender.operations.operationList()).toEqual([]);

    const narrowed = await confirmation.follow(/^Only these$/);
    await sender.app.get(DeliveryRecorder).emit(rowRead({}));
    expect((await narrowed.click('Cancel 3 deliveries')).text).toContain('3 deliveries will be cancelled');
    expect(await sender.operations.operationList()).toMatchObject([
      { expected: 3, conditions: { status: 'pending', handler: 'import-row' } },
    ]);
  });

  it('in the dashboard, before it sends all', async () => {
    const confirmation = await (await dashboard('messages?status=pending')).follow(/^See what this includes/);

    expect(confirmation.headline).toBe('Send 6 deliveries now?');
    await confirmation.click('As fast as possible');
    expect(await sender.operations.operationList()).toMatchObject([{ kind: 'send', expected: 6 }]);
  });
});

describe('a bulk action with a name that nobody knows', () => {
  it.each([
    [{ handler: 'import-rows' }, 'No handler "import-rows" is known (did you mean "import-row"?)'],
    [{ handler: 'webhooks' }, 'No handler "webhooks" is known'],
    [{ handler: 'welcome', channel: 'email.handlers' }, 'No handler "welcome" of email.handlers is known'],
    [{ channel: 'webhook' }, 'No channel "webhook" is known (did you mean "webhooks"?)'],
    [{ channel: 'handlers', lane: 'welcom' }, 'No handler "welcom" of handlers is known (did you mean "welcome"?)'],
    [{ channel: 'webhooks', lane: 'Hooli' }, 'No receiver "Hooli" of webhooks is known'],
    [{ eventId: randomUUID() }, 'No event with the id'],
  ])('warns of %j in its result and in the log', async (conditions, text) => {
    const warn = jest.spyOn(Logger.prototype, 'warn').mockImplementation();

    const preview = await sender.operations.preview('cancel', conditions);
    const operation = await sender.operations.begin('cancel', conditions, by);

    expect(preview.warning).toContain(text);
    expect(operation).toMatchObject({ status: 'done', expected: 0, warning: preview.warning });
    expect(warn.mock.calls).toEqual([[expect.stringContaining(text)]]);
  });

  it.each([{ handler: 'welcome' }, { lane: 'welcome' }, { channel: 'webhooks' }, { channel: 'handlers', lane: '' }])(
    'does not warn if %j only has nothing to change',
    async (conditions) => {
      expect(await sender.operations.begin('retry', conditions, by)).not.toHaveProperty('warning');
    },
  );

  it('warns on the command line and in the dashboard', async () => {
    expect(await command('cancel', '--handler', 'import-rows')).toContain('No handler "import-rows" is known');
    expect((await dashboard('confirm?kind=cancel&handler=import-rows')).text).toContain('No handler "import-rows"');
  });
});
