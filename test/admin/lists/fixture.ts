import type { INestApplication, Type } from '@nestjs/common';
import { type DeliveryEvent, deliveryEvent, DeliveryOperations, failed } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { received } from 'nest-deliveries/webhooks';
import { Cancels } from '../../../libs/queue/src/workers/send/cancels';
import { from, receipt, templates } from '../../support/channels/email-kinds';
import { invoicePaid, post, startInboxApp } from '../../support/webhooks/inbox-app';
import { asApplication, subscribe } from '../../support/handlers/named-applications';
import { handlerOf } from '../../support/handlers/handlers';
import { startDeliveriesApp } from '../../support/deliveries-app';
import { startMailSink } from '../../support/mail-sink';
import { record, useApp } from '../../support/fixture';
import { flushReports } from '../../support/reports';
import { gate, until } from '../../support/until';
import { ServedPage } from '../../support/operators/served-page';
import { run } from '../../support/operators/stage-commands';

export interface Job {
  readonly does?: 'hang' | 'throw' | 'fail';
  readonly key?: string;
  readonly at?: string;
}

export const ada = { actor: 'ada' };

/** Each handler has a separate event type. */
export const jobOf = (handler: string) => deliveryEvent<Job>(`${handler.replace('-', '_')}_asked`);

export const jobs = (handler: string, count: number, job: Job = {}): DeliveryEvent[] =>
  Array.from({ length: count }, () => jobOf(handler)(job));

export const inDays = (days: number): string => new Date(Date.now() + days * 86_400_000).toISOString();

/** What the fixture leaves behind, by handler. */
export const filled: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  export: { running: 1, succeeded: 1 },
  crm: { retrying: 2, failed: 1, succeeded: 3 },
  // Has tenants, and a name that begins with another one.
  'crm-eu': { running: 1, retrying: 3, scheduled: 2 },
  'review-request': { scheduled: 200, cancelled: 1 },
  // One of them is replaced.
  reminder: { scheduled: 3 },
  // Blocked behind the failure.
  ledger: { failed: 1, due: 4 },
  // Paused.
  search: { due: 5 },
  // Subscribed, in a worker that is down.
  loyalty: { due: 6 },
  // Of the inbox.
  payments: { retrying: 1, succeeded: 1 },
  // Emails.
  welcome: { retrying: 2, scheduled: 1 },
  digest: { scheduled: 7 },
};

export const totalOf = (tab: string): number => Object.values(filled).reduce((sum, each) => sum + (each[tab] ?? 0), 0);

const notBefore = ({ at }: Job): Date | undefined => (at === undefined ? undefined : new Date(at));

function emailHandlerOf(name: string): Type {
  class Provider {
    @EmailHandler(jobOf(name), { name, notBefore })
    write(): never {
      throw new Error('No template');
    }
  }
  return Provider;
}

