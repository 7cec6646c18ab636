import { Global, Module } from '@nestjs/common';
import { ChannelPauses, deliveriesToken, Obstacles } from 'nest-deliveries';
import {
  type ContentOf,
  email,
  emailAddress,
  emailKind,
  EmailKindError,
  EmailModule,
  EmailOptionsError,
  field,
  InvalidEmailError,
} from 'nest-deliveries/email';
import { resolveEmailOptions } from '../../libs/email/src/email.options';
import { encodedAddress } from '../../libs/email/src/compose/address';
import { Composer, type Message } from '../../libs/email/src/compose/composer';
import { loadTemplates } from '../../libs/email/src/compose/check-templates';
import { readContent } from '../../libs/email/src/compose/email-kind';
import { readAttachments } from '../../libs/email/src/compose/read-extras';
import { QueueSeam } from '../../libs/queue/src';
import { startApp } from '../support/deliveries-app';
import { from, receipt, templates } from '../support/channels/email-kinds';

/** The part of `DeliveriesModule` that `EmailModule` needs, without a database. */
@Global()
@Module({
  providers: [ChannelPauses, Obstacles, QueueSeam].map((type) => ({ provide: deliveriesToken(type), useValue: {} })),
  exports: [ChannelPauses, Obstacles, QueueSeam].map((type) => deliveriesToken(type)),
})
class Queue {}

const composer = new Composer(loadTemplates(templates, [receipt], from.name), from);
const ada = emailAddress('ada@example.com');
const delivery = { id: '0190c3a4-0000-7000-8000-000000000001' };

const content: ContentOf<typeof receipt> = {
  customer: 'Ada',
  message: 'It is on its way.',
  link: 'https://shop.example/orders?id=1&from=mail',
  items: [{ name: 'Tea', gift: true }],
};

const compose = (changes: Partial<ContentOf<typeof receipt>> = {}, extras = {}): Message =>
  composer.compose(email(receipt, ada, { ...content, ...changes }, extras), delivery);

