import { DeliveriesHealthIndicator, DeliveryDrainer } from 'nest-deliveries';
import { QueueCounter } from '../../../../libs/monitoring/src';
import { overdueSql } from '../../../../libs/monitoring/src/backlog/overdue.sql';
import { Doctor } from '../../../../libs/operations/src';
import { firstLine, plainLine } from '../../../../libs/operations/src/judging/situation/text/first-line';
import { resetQueue } from '../../../support/database/reset-queue';
import { type FixtureOptions, useApp } from '../../../support/fixture';
import type { Answer } from '../../../support/receiver';
import { gate, until } from '../../../support/until';
import { type Customer, idsAt, SenderApp } from '../../../support/webhooks/sender-app';
import { newKeyring } from '../../../support/webhooks/webhooks-app';

// The simulation tests how fast a throttled backlog goes: test/queue/simulation/throttling.extended.spec.ts.

const slowDown = (seconds: number): Answer => ({ status: 429, headers: { 'retry-after': String(seconds) } });

const webhooks = { keyring: newKeyring() };

/** `useApp` with the steps that the tests below have in common. */
function useThrottling(options?: FixtureOptions) {
  const fixture = useApp(options);

  async function start(workers = true): Promise<SenderApp> {
    const deliveries = { channels: { webhooks: { retry: [3_600_000] } } };
    return fixture.keep(await SenderApp.start(fixture.database.url, { workers, webhooks, deliveries }));
  }

  const hasLearned = async (id: string): Promise<boolean> =>
    (await fixture.database.query('SELECT FROM deliveries.webhook_paces WHERE learned IS NOT NULL AND id = $1', [id]))
      .length > 0;
  const untilLearned = (id: string) => until('a rate is learned', () => hasLearned(id));

  /** Lets the endpoint accept one message, and then gives it this answer. */
  async function acceptOneThen(customer: Customer, answer: Answer | Promise<Answer>): Promise<void> {
    await customer.publish();
    await fixture.reach(1, 'succeeded');
    customer.receiver.answer(() => answer);
  }

  /** Waits until a refusal is stored, and returns how many attempts it has counted. */
  async function attemptsAfterRefusal(): Promise<number> {
    const refused = `status = 'pending' AND claim_token IS NULL AND due_at > created_at + interval '1 s'`;
    const row = await until('the refusal is stored', async () => (await fixture.rows(refused))[0]);
    return Number(row.attempts);
  }

  /** Returns a customer with 30 messages that it has refused with this answer. */
  async function throttledBacklog(sender: SenderApp, answer: Answer): Promise<Customer> {
    const customer = await sender.customer();
    await acceptOneThen(customer, answer);
    await sender.publish(customer.tenant, 'order.refunded', 30);
    await untilLearned(customer.id);
    await until(
      'the refusals are logged',
      async () => (await customer.own.endpoint(customer.id)).lastAttempt?.status === 429,
    );
    return customer;
  }

  return { ...fixture, start, untilLearned, acceptOneThen, attemptsAfterRefusal, throttledBacklog };
}

