import { createHash, generateKeyPairSync, verify } from 'node:crypto';
import * as fc from 'fast-check';
import { simpleParser } from 'mailparser';
import { succeeded } from 'nest-deliveries';
import { email, emailAddress, emailKind, field, type Email } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';
import { resolveEmailOptions } from '../../libs/email/src/email.options';
import { isLongRun } from '../support/long-run';
import { receiptTo, readers, statuses, useMail } from './support/harness';
import { from, receipt } from '../support/channels/email-kinds';
import { asRead, asSendMail, letters } from './support/letters';
import { reply, startRelay } from '../support/servers/relay';

const ada = emailAddress('ada@example.com');

describe('emailAddress', () => {
  it.each([
    'ada@example.com ',
    '\u00a0ada@example.com\r\n',
    '\u202aada@exam\u200bple.com\u202c',
    '<ada@example.com>',
    'Ada Lovelace <ada@example.com>',
    'Lovelace, Ada <ada@example.com>;',
    '"ada@example.org" <ada@example.com>',
    'ada@example.com <ada@example.com>',
    'ada@example.com (Ada)',
    'mailto:ada@example.com',
    'MAILTO:ada@example.com',
    "'ada@example.com' <ada@example.com>",
    'ada@example.com,',
    'ada@example.com.',
    'ada＠example．com',
  ])('cleans %j', (text) => {
    expect(emailAddress(text)).toBe(ada);
  });

  it.each([
    ['ada@example..com', 'must have a valid domain'],
    ['ada@.example.com', 'must have a valid domain'],
    ['ada@example.com/inbox', 'must have a valid domain'],
    [`ada@${'a'.repeat(64)}.com`, 'must have a valid domain'],
    ['ada lovelace@example.com', 'must be an address such as'],
    ['eve@example.org <ada@example.com>', 'must be one address'],
    ['eve@example.org, Ada <ada@example.com>', 'must be one address'],
    ['Ada <ada@example.com>, Eve <eve@example.org>', 'must be one address'],
    ['ada@example.com eve@example.org', 'must be one address'],
  ])('refuses %j with its cause', (text, rule) => {
    expect(() => emailAddress(text)).toThrow(rule);
  });
});

describe('options', () => {
  const resolve = (options: object) => () => resolveEmailOptions({ from, kinds: [], ...options });

  it('respects requireTls: false for any host, unless a secret would be sent in the clear', () => {
    expect(resolve({ url: 'smtp://maildev:1025', requireTls: false })()).toMatchObject({ requireTls: false });
    expect(resolve({ url: 'smtp://maildev:1025' })()).toMatchObject({ requireTls: true });
    expect(resolve({ url: 'smtps://a:b@relay.example', requireTls: false })).not.toThrow();
    const oauth2 = { user: 'shop', accessToken: 'token' };
    for (const login of [{ url: 'smtp://a:b@maildev:1025' }, { url: 'smtp://maildev:1025', oauth2 }]) {
      expect(resolve({ ...login, requireTls: false })).toThrow('the login would be sent unencrypted');
    }
  });
});