describe('a message', () => {
  it('contains only data from the delivery and its content', () => {
    const { html, ...rest } = compose({ coupon: 'SAVE-10' });
    expect(rest).toEqual({
      from,
      to: 'ada@example.com',
      subject: 'Your order, Ada',
      text: [
        'Hello Ada,\n\nIt is on its way.\n\n- Tea (a gift)\n\nSee the order:\nhttps://shop.example/orders?id=1&from=mail\n',
        'Your coupon: SAVE-10\n\n-- \nExample Shop\nYou get this because you ordered something.\n',
      ].join('\n'),
      messageId: '<0190c3a4-0000-7000-8000-000000000001@shop.example>',
      boundary: delivery.id,
      headers: { 'Auto-Submitted': 'auto-generated' },
    });
    expect(html).toMatch(/^<!DOCTYPE html>/);
    expect(compose({ coupon: 'SAVE-10' })).toEqual({ ...rest, html });
  });

  it('escapes values in HTML, but not in text', () => {
    const evil = `<script>alert("1")</script> & 'more' {{customer}} =`;
    const { html, text, subject } = compose({
      customer: evil,
      message: evil,
      items: [{ name: evil, gift: false }],
      coupon: evil,
      link: `https://shop.example/?q='onmouseover=alert(1)`,
    });
    expect(html).not.toContain('<script>alert');
    expect(html).not.toContain(`'onmouseover`);
    const escaped = '&lt;script&gt;alert(&quot;1&quot;)&lt;/script&gt; &amp; &#x27;more&#x27; {{customer}} &#x3D;';
    expect(html.split(escaped)).toHaveLength(5);
    expect(text.split(evil)).toHaveLength(5);
    expect(subject).toBe(`Your order, ${evil}`);
  });

  it('splits long text into paragraphs and lines in both halves', () => {
    const { html, text } = compose({ message: '\n\nOne,\r\ntwo.  \n \n\n\nThree.\n' });
    expect(html).toMatch(/<p [^>]*>One,<br>two\.<\/p>\n<p [^>]*>Three\.<\/p>/);
    expect(text).toContain('\n\nOne,\ntwo.\n\nThree.\n\n');
  });

  it('refuses the headers that it depends on, and leaves out empty ones', () => {
    const reserved =
      'From Sender To Cc Reply-To Return-Path Subject Date Message-ID MIME-Version Content-ID DKIM-Signature';
    for (const name of [...reserved.split(' '), 'x'.repeat(77), '1-A']) {
      expect(() => compose({}, { headers: { [name]: 'a' } })).toThrow(InvalidEmailError);
    }
    const headers = { 'Content-Language': 'de', 'Auto-Submitted': 'no', ['x'.repeat(76)]: '7' };
    expect(compose({}, { headers: { ...headers, 'X-Empty': ' ' } }).headers).toEqual(headers);
  });

  it('has up to 49 copies, each only once in any letter case, and one address for replies', () => {
    const cc = Array.from({ length: 49 }, (_, n) => `${n}@example.com`);
    const message = compose({}, { cc, bcc: ['ADA@example.com', '0@Example.com', ' '] });
    expect([message.cc, message.bcc]).toEqual([cc, undefined]);
    expect(() => compose({}, { replyTo: cc })).toThrow('replyTo must be one address');
  });

  it('takes attachments up to the limit, from JSON too, with distinct cids and without multipart types', () => {
    const file = { name: 'a', content: Buffer.from('ab').toJSON(), type: 'Multipart/mixed', cid: 'c'.repeat(200) };
    expect(readAttachments([file], 2)).toEqual([{ name: 'a', content: Buffer.from('ab'), cid: file.cid }]);
    expect(() => readAttachments([file, file], 4)).toThrow('must not use a cid twice');
    expect(() => readAttachments([{ ...file, cid: 'c'.repeat(201) }], 2)).toThrow('cid must be');
  });

  it('takes a bigint as text, an http link, and an empty optional link as none', () => {
    const fields = { id: field.text, link: field.link, more: field.optional(field.link) };
    const given = { id: 7n, link: 'http://a.example', more: '' };
    expect(readContent(fields, given)).toEqual({ id: '7', link: 'http://a.example', more: null });
  });

  it('omits missing optional fields', () => {
    for (const coupon of [undefined, null]) {
      const { html, text } = compose({ coupon });
      expect(html + text).not.toContain('coupon');
    }
  });

  it('has the headers for one-click unsubscribe (RFC 8058), with one HTTPS URI', () => {
    expect(compose({}, { unsubscribe: 'https://shop.example/u/abc' }).headers).toEqual({
      'Auto-Submitted': 'auto-generated',
      'List-Unsubscribe': '<https://shop.example/u/abc>',
      'List-Unsubscribe-Post': 'List-Unsubscribe=One-Click',
    });
    for (const unsubscribe of [
      'http://shop.example/u',
      'mailto:u@shop.example',
      'https://shop.example/u>, <https://evil.example',
      'https://shop.example/\r\nBcc: a@b.example',
      '/u',
      '',
    ]) {
      expect(() => compose({}, { unsubscribe })).toThrow('unsubscribe must be an absolute https: URL');
    }
  });
});

describe('content that doesn’t match its kind', () => {
  const wrong: [string, object, string][] = [
    [
      'a script instead of a link',
      { link: 'javascript:alert(1)' },
      'content.link must be an absolute https: or http: URL',
    ],
    ['a script after a tab', { link: 'java\tscript:alert(1)' }, 'content.link must be an absolute https: or http: URL'],
    ['a relative link', { link: '/orders' }, 'content.link must be an absolute https: or http: URL'],
    ['nothing', { customer: undefined }, 'content.customer must be text'],
    ['an object', { customer: {} }, 'content.customer must be text'],
    [
      'a string instead of a flag',
      { items: [{ name: 'x', gift: 'no' }] },
      'content.items[0].gift must be true or false',
    ],
    ['a string instead of a list', { items: 'x' }, 'content.items must be a list'],
    ['an unknown field', { custmer: 'x' }, 'content.custmer is not a field of its kind; fields are: customer, message'],
    ['an unknown inherited field', JSON.parse('{"__proto__": 1}') as object, 'content.__proto__ is not a field'],
  ];

  it.each(wrong)('%s is refused, with its name but not its value', (_what, changes, message) => {
    const given = Object.defineProperties({ ...content }, Object.getOwnPropertyDescriptors(changes)) as never;
    const made = (): unknown => composer.compose(email(receipt, ada, given), delivery);
    expect(made).toThrow(InvalidEmailError);
    expect(made).toThrow(`This email is invalid: ${message}`);
    expect(made).not.toThrow('eve@');
  });

  it('makes one line of a subject, even from a custom template engine', () => {
    for (const end of ['\r\n', '\n', '\r', '\u2028', '\u2029', '\v', '\f', '\t', '\0\u0085']) {
      const customer = `Ada${end}Bcc: eve@example.com`;
      expect(compose({ customer }).subject).toBe('Your order, Ada Bcc: eve@example.com');
      const rendering = { subject: () => customer, text: () => '', html: () => '' };
      const careless = new Composer(new Map([['receipt', rendering]]), from);
      expect(careless.compose(email(receipt, ada, content), delivery).subject).toBe('Ada Bcc: eve@example.com');
    }
  });

  it('refuses an unknown kind', () => {
    const other = emailKind('other', {});
    expect(() => composer.compose(email(other, ada, {}), delivery)).toThrow(
      'kind must be one of the kinds in the options',
    );
  });

  it('refuses names of kinds and fields that templates can’t use', () => {
    expect(emailKind('a'.repeat(64), {}).name).toHaveLength(64);
    for (const name of ['Receipt', '../receipt', 'a_b', '', '1a', 'a'.repeat(65)]) {
      expect(() => emailKind(name, {})).toThrow(EmailKindError);
    }
    for (const name of ['a-b', '__proto__x', 'A', '1', '']) {
      expect(() => emailKind('receipt', { [name]: field.text })).toThrow(EmailKindError);
    }
  });
});