/** An application with handlers of every kind, and deliveries in every state. The operator `reader` may not act. */
export function useFilledLists() {
  const end = gate();
  const { database, keep } = useApp({ database: 'shared', tearDown: end.open });
  const work = async ({ does }: Job): Promise<unknown> => {
    if (does === 'throw') throw new TypeError('The CRM is closed');
    if (does === 'hang') await end.passed;
    return does === 'fail' ? failed('refused') : undefined;
  };
  const handler = (name: string, options = {}): Type => handlerOf(jobOf(name), { name, ...options }, work);
  const keyOf = ({ key }: Job): string => key!;
  const fixture = {
    database,
    app: undefined as unknown as INestApplication,
    operations: undefined as unknown as DeliveryOperations,
    root: '',
    page: (path: string, operator = 'ada') => ServedPage.open(fixture.root + path, `operator=${operator}`),
    api: async (path: string, body?: object): Promise<any> => {
      const sent = body && {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      };
      return (await fetch(`${fixture.root}api/${path}`, sent)).json();
    },
    command: async (...args: string[]): Promise<string> =>
      (await run({ app: fixture.app, logged: [] } as never, ...args)).text,
    record: (...events: DeliveryEvent[]) => record(fixture.app, ...events),
    ids: async (where: string): Promise<string[]> =>
      (await database.query<{ id: string }>(`SELECT id FROM deliveries.deliveries WHERE ${where} ORDER BY id`)).map(
        ({ id }) => id,
      ),
    reach: (count: number, where: string) =>
      until(`${count} deliveries have ${where}`, async () => (await fixture.ids(where)).length === count),
  };

  beforeAll(async () => {
    // Tests cancel the running jobs, and then restore their rows, so those jobs must go on.
    jest.spyOn(Cancels.prototype, 'checkAll').mockImplementation(() => {});
    const sink = keep(await startMailSink());
    const { url } = database;
    await (await asApplication('worker', () => startDeliveriesApp(url, [handler('loyalty')], subscribe))).close();
    const handlers = [
      ...['export', 'crm', 'search'].map((name) => handler(name)),
      handler('crm-eu', { tenant: keyOf, notBefore }),
      handler('review-request', { delay: '7d' }),
      handler('reminder', { latestOnly: keyOf, notBefore }),
      handler('ledger', { orderingKey: keyOf }),
      handlerOf(received('stripe'), { name: 'payments' }, (body) => work(body as Job)),
      ...['welcome', 'digest'].map(emailHandlerOf),
    ];
    fixture.app = await asApplication('shop', () =>
      startInboxApp(url, handlers, {
        pollInterval: '1s',
        sendTimeout: '1h',
        lease: '2h',
        retry: ['1h', '1h'],
        channels: { handlers: { workers: 10 } },
        admin: {
          guards: [{ canActivate: () => true }],
          isOperator: () => true,
          actor: () => 'ada',
          canAct: ({ headers }: any) => !headers.cookie?.includes('operator=reader'),
        },
        imports: [
          EmailModule.forRoot({ url: sink.url, from, kinds: [receipt], templates }),
          DeliveriesCommandModule.forRoot(),
        ],
      }),
    );
    keep(fixture.app);
    fixture.operations = fixture.app.get(DeliveryOperations);
    const base = await fixture.app.getUrl();
    fixture.root = `${base}/admin/deliveries/`;

    await fixture.operations.pause({ channel: 'handlers', lane: 'search' }, ada);
    await post(base, 'stripe', invoicePaid('evt_1'));
    await post(base, 'stripe', invoicePaid('evt_2', { does: 'throw' }));
    await fixture.record(
      ...jobs('export', 1),
      ...jobs('crm', 3),
      ...jobs('crm', 2, { does: 'throw' }),
      ...jobs('crm', 1, { does: 'fail' }),
      ...jobs('crm-eu', 3, { key: 'acme', does: 'throw' }),
      ...jobs('crm-eu', 2, { key: 'hooli', at: inDays(9) }),
      ...jobs('review-request', 201),
      ...jobs('reminder', 1, { key: 'a', at: inDays(2) }),
      ...jobs('reminder', 1, { key: 'b', at: inDays(1) }),
      ...jobs('ledger', 1, { key: 'a', does: 'fail' }),
      ...jobs('ledger', 4, { key: 'a' }),
      ...jobs('search', 5),
      ...jobs('loyalty', 6),
      ...jobs('welcome', 2),
      ...jobs('welcome', 1, { at: inDays(4) }),
      ...jobs('digest', 7, { at: '9000-01-01T00:00:00.001Z' }),
    );
    await fixture.reach(
      totalOf('retrying') + totalOf('failed') + totalOf('succeeded'),
      'attempts > 0 AND claim_token IS NULL',
    );
    await fixture.record(
      ...jobs('export', 1, { does: 'hang' }),
      ...jobs('crm-eu', 1, { key: 'hooli', does: 'hang' }),
      ...jobs('reminder', 1, { key: 'a', at: inDays(3) }),
    );
    await fixture.reach(totalOf('running'), 'claim_token IS NOT NULL');
    await flushReports(fixture.app);
    await fixture.operations.cancel((await fixture.ids(`lane = 'review-request'`))[0]!, ada);
  }, 120_000);

  return fixture;
}
