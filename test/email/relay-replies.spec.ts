import { failed, retry, succeeded } from 'nest-deliveries';
import { outcomeOfSmtpError } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import type { SMTPServerOptions } from 'smtp-server';
import { createTestCa, type TestCa } from '../support/certificates';
import { toMailOptions } from '../../libs/email/src/compose/mail-options';
import { Transports } from '../../libs/email/src/transports/transports';
import { resolveEmailOptions } from '../../libs/email/src/email.options';
import type { Message } from '../../libs/email/src/compose/composer';
import { until } from '../support/until';
import { withEnvironment } from '../support/with-environment';
import { type RawRelay, shortenReplyTimeout, startRawRelay, type Step, steps } from './support/raw-relay';
import { reply, replyText, startRelay, type TestRelay } from '../support/servers/relay';

const message: Message = {
  from: { name: 'Example Shop', address: 'hello@shop.example' },
  to: 'ada@example.com',
  subject: 'Grüße, Ada',
  text: 'Hello.\n.\nA line with a dot alone is before this one.\n',
  html: '<p>Hello.</p>\n',
  messageId: '<0190-1@shop.example>',
  boundary: '0190-1',
  headers: { 'Auto-Submitted': 'auto-generated' },
};

const closing: (() => unknown)[] = [];

afterEach(async () => {
  await Promise.all(closing.splice(0).map((close) => close()));
});

interface RelayOptions {
  readonly scheme?: 'smtp' | 'smtps';
  readonly host?: string;
  readonly login?: boolean;
  readonly requireTls?: boolean;
  readonly ca?: string;
  readonly timeout?: number;
}

/** Sends to the option `url` without a queue, so that hundreds of replies take a second. */
function clientOf(port: number, options: RelayOptions = {}) {
  const { scheme = 'smtp', host = '127.0.0.1', login = false, ...settings } = options;
  const url = `${scheme}://${login ? 'user:pass%3Aword@' : ''}${host}:${port}`;
  const transports = new Transports(
    resolveEmailOptions({ url, from: message.from, kinds: [], ...settings }),
    undefined,
  );
  closing.push(() => transports.onApplicationShutdown());
  const context = { id: '0190-1', channel: 'email', signal: new AbortController().signal };
  return {
    send: (given: Message) =>
      transports.forKinds!.prepare({ id: context.id, mail: toMailOptions(given) }).send(context),
    verify: () => transports.verifyRelay!(10_000),
  };
}

async function raw(...given: Parameters<typeof startRawRelay>): Promise<RawRelay> {
  const relay = await startRawRelay(...given);
  closing.push(() => relay.close());
  return relay;
}

async function real(...given: Parameters<typeof startRelay>): Promise<TestRelay> {
  const relay = await startRelay(...given);
  closing.push(() => relay.close());
  return relay;
}

const codes = [421, 450, 451, 452, 530, 534, 535, 550, 552, 554];

