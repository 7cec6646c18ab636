import { Logger } from '@nestjs/common';
import { ChannelPauses, DeliveriesHealthIndicator, InvalidRequestError } from 'nest-deliveries';
import { EmailHealthIndicator, EmailModule, InvalidEmailError } from 'nest-deliveries/email';
import { WakeUps } from '../../libs/queue/src';
import { captureLog } from '../support/captured-log';
import { useApp } from '../support/fixture';
import { gate, until } from '../support/until';
import { startDeliveriesApp, type DeliveriesApp } from '../support/deliveries-app';
import { from, receipt, templates } from '../support/channels/email-kinds';
import { startRawRelay, type RawRelay } from './support/raw-relay';
import { News, ordered, Receipts, startEmailApp } from './support/receipts';
import { startRelay, type RelayRules, type TestRelay } from '../support/servers/relay';

const { database, ended, keep, onCleanup } = useApp({ tearDown: () => jest.restoreAllMocks() });

async function relayWith(...given: Parameters<typeof startRelay>): Promise<TestRelay> {
  return keep(await startRelay(...given));
}

async function rawRelay(...given: Parameters<typeof startRawRelay>): Promise<RawRelay> {
  return keep(await startRawRelay(...given));
}

async function start(relay: number | undefined, options?: Parameters<typeof startEmailApp>[2]): Promise<DeliveriesApp> {
  return keep(await startEmailApp(database.url, relay, options));
}

const record = (app: DeliveriesApp, ...to: string[]): Promise<unknown> =>
  app.recorder.transaction((tx) => app.recorder.record(tx, ordered(...to)));

interface Row {
  readonly id: string;
  readonly channel: string;
  readonly to: string;
  readonly status: string;
  readonly attempts: number;
  readonly error: string | null;
  readonly claimed: boolean;
}

/** Every delivery, by address. */
const rows = (): Promise<Row[]> =>
  database.query<Row & Record<string, unknown>>(
    `SELECT id, channel, payload->>'to' AS to, status, attempts, last_error AS error, claim_token IS NOT NULL AS claimed
       FROM deliveries.deliveries ORDER BY 3, id`,
  );

const rowTo = async (to: string): Promise<Row> => (await rows()).find((row) => row.to === to)!;

const untilAttempted = (to: string, attempts: number): Promise<Row> =>
  until(`${to} was attempted ${attempts} times`, async () => {
    const row = await rowTo(to);
    return row.attempts >= attempts && !row.claimed && row;
  });

/** Makes all waiting retries due. */
const becomeDue = (): Promise<unknown> =>
  database.query(
    `UPDATE deliveries.deliveries SET due_at = clock_timestamp() WHERE status = 'pending' AND claim_token IS NULL`,
  );

const noRetries = { retry: { first: '1h', max: '1h' } } as const;

describe('each recipient has its own delivery and outcome', () => {
  const [ada, bob, cleo] = ['ada@example.com', 'bob@example.com', 'cleo@example.com'];

  it('an accepted recipient gets one copy, and only the others are retried or fail', async () => {
    let toBob: number | undefined = 450;
    const rules: RelayRules = { onRecipient: (to) => (to === bob ? toBob : undefined) };
    const relay = await relayWith(rules);
    const app = await start(relay.port, noRetries);
    await record(app, ada, bob, cleo);
    expect(await untilAttempted(bob, 1)).toMatchObject({ status: 'pending', error: '450' });
    await until(
      'the others have got theirs',
      async () => (await rows()).filter((row) => row.status === 'succeeded').length === 2,
    );
    // The relay accepts the recipient and rejects the message.
    toBob = undefined;
    rules.onMessage = () => 452;
    await becomeDue();
    app.workers.wake();
    expect(await untilAttempted(bob, 2)).toMatchObject({ status: 'pending', error: '452' });
    toBob = 550;
    await becomeDue();
    app.workers.wake();
    expect(await untilAttempted(bob, 3)).toMatchObject({ status: 'failed', attempts: 3, error: '550' });
    expect((await rows()).map(({ to, attempts }) => [to, attempts])).toEqual([
      [ada, 1],
      [bob, 3],
      [cleo, 1],
    ]);
    expect([ada, bob, cleo].map((to) => relay.received(to).length)).toEqual([1, 0, 1]);
  });

  it('refuses several recipients in one delivery, and records nothing', async () => {
    const app = await start(undefined);
    for (const many of [
      `${ada},${bob}`,
      `${ada}; ${bob}`,
      `${ada} ${bob}`,
      `Ada <${ada}>, Bob <${bob}>`,
      `"a,b"@example.com`,
    ]) {
      await expect(record(app, cleo, many)).rejects.toThrow(InvalidEmailError);
    }
    expect(await rows()).toEqual([]);
  });
});

