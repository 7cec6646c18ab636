import { Injectable, Module } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { received } from 'nest-deliveries/webhooks';
import { Registry } from 'prom-client';
import { runCommand } from '../support/operators/commands';
import { record } from '../support/fixture';
import { until } from '../support/until';
import { invoicePaid, post, startInboxApp } from '../support/webhooks/inbox-app';
import { handlerOf, orderPaid, orders, useHandlers } from '../support/handlers/handlers';

const fixture = useHandlers();
afterEach(() => fixture.database.truncate('deliveries.delivery_receivers'));

@Injectable()
class Anyone {
  canActivate(context: any) {
    context.switchToHttp().getRequest().user = { email: 'ops@example.com' };
    return true;
  }
}

/** Has no handlers, like the package's own command. */
@Module({
  imports: [
    ScheduleModule.forRoot(),
    DeliveriesModule.forRootAsync({ useFactory: () => ({ connection: fixture.database.url }) }),
    DeliveriesCommandModule.forRoot(),
  ],
})
class Commands {}

it.each([
  { of: 'an event', event: orderPaid, sender: '', shown: 'third', destination: 'third (order_paid)' },
  {
    of: 'a webhook',
    event: received('stripe'),
    sender: 'stripe',
    shown: 'third (from stripe)',
    destination: 'third (from stripe)',
  },
])(
  'of three handlers of $of, operators see the one that throws for a day, and retry it',
  async ({ event, sender, shown, destination }) => {
    const ran: string[] = [];
    let isBroken = true;
    const handlers = ['first', 'second', 'third'].map((name) =>
      handlerOf<unknown>(event, { name }, () => {
        if (name === 'third' && isBroken) throw new TypeError('a bug');
        ran.push(name);
      }),
    );
    const registry = new Registry();
    const app = fixture.keep(
      await startInboxApp(fixture.database.url, handlers, {
        imports: [DeliveriesTestingModule],
        admin: { guards: [Anyone], isOperator: () => true },
        metrics: { registry },
        channels: { handlers: { retry: ['1m', '1m', '1h', '23h'] } },
      }),
    );
    const [base, tester] = [await app.getUrl(), app.get(DeliveriesTester)];
    if (sender) await post(base, 'stripe', invoicePaid());
    else await tester.recorder.transaction((tx) => tester.recorder.record(tx, orderPaid({ orderId: '1' })));
    const page = async (path: string) => (await fetch(`${base}/admin/deliveries/${path}`)).text();
    const command = async (...args: string[]) => (await runCommand(args, fixture.database.url, Commands)).stdout;
    await tester.drain({ until: '5m' });
    expect(ran.toSorted()).toEqual(['first', 'second']);
    expect(fixture.errors[0]).toMatch(/^Handler "third" failed .*TypeError: a bug\n.*operators\.slow\.spec/s);
    // Reports are written in the background, with the real time.
    await until('the failures are reported', async () => {
      return (await fixture.database.query('SELECT FROM deliveries.delivery_receivers WHERE failures = 3')).length;
    });
    await tester.clock.advance('2m');
    expect(/<h1.*?<\/h1>/s.exec(await page('now'))![0]).toContain(shown);
    expect(await command('situation')).toMatch(/^third .*TypeError/);

    await tester.settled();
    const [{ id, status, error }] = (await tester.recordedFor('third')) as [any];
    expect({ status, error }).toEqual({ status: 'failed', error: 'TypeError' });
    expect(await page('messages?status=failed')).toContain(shown);
    expect(await command('list', '--status', 'failed')).toContain(destination);
    expect((await registry.metrics()).match(/^deliveries_handler.*"failed"} [1-9]$/gm)).toEqual([
      `deliveries_handler_attempts_total{handler="third",sender="${sender}",outcome="failed"} 1`,
    ]);

    isBroken = false;
    const form = await fetch(`${base}/admin/deliveries/messages/${id}`);
    const token = /name="token"\s+value="([^"]+)"/.exec(await form.text())![1]!;
    const cookie = form.headers
      .getSetCookie()
      .map((each) => each.split(';')[0])
      .join('; ');
    const headers = { cookie, origin: base, 'sec-fetch-site': 'same-origin' };
    const retry = { method: 'POST', headers, body: new URLSearchParams({ id, token }), redirect: 'manual' } as const;
    expect((await fetch(`${base}/admin/deliveries/retry`, retry)).status).toBe(303);
    await tester.drain();
    expect(ran.toSorted()).toEqual(['first', 'second', 'third']);
  },
);

it.each([
  ['30m', '3d', false],
  ['30d', '30m', true],
] as const)(
  'tells by the maxAge %s of a failing handler, not by the %s of the channel, whether its events expire',
  async (own, maxAge, isSafe) => {
    const broken = handlerOf(orderPaid, { name: 'crm', maxAge: own, retry: ['1s', '1s', '10m'] }, () =>
      Promise.reject(new Error()),
    );
    const app = await fixture.start([broken], {
      imports: [DeliveriesTestingModule],
      channels: { handlers: { maxAge } },
    });
    const tester = app.module.get(DeliveriesTester);
    await record(app, ...orders(1));
    await tester.drain({ until: '5s' });
    await until('the failures are reported', async () => {
      return (await fixture.database.query('SELECT FROM deliveries.delivery_receivers WHERE failures = 3')).length;
    });
    await tester.clock.advance('2m');
    expect(await app.operations.situation()).toMatchObject({ kind: 'receiver_fails', isSafe });
  },
);