describe('replies of the relay', () => {
  const speaking = steps.filter((step) => step !== 'STARTTLS');

  it.each(codes)('%i at each step: the outcome has its code, but not its text', async (code) => {
    const outcomes = await Promise.all(
      speaking.map(async (step) => {
        const relay = await raw({ [step]: code });
        const result = await clientOf(relay.port, { login: true }).send(message);
        expect(JSON.stringify(result)).not.toContain('CANARY');
        return [step, result, relay.messages.length];
      }),
    );
    const expected = speaking.map((step) => {
      const isFinal = [550, 552, 554].includes(code);
      // The steps before MAIL FROM are the same for every message.
      const fails = isFinal && !['greeting', 'EHLO', 'AUTH'].includes(step);
      const ofFinal = fails ? (step === 'MAIL' ? 'sender' : undefined) : step === 'AUTH' ? 'login' : 'account';
      return [
        step,
        {
          outcome: { type: fails ? 'failed' : 'retry', kind: `${code}` },
          refused: [530, 534, 535].includes(code) ? 'login' : isFinal ? ofFinal : undefined,
        },
        step === 'dot' ? 1 : 0,
      ];
    });
    expect(outcomes).toEqual(expected);
  });

  it.each([
    ['550 5.7.30 Basic authentication is not supported for Client Submission.', 'login'],
    ['550 5.7.139 Authentication unsuccessful, SmtpClientAuthentication is disabled', 'login'],
    ['504 5.7.4 Unrecognized authentication type', 'login'],
    ['550 5.7.1 Invalid credentials for relay', 'login'],
    ['550 5.4.5 Daily user sending limit exceeded.', 'account'],
    ['550 5.7.1 Your account has been suspended', 'account'],
    ['550 Too many connections', undefined],
  ])('%j at the login refuses %s', async (response, refused) => {
    const relay = await raw({ AUTH: response });
    const result = await clientOf(relay.port, { login: true }).send(message);
    expect(result).toEqual({ outcome: { type: 'retry', kind: response.slice(0, 3) }, refused });
  });

  it('250 at each step: a successful send delivers one copy, any other none', async () => {
    const outcomes = await Promise.all(
      speaking.map(async (step) => {
        const relay = await raw({ [step]: 250 });
        const { outcome } = await clientOf(relay.port, { login: true }).send(message);
        return [step, outcome.type, relay.messages.length];
      }),
    );
    // The greeting must be 220 (RFC 5321, section 4.3.2), and DATA is answered with 354 before the message.
    expect(outcomes).toEqual(
      speaking.map((step) => (['greeting', 'DATA'].includes(step) ? [step, 'retry', 0] : [step, 'succeeded', 1])),
    );
  });

  it('250: the relay gets one complete copy with the given headers', async () => {
    const relay = await real();
    expect(await clientOf(relay.port).send(message)).toEqual({
      outcome: { type: 'succeeded' },
    });
    const [copy, ...others] = relay.received('ada@example.com');
    expect(others).toEqual([]);
    const [head = '', body = ''] = copy!.split(/\r?\n\r?\n(.*)/s);
    // Continuation lines of long headers begin with white space.
    expect(new Set(head.split(/\r?\n(?! |\t)/))).toEqual(
      new Set([
        'Auto-Submitted: auto-generated',
        expect.stringMatching(/^Content-Type: multipart\/alternative;\s+boundary="[^"]*0190-1[^"]*"$/),
        expect.stringMatching(/^Date: .* \+0000$/),
        'From: Example Shop <hello@shop.example>',
        'Message-ID: <0190-1@shop.example>',
        'MIME-Version: 1.0',
        'Subject: =?UTF-8?Q?Gr=C3=BC=C3=9Fe=2C_Ada?=',
        'To: ada@example.com',
      ]),
    );
    expect(body).toContain('\r\n.\r\nA line with a dot alone');
  });

  it('reuses the connection for the next message', async () => {
    const relay = await real({ onLogin: () => undefined });
    const client = clientOf(relay.port, { login: true });
    await client.send(message);
    await client.send(message);
    expect([relay.received(message.to).length, relay.logins]).toEqual([2, 1]);
  });

  it.each([1, 3])('uses a new connection after 421 on each of %i reused ones, and sends one copy', async (count) => {
    const used = new Set<string>();
    const onMailFrom: SMTPServerOptions['onMailFrom'] = (_from, { id }, done) => {
      done(used.has(id) ? reply('421 4.7.0 Too many messages on this connection') : null);
      used.add(id);
    };
    const relay = await real({}, { onMailFrom });
    const client = clientOf(relay.port);
    await Promise.all(Array.from({ length: count }, () => client.send(message)));
    expect((await client.send(message)).outcome).toEqual(succeeded());
    expect(relay.received(message.to)).toHaveLength(count + 1);
  });

  it.each(['MAIL', 'RCPT', 'DATA', 'dot'] as const)(
    'keeps a lasting 421 at %s of a reused connection',
    async (step) => {
      const relay = await raw();
      const client = clientOf(relay.port);
      await client.send(message);
      relay.behaviours.set(step, 421);
      expect((await client.send(message)).outcome).toEqual(retry(421));
      expect(relay.messages).toHaveLength(step === 'dot' ? 2 : 1);
    },
  );
});