describe('with a relay', () => {
  const mail = useMail();

  it('sends text with tabs and line breaks, a link with spaces and a sender without a name', async () => {
    const relay = mail.keep(await startRelay());
    const content = {
      customer: 'Ada\tL.\r\nBcc: eve@example.com',
      message: 'One\0\n\nTwo',
      link: ' https://shop.example/?q=red shoes\n',
      items: [{ name: 7 as never, gift: false }],
    };
    const extras = { replyTo: { name: '', address: 'bob@example.com ' }, cc: '' as never };
    const message = (to: string) => email(receipt, emailAddress(to), content, extras);
    await (await mail.start(relay.port, { message })).send('ada@example.com ', 'ada@example..com');
    expect(await mail.ended()).toMatchObject([{ status: 'failed', error: 'invalid_email' }, { status: 'succeeded' }]);
    expect([...relay.mailboxes.keys()]).toEqual([ada]);
    expect(await simpleParser(relay.received(ada)[0]!, {})).toMatchObject({
      subject: 'Your order, Ada L. Bcc: eve@example.com',
      replyTo: { text: 'bob@example.com' },
      text: expect.stringMatching(/One\n\nTwo\n\n- 7\n[^]*\nhttps:\/\/shop.example\/\?q=red%20shoes\n/),
    });
  });

  it('delivers generated emails as plain nodemailer does, and no input adds a header', async () => {
    const all = fc.sample(letters, { seed: 53, numRuns: isLongRun ? 100 : 30 });
    const own = emailKind(
      'own',
      { subject: field.text, index: field.number },
      {
        render: ({ subject, index }) => ({ subject, text: all[index]!.text, html: all[index]!.html }),
      },
    );
    const message = (index: string): Email => {
      const { to, subject, text: _text, html: _html, ...extras } = all[Number(index)]!;
      const address = typeof to === 'string' ? emailAddress(to) : to;
      return email(own, address, { subject, index: Number(index) }, extras as never);
    };
    const [ours, plain] = [mail.keep(await startRelay()), mail.keep(await startRelay())];
    await (
      await mail.start(ours.port, { message, email: { kinds: [own], templates: 'none' } })
    ).send(...Object.keys(all));
    const transporter = createTransport({ host: '127.0.0.1', port: plain.port, pool: true, maxConnections: 20 });
    // Unlike nodemailer, kinds remove NUL, and name the charset of attached HTML.
    const corrected = all.map(asSendMail).map(({ text, html, attachments, ...letter }) => ({
      ...letter,
      text: text.replaceAll('\0', ''),
      html: html?.replaceAll('\0', ''),
      attachments: attachments.map((each) =>
        each.filename === 'a.html' && /\P{ASCII}/u.test(String(each.content))
          ? { ...each, contentType: 'text/html; charset=utf-8' }
          : each,
      ),
    }));
    await Promise.all(corrected.map((each) => transporter.sendMail(each))).finally(() => transporter.close());
    expect(statuses(await mail.ended())).toEqual({ succeeded: all.length });
    expect(await asRead(ours)).toEqual(await asRead(plain));
  });

  it('sends from the return path, signs with DKIM, and names the recipients', async () => {
    const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
    const senders: string[] = [];
    const relay = mail.keep(
      await startRelay(
        {},
        {
          onMailFrom: ({ address }, _, done) =>
            done(address.startsWith('no') ? reply(550) : void senders.push(address)),
        },
      ),
    );
    const message = (returnPath: string) => ({
      ...receiptTo(ada, {
        cc: [{ name: 'Bob', address: 'bob@example.com' }],
        unsubscribe: 'https://shop.example/u',
        ...(returnPath && { returnPath }),
      }),
      toName: 'Lovelace, Ada',
    });
    const pem = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString().replaceAll('\n', '\\n');
    const dkim = { domainName: 'shop.example', keySelector: 'mail', privateKey: pem };
    const { send } = await mail.start(relay.port, { message, email: { returnPath: 'bounces@shop.example', dkim } });
    await send('', 'bounces+42@shop.example', 'no@shop.example');
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded' }, { status: 'succeeded' }, { error: '550' }]);
    expect(new Set(senders)).toEqual(new Set(['bounces@shop.example', 'bounces+42@shop.example']));

    // RFC 6376, section 3.4: the relaxed forms of the headers and the body.
    const [head, body] = relay.received(ada)[0]!.split(/\r\n\r\n(.*)/s) as [string, string];
    const lines = head.replaceAll(/(?:\r\n)?[ \t]+/g, ' ').split('\r\n');
    expect(lines).toEqual(expect.arrayContaining([`To: "Lovelace, Ada" <${ada}>`, 'Cc: Bob <bob@example.com>']));
    const relaxed = (name: string) =>
      `${name}:${lines.find((line) => line.toLowerCase().startsWith(`${name}:`))!.slice(name.length + 2)}`;
    const signature = relaxed('dkim-signature');
    const tag = (name: string) => new RegExp(`[; ]${name}=([^;]*)`).exec(signature)![1]!.replaceAll(' ', '');
    const relaxedBody = body
      .replaceAll(/[ \t]+/g, ' ')
      .replaceAll(' \r\n', '\r\n')
      .replace(/(?:\r\n)+$/, '\r\n');
    expect(tag('bh')).toBe(createHash('sha256').update(relaxedBody).digest('base64'));
    expect(tag('h').split(':')).toEqual(expect.arrayContaining(['from', 'list-unsubscribe-post']));
    const signed = [...tag('h').split(':').map(relaxed), signature.replace(/(?<=[; ]b=).*/, '')].join('\r\n');
    expect(verify('sha256', Buffer.from(signed), publicKey, Buffer.from(tag('b'), 'base64'))).toBe(true);
  });

  it('keeps a limit of 30 messages a minute', async () => {
    const times: number[] = [];
    const transport = { send: () => Promise.resolve((times.push(performance.now()), { outcome: succeeded() })) };
    const { send } = await mail.start(undefined, { email: { transport, perSecond: 30 / 60 } });
    const began = performance.now();
    await send(...readers(2));
    expect(await mail.ended()).toMatchObject([{ attempts: 1 }, { attempts: 1 }]);
    expect(times[1]! - began).toBeGreaterThanOrEqual(2_000);
  });
});
