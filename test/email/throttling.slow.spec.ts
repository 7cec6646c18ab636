import { DeliveryDrainer, retry, succeeded } from 'nest-deliveries';
import { EmailHealthIndicator } from 'nest-deliveries/email';
import { overdueSql } from '../../libs/monitoring/src/backlog/overdue.sql';
import { firstLine, plainLine } from '../../libs/operations/src/judging/situation/text/first-line';
import type { DeliveriesApp } from '../support/deliveries-app';
import { longOnly } from '../support/long-run';
import { until } from '../support/until';
import { readers, statuses, useMail } from './support/harness';
import { type RelayRules, reply, startRelay } from '../support/servers/relay';

// The simulation tests how fast a throttled backlog goes: test/queue/simulation/throttling.extended.spec.ts.

const mail = useMail();

const throttled = '454 Throttling failure: Maximum sending rate exceeded.';
const noRetrySoon = { retry: [3_600_000] };

const learnedRates = () => mail.database.query('SELECT id FROM deliveries.webhook_paces WHERE learned IS NOT NULL');
const untilLearned = () => until('a rate is learned', async () => (await learnedRates()).length > 0);
const untilAllTried = () => until('all were tried', async () => (await mail.rows()).every(({ error }) => error));

async function startAt(rules: RelayRules, options: Parameters<typeof mail.start>[1] = {}) {
  const relay = mail.keep(await startRelay({ onLogin: () => undefined, ...rules }));
  return mail.start(relay.port, options);
}

it('slows down for a relay that throttles, stays up, and warns once', async () => {
  let window = { second: 0, calls: 0 };
  const onMessage = () => {
    const second = Math.floor(performance.now() / 1_000);
    window = { second, calls: second === window.second ? window.calls + 1 : 1 };
    return window.calls > 8 ? throttled : undefined;
  };
  const { app, send } = await startAt({ onMessage });

  await send(...readers(30));
  await untilLearned();

  expect(await app.module.get(EmailHealthIndicator).check()).toMatchObject({ email: { status: 'up' } });
  expect(statuses(await mail.ended(60_000))).toEqual({ succeeded: 30 });
  expect(mail.log().filter((line) => line.includes('asks to slow down'))).toEqual([
    expect.stringContaining('perSecond'),
  ]);
});

it.each([
  ['Gmail', '421 4.3.0 Temporary System Problem. Try again later.'],
  ...longOnly<[string, string]>(
    ['Exchange', '421 4.4.2 Message submission rate for this client has exceeded the configured limit'],
    ['Microsoft 365', '432 4.3.2 STOREDRV.ClientSubmit; sender thread limit exceeded'],
  ),
])('slows down and stays up for a relay that accepts some emails, and defers others as %s does', async (_, answer) => {
  let isOpen = true;
  const { app, send } = await startAt({ onMessage: () => (isOpen ? undefined : answer) }, noRetrySoon);
  const sendAndWait = async (accepts: boolean, to: string) => {
    isOpen = accepts;
    await send(to);
    await until('it was tried', async () => (await mail.rows()).every((row) => row.error || row.status !== 'pending'));
  };
  await sendAndWait(false, 'first@example.com');
  await sendAndWait(true, 'second@example.com');

  isOpen = false;
  await send(...readers(6));

  await untilLearned();
  expect(await mail.pauses()).toEqual([]);
  expect(await app.module.get(EmailHealthIndicator).check()).toMatchObject({ email: { status: 'up' } });
});

it.each<[string, RelayRules]>([
  ['defers logins', { onLogin: () => 454 }],
  ['has too many connections', { onMessage: () => '432 4.3.2 Concurrent connections limit exceeded' }],
  ['throttles with a permanent code', { onMessage: () => '554 Too many messages, slow down' }],
])('slows down for a relay that %s', async (_, rules) => {
  const { send } = await startAt(rules, noRetrySoon);

  await send(...readers(6));

  await untilLearned();
  expect(statuses(await mail.rows())).toEqual({ pending: 6 });
});

it.each([
  ['454 4.7.0 Too many login attempts, please try again later.', 'up'],
  ['454 4.7.0 Temporary authentication failure', 'degraded'],
])('if the relay answers the health check with "%s", it is %s', async (answer, status) => {
  const relay = mail.keep(
    await startRelay({ onLogin: () => undefined }, { onAuth: (_, __, done) => done(reply(answer)) }),
  );
  const { app } = await mail.start(relay.port);

  expect(await app.module.get(EmailHealthIndicator).check()).toMatchObject({ email: { status } });
});