describe('an application with workers', () => {
  const fixture = useThrottling({ database: 'shared' });
  const { untilLearned, acceptOneThen, attemptsAfterRefusal, throttledBacklog } = fixture;
  const shared = fixture.share(() => fixture.start());

  // The process remembers rates by endpoint, and each test has a new one.
  afterEach(() => resetQueue(shared().app));

  it('sends everything to an endpoint that throttles, and counts its refusals as no failures', async () => {
    const sender = shared();
    const { tenant, receiver, own, id } = await sender.customer();
    let window = { second: 0, calls: 0 };
    receiver.answer(() => {
      const second = Math.floor(performance.now() / 1_000);
      window = { second, calls: second === window.second ? window.calls + 1 : 1 };
      return window.calls > 8 ? slowDown(1) : 204;
    });

    await sender.publish(tenant, 'order.paid', 24);

    const ended = await fixture.ended();
    expect(ended).toMatchObject(Array.from({ length: 24 }, () => ({ status: 'succeeded', attempts: 1 })));
    await until('all are logged', async () => (await own.endpoint(id)).recent.accepted === 24);
    expect(await own.endpoint(id)).toMatchObject({ condition: { label: 'working' }, recent: { failed: 0 } });
    expect(await own.statistics(id, { period: '1h' })).toMatchObject({ accepted: 24, successRate: 1 });
    expect((await own.attempts(id)).items).toContainEqual(expect.objectContaining({ status: 429 }));
  });

  it.each([
    ['a Retry-After of a minute', 0, slowDown(60)],
    ['a longer Retry-After', 1, slowDown(61)],
    ['another status', 1, { status: 503, headers: { 'retry-after': '30' } }],
  ])('after %s, the message has made %i attempts', async (_, attempts, answer) => {
    const customer = await shared().customer();
    await acceptOneThen(customer, answer);

    await customer.publish();

    expect(await attemptsAfterRefusal()).toBe(attempts);
  });

  it('sends the other types to an endpoint that answers 429 to one, and names that type', async () => {
    const sender = shared();
    const customer = await sender.customer();
    const { tenant, receiver, own, id } = customer;
    await acceptOneThen(customer, 204);
    receiver.answer(({ body }) => (JSON.parse(body.toString()).type === 'order.refunded' ? slowDown(1) : 204));
    await sender.publish(tenant, 'order.refunded', 30);
    await untilLearned(id);

    await sender.publish(tenant, 'order.paid', 20);

    await until('all are accepted', async () => (await fixture.rows(`status = 'succeeded'`)).length === 21, 45_000);
    const { condition } = await until('a type is named', async () => {
      const endpoint = await own.endpoint(id);
      return endpoint.condition.rejected.length > 0 && endpoint;
    });
    expect(condition).toMatchObject({ label: 'rejecting', rejected: [{ type: 'order.refunded', status: 429 }] });
  });

  it('counts a 429 as an attempt if the endpoint has accepted nothing', async () => {
    const customer = await shared().customer();
    customer.receiver.answer(() => slowDown(30));

    await customer.publish();

    expect(await attemptsAfterRefusal()).toBe(1);
  });

  it('counts a 429 as an attempt if the endpoint has its own perSecond', async () => {
    const customer = await shared().customer({ perSecond: 100 });
    await acceptOneThen(customer, slowDown(30));

    await customer.publish();

    expect(await attemptsAfterRefusal()).toBe(1);
  });

  it.each([
    ['4 minutes', 0],
    ['6 minutes', 1],
  ])('if another process has seen the last acceptance %s ago, a 429 counts as %i attempts', async (age, attempts) => {
    const customer = await shared().customer();
    customer.receiver.answer(() => slowDown(30));
    await fixture.database.query(
      'INSERT INTO deliveries.webhook_paces (id, next_at, accepted_at) VALUES ($1, now(), now() - $2::interval)',
      [customer.id, age],
    );

    await customer.publish();

    expect(await attemptsAfterRefusal()).toBe(attempts);
  });

  it('sends a backlog after a repair, without waiting for the end of the pause', async () => {
    const sender = shared();
    const customer = await throttledBacklog(sender, slowDown(60));
    const repaired = await sender.receiver();
    const storedPauseSql = `SELECT FROM deliveries.delivery_lanes
      WHERE lane = $1 AND NOT EXISTS (SELECT FROM deliveries.deliveries WHERE status = 'pending' AND claim_token IS NOT NULL)`;
    await until(
      'the refusals are stored',
      async () => (await fixture.database.query(storedPauseSql, [customer.id])).length > 0,
    );

    await customer.own.update(customer.id, { url: repaired.url });

    await until('the new receiver gets all messages', () => repaired.arrivals.length >= 30, 45_000);
    expect(new Set(idsAt(repaired)).size).toBe(30);
  });

  it('ignores the pause that the old receiver asks for after a repair', async () => {
    const sender = shared();
    const customer = await sender.customer();
    const [repaired, refusal] = [await sender.receiver(), gate()];
    await acceptOneThen(
      customer,
      refusal.passed.then(() => slowDown(60)),
    );
    await customer.publish();
    await until('the request is in flight', () => customer.receiver.arrivals.length === 2);

    await customer.own.update(customer.id, { url: repaired.url });
    refusal.open();

    await until('the new receiver gets the message', () => repaired.arrivals.length > 0, 45_000);
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }, { status: 'succeeded', attempts: 1 }]);
  });
});

describe('an old backlog of one type, with another type behind it, at an endpoint that throttles briefly', () => {
  const fixture = useThrottling();
  const { start, untilLearned } = fixture;

  /** The endpoint refuses all but its first request, until `open` has seen a learned rate. */
  async function oldBacklog() {
    const sender = await start(false);
    const { tenant, id, receiver, publish } = await sender.customer();
    await sender.publish(tenant, 'order.refunded', 120);
    await publish('order.paid');
    await sender.tester.clock.advance('10m');
    let calls = 0;
    receiver.answer(() => ((calls += 1) === 1 ? 204 : 429));
    const open = async () => {
      await untilLearned(id);
      receiver.answer(() => 204);
    };
    return { app: sender.app, open };
  }

  it('goes out in one drain', async () => {
    const { app, open } = await oldBacklog();

    const [drained] = await Promise.all([app.get(DeliveryDrainer).drain({ for: '2m', cleanUp: false }), open()]);

    expect(drained).toMatchObject({ succeeded: 121, complete: true });
  });

  it('gives way for seconds, not for minutes', async () => {
    const { open } = await oldBacklog();

    await Promise.all([start(), open()]);

    await until('some are sent', async () => (await fixture.rows(`status = 'succeeded'`)).length > 10);
    expect(await fixture.rows(`claim_token IS NULL AND due_at > now() + interval '1 min'`)).toEqual([]);
  });
});