describe('errors without a reply', () => {
  const speaking = steps.filter((step) => step !== 'STARTTLS');

  it('silence at any step after the greeting times out after ten minutes, and the connection is closed', async () => {
    closing.push(shortenReplyTimeout(600));
    const relays = await Promise.all(speaking.slice(1).map((step) => raw({ [step]: 'silence' })));
    const results = await Promise.all(
      relays.map(({ port }) => clientOf(port, { login: true, timeout: 100 }).send(message)),
    );
    await until('all connections are closed', () => relays.every(({ sessions }) => sessions === 0));
    expect(results).toEqual(relays.map(() => ({ outcome: retry('timeout:socket') })));
  });

  it.each(['reset', 'close'] as const)(
    'a connection that ends with a %s at any step causes a retry',
    async (behaviour) => {
      const results = await Promise.all(
        speaking.map(async (step): Promise<[Step, unknown, number]> => {
          const relay = await raw({ [step]: behaviour });
          const { outcome } = await clientOf(relay.port, { login: true }).send(message);
          // nodemailer connects again if the relay has closed the connection before its greeting.
          expect(relay.opened).toBe(step === 'greeting' && behaviour === 'close' ? 6 : 1);
          return [step, outcome, relay.messages.length];
        }),
      );
      const kind = behaviour === 'reset' ? 'ECONNRESET' : 'ECONNECTION';
      expect(results).toEqual(speaking.map((step) => [step, { type: 'retry', kind }, step === 'dot' ? 1 : 0]));
    },
  );

  it('each attempt sends the message only once, even if the relay disconnects after the final dot', async () => {
    const relay = await raw({ dot: 'close' });
    const client = clientOf(relay.port);
    await client.send(message);
    await client.send(message);
    expect(relay.messages).toHaveLength(2);
    relay.behaviours.delete('dot');
    expect((await client.send(message)).outcome).toEqual({ type: 'succeeded' });
    expect(relay.messages).toHaveLength(3);
    // The same holds for a connection that is reused.
    relay.behaviours.set('dot', 'close');
    expect((await client.send(message)).outcome).toEqual(retry('ECONNECTION'));
    expect(relay.messages).toHaveLength(4);
  });

  it('a refused connection has the error code of the platform', async () => {
    const relay = await startRawRelay();
    await relay.close();
    const client = clientOf(relay.port);
    expect((await client.send(message)).outcome).toEqual({ type: 'retry', kind: 'ECONNREFUSED' });
    expect(await client.verify()).toEqual({ reason: 'ECONNREFUSED' });
  });
});

it('errors of an application’s own mailer have the same outcomes', async () => {
  const relay = await raw();
  const mailer = createTransport({ host: '127.0.0.1', port: relay.port });
  const outcome = (): Promise<unknown> =>
    mailer.sendMail({ from: 'hello@shop.example', to: message.to, text: 'Hello.' }).then(succeeded, outcomeOfSmtpError);
  expect(await outcome()).toEqual(succeeded());
  relay.behaviours.set('RCPT', 550);
  expect(await outcome()).toEqual(failed(550));
  relay.behaviours.set('RCPT', 450);
  expect(await outcome()).toEqual(retry(450));
  relay.behaviours.set('greeting', 554);
  expect(await outcome()).toEqual(retry(554));
  await relay.close();
  expect(await outcome()).toEqual(retry('ECONNREFUSED'));
  expect(outcomeOfSmtpError(new TypeError('a template is missing'))).toEqual(retry('TypeError'));
});

