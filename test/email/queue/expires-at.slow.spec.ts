import { randomBytes } from 'node:crypto';
import { gaveUp, retry } from 'nest-deliveries';
import { EmailQueue, emailSent, InvalidEmailError, nodemailerTransport, queuedEmail } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { createTransport } from 'nodemailer';
import {
  ada,
  keys,
  queueImports,
  type QueueOptions,
  refusal,
  reset,
  useQueue,
} from '../../support/channels/email-queue';
import { grantsOf } from '../../support/documented-grants';
import { handlerOf } from '../../support/handlers/handlers';
import { runCommand } from '../../support/operators/commands';
import { flushReports } from '../../support/reports';
import { startRelay } from '../../support/servers/relay';
import { gate, until } from '../../support/until';

const fixture = useQueue();
const { database } = fixture;
const by = { actor: 'grace' };
const inMinutes = (minutes: number): Date => new Date(Date.now() + minutes * 60_000);
const relayDown = (): Promise<never> => Promise.reject(Object.assign(new Error('Down'), { code: 'ECONNREFUSED' }));
const expired = { status: 'succeeded', error: 'email_expired' };

async function startByHand(options: QueueOptions = {}) {
  const app = await fixture.start({ ...options, imports: [DeliveriesTestingModule] });
  return { ...app, tester: app.module.get(DeliveriesTester) };
}

describe('an email with expiresAt', () => {
  const reactions: string[] = [];
  const sharedApp = fixture.shareApp({
    imports: [DeliveriesTestingModule],
    channels: { 'email.handlers': { retry: { first: '40m', max: '10h' } } },
    providers: [
      handlerOf(emailSent(queuedEmail, 'email-queue'), { name: 'sent' }, () => void reactions.push('sent')),
      handlerOf(gaveUp(queuedEmail, 'email-queue'), { name: 'lost' }, () => void reactions.push('lost')),
    ],
  });
  function app(answer?: () => unknown) {
    reactions.length = 0;
    const shared = sharedApp(answer);
    return { ...shared, tester: shared.module.get(DeliveriesTester) };
  }

  it('is skipped during an outage that outlasts its link, while a receipt is sent afterwards', async () => {
    let answer: () => unknown = relayDown;
    const { emails, tester, operations, sent } = app(() => answer());
    const { eventId } = await emails.sendMail(reset, { expiresAt: inMinutes(60), about: 'acc_1' });
    await emails.sendMail({ ...reset, subject: 'Receipt' });
    await tester.drain({ until: '59m' });
    expect(await operations.waitFor(eventId, 'email-queue', { timeout: 0 })).toMatchObject({ status: 'pending' });

    // The email doesn't wait for the end of its backoff.
    await tester.drain({ until: '2m' });
    expect(await operations.waitFor(eventId, 'email-queue', { timeout: 0 })).toMatchObject(expired);
    expect(await tester.queuedEmails()).toMatchObject([{ subject: 'Receipt' }]);

    await tester.drain({ until: '1h' });
    answer = () => ({});
    sent.length = 0;
    await tester.settled();
    expect(sent).toMatchObject([{ subject: 'Receipt' }]);
    expect(reactions).toEqual(['sent']);
    expect((await runCommand(['story', 'acc_1'], database.url)).stdout).toContain(
      'The email expired before it could be sent',
    );
  });

  it.each([new Date('2200-01-01'), new Date(8.64e15), null, undefined])(
    'is sent in time with %p',
    async (expiresAt) => {
      const { emails, tester, sent } = app();
      await emails.sendMail(reset, { expiresAt });
      await tester.clock.advance('30m');
      await tester.drain();
      expect(sent).toEqual([{ ...reset, from: expect.anything(), messageId: expect.any(String) }]);
      expect(reactions).toEqual(['sent']);
    },
  );

  it('is skipped at once if the time has passed, and keeps its dedupe key', async () => {
    const { emails, tester, sent } = app();
    await emails.sendMail(reset, { expiresAt: new Date(0), dedupeKey: 'reset/1' });
    expect(await tester.settled()).toMatchObject([expired]);
    const repeat = await emails.sendMail(reset, { expiresAt: inMinutes(60), dedupeKey: 'reset/1' });
    expect(repeat.deliveries).toMatchObject([{ state: 'duplicate' }]);
    expect([sent, await fixture.stored()]).toEqual([[], 0]);
  });

  it('does not fail if it lasts as long as maxAge', async () => {
    const { emails, tester } = app(relayDown);
    await emails.sendMail(reset, { expiresAt: inMinutes(24 * 60) });
    expect(await tester.settled()).toMatchObject([expired]);
    expect(reactions).toEqual([]);
  });

  it('fails as usual if maxAge ends long before it expires', async () => {
    const { emails, tester } = app(relayDown);
    await emails.sendMail(reset, { expiresAt: inMinutes(7 * 24 * 60) });
    expect((await tester.settled())[0]).toMatchObject({ status: 'failed', error: 'ECONNREFUSED' });
    expect(reactions).toEqual(['lost']);
  });

  it.each(['2030-01-01T00:00:00Z', '1h', 3_600_000, new Date(NaN), {}, false])(
    'is refused for %p, and the transaction stays usable',
    async (expiresAt: any) => {
      const { emails, recorder } = app();
      await recorder.transaction(async (tx) => {
        const error = await emails.sendMail(reset, { tx, expiresAt }).catch((thrown: unknown) => thrown);
        expect(error).toBeInstanceOf(InvalidEmailError);
        expect(String(error)).toContain('expiresAt must be a valid Date');
        await emails.sendMail(reset, { tx });
      });
      expect(await fixture.stored()).toBe(1);
    },
  );
});