/** Without the `Date` header, which differs between messages. */
const undated = (message: string | undefined): string | undefined => message?.replace(/^Date: .*\r\n/m, '');

it('sends the same message on every attempt, with the Message-ID of the delivery and the date of the attempt', async () => {
  const relay = await relayWith();
  const app = await start(relay.port, noRetries);
  await record(app, 'ada@example.com');
  const { id } = await untilAttempted('ada@example.com', 1);
  // Simulates a relay that accepted the message while its reply to the worker was lost.
  await database.query(
    `UPDATE deliveries.deliveries SET status = 'pending', settled_at = NULL, due_at = clock_timestamp(), last_error = '451',
                                      created_at = created_at - interval '3 hours'`,
  );
  app.workers.wake();
  await until('it arrived again', () => relay.received('ada@example.com').length === 2);
  const [first, second] = relay.received('ada@example.com');
  expect(undated(second)).toBe(undated(first));
  expect(first).toContain(`\r\nMessage-ID: <${id}@shop.example>\r\n`);
  const date = Date.parse(/^Date: (.*)\r$/m.exec(second!)![1]!);
  expect(Math.abs(Date.now() - date)).toBeLessThan(60_000);
});

it('slow announcements do not delay a message of another channel', async () => {
  const taken = gate();
  let held = 0;
  const relay = await relayWith({
    onMessage: async ([to]) => {
      if (!to!.startsWith('reader')) return undefined;
      held += 1;
      return taken.passed.then(() => undefined);
    },
  });
  const app = await start(relay.port, { sendTimeout: '60s', lease: '65s', email: { timeout: '60s' } });
  onCleanup(taken.open);
  const news = app.module.get(News);
  const drafts = Array.from({ length: 40 }, (_, index) => news.draft(`reader-${index}@example.com`));
  await app.recorder.transaction((tx) => app.recorder.enqueue(tx, News, drafts));
  await until('the relay holds one for each slot but the last', () => held === 19);
  await record(app, 'ada@example.com');
  await until('the other arrived', () => relay.received('ada@example.com').length === 1, 10_000);
  expect(held).toBe(19);
});

it('encodes a domain as ASCII, and sends other non-ASCII addresses with SMTPUTF8', async () => {
  const extensions: unknown[] = [];
  const relay = await relayWith({}, { onMailFrom: ({ args }, _, done) => (extensions.push(args), done()) });
  const withoutSmtpUtf8 = await rawRelay();
  const first = await start(withoutSmtpUtf8.port);
  await record(first, 'ada@bücher.example');
  await ended();
  await first.close();
  await record(await start(relay.port), 'jörg@example.com');
  await ended();
  expect(withoutSmtpUtf8.recipients).toEqual(['ada@xn--bcher-kva.example']);
  expect([[...relay.mailboxes.keys()], extensions]).toEqual([['jörg@example.com'], [{ SMTPUTF8: true }]]);
});