describe('TLS', () => {
  let ca: TestCa;
  let good: Pick<SMTPServerOptions, 'key' | 'cert'>;

  beforeAll(async () => {
    ca = await createTestCa();
    good = await issue(['localhost', '127.0.0.1']);
  });

  async function issue(hosts: string[], dates: { notAfter?: Date } = {}) {
    const { certificate, key } = await ca.issue({ hosts, ...dates });
    return { key, cert: certificate };
  }

  const trusting = (options: RelayOptions = {}): RelayOptions => ({
    login: true,
    requireTls: true,
    ca: ca.certificate,
    host: 'localhost',
    ...options,
  });
  const onlySecure: SMTPServerOptions = { allowInsecureAuth: false };

  it.each(['smtp', 'smtps'] as const)('%s: logs in and sends only over TLS', async (scheme) => {
    const passwords: string[] = [];
    const relay = await real(
      { onLogin: (user, password) => void passwords.push(`${user} ${password}`) },
      { ...onlySecure, ...good, secure: scheme === 'smtps' },
    );
    const client = clientOf(relay.port, trusting({ scheme }));
    expect((await client.send(message)).outcome).toEqual({ type: 'succeeded' });
    expect(await client.verify()).toBeUndefined();
    expect(passwords).toEqual(['user pass:word', 'user pass:word']);
  });

  it('trusts every authority of a bundle', async () => {
    const relay = await real({ onLogin: () => undefined }, { ...onlySecure, ...good });
    const bundle = `# Other\n${(await createTestCa()).certificate}\n# Ours\n${ca.certificate}`;
    for (const given of [bundle, bundle.replaceAll('\n', '\r\n'), bundle.replaceAll('\n', '\\n')]) {
      expect((await clientOf(relay.port, trusting({ ca: given })).send(message)).outcome).toEqual(succeeded());
    }
  });

  it('sends nothing unencrypted if the relay doesn’t offer STARTTLS, and retries later', async () => {
    const relay = await raw();
    const { outcome } = await clientOf(relay.port, trusting()).send(message);
    expect(outcome).toEqual({ type: 'retry', kind: 'starttls:502' });
    expect(relay.commands).toEqual(['EHLO', 'STARTTLS']);
  });

  it.each([...codes, 454, 501])(
    'retries if STARTTLS is refused with %i, because that doesn’t concern the message',
    async (code) => {
      const relay = await raw({ STARTTLS: code });
      const { outcome } = await clientOf(relay.port, trusting()).send(message);
      expect(outcome).toEqual({ type: 'retry', kind: `starttls:${code}` });
    },
  );

  it.each([
    ['from an unknown authority', 'UNABLE_TO_VERIFY_LEAF_SIGNATURE', {}],
    ['for another name', 'ERR_TLS_CERT_ALTNAME_INVALID', { hosts: ['other.example'] }],
    ['that has expired', 'CERT_HAS_EXPIRED', { notAfter: new Date(Date.now() - 1_000) }],
  ])(
    'a certificate %s causes a retry with %s, even with NODE_TLS_REJECT_UNAUTHORIZED=0',
    async (_what, kind, options) => {
      const { hosts = ['localhost'], ...dates } = options as { hosts?: string[]; notAfter?: Date };
      const certificate = await issue(hosts, dates);
      const trusted = kind === 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' ? (await createTestCa()).certificate : ca.certificate;
      await withEnvironment({ NODE_TLS_REJECT_UNAUTHORIZED: '0' }, async () => {
        for (const scheme of ['smtp', 'smtps'] as const) {
          const relay = await real({ onLogin: () => undefined }, { ...certificate, secure: scheme === 'smtps' });
          const { outcome } = await clientOf(relay.port, trusting({ scheme, ca: trusted })).send(message);
          expect(outcome).toEqual({ type: 'retry', kind });
          expect(relay.logins).toBe(0);
        }
      });
    },
  );

  it.each([538, '530 Use TLS', '530 Encryption required'] as const)('takes %s as a demand for TLS', async (MAIL) => {
    const { outcome } = await clientOf((await raw({ MAIL })).port).send(message);
    expect(outcome).toEqual(retry('tls_required'));
  });

  it('sends unencrypted to a relay on loopback if TLS is not required', async () => {
    const relay = await real({}, await issue(['other.example']));
    expect((await clientOf(relay.port).send(message)).outcome).toEqual({ type: 'succeeded' });
  });
});

describe('a login', () => {
  it('verifying it tells a rejected login from other errors', async () => {
    let code: number | undefined = 535;
    const relay = await real({ onLogin: () => code });
    const client = clientOf(relay.port, { login: true });
    expect(await client.verify()).toEqual({ refused: 'login', reason: '535' });
    code = 454;
    expect(await client.verify()).toEqual({ reason: '454' });
    code = undefined;
    expect(await client.verify()).toBeUndefined();
    expect(relay.mailboxes.size).toBe(0);
    expect(reply(535).message).toBe(replyText);
  });
});
