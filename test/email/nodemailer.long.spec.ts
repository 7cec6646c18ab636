// @starts-first
import { execFile } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { emailAddress } from 'nest-deliveries/email';
import { peerDependencies } from '../../package.json';
import { until } from '../support/until';
import { readers, receiptTo, statuses, useMail } from './support/harness';
import { shortenReplyTimeout, startRawRelay } from './support/raw-relay';
import { startRelay } from '../support/servers/relay';

let mockNodemailer: string;

jest.mock('../../libs/email/src/smtp/load-nodemailer', () => ({
  loadNodemailer: () => require('node:module').createRequire(`${mockNodemailer}/package.json`)('nodemailer'),
}));

/** Makes the module use this version of nodemailer in the tests of a `describe` block. */
function useNodemailer(version: string): void {
  beforeAll(async () => {
    mockNodemailer = mkdtempSync(join(tmpdir(), 'nodemailer-'));
    await promisify(execFile)('npm', ['install', '--prefix', mockNodemailer, '--no-audit', `nodemailer@${version}`]);
  });

  afterAll(() => rmSync(mockNodemailer, { recursive: true }));
}

describe('with a nodemailer whose pool repeats a message by itself', () => {
  const mail = useMail();
  useNodemailer('6.4.5');

  it('refuses to start with url', async () => {
    await expect(mail.start(2525)).rejects.toThrow('url needs nodemailer 6.4.6 or newer, but 6.4.5 is installed');
  });
});

describe.each([peerDependencies.nodemailer.replace('>=', ''), '8', 'latest'])('with nodemailer %s', (version) => {
  const mail = useMail();
  useNodemailer(version);

  it('60 emails over three connections, at two seconds each, arrive once', async () => {
    const relay = mail.keep(await startRelay({ onMessage: () => sleep(2_000, undefined) }));
    await (await mail.start(relay.port, { email: { connections: 3 } })).send(...readers(60));
    expect(statuses(await mail.ended(120_000))).toEqual({ succeeded: 60 });
    expect([...relay.mailboxes.values()].flat()).toHaveLength(60);
  });

  it('a silent relay loses its connection, and a refusal of the account pauses', async () => {
    shortenReplyTimeout(3_000);
    const relay = mail.keep(
      await startRawRelay({ RCPT: 'silence', DATA: '550 5.4.5 Daily user sending limit exceeded' }),
    );
    await (await mail.start(relay.port, { sendTimeout: '2s', email: { timeout: 500 } })).send('ada@example.com');
    await until('it was retried', () => relay.opened >= 2 && relay.sessions <= 1);
    relay.behaviours.delete('RCPT');
    await mail.paused();
    relay.behaviours.delete('DATA');
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded' }]);
    expect(relay.messages).toHaveLength(1);
  });

  it('sends one copy for each attempt if the connection breaks after the message', async () => {
    const relay = mail.keep(await startRawRelay({ dot: 'close' }));
    await (await mail.start(relay.port, { channels: { email: { maxAttempts: 3 } } })).send('ada@example.com');
    expect(await mail.ended()).toMatchObject([{ status: 'failed', attempts: 3 }]);
    expect(relay.messages).toHaveLength(3);
  });

  it('signs both headers of one-click unsubscribing with DKIM', async () => {
    const relay = mail.keep(await startRelay());
    const key = generateKeyPairSync('rsa', { modulusLength: 2_048 }).privateKey;
    const privateKey = key.export({ type: 'pkcs8', format: 'pem' }).toString();
    const email = { dkim: { domainName: 'shop.example', keySelector: 'mail', privateKey } };
    const message = (to: string) => receiptTo(to, { unsubscribe: 'https://shop.example/u' });
    await (await mail.start(relay.port, { message, email })).send('ada@example.com');
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded' }]);
    const signed = /;h=([^;]*)/.exec(relay.received('ada@example.com')[0]!.replaceAll(/\s/g, ''))![1]!.split(':');
    expect(signed).toEqual(
      expect.arrayContaining(['from', 'to', 'subject', 'list-unsubscribe', 'list-unsubscribe-post']),
    );
  });

  it('logs in with OAuth2, and sends no copy while the recipient is deferred', async () => {
    let times = 0;
    const relay = mail.keep(
      await startRelay(
        { onLogin: () => undefined, onRecipient: (to) => (to.startsWith('ada') && ++times <= 2 ? 450 : undefined) },
        { authMethods: ['XOAUTH2'], onAuth: ({ accessToken }, _, done) => done(null, { user: accessToken }) },
      ),
    );
    const attachments = [{ name: 'März.txt', content: 'a\nb' }];
    const message = (to: string) => receiptTo(to, { bcc: emailAddress('bob@example.com'), attachments });
    const email = { url: `smtp://127.0.0.1:${relay.port}`, oauth2: { user: 'shop', accessToken: 'token' } };
    await (await mail.start(undefined, { message, email })).send('ada@example.com');
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded', attempts: 3 }]);
    expect([...relay.mailboxes.values()].flat()).toEqual(Array(2).fill(expect.stringContaining(btoa('a\nb'))));
    expect(relay.received('ada@example.com')[0]).not.toContain('bob@');
  });
});
