import { EmailModule, EmailOptionsError, emailKind, field, type EmailOptions } from 'nest-deliveries/email';
import { generateKeyPairSync } from 'node:crypto';
import { rootCertificates } from 'node:tls';
import { emailOptionDefaults, resolveEmailOptions } from '../../../libs/email/src/email.options';
import type { OptionTable } from '../option-table';

const from = { name: 'Example', address: 'hello@example.com' };
const receipt = emailKind('receipt', { total: field.text });
const key = Buffer.alloc(32, 7).toString('base64');
const transport = { send() {} };
const oauth2 = { user: 'ada@example.com', accessToken: 'token' };
const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 1_024 });
const pem = privateKey.export({ type: 'pkcs8', format: 'pem' });
const dkim = { domainName: 'example.com', keySelector: 'mail', privateKey: pem };

export const emailTables: OptionTable[] = [
  {
    of: 'EmailModule',
    names: [...Object.keys(emailOptionDefaults), 'encryptionKeys'],
    errors: [EmailOptionsError],
    enough: { from, kinds: [] },
    start: (options) => {
      EmailModule.forRoot(options);
      resolveEmailOptions(options);
    },
    rows: {
      url: {
        // An empty environment variable counts as unset.
        takes: ['', 'smtp://localhost:2525', 'smtps://user:password@relay.example'],
        sense: ['no text'],
        secret: true,
        refuses: [
          ['https://relay.example', 'must begin with smtp://'],
          ['smtp://relay.example/?a=b', 'nothing after the port'],
          ['smtp://user@relay.example', 'both a user and a password'],
        ],
      },
      from: { takes: [from], required: true, refuses: [[{ ...from, replyTo: 'a@b.example' }, '"replyTo"']] },
      kinds: {
        takes: [[receipt]],
        required: true,
        sense: ['an empty list'],
        refuses: [
          [[receipt, receipt], 'has "receipt" twice'],
          [[{ name: 'receipt' }], 'must contain only message kinds'],
        ],
      },
      transport: { takes: [transport], secret: true, refuses: [[{ ...transport, sendMail() {} }, 'Wrap a mailer']] },
      encryptionKeys: {
        takes: [`1:${key}`, `"new:${key}, old:${key}"\n`],
        // It can be left out, but an environment variable that is not set must stop the start.
        required: true,
        secret: true,
        refuses: [
          [key, 'key 1 has no id and colon before it'],
          [`1:${key},2:short`, 'key 2 is not the base64 of 32 bytes'],
          [`ä:${key}`, 'the id of key 1 is not'],
          [`1:${key},1:${key}`, 'has the id of key 2 twice'],
          [Array.from({ length: 9 }, (_, id) => `${id}:${key}`).join(), 'has more than 8 keys'],
        ],
      },
      oauth2: { takes: [oauth2], secret: true, refuses: [[{ user: 'ada@example.com' }, 'refreshToken']] },
      language: { takes: ['de', 'pt_BR'], refuses: [['German', 'must be a language tag']] },
      attachmentLimit: { takes: [1, 104_857_600], refuses: [[104_857_601, 'from 1 to']] },
      perSecond: { takes: [0.5, 1, 1_000], sense: ['a fraction'], refuses: [[0, 'from 0.00001 to 1000']] },
      returnPath: { takes: ['bounces@example.com'], refuses: [['bounces', 'must be an address']] },
      dkim: { takes: [dkim], secret: true, refuses: [[{ ...dkim, privateKey: 'x' }, 'a private RSA key in PEM']] },
      onSendError: { takes: [() => undefined], sense: ['a function'] },
      accountReplies: { takes: [/no credits/i], refuses: [['no credits', 'must be a regular expression']] },
      deliveries: { takes: ['billing'], sense: ['some text'] },
      templates: { takes: ['templates'], sense: ['some text'] },
      channels: {
        takes: [['email', 'announcement']],
        refuses: [
          [[''], 'at least one'],
          ['email', "['email']"],
        ],
      },
      requireTls: { takes: [true], sense: ['true', 'false'] },
      allowAddressLists: { takes: [true, false], sense: ['true', 'false'] },
      ca: { takes: [rootCertificates[0]], secret: true, refuses: [['-----BEGIN CERTIFICATE-----', 'in PEM']] },
      ehloName: {
        takes: ['mail.shop.example', '[192.0.2.1]'],
        refuses: [['a name', 'must be a host name']],
      },
      connections: {
        takes: [1, 1_000],
        refuses: [
          [0, 'from 1 to 1000; got 0'],
          [1_001, 'from 1 to 1000'],
        ],
      },
      timeout: {
        takes: [100, '10m'],
        refuses: [
          [99, 'from 100 ms'],
          ['11m', 'to 600000 ms'],
        ],
      },
      answerTimeout: {
        takes: [100, '1d'],
        refuses: [
          [99, 'from 100 ms'],
          ['25h', 'to 86400000 ms'],
        ],
      },
      probeInterval: {
        takes: [100, '1h'],
        refuses: [
          [99, 'from 100 ms'],
          ['61m', 'to 3600000 ms'],
        ],
      },
    },
    contradictions: [
      [{ url: 'smtp://a:b@relay.example', requireTls: false }, 'off only for a relay on loopback'],
      [{ dkim, transport }, 'cannot be combined with transport'],
      [{ url: 'smtp://relay.example', transport }, 'cannot be combined with url'],
      [{ url: 'smtp://a:b@relay.example', oauth2 }, 'cannot be combined with a password'],
    ],
  },
  {
    of: 'EmailModule: from',
    names: ['name', 'address'],
    errors: [EmailOptionsError],
    enough: from,
    start: (options) => resolveEmailOptions({ from: options, kinds: [] } as unknown as EmailOptions),
    rows: {
      name: { takes: ['Ada & Co.'], required: true, sense: ['some text'], refuses: [['a\nb', 'one line of text']] },
      address: { takes: ['ada@example.com'], required: true, refuses: [['ada@a.example,b@c.example', 'address']] },
    },
  },
];