it('uses the domain of the sender in EHLO, or the option ehloName', async () => {
  const names: unknown[] = [];
  const relay = await relayWith(
    {},
    {
      onMailFrom: (_address, { hostNameAppearsAs }, done) => {
        names.push(hostNameAppearsAs);
        done();
      },
    },
  );
  const first = await start(relay.port);
  await record(first, 'ada@example.com');
  await until('it arrived', () => relay.received('ada@example.com').length === 1);
  await first.close();
  await record(await start(relay.port, { email: { ehloName: 'mail.shop.example' } }), 'bob@example.com');
  await until('it arrived', () => relay.received('bob@example.com').length === 1);
  expect(names).toEqual(['shop.example', 'mail.shop.example']);
});

describe('stored and logged replies', () => {
  it('contain only the status code of the relay, not its text', async () => {
    const relay = await rawRelay({ RCPT: 550 });
    const app = await start(relay.port, { ...noRetries, logAttempts: 'all' });
    const lines = captureLog();
    await record(app, 'ada@example.com');
    expect(await untilAttempted('ada@example.com', 1)).toMatchObject({ status: 'failed', error: '550' });
    relay.behaviours.set('RCPT', 451);
    await record(app, 'bob@example.com');
    await untilAttempted('bob@example.com', 1);
    relay.behaviours.set('MAIL', 530);
    await record(app, 'cleo@example.com');
    await untilAttempted('cleo@example.com', 1);
    await until('the pause is logged', () => lines.some((line) => line.includes('rejects the login')));
    const tables = await database.query<{ name: string }>(
      `SELECT quote_ident(schemaname) || '.' || quote_ident(tablename) AS name FROM pg_tables WHERE schemaname = 'deliveries'`,
    );
    expect(tables.length).toBeGreaterThan(5);
    const dumps: unknown[] = [];
    for (const { name } of tables) dumps.push(await database.query(`SELECT t::text FROM ${name} t`));
    for (const kept of [JSON.stringify(dumps), lines.join('\n')]) {
      expect(kept).not.toMatch(/CANARY|5\.7\.99|s3cret/);
    }
    expect(lines.join('\n')).not.toContain('@example.com');
  });
});

describe('without a relay', () => {
  it('deliveries are cancelled, the log and the health check report it, and they can be retried once a relay is set', async () => {
    const warned = jest.spyOn(Logger.prototype, 'warn').mockImplementation();
    const app = await start(undefined);
    await record(app, 'ada@example.com', 'bob@example.com');
    const cancelled = await until('both have ended', async () => {
      const all = await rows();
      return all.every(({ status }) => status !== 'pending') && all;
    });
    expect(cancelled).toMatchObject([
      { status: 'cancelled', attempts: 1, error: 'no_relay' },
      { status: 'cancelled', attempts: 1, error: 'no_relay' },
    ]);
    const sentence =
      'Emails are not sent: no relay is set. Deliveries of email, announcement are cancelled. ' +
      'Set the option url, then retry the deliveries with the error no_relay.';
    const said = warned.mock.calls.map(([text]) => String(text)).filter((text) => text.startsWith('Emails'));
    expect(said).toEqual([sentence]);
    const { deliveries } = await app.module.get(DeliveriesHealthIndicator).readiness();
    expect(deliveries).toMatchObject({ status: 'up', notes: [sentence] });
    expect(await app.module.get(EmailHealthIndicator).check()).toEqual({
      email: { status: 'degraded', relay: 'none: every delivery is cancelled' },
    });
    await app.close();

    const relay = await relayWith();
    const { operations } = await start(relay.port);
    await operations.begin('retry', { channel: 'email', status: 'cancelled', error: 'no_relay' }, { actor: 'ops' });
    await until('both arrived', () => relay.mailboxes.size === 2);
  });
});

it('an email expires after 24 hours', async () => {
  const { recorder } = await start((await relayWith()).port);
  await recorder.transaction(async (tx) => {
    await recorder.record(tx, ordered('1410@example.com', '1441@example.com'));
    await tx.query(
      `UPDATE deliveries.deliveries SET waiting_since = now() - (left(payload->>'to', 4) || ' min')::interval`,
    );
  });
  expect(await ended()).toMatchObject([{ status: 'succeeded' }, { status: 'failed', error: 'expired' }]);
});

