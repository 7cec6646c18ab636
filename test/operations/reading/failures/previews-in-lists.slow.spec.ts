import { type CanActivate, type INestApplication, Module } from '@nestjs/common';
import {
  DeliveriesModule,
  type DeliveryEvent,
  deliveryEvent,
  DeliveryOperations,
  DeliveryRecorder,
} from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { handlerOf } from '../../../support/handlers/handlers';
import { compileDeliveriesApp } from '../../../support/deliveries-app';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';
import { ServedPage } from '../../../support/operators/served-page';
import { runCommand } from '../../../support/operators/commands';

const resetAsked = deliveryEvent<{ email: string; code: number }>('password-reset');
const orderPaid = deliveryEvent<{ orderId: string }>('order_paid', { subject: ({ orderId }) => orderId });
const called = deliveryEvent<{ fields: object }>('called');
const changed = deliveryEvent<{ fails: boolean }>('changed');

const handlers = [
  handlerOf(resetAsked, { name: 'password-reset', maxAttempts: 2, retry: [1] }, ({ code }) => {
    const message = code === 452 ? '452 Mailbox full' : '550 No such user';
    throw Object.assign(new Error(message), { code: 'EENVELOPE', responseCode: code });
  }),
  handlerOf(orderPaid, { name: 'invoice' }),
  handlerOf(called, { name: 'api', maxAttempts: 1 }, ({ fields }) => {
    throw Object.assign(new Error('Refused'), fields);
  }),
  handlerOf(changed, { name: 'index', maxAttempts: 1, latestOnly: () => 'all' }, ({ fails }) => {
    if (fails) throw new Error('Down');
  }),
];

const byCookie: CanActivate = {
  canActivate(context) {
    const request = context.switchToHttp().getRequest();
    request.user = /operator=(\w+)/.exec(request.headers.cookie)![1];
    return true;
  },
};

describe.each([false, true])('with errorDetails: %s', (errorDetails) => {
  let app: INestApplication;
  let operations: DeliveryOperations;
  /** The failed resets, newest first. */
  let ids: string[];

  @Module({
    imports: [
      DeliveriesModule.forRootAsync({ useFactory: () => ({ connection: database.url }) }),
      DeliveriesCommandModule.forRoot(),
    ],
  })
  class Commands {}

  const command = async (...args: string[]) => (await runCommand(args, database.url, Commands)).stdout;
  const open = async (path: string, operator = 'grace') =>
    ServedPage.open(`${await app.getUrl()}/admin/deliveries/${path}`, `operator=${operator}`);

  async function handle(event: DeliveryEvent): Promise<void> {
    await app.get(DeliveryRecorder).emit(event);
    await until('it has ended', async () => (await operations.count({ status: 'pending' })).count === 0);
  }

  const { database } = useApp({ database: 'shared', tearDown: () => app.close() });

  beforeAll(async () => {
    const module = await compileDeliveriesApp(database.url, handlers, {
      errorDetails,
      admin: { guards: [byCookie], isOperator: () => true, canSeePayload: ({ user }: any) => user === 'grace' },
    });
    app = module.createNestApplication({ logger: false, forceCloseConnections: true });
    await app.listen(0, '127.0.0.1');
    operations = app.get(DeliveryOperations);
    for (const [n, code] of [550, 550, 452].entries()) await handle(resetAsked({ email: `<b>${n}@example.com`, code }));
    ids = (await operations.list({ handler: 'password-reset' })).deliveries.map(({ id }) => id);
  });

  it.each(['messages?handler=password-reset', 'handler?name=password-reset'])(
    'tells failed jobs without a subject apart on %s',
    async (path) => {
      const rows = (await open(path)).rows('Deliveries');
      expect(rows).toHaveLength(3);
      for (const [nth, code] of [452, 550, 550].entries()) {
        expect(rows[nth]).toContain(`…${ids[nth]!.slice(-8)} code: ${code}, email: <b>${2 - nth}@example.com`);
        expect(rows[nth]).toMatch(new RegExp(`Failed EENVELOPE, status ${code} .*\\b2 `));
      }
      const hidden = await open(path, 'guest');
      expect(new Set(hidden.rows('Deliveries')).size).toBe(3);
      expect(hidden.html).not.toMatch(/example\.com|Mailbox/);
      expect(hidden.text).toContain('status 452');
    },
  );

  it('keeps previews out of the results of the API and the commands', async () => {
    expect(JSON.stringify(await operations.list())).not.toContain('example.com');
    expect((await open('api/deliveries', 'guest')).html).not.toContain('example.com');
    expect(await command('list')).not.toContain('example.com');
  });

  it('suggests a subject only for jobs that lack one, and shortens a long payload', async () => {
    await handle(orderPaid({ orderId: 'ord_1' }));
    await handle(orderPaid({ orderId: 'ord_2' }));
    expect((await open('messages?handler=password-reset')).text).toContain('give their event a subject');
    expect((await open('messages?handler=invoice')).text).not.toMatch(/give their event a subject|…/);
    await handle(called({ fields: { text: '😀'.repeat(300) } }));
    const [row] = (await open('messages?handler=api')).rows('Deliveries');
    expect(row).toMatch(/fields: \{"text":"(😀){26}… api/u);
  });

  it('marks the message and the status of a group as one example', async () => {
    const { text } = await open('failures');
    const example = errorDetails ? '452 Mailbox full (status 452)' : 'status 452';
    expect(text).toContain(`Error (EENVELOPE) For example, the latest: ${example}`);
    expect(text.includes('errorDetails')).toBe(!errorDetails);
    expect((await open('failures', 'guest')).text).toContain('Error (EENVELOPE) For example, the latest: status 452');
    expect(await command('failures', '--lane', 'password-reset', '--payload')).toContain(
      `  For example, the latest: status 452\n${errorDetails ? '  | Error: 452 Mailbox full' : ''}`,
    );
  });

  it.each([
    [{ status: 503 }, 503],
    [{ statusCode: 404 }, 404],
    [{ response: { status: 429 } }, 429],
    [{ cause: { responseCode: 421 } }, 421],
    [{ status: 'declined', statusCode: 402 }, 402],
    [{ status: '4111111111111111' }, undefined],
    [{ status: 123_456 }, undefined],
    [{ status: 1 }, undefined],
  ])('keeps of an error with %j the status code %s', async (fields, statusCode) => {
    await handle(called({ fields }));
    const [{ id }] = (await operations.list({ handler: 'api' })).deliveries as [any];
    const [attempt] = (await operations.show(id)).attemptRows;
    expect([attempt!.statusCode, attempt!.message]).toEqual([statusCode, errorDetails ? 'Refused' : undefined]);
  });

  it('calls a failure that a newer delivery has replaced "replaced", apart from JSON', async () => {
    await handle(changed({ fails: true }));
    await handle(changed({ fails: false }));
    const lines = (await command('list', '--handler', 'index')).trim().split('\n');
    expect(lines.map((line) => line.split(/ +/)[1]!).toSorted()).toEqual(['STATUS', 'replaced', 'succeeded']);
    const { deliveries } = JSON.parse(await command('list', '--handler', 'index', '--error', 'replaced', '--json'));
    expect(deliveries).toMatchObject([{ status: 'succeeded', lastError: 'replaced' }]);
    expect(await command('show', deliveries[0].id)).toMatch(/^status +replaced$/m);
  });
});