it.each(['retry', 'replay'])(
  'does not let an operator’s %s send an email that has failed and expired',
  async (action) => {
    const { emails, tester, operations, sent } = await startByHand({ answer: () => Promise.reject(refusal(550)) });
    const { deliveries } = await emails.sendMail(reset, { expiresAt: inMinutes(60) });
    await tester.drain({ until: '2h' });
    if (action === 'retry') await operations.retry(deliveries[0]!.id, by);
    else {
      await operations.cancel(deliveries[0]!.id, by);
      await operations.replay({ handler: 'email-queue', again: true }, by);
      await until('it is replayed', async () => (await fixture.rows(`lane = 'email-queue'`)).length === 2);
    }
    expect(await tester.drain()).toMatchObject([{ outcome: 'skipped', error: 'email_expired' }]);
    expect([sent.length, await fixture.stored()]).toEqual([1, 0]);
  },
);

it('skips an email after a pause that has also outlasted maxAge, and raises no warning', async () => {
  // The outages of earlier tests would show in the situation.
  await database.query('DELETE FROM deliveries.delivery_receivers');
  const { emails, tester, operations } = await startByHand();
  await operations.pause({ channel: 'email.handlers' }, by);
  await emails.sendMail(reset, { expiresAt: inMinutes(60) });
  await tester.drain({ until: '2d' });
  await operations.resume({ channel: 'email.handlers' }, by);
  expect(await tester.settled()).toMatchObject([expired]);
  expect(await operations.situation()).toMatchObject({ severity: 'note', failed: 0, expired: 1 });
});

it('names the first expiry during an outage, and afterwards the emails that have expired, for a day', async () => {
  await database.query('DELETE FROM deliveries.delivery_receivers');
  let answer: () => unknown = relayDown;
  const { module, emails, tester, operations } = await startByHand({
    answer: () => answer(),
    channels: { 'email.handlers': { retry: ['25s', '25s', '25s', '25s', '1h'] } },
  });
  const firstLine = async () => (await runCommand(['situation'], database.url)).stdout.replaceAll(/\s+/g, ' ');
  await emails.sendMail({ ...reset, subject: 'Receipt' });
  for (const minutes of [19, 15, 16, 17, 18]) {
    await emails.sendMail(reset, { expiresAt: inMinutes(minutes), group: `${minutes}` });
  }
  await tester.drain();
  // The clock moves only what is stored, so the start of the outage must be stored first.
  await flushReports(module);
  await tester.drain({ until: '2m' });
  const outage = await operations.situation();
  expect(outage).toMatchObject({ kind: 'receiver_fails', waiting: 6, isSafe: false });
  const [first] = await fixture.rows(`payload->>'group' = '15'`);
  expect(outage.firstExpiryAt).toEqual(new Date(first.payload.expiresAtMs));
  expect(await firstLine()).toContain('and the first expires at');

  await tester.drain({ until: '20m' });
  answer = () => ({});
  await tester.settled();
  await flushReports(module);
  await tester.clock.advance('2h');
  // The first application has cached the situation.
  const after = await (await startByHand()).operations.situation();
  expect(after).toMatchObject({ severity: 'note', expired: 5 });
  expect(await firstLine()).toMatch(/^5 emails expired unsent in the last 24 hours\./);
  expect((await operations.list(after.messages!)).deliveries).toMatchObject(Array(5).fill({ status: 'succeeded' }));

  await tester.clock.advance('1d');
  expect(await firstLine()).toMatch(/^Everything is delivered/);
});