it('a message that is obsolete or invalid ends without connecting to the relay', async () => {
  const relay = await relayWith();
  const app = await start(relay.port);
  const lines = captureLog();
  const channel = app.module.get(Receipts);
  await app.recorder.transaction(async (tx) => {
    await app.recorder.enqueue(tx, Receipts, channel.draft('gone@example.com', 'gone'));
    await app.recorder.enqueue(tx, Receipts, channel.draft('bad@example.com', ['Bcc: all@example.com'] as never));
  });
  expect(await untilAttempted('bad@example.com', 1)).toMatchObject({ status: 'failed', error: 'invalid_email' });
  await until('the other ended', async () => (await rowTo('gone@example.com')).status === 'succeeded');
  expect(relay.mailboxes.size).toBe(0);
  const { id } = await rowTo('bad@example.com');
  expect(lines).toContain(`Delivery ${id} of channel email: This email is invalid: content.customer must be text.`);
  expect(lines.join('\n')).not.toContain('Bcc');
});

describe('a rejected login', () => {
  interface Pause {
    readonly channel: string;
    readonly reason: string;
    readonly since: Date;
    readonly until: Date | null;
  }
  const pauses = (): Promise<Pause[]> =>
    database.query<Pause & Record<string, unknown>>(
      'SELECT channel, reason, since, until FROM deliveries.delivery_pauses ORDER BY channel, reason',
    );

  it('pauses both channels in all replicas, uses up no attempts, and ends when a login succeeds', async () => {
    let code: number | undefined = 535;
    const relay = await relayWith({ onLogin: () => code });
    const [app, other] = await Promise.all([start(relay.port, noRetries), start(relay.port, noRetries)]);
    const lines = captureLog();
    await record(app, 'first@example.com');
    expect(await untilAttempted('first@example.com', 1)).toMatchObject({ status: 'pending', error: '535' });
    expect(await pauses()).toMatchObject([
      { channel: 'announcement', reason: 'login_rejected' },
      { channel: 'email', reason: 'login_rejected' },
    ]);
    await app.operations.pause({ channel: 'announcement' }, { actor: 'ops@example.com' });
    await record(other, 'second@example.com');
    await app.recorder.transaction((tx) =>
      app.recorder.enqueue(tx, News, app.module.get(News).draft('third@example.com')),
    );
    const [before] = await pauses();
    const probes = relay.logins + 4;
    await until('more logins were tried', () => relay.logins >= probes);
    expect((await rows()).map(({ to, attempts }) => [to, attempts])).toEqual([
      ['first@example.com', 1],
      ['second@example.com', 0],
      ['third@example.com', 0],
    ]);
    const [prolonged] = await pauses();
    expect(prolonged!.since).toEqual(before!.since);
    expect(prolonged!.until!.getTime()).toBeGreaterThan(before!.until!.getTime());

    code = undefined;
    await until('the second arrived', () => relay.received('second@example.com').length === 1);
    await until('the pause is removed', async () => (await pauses()).length === 1);
    // A channel paused by an operator stays paused.
    expect(await pauses()).toMatchObject([{ channel: 'announcement', reason: 'operator', until: null }]);
    expect(relay.received('third@example.com')).toEqual([]);
    await app.operations.resume({ channel: 'announcement' }, { actor: 'ops@example.com' });
    await until('the third arrived', () => relay.received('third@example.com').length === 1);
    await until('that is logged', () => lines.some((line) => line.includes('accepts the login again')));
    expect(lines.filter((line) => line.includes('rejects the login'))).toHaveLength(1);
  });

  it('the pause ends on its own if the process that set it is gone', async () => {
    let code: number | undefined = 535;
    const relay = await relayWith({ onLogin: () => code });
    const app = await start(relay.port, { ...noRetries, email: { probeInterval: '1h' } });
    captureLog();
    await record(app, 'ada@example.com');
    await untilAttempted('ada@example.com', 1);
    const [pause] = await pauses();
    expect(pause!.until!.getTime() - pause!.since.getTime()).toBe(2 * (3_600_000 + 10_000));
    code = undefined;
    await database.query('UPDATE deliveries.delivery_pauses SET until = clock_timestamp()');
    await becomeDue();
    app.workers.wake();
    await until('it arrived', () => relay.received('ada@example.com').length === 1);
  });

  it('a channel can pause itself only with its own reason', async () => {
    const app = await start(undefined, { run: [] });
    const own = app.module.get(ChannelPauses);
    for (const reason of ['operator', 'retry_after', 'Key revoked', '']) {
      await expect(own.pause('email', reason, '1m')).rejects.toThrow(InvalidRequestError);
      await expect(own.resume('email', reason)).rejects.toThrow(InvalidRequestError);
    }
    for (const never of [0, -1, Number.NaN, 'soon' as '1m']) {
      await expect(own.pause('email', 'key_revoked', never)).rejects.toThrow('must be a duration above 0');
    }
    await own.pause('email', 'key_revoked', '1m');
    expect(await pauses()).toMatchObject([{ channel: 'email', reason: 'key_revoked' }]);
    // Resuming wakes the workers, without waiting for a poll.
    const woken = jest.spyOn(app.module.get(WakeUps), 'changed');
    expect(await own.resume('announcement', 'key_revoked')).toBe(false);
    expect(woken.mock.calls).toEqual([]);
    expect(await own.resume('email', 'key_revoked')).toBe(true);
    expect(woken.mock.calls).toEqual([['email']]);
    expect(await pauses()).toEqual([]);
  });
});

