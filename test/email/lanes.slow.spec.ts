import { setTimeout as sleep } from 'node:timers/promises';
import { MailerModule } from '@nestjs-modules/mailer';
import { cancelled, type Delivery, deliveryEvent, failed, type Handling, postponed, retry } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { Registry } from 'prom-client';
import { QueueCounter } from '../../libs/monitoring/src';
import { clockOf } from '../support/handlers/jobs';
import { useHandlers } from '../support/handlers/handlers';
import { changeAll } from '../support/change-all';
import type { DeliveriesApp, TestOptions } from '../support/deliveries-app';
import { record } from '../support/fixture';
import { flushReports } from '../support/reports';
import { gate, until } from '../support/until';
import { readers } from './support/harness';
import { type RelayRules, startRelay, smtp } from '../support/servers/relay';

const issued = deliveryEvent<string>('newsletter_issued');
const forgot = deliveryEvent<string>('password_forgotten');
const billed = deliveryEvent<string>('billed');
const channel = 'email.handlers';
const by = { actor: 'ada' };

const fixture = useHandlers();
/** Runs in each handler. What it returns replaces the email. */
let before: (to: string, handling: Handling) => any;

async function letterTo(to: string, handling: Handling) {
  return (await before(to, handling)) ?? { to, subject: 'Hello', text: 'Hello.' };
}

class Letters {
  @EmailHandler(issued, { name: 'newsletter' })
  newsletter(to: string, handling: Handling) {
    return letterTo(to, handling);
  }

  @EmailHandler(forgot, { name: 'reset' })
  reset(to: string, handling: Handling) {
    return letterTo(to, handling);
  }

  @EmailHandler(billed, { name: 'invoice', tenant: () => 'acme' })
  invoice(to: string, handling: Handling) {
    return letterTo(to, handling);
  }

  @EmailHandler(billed, { name: 'reminder', perSecond: 100 })
  reminder(to: string, handling: Handling) {
    return letterTo(to, handling);
  }
}

beforeEach(() => {
  before = () => undefined;
});

async function start(options: TestOptions = {}, rules: RelayRules = {}) {
  const relay = fixture.keep(await startRelay(rules));
  const mailer = MailerModule.forRoot({ transport: smtp(relay), defaults: { from: 'hello@shop.example' } });
  const app = await fixture.start([Letters], { retry: ['1h'], ...options, imports: [mailer, EmailModule.forRoot()] });
  return { app, relay };
}

const untilAllHaveErrors = () =>
  until('all were attempted', async () => (await fixture.deliveries()).every(({ error }) => error !== null));

async function metricsOf({ module }: DeliveriesApp, registry: Registry): Promise<string> {
  await flushReports(module);
  // The first call may join a count that began earlier.
  await module.get(QueueCounter).runOnce();
  await module.get(QueueCounter).runOnce();
  return registry.metrics();
}

it('shows each handler its lane and tenant, and stores its output', async () => {
  const seen = new Map<string, Delivery>();
  const { app } = await start({
    handlers: {
      around: ({ handler, delivery }, run) => {
        seen.set(handler, delivery);
        return run();
      },
    },
  });
  before = (_, { delivery }) => app.operations.setOutput(delivery, [delivery.lane, delivery.tenant]);
  await record(app, forgot('ada@example.com'), billed('ada@example.com'));
  await fixture.ended();

  const expected = { reset: ['reset', 'reset'], invoice: ['invoice', 'acme'], reminder: ['reminder', 'reminder'] };
  for (const [name, output] of Object.entries(expected)) {
    const delivery = seen.get(name)!;
    expect([delivery.lane, delivery.tenant, Object.isFrozen(delivery)]).toEqual([...output, true]);
    expect(await app.operations.waitFor(delivery.eventId, name, { timeout: 0 })).toMatchObject({ output });
  }
});

describe('the queue', () => {
  const rules: RelayRules = {};
  const shared = fixture.share(() => start({}, rules));
  afterEach(() => until('no email is being sent', () => shared().app.workers.inFlight === 0));

  it.each([
    ['is refused', () => undefined, 550],
    ['is deferred', () => undefined, 450],
    ['is postponed', () => postponed('1h'), undefined],
    ['asks for a pause', () => retry(429, { retryAfter: '1h' }), undefined],
  ])('holds back no other email of a handler if one %s', async (_, outcome, code) => {
    let calls = 0;
    before = (to) => (to.startsWith('reader') ? ((calls += 1), outcome()) : undefined);
    rules.onRecipient = (to) => (to.startsWith('reader') ? code : undefined);
    const { app, relay } = shared();
    relay.mailboxes.clear();
    await record(app, ...readers(5).map((to) => forgot(to)));
    const running = 'SELECT FROM deliveries.deliveries WHERE claim_token IS NOT NULL';
    await until('all have run', async () => calls >= 5 && (await fixture.database.query(running)).length === 0);

    await record(app, forgot('ada@example.com'));
    await until('the next email has arrived', () => relay.mailboxes.has('ada@example.com'));
    expect(await app.operations.pauses()).toEqual([]);
  });
});