it('slows down for a provider that answers 429, and pauses for its Retry-After', async () => {
  const transport = { send: async () => ({ outcome: retry(429, { retryAfter: '50' }) }) };
  const { send } = await mail.start(undefined, { email: { transport } });

  await send(...readers(6));

  await untilLearned();
  const pauses = await mail.database.query(
    `SELECT (learned->>'resumesAt')::float8 - (learned->>'cutAt')::float8 AS ms FROM deliveries.webhook_paces WHERE learned IS NOT NULL`,
  );
  expect(pauses).toEqual([{ ms: expect.closeTo(50_000) }]);
});

it.each<[string, RelayRules, number, object]>([
  ['a recipient is throttled', { onRecipient: () => '450 4.7.1 Too many messages, slow down' }, 8, {}],
  ['the relay accepts nothing, and names no rate', { onMessage: () => '451 4.3.0 Try again later' }, 8, {}],
  ['only three emails are throttled', { onMessage: () => throttled }, 3, {}],
  ['the module has a perSecond', { onMessage: () => throttled }, 8, { perSecond: 100 }],
])('learns no rate if %s', async (_, rules, count, email) => {
  const { send } = await startAt(rules, { ...noRetrySoon, email });

  await send(...readers(count));

  await untilAllTried();
  expect(await learnedRates()).toEqual([]);
});

it('sends without a rate if that cannot be stored', async () => {
  let calls = 0;
  const transport = { send: async () => ({ outcome: (calls += 1) > 10 ? succeeded() : retry(429) }) };
  const { send } = await mail.start(undefined, { email: { transport } });
  await mail.database.query('ALTER TABLE deliveries.webhook_paces RENAME TO away');

  await send(...readers(20));

  expect(statuses(await mail.ended())).toEqual({ succeeded: 20 });
});

it('sends a link while the relay refuses the alerts for another mailbox, which wait in front of it', async () => {
  const alerts = 'alerts@example.com';
  let refusals = 0;
  const onMessage = ([to]: string[]) => {
    if (to !== alerts) return undefined;
    refusals += 1;
    return '451 4.7.1 Ratelimit "to" exceeded';
  };
  const relay = mail.keep(await startRelay({ onLogin: () => undefined, onMessage }));
  const { send } = await mail.start(relay.port, noRetrySoon);
  await send(...Array.from({ length: 60 }, () => alerts));
  await untilLearned();

  await send('ada@example.com');

  await until('the link has arrived', () => relay.received('ada@example.com').length === 1, 40_000);
  expect(refusals).toBeLessThan(60);
});

it('a drain returns when only a long pause is left', async () => {
  let calls = 0;
  const send = async () => ({ outcome: (calls += 1) <= 10 ? succeeded() : retry(429, { retryAfter: '60' }) });
  const started = await mail.start(undefined, { email: { transport: { send } }, workers: 0, ...noRetrySoon });
  await started.send(...Array.from({ length: 60 }, (_, n) => `reader@${n}.example.com`));

  const drained = await started.app.module.get(DeliveryDrainer).drain({ for: '30s', cleanUp: false });

  expect(drained).toMatchObject({ succeeded: 10, complete: true });
  expect(calls).toBeLessThan(60);
});

describe('an old backlog', () => {
  async function situationOfBacklog(app: DeliveriesApp) {
    const markSql = `SELECT FROM deliveries.webhook_paces WHERE id = 'paced email'`;
    await until('emails wait for the rate', async () => (await mail.database.query(markSql)).length > 0);
    await mail.database.query(
      `UPDATE deliveries.deliveries
          SET created_at = now() - interval '5 min', waiting_since = now() - interval '5 min', due_at = now() - interval '5 min'
        WHERE status = 'pending'`,
    );
    return app.operations.situation();
  }

  it.each([
    ['a learned rate', undefined],
    ['the perSecond of the module', 1],
  ])('under %s is a note, and not overdue', async (_, perSecond) => {
    let calls = 0;
    const isRefused = () => perSecond === undefined && (calls += 1) % 10 !== 1;
    const transport = { send: async () => ({ outcome: isRefused() ? retry(429) : succeeded() }) };
    const { app, send } = await mail.start(undefined, { email: { transport, perSecond }, ...noRetrySoon });
    await send(...readers(150));

    const situation = await situationOfBacklog(app);

    expect(situation).toMatchObject({ kind: 'behind', severity: 'note', channel: 'email', further: [] });
    expect(plainLine(firstLine(situation))).toContain('It is sent as fast as its rate limit allows.');
    expect(await mail.database.query(overdueSql('deliveries'), ['email'])).toEqual([{ overdue: null }]);
  });
});