it('a message in flight when shutdown begins arrives, and is marked as sent', async () => {
  const relay = await rawRelay({ dot: 'silence' });
  const app = await startEmailApp(database.url, relay.port);
  await record(app, 'ada@example.com');
  await until('the relay has it', () => relay.messages.length === 1);
  const closed = app.close();
  await until('the workers have stopped claiming', () => app.workers.pulses().length === 0);
  relay.answer('250 taken');
  await closed;
  expect(await rowTo('ada@example.com')).toMatchObject({ status: 'succeeded', attempts: 1 });
  expect(relay.messages).toHaveLength(1);
});

describe('health', () => {
  it('is up or degraded, never down, and concurrent checks share one connection to the relay', async () => {
    let code: number | undefined;
    const relay = await relayWith({ onLogin: () => code });
    const health = async (): Promise<EmailHealthIndicator> =>
      (await start(relay.port, { run: [] })).module.get(EmailHealthIndicator);
    const indicator = await health();
    const answers = await Promise.all([indicator.check(), indicator.check('smtp'), indicator.check()]);
    answers.push(await indicator.check());
    expect(answers).toEqual([
      { email: { status: 'up', relay: 'up' } },
      { smtp: { status: 'up', relay: 'up' } },
      { email: { status: 'up', relay: 'up' } },
      { email: { status: 'up', relay: 'up' } },
    ]);
    expect(relay.logins).toBe(1);
    code = 535;
    expect(await (await health()).check()).toEqual({
      email: { status: 'degraded', relay: 'rejects the login (535)' },
    });
    await relay.close();
    expect(await (await health()).check('email', { degradedAs: 'up' })).toEqual({
      email: { status: 'up', relay: 'cannot be used (ECONNREFUSED)' },
    });
  });
});

it('accepts options from a factory, and treats an empty url as no relay', async () => {
  const app = await startDeliveriesApp(database.url, [Receipts], {
    run: [],
    imports: [
      EmailModule.forRootAsync({ useFactory: () => Promise.resolve({ from, kinds: [receipt], templates, url: '' }) }),
    ],
  });
  onCleanup(() => app.close());
  expect(await app.module.get(EmailHealthIndicator).check()).toMatchObject({ email: { status: 'degraded' } });
});
