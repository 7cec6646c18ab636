import { once } from 'node:events';
import type { Type } from '@nestjs/common';
import { MailerModule } from '@nestjs-modules/mailer';
import { DeliveryRecorder, type Handling, retry } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { received } from 'nest-deliveries/webhooks';
import { record } from '../support/fixture';
import { idle } from '../support/idle';
import { until } from '../support/until';
import { invoicePaid, post, startInboxApp } from '../support/webhooks/inbox-app';
import { clockOf, gate } from '../support/handlers/jobs';
import { handlerOf, orderPaid, orders, useHandlers } from '../support/handlers/handlers';

const fixture = useHandlers();
const quickStop = { shutdownGrace: 1 };

type Run = (payload: unknown, handling: Handling) => Promise<never>;

const untilAborted: Run = async (_, { signal }) => {
  await once(signal, 'abort');
  throw signal.reason;
};

function everyKind(run: Run): Type[] {
  class Mail {
    @EmailHandler(orderPaid, { name: 'mail' })
    write(payload: unknown, handling: Handling) {
      return run(payload, handling);
    }
  }
  return [
    Mail,
    handlerOf(orderPaid, { name: 'plain' }, run),
    handlerOf(orderPaid, { name: 'transactional', transactional: true }, run),
    handlerOf(orderPaid, { name: 'ordered', orderingKey: () => 'all' }, run),
    handlerOf(orderPaid, { name: 'latest', latestOnly: () => 'all' }, run),
    handlerOf(received('stripe'), { name: 'inbox' }, run),
  ];
}

it('uses up no attempt and no step of the backoff, for every kind of handler', async () => {
  const limits = { maxAttempts: 2, retry: ['1h', '5h', '9h'] } as const;
  const numbers: number[] = [];
  const handlers = everyKind((payload, handling) => {
    numbers.push(handling.attempt);
    return handling.attempt <= 2 ? untilAborted(payload, handling) : Promise.reject(new RangeError('No space'));
  });
  const deploy = () =>
    startInboxApp(fixture.database.url, handlers, {
      ...quickStop,
      handlers: limits,
      channels: { 'email.handlers': limits },
      imports: [MailerModule.forRoot({ transport: { jsonTransport: true } }), EmailModule.forRoot()],
    });
  const begun = (attempt: number) =>
    until(`attempt ${attempt} has begun`, () => numbers.length === attempt * handlers.length);

  const first = fixture.keep(await deploy());
  await record({ recorder: first.get(DeliveryRecorder) }, ...orders(1));
  await post(await first.getUrl(), 'stripe', invoicePaid());
  await begun(1);
  await first.close();
  const second = fixture.keep(await deploy());
  await begun(2);
  await second.close();
  expect(fixture.errors).toEqual([]);
  fixture.keep(await deploy());
  await begun(3);
  await idle(fixture.database);
  expect(
    await fixture.database.query(
      `SELECT status, round(date_part('epoch', due_at - now()) / 3600) AS hours FROM deliveries.deliveries`,
    ),
  ).toEqual(handlers.map(() => ({ status: 'pending', hours: 1 })));

  await fixture.database.query('UPDATE deliveries.deliveries SET due_at = now()');
  expect(await fixture.ended()).toMatchObject(handlers.map(() => ({ status: 'failed', attempts: 4 })));
  expect(numbers).toEqual([1, 2, 3, 4].flatMap((number) => handlers.map(() => number)));
});

it('counts an attempt whose handler only calls its own error "shutdown"', async () => {
  const app = await fixture.start([handlerOf(orderPaid, { name: 'crm', retry: [1] }, () => retry('shutdown'))]);
  await record(app, ...orders(1));
  expect(await fixture.ended()).toMatchObject([{ status: 'failed', attempts: 2 }]);
});

it('does not report an interrupted delivery as failing while others of its key wait', async () => {
  let runs = 0;
  const exporter = handlerOf(orderPaid, { name: 'export', sendTimeout: '1h', orderingKey: () => 'all' }, (...call) => {
    runs += 1;
    return untilAborted(...call);
  });
  const first = await fixture.start([exporter], quickStop);
  await record(first, ...orders(2));
  await until('the export runs', () => runs === 1);
  await first.close();
  const api = await fixture.start([exporter], { workers: 0 });
  await clockOf(api).advance('2m');
  await fixture.start([exporter], quickStop);
  await until('the export runs again', () => runs === 2);
  expect(await api.operations.situation()).toMatchObject({ severity: 'ok' });
});

describe('a handler that returns when its signal aborts', () => {
  it('runs again after a shutdown, unless it never looked at the signal', async () => {
    let runs = 0;
    const aborted = gate();
    const givesUp = async (_: unknown, { signal }: Handling): Promise<void> => {
      runs += 1;
      await once(signal, 'abort');
      aborted.open();
    };
    const app = await fixture.start(
      [
        handlerOf(orderPaid, { name: 'export' }, givesUp),
        handlerOf(orderPaid, { name: 'ledger', transactional: true }, givesUp),
        handlerOf(orderPaid, { name: 'slow' }, () => ((runs += 1), aborted.opened)),
      ],
      quickStop,
    );
    await record(app, ...orders(1));
    await until('all run', () => runs === 3);
    await app.close();
    expect((await fixture.deliveries()).map(({ status }) => status)).toEqual(['pending', 'pending', 'succeeded']);
    expect(fixture.warnings).toEqual([]);
  });
});