describe('an address', () => {
  it.each(['.ada', 'ada.', 'a..da'])('is sent with quotes around %s', (local) => {
    expect(encodedAddress(`${local}@example.com`)).toBe(`"${local}"@example.com`);
  });

  it.each([
    'ada@example.com',
    'ada+tag@sub.example.com',
    "o'neil@example.com",
    'grüße@exämple.de',
    'root@localhost',
    '"a b"@example.com',
    'ada@[192.0.2.1]',
    'ada@[IPv6:2001:db8::1]',
    `${'a'.repeat(186)}@${'b'.repeat(63)}.com`,
  ])('accepts %s', (text) => {
    expect(emailAddress(text)).toBe(text);
  });

  it.each([
    ['', 'must be an address such as'],
    ['ada', 'must be an address such as'],
    ['@example.com', 'must be an address such as'],
    ['ada@', 'must be an address such as'],
    ['ada@[192.0.2]', 'must have a valid domain'],
    ['ada@ex%61mple.com', 'must have a valid domain'],
    ['ada@example.com\r\nRCPT TO:<eve@example.com>', 'must be one address'],
    ['"a>b"@example.com', 'must be an address such as'],
    ['ada@example.com,eve@example.com', 'must be one address'],
    ['ada@eve@example.com', 'must be one address'],
    ['ada@example.com，example.org', 'must be one address'],
    ['team:ada@example.com;', 'must be an address such as'],
    [`${'a'.repeat(243)}@example.com`, 'must have at most 254 bytes'],
    [undefined as unknown as string, 'must be a string with one address'],
    [['ada@example.com'] as unknown as string, 'must be a string with one address'],
  ])('refuses %j', (text, rule) => {
    expect(() => emailAddress(text)).toThrow(`This email is invalid: to ${rule}`);
  });
});

it('has the type of its kind at compile time', () => {
  const made = [
    email(receipt, ada, content),
    // @ts-expect-error -- an unknown field
    email(receipt, ada, { ...content, custmer: 'x' }),
    // @ts-expect-error -- a field with the wrong type
    email(receipt, ada, { ...content, items: [{ name: 'Tea', gift: 'yes' }] }),
    // @ts-expect-error -- an unchecked address
    email(receipt, 'ada@example.com', content),
  ];
  expect(made.map(({ kind }) => kind)).toEqual([receipt, receipt, receipt, receipt]);
});