describe('a 429 counts as an attempt', () => {
  const fixture = useThrottling();
  const { start, acceptOneThen, attemptsAfterRefusal } = fixture;

  it('if the rate cannot be stored', async () => {
    const customer = await (await start()).customer();
    await acceptOneThen(customer, slowDown(30));
    await fixture.database.query('ALTER TABLE deliveries.webhook_paces ADD CHECK (false) NOT VALID');

    await customer.publish();

    expect(await attemptsAfterRefusal()).toBe(1);
  });

  it('in the testing kit', async () => {
    const sender = await start(false);
    const customer = await sender.customer();
    await customer.publish();
    await sender.tester.drain();
    customer.receiver.answer(() => slowDown(30));

    await customer.publish();
    await sender.tester.drain();

    expect(await attemptsAfterRefusal()).toBe(1);
  });
});

describe('a backlog at an endpoint that has asked to slow down', () => {
  const fixture = useThrottling();

  it('is a note for operators, and no fault of the customer', async () => {
    const sender = await fixture.start();
    const customer = await fixture.throttledBacklog(sender, slowDown(1));
    await fixture.database.query(
      `UPDATE deliveries.deliveries
          SET created_at = now() - interval '5 min', waiting_since = now() - interval '5 min', due_at = now() - interval '5 min'
        WHERE status = 'pending'`,
    );

    const situation = await until('the backlog is noticed', async () => {
      const current = await sender.operations.situation();
      return current.kind === 'behind' && current;
    });

    expect(situation).toMatchObject({ severity: 'note', receiver: { lane: customer.id }, further: [] });
    expect(plainLine(firstLine(situation))).toContain('It is sent as fast as its rate limit allows.');
    const { condition } = await customer.own.endpoint(customer.id);
    expect(condition).toMatchObject({ label: 'behind', delayedBy: 'rate_limit', rejected: [], lastFailure: undefined });
  });
});

describe('an old backlog at an endpoint with its own perSecond', () => {
  const fixture = useThrottling();
  const { start } = fixture;

  /** Leaves the rows as a worker does between two requests. Its first free permit is this many seconds ahead. */
  async function backlogAt(perSecond: number, permitInSeconds: number) {
    const sender = await start(false);
    const { tenant, id } = await sender.customer({ perSecond });
    await sender.publish(tenant, 'order.paid', 30);
    await fixture.database.query(
      `UPDATE deliveries.deliveries
          SET created_at = now() - interval '1 h', waiting_since = now() - interval '1 h', due_at = now() - interval '1 h'`,
    );
    await fixture.database.query(
      `INSERT INTO deliveries.webhook_paces (id, next_at) VALUES ($1, now() + $2::float8 * interval '1 s')`,
      [id, permitInSeconds],
    );
    const [row] = await fixture.database.query(overdueSql('deliveries'), ['webhooks']);
    await sender.app.get(QueueCounter).runOnce();
    const { deliveries: readiness } = await sender.app.get(DeliveriesHealthIndicator).readiness();
    const problems = (await sender.app.get(Doctor).examine()).filter(({ status }) => status !== 'ok');
    return { sender, overdueSeconds: row!.overdue, readiness, problems: JSON.stringify(problems) };
  }

  it('is not overdue while the rate is used up, and is a note for operators', async () => {
    const { sender, overdueSeconds, readiness, problems } = await backlogAt(0.1, 60);

    expect(overdueSeconds).toBeNull();
    expect(readiness).toMatchObject({ status: 'up' });
    expect(problems).not.toContain('has been due');
    const situation = await sender.operations.situation();
    expect(situation).toMatchObject({ kind: 'behind', severity: 'note', further: [] });
    expect(plainLine(firstLine(situation))).toContain('It is sent as fast as its rate limit allows.');
  });

  it.each([
    [1, -4],
    [1_000, 0],
  ])('is overdue if the workers leave a rate of %i unused', async (perSecond, permitInSeconds) => {
    const { overdueSeconds, readiness, problems } = await backlogAt(perSecond, permitInSeconds);

    expect(overdueSeconds).toBeGreaterThan(3_000);
    expect(readiness).toMatchObject({ status: 'degraded', degraded: [expect.stringContaining('has been due')] });
    expect(problems).toContain('has been due');
  });
});