it('skips an expired email without its key, and although handlers.around asks for a retry', async () => {
  await (await startByHand()).emails.sendMail(reset, { expiresAt: inMinutes(-1) });
  const { tester } = await startByHand({
    email: { encryptionKeys: keys('b') },
    handlers: { around: async () => retry('maintenance') },
  });
  expect(await tester.drain()).toMatchObject([{ outcome: 'skipped', error: 'email_expired' }]);
});

it('fails an email that runs out of attempts before it expires', async () => {
  const channels = { 'email.handlers': { maxAttempts: 1, retry: { first: '2h', max: '2h' } } } as const;
  const { emails, tester } = await startByHand({ channels, answer: relayDown });
  await emails.sendMail(reset, { expiresAt: inMinutes(10) });
  expect(await tester.settled()).toMatchObject([{ status: 'failed', error: 'ECONNREFUSED' }]);
});

it('skips the emails that expire while the relay stalls, or while they wait for its connection', async () => {
  const answered = gate();
  const { emails, sent } = await fixture.start({
    email: { connections: 1 },
    channels: { 'email.handlers': { maxAttempts: 1, sendTimeout: '10m', lease: '20m' } },
    answer: ({ subject }) => subject === 'Slow' && answered.passed.then(relayDown),
  });
  try {
    // A quick email lets the worker claim several at once.
    await emails.sendMail({ ...reset, subject: 'Quick' });
    await fixture.ended();
    const expiresAt = new Date(Date.now() + 1_500);
    for (const subject of ['Slow', 'Waiting']) await emails.sendMail({ ...reset, subject }, { expiresAt });
    await until('they have expired', async () => (await database.query('SELECT WHERE now() > $1', [expiresAt])).length);
  } finally {
    answered.open();
  }
  expect((await fixture.ended()).slice(1)).toMatchObject([expired, expired]);
  expect(sent.map(({ subject }) => subject)).not.toContain('Waiting');
});

it('counts an email as sent if only a deferred copy is left when it expires', async () => {
  const onRecipient = (address: string) => (address === ada ? undefined : '450 4.2.0 Greylisted');
  const relay = fixture.keep(await startRelay({ onRecipient }));
  const transport = nodemailerTransport(createTransport({ host: '127.0.0.1', port: relay.port, ignoreTLS: true }));
  const { emails, tester } = await startByHand({ email: { transport } });
  await emails.sendMail({ ...reset, cc: 'bob@example.com' }, { expiresAt: inMinutes(5) });
  expect((await tester.drain())[0]).toMatchObject({ outcome: 'retried', error: 'copy_deferred' });
  await tester.clock.advance('6m');
  await tester.drain();
  expect(await fixture.deliveries()).toMatchObject([{ status: 'succeeded', error: 'copy_lost' }]);
  expect(relay.received(ada)).toHaveLength(1);
});

it('needs no right beyond those of the manual’s role for an application', async () => {
  const role = `expiring_${randomBytes(4).toString('hex')}`;
  await database.query(`CREATE ROLE ${role} LOGIN PASSWORD 'test'`);
  fixture.onCleanup(() => database.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
  await database.query(grantsOf('rights', 'application', role).join(';'));
  const url = Object.assign(new URL(database.url), { username: role, password: 'test' }).href;
  const { module } = await fixture.startAt(url, [], { imports: queueImports() });
  await module.get(EmailQueue).sendMail(reset, { expiresAt: inMinutes(-1) });
  expect(await fixture.ended()).toMatchObject([expired]);
  expect(await fixture.stored()).toBe(0);
});