describe('options', () => {
  const good = { from, kinds: [receipt], templates };
  const wrong: [string, object, string][] = [
    ['a misspelt name', { ...good, kind: [] }, 'there is no option "kind"; the nearest is "kinds"'],
    ['no sender', { kinds: [], templates }, 'from: options must be an object'],
    [
      'a line break in the sender',
      { ...good, from: { ...from, name: 'A\r\nBcc: b@c.example' } },
      'from.name must be one line',
    ],
    [
      'a list of senders',
      { ...good, from: { ...from, address: 'a@b.example,c@d.example' } },
      'from.address must be one address',
    ],
    ['a duplicate kind', { ...good, kinds: [receipt, receipt] }, 'kinds has "receipt" twice'],
    ['no kinds', { from, templates }, 'templates needs the option kinds'],
    ['another protocol', { ...good, url: 'https://smtp.example' }, 'url must begin with smtp:// or smtps://'],
    [
      'a user without a password',
      { ...good, url: 'smtp://user@smtp.example' },
      'url must have both a user and a password',
    ],
    [
      'TLS checks switched off in the URL',
      { ...good, url: 'smtp://u:p4ssw0rd@smtp.example/?tls.rejectUnauthorized=false' },
      'url must have nothing after the port',
    ],
    ['an unencoded %', { ...good, url: 'smtp://u:p%4ssw0rd%@smtp.example' }, 'url must have the special characters'],
    [
      'no TLS for a login at a remote relay',
      { ...good, url: 'smtp://u:p4ssw0rd@smtp.example', requireTls: false },
      'requireTls can be off only for a relay on loopback',
    ],
    [
      'no TLS for a login at a remote relay, by number',
      { ...good, url: 'smtp://u:p4ssw0rd@10.0.0.1', requireTls: false },
      'requireTls can be off only for a relay on loopback',
    ],
    ['an invalid certificate', { ...good, ca: 'x' }, 'ca must be a certificate in PEM'],
    ['no connections', { ...good, connections: 0 }, 'connections must be a whole number from 1 to 1000'],
    ['an invalid duration', { ...good, timeout: 'soon' }, 'timeout must be a duration'],
    ['no channels', { ...good, channels: [] }, 'channels must be a list of at least one channel name'],
    ['a path in the URL', { ...good, url: 'smtp://smtp.example/a' }, 'url must have nothing after the port'],
    ['a url beside a transport', { ...good, url: 'smtp://a.example', transport: { send() {} } }, 'combined with url'],
    ['two logins', { ...good, url: 'smtp://u:p@a.example', oauth2: { user: 'u', accessToken: 't' } }, 'be combined'],
    [
      'oauth2 with an empty token',
      { ...good, oauth2: { user: 'u', refreshToken: '' } },
      'oauth2 must have a user, and',
    ],
    ['oauth2 with an empty user', { ...good, oauth2: { user: '', refreshToken: 't' } }, 'oauth2 must have a user, and'],
    ['oauth2 without a token', { ...good, oauth2: { user: 'u' } }, 'oauth2 must have a user, and'],
    ['a space in ehloName', { ...good, ehloName: 'a b' }, 'ehloName must be a host name'],
  ];

  it.each(wrong)('refuses %s, with an error that contains no password', (_what, options, message) => {
    const resolve = (): unknown => resolveEmailOptions(options);
    expect(resolve).toThrow(EmailOptionsError);
    expect(resolve).toThrow(message);
    expect(resolve).not.toThrow('4ssw0rd');
  });

  it.each([
    ['attachmentLimit', 20_971_520, 1, 104_857_600],
    ['connections', 20, 1, 1_000],
    ['timeout', 10_000, 100, 600_000],
    ['answerTimeout', 900_000, 100, 86_400_000],
    ['probeInterval', 20_000, 100, 3_600_000],
    ['perSecond', undefined, 0.000_01, 1_000],
  ] as const)('%s is %s by default, and may be %d to %d', (name, byDefault, min, max) => {
    const read = (value?: number) => resolveEmailOptions({ ...good, [name]: value })[name];
    expect([undefined, min, max].map(read)).toEqual([byDefault, min, max]);
    expect(() => read(min >= 1 ? min - 1 : 0.9 * min)).toThrow(EmailOptionsError);
    expect(() => read(max + 1)).toThrow(EmailOptionsError);
  });

  it.each([
    ['smtp://127.example/', '127.example', 587, true],
    ['smtps://128.0.0.1', '128.0.0.1', 465, true],
    ['smtp://localhost:25', 'localhost', 25, false],
    ['smtp://127.1.2.3', '127.1.2.3', 587, false],
    ['smtp://[::1]', '::1', 587, false],
  ])('%s means the host %s and the port %i, and requires TLS: %s', (url, host, port, requireTls) => {
    expect(resolveEmailOptions({ ...good, url })).toMatchObject({ relay: { host, port }, requireTls });
  });

  it.each(['refreshToken', 'privateKey', 'accessToken', 'provisionCallback'])('oauth2 can use only a %s', (name) => {
    expect(resolveEmailOptions({ ...good, oauth2: { user: 'shop', [name]: 'a' } }).oauth2).toHaveProperty(name);
  });

  it('fails at startup with invalid options or a missing template folder', async () => {
    const startWith = (options: object): Promise<unknown> =>
      startApp({ imports: [Queue, EmailModule.forRoot(options)] });
    await expect(startWith({ ...good, connections: 0 })).rejects.toThrow(EmailOptionsError);
    await expect(startWith({ ...good, templates: '/nowhere/at/all' })).rejects.toThrow(
      'templates must be the folder of the templates; there is no folder /nowhere/at/all',
    );
  });
});
