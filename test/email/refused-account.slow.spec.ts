import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { DeliveriesHealthIndicator, failed, retry } from 'nest-deliveries';
import { EmailHealthIndicator, outcomeOfSmtpError } from 'nest-deliveries/email';
import { longOnly } from '../support/long-run';
import { until } from '../support/until';
import { readers, receiptTo, statuses, useMail } from './support/harness';
import { startRawRelay, type Behaviour, type Step } from './support/raw-relay';
import { reply, startRelay } from '../support/servers/relay';

const quota = '550-5.4.5 Daily user sending quota exceeded. For more\r\n550 5.4.5 information CANARY - gsmtp';

describe('replies to a recipient or a message', () => {
  const outcomeOf = (response: string) =>
    outcomeOfSmtpError({ command: 'DATA', response, responseCode: parseInt(response) });

  it.each([
    '550 5.4.5 Daily user sending limit exceeded.',
    '550-5.7.1 Daily SMTP relay\n550 5.7.1 limit exceeded for this customer.',
    '550 5.7.0 Mail relay denied [192.0.2.1].',
    '550 5.7.1 Invalid credentials for relay',
    '554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException; Failed to process message',
    '554 5.2.2 Submission quota exceeded',
    '554 5.2.0 STOREDRV.Submission.Exception:SendAsDeniedException.MapiExceptionSendAsDenied',
    '550 5.2.251 Sender throttled due to continuous mailbox full errors.',
    '550 5.1.8 Access denied, bad outbound sender',
    "550 5.1.90 Your message can't be sent because you've reached your daily limit for message recipients",
    '550 5.7.705 Access denied, tenant has exceeded threshold',
    '554 Access denied: User arn:aws:iam::1:user/a is not authorized to perform ses:SendRawEmail on resource b',
    '554 Message rejected: Sending paused for this account.',
    '550 Domain shop.example is not allowed to send: Account disabled',
    '554 5.7.1 <ada@example.com>: Relay access denied',
    '554 5.7.1 <unknown[192.0.2.1]>: Client host rejected: Access denied',
    '553 5.7.1 <hello@shop.example>: Sender address rejected: not owned by user shop',
    '550 5.7.1 Your account has been suspended',
    '554 5.7.1 <ada@example.com>: Recipient address rejected: You have exceeded your quota',
    '550 Maximum credits exceeded',
  ])('%j concerns the account, and is retried', (response) => {
    expect(outcomeOf(response)).toEqual(retry(parseInt(response)));
  });

  it.each([
    '550 5.1.1 <ada@example.com>: Recipient address rejected: User unknown in local recipient table',
    '550 5.2.1 The email account that you tried to reach is disabled.',
    '552 5.2.2 The email account that you tried to reach is over quota.',
    '552 5.2.2 Mailbox quota exceeded',
    "550 5.2.121 Recipient's per hour message receive limit from specific sender exceeded",
    '550 5.4.1 Recipient address rejected: Access denied',
    "552 5.3.4 Your message exceeded Google's message size limits.",
    '552 Message is too long.',
    '554 Message rejected: Email address is not verified. The following identities failed the check in region EU: ada@example.com',
    '550 <sendasdenied@example.com>: no such user',
    '550 5.7.1 Message rejected as spam',
  ])('%j concerns one message, which fails', (response) => {
    expect(outcomeOf(response)).toEqual(failed(parseInt(response)));
  });
});