it('pauses and resumes one email handler by its name', async () => {
  const { app, relay } = await start();
  const paused = await app.operations.pause({ channel, lane: 'newsletter' }, by);
  expect(paused).toMatchObject({ receiverName: 'newsletter' });
  expect(paused).not.toHaveProperty('warning');
  await record(app, issued('reader@example.com'));
  await record(app, forgot('ada@example.com'));
  await until('the reset has succeeded', async () => (await fixture.deliveries())[1]?.status === 'succeeded');
  expect((await fixture.deliveries())[0]).toMatchObject({ lane: 'newsletter', status: 'pending', attempts: 0 });
  const labels = (await app.operations.handlers()).filter(({ label }) => label === 'Paused');
  expect(labels).toMatchObject([{ name: 'newsletter', due: 1 }]);

  await app.operations.resume({ channel, lane: 'newsletter' }, by);
  await until('the newsletter has arrived', () => relay.mailboxes.has('reader@example.com'));
});

it('measures how long one email handler has failed while another succeeds', async () => {
  const registry = new Registry();
  const { app } = await start({ metrics: { registry } });
  before = (to) => (to.startsWith('reader') ? retry('no_template') : undefined);
  await record(app, ...readers(3).map((to) => issued(to)));
  await untilAllHaveErrors();
  await record(app, forgot('ada@example.com'));
  await until('the reset has succeeded', async () => (await fixture.deliveries())[3]?.status === 'succeeded');
  await flushReports(app.module);
  await clockOf(app).advance('5m');

  const metrics = await metricsOf(app, registry);
  const secondsOf = (handler: string): number =>
    Number(new RegExp(`handler_failure_seconds{channel="${channel}",handler="${handler}"} (.*)`).exec(metrics)![1]);
  expect(secondsOf('newsletter')).toBeGreaterThanOrEqual(300);
  expect(secondsOf('reset')).toBe(0);
});

it('gives a handler with a slow relay only its share of the slots', async () => {
  const answer = gate();
  let waiting = 0;
  const onMessage = async ([to]: string[]): Promise<undefined> => {
    if (to!.startsWith('reader')) {
      waiting += 1;
      await answer.passed;
    }
  };
  const { app, relay } = await start({}, { onMessage });
  try {
    await record(app, ...readers(30).map((to) => issued(to)));
    await until('the newsletter has taken its slots', () => waiting >= 9);
    // Only then does a send count as slow.
    await sleep(1_000);
    await record(app, forgot('ada@example.com'));
    await until('the reset has arrived', () => relay.mailboxes.has('ada@example.com'));
    expect(waiting).toBeLessThanOrEqual(15);
  } finally {
    answer.open();
  }
});

describe('unlike the deliveries of other handlers', () => {
  it('counts a cancelled email as failed, unless its handler has tenant or perSecond', async () => {
    const { app } = await start();
    before = () => cancelled('no_relay');
    await record(app, forgot('ada@example.com'), billed('ada@example.com'));
    await fixture.ended();
    await app.close();
    expect(app.tally.of(channel).failed).toBe(1);
  });

  it('sendNow finds the next email of any handler by the channel alone', async () => {
    const { app, relay } = await start();
    before = (_, { attempt }) => (attempt === 1 ? retry('not_yet') : undefined);
    await record(app, forgot('ada@example.com'));
    await untilAllHaveErrors();
    const [delivery] = await fixture.deliveries();
    expect(await app.operations.sendNow({ channel }, by)).toMatchObject({ id: delivery!.id });
    await until('it has arrived', () => relay.mailboxes.has('ada@example.com'));
  });

  it('a bulk retry goes on although its first emails fail again', async () => {
    const { app } = await start();
    before = () => failed('key_gone');
    await record(app, ...readers(12).map((to) => forgot(to)));
    await fixture.ended();
    await changeAll(app.operations, 'retry', { handler: 'reset', status: 'failed' });
    expect(await fixture.ended()).toMatchObject(Array(12).fill({ status: 'failed', attempts: 2 }));
  });
});