describe('with a relay', () => {
  const mail = useMail();

  it.each<[Step, Behaviour, string]>([
    ['greeting', 554, 'relay_refuses'],
    ['AUTH', '550 5.7.30 Basic authentication is not supported', 'login_rejected'],
    ['MAIL', 550, 'relay_refuses'],
    ['RCPT', 530, 'login_rejected'],
    ['dot', quota, 'relay_refuses'],
    ...longOnly<[Step, Behaviour, string]>(
      ['EHLO', 550, 'relay_refuses'],
      ['RCPT', '554 5.7.1 <CANARY>: Relay access denied', 'relay_refuses'],
      ['DATA', quota, 'relay_refuses'],
      ['dot', '454 Throttling failure: Daily message quota exceeded', 'relay_refuses'],
      [
        'dot',
        '554 Message rejected: Email address is not verified. Failed in region EU: hello@shop.example',
        'relay_refuses',
      ],
    ),
  ])(
    'a refusal of the account at %s with %j pauses; all wait, and arrive afterwards',
    async (step, refusal, reason) => {
      const relay = mail.keep(await startRawRelay({ [step]: refusal }));
      const { app, send } = await mail.start(relay.port, { logAttempts: 'all' });
      await send(...readers(30));
      expect(await mail.paused()).toBe(reason);
      await until('the refusal is stored', async () => (await mail.rows()).some(({ error }) => error !== null));
      // The pool keeps its connection after a refused recipient.
      const tries = () => Math.max(relay.opened, relay.recipients.length);
      const expectedTries = Math.max(20, tries()) + 4;
      await until('it was tested several times', () => tries() >= expectedTries);
      const waiting = await mail.rows();
      expect(statuses(waiting)).toEqual({ pending: 30 });
      expect(waiting.filter(({ error }) => error !== null)).toHaveLength(1);
      expect((await app.module.get(EmailHealthIndicator).check()).email.status).toBe('degraded');
      expect((await app.module.get(DeliveriesHealthIndicator).readiness()).deliveries.status).toBe('degraded');

      relay.behaviours.delete(step);
      expect(statuses(await mail.ended())).toEqual({ succeeded: 30 });
      expect(relay.accepted).toHaveLength(30);
      expect(await mail.pauses()).toEqual([]);
      expect(mail.log().filter((line) => line.includes('Paused channels'))).toHaveLength(1);
      expect(await mail.everythingKept()).not.toContain('CANARY');
    },
  );

  it('keeps a refusal after the login until a real email is accepted, although the login works', async () => {
    const relay = mail.keep(await startRawRelay({ MAIL: 530 }));
    await (await mail.start(relay.port)).send('ada@example.com');
    await until('it was tested several times', () => relay.commands.filter((name) => name === 'MAIL').length >= 4);
    expect(await mail.rows()).toMatchObject([{ status: 'pending', attempts: 1 }]);
    expect(mail.log().join()).not.toContain('accepts the login again');
  });

  it('unknown recipients among good ones fail alone', async () => {
    const relay = mail.keep(await startRelay({ onRecipient: (to) => (to.startsWith('gone') ? 550 : undefined) }));
    await (await mail.start(relay.port)).send(...readers(10).map((to) => `gone-${to}`), ...readers(10));
    expect(statuses(await mail.ended())).toEqual({ failed: 10, succeeded: 10 });
    expect(mail.log().join()).not.toContain('Paused');
  });

  it.each([3, ...longOnly(1)])(
    'messages that always look like a refusal of the account do not hold back later ones (%i of them)',
    async (oddCount) => {
      const odd = readers(oddCount).map((to) => `odd-${to}`);
      const relay = mail.keep(
        await startRelay(
          { onMessage: ([to]) => (odd.includes(to!) ? 550 : undefined) },
          // Each probe takes longer than the time between two probes.
          { onConnect: (_, done) => void setTimeout(done, 200) },
        ),
      );
      const { send } = await mail.start(relay.port, { email: { accountReplies: /canary/i } });
      await send(...odd);
      await mail.paused();
      await until('the refused messages are first in line', async () => {
        const due = await mail.database.query(
          'SELECT FROM deliveries.deliveries WHERE due_at < now() AND claim_token IS NULL',
        );
        return due.length === oddCount;
      });
      await send(...readers(5));
      await until('the others arrived', () => relay.mailboxes.size === 5);
      expect((await mail.rows()).slice(0, oddCount)).toMatchObject(odd.map((to) => ({ to, status: 'pending' })));
    },
  );

  it('a refused sender of one message fails that message, and the module’s sender pauses', async () => {
    const relay = mail.keep(await startRelay({}, { onMailFrom: (_address, _session, done) => done(reply(550)) }));
    const customer = { from: { name: 'Customer', address: 'hello@customer.test' } };
    const { send } = await mail.start(relay.port, {
      message: (to) => receiptTo(to, to.startsWith('reader') ? customer : {}),
    });
    await send(...readers(3));
    expect(statuses(await mail.ended())).toEqual({ failed: 3 });
    await send('ada@example.com');
    await mail.paused();
    expect((await mail.rows())[0]).toMatchObject({ status: 'pending' });
  });

  it('logs in with OAuth2, and pauses while no token can be fetched', async () => {
    let isRevoked = true;
    let tokens = 0;
    const endpoint = createServer((_, response) => {
      response.statusCode = isRevoked ? 400 : 200;
      const body = isRevoked ? { error: 'invalid_grant' } : { access_token: `CANARY-${++tokens}`, expires_in: 3_600 };
      response.setHeader('connection', 'close').end(JSON.stringify(body));
    });
    mail.keep(await once(endpoint.listen(0, '127.0.0.1'), 'listening').then(() => endpoint));
    const logins = new Set<string>();
    const relay = mail.keep(
      await startRelay(
        { onLogin: () => undefined },
        {
          authMethods: ['XOAUTH2'],
          onAuth: ({ username, accessToken }, _, done) => {
            logins.add(`${username} ${accessToken}`);
            done(null, { user: username });
          },
        },
      ),
    );
    const accessUrl = `http://127.0.0.1:${(endpoint.address() as AddressInfo).port}/token`;
    const oauth2 = {
      user: 'hello@shop.example',
      clientId: 'id',
      clientSecret: 'CANARY',
      refreshToken: 'CANARY',
      accessUrl,
    };
    const { send } = await mail.start(undefined, { email: { url: `smtp://127.0.0.1:${relay.port}`, oauth2 } });
    await send(...readers(5));
    expect(await mail.paused()).toBe('login_rejected');
    isRevoked = false;
    expect(statuses(await mail.ended())).toEqual({ succeeded: 5 });
    expect([...logins]).toEqual(['hello@shop.example CANARY-1']);
    expect(await mail.everythingKept()).not.toContain('CANARY');
  });
});
