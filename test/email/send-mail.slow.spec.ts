import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { callbackify } from 'node:util';
import { simpleParser } from 'mailparser';
import { captureLog } from '../support/captured-log';
import { rarePolls } from '../support/deliveries-app';
import { longOnly } from '../support/long-run';
import { until } from '../support/until';
import { useMail } from './support/harness';
import { heldTransport, letterTo, type MailerAppOptions, startMailerApp } from './support/mailer-app';
import { shareRelay, startRelay, smtp } from '../support/servers/relay';
import { forms, smtpForms } from './support/send-mail-forms';

const mail = useMail({ database: 'shared' });
const start = async (transport: object, options: MailerAppOptions) =>
  mail.keep(await startMailerApp(mail.database.url, { transport }, options));
const to = 'ada@example.com';
/** From version 11 on, nodemailer refuses addresses that it used to repair. */
const isStrict = Number.parseInt(require('nodemailer/package.json').version) >= 11;

/** What a server has received, by subject. */
type Received = Map<string, unknown>;

/** nodemailer gives an image from a data URL a random id. */
const imageId = /[\da-f]{20}@localhost/g;

const isGeneratedId = (name: string, value: unknown): boolean =>
  /message-id$/i.test(name) && !String(value).includes('mine@');

async function overSmtp(received: Received, options?: object): Promise<object> {
  const note = async (source: Buffer, envelope: object): Promise<void> => {
    const fixed = source.toString().replaceAll('=\r\n', '').replaceAll(imageId, 'image');
    const { subject, headerLines, text, html, attachments } = (await simpleParser(fixed, {})) as any;
    const headers = headerLines.filter(({ key, line }: any) => !isGeneratedId(key, line)).map(({ line }: any) => line);
    const files = attachments.map((each: any) => [[...each.headers], each.checksum]);
    received.set(subject, { envelope, headers: headers.toSorted(), text, html, files });
  };
  const relay = startRelay(
    {},
    {
      ...({ hideDSN: false } as object),
      onData: (stream, { envelope: { mailFrom, rcptTo } }, done) =>
        callbackify(async () => note(await buffer(stream), { mailFrom, rcptTo }))(done),
    },
  );
  return smtp(mail.keep(await relay), options);
}

async function overMailgun(received: Received): Promise<object> {
  const server = createServer((request, response) => {
    void buffer(request).then((body) => {
      const boundary = /boundary=(.*)/.exec(request.headers['content-type']!)![1]!;
      const parts = body.toString('latin1').replaceAll(imageId, 'image').split(`--${boundary}`);
      const subject = /name="subject"\r\n\r\n(.*)/.exec(parts.join())![1]!;
      received.set(
        subject,
        parts.filter((part) => !isGeneratedId(/name="(.*?)"/.exec(part)?.[1] ?? '', part)).toSorted(),
      );
      return response.setHeader('content-type', 'application/json').end('{"id":"<1@shop.example>"}');
    });
  });
  mail.keep(await once(server.listen(0, '127.0.0.1'), 'listening').then(() => server));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return require('nodemailer-mailgun-transport')({ url, auth: { api_key: 'key', domain: 'shop.example' } });
}

const refusedSince11 = ['a name with an at sign', 'a sender named after an address'];

type Way = [name: string, transportFor: (received: Received) => Promise<object>, tried: typeof forms, count: number];

it.each<Way>([
  ['SMTP', overSmtp, { ...forms, ...smtpForms }, 65],
  ['Mailgun’s transport', overMailgun, forms, 62],
  ...longOnly<Way>(['the pool', (received) => overSmtp(received, { pool: true }), { ...forms, ...smtpForms }, 65]),
])('sends every form of options as sendMail does, over %s', async (_what, transportFor, tried, count) => {
  const files = createServer(({ headers }, response) => response.end(String(headers['x-token'])));
  mail.keep(await once(files.listen(0, '127.0.0.1'), 'listening').then(() => files));
  const href = `http://127.0.0.1:${(files.address() as AddressInfo).port}/terms.pdf`;
  const received: Received = new Map();
  const common = { to, text: 'Hello.', date: new Date(0), baseBoundary: 'fixed' };
  const letter = (subject: string) => ({ ...common, subject, ...tried[subject]!(href) });
  const { mailer, send, ended } = await start(await transportFor(received), { letter });
  const answers = await Promise.allSettled(Object.keys(tried).map((name) => mailer.sendMail(letter(name))));
  const names = Object.keys(tried).filter((_, index) => answers[index]!.status === 'fulfilled');
  const refused = Object.keys(tried).filter((name) => !names.includes(name));
  expect(refused).toEqual(isStrict ? refusedSince11 : []);
  const direct = Object.fromEntries(received);
  expect(received.size).toBe(count - refused.length);
  received.clear();
  await send(...names);
  expect((await ended()).filter(({ status }) => status !== 'succeeded').map(({ key }) => key)).toEqual([]);
  expect(Object.fromEntries(received)).toEqual(direct);
});

describe('a sender that nodemailer refuses', () => {
  // As `docker run --env-file` passes a quoted value.
  const quoted = '"Shop <shop@example.com>"';
  /**
   * Earlier versions refuse few senders, so this transport does it for them. `npm run test:newest` runs nodemailer's
   * own check.
   */
  const strictTransport: object = {
    name: 'strict',
    version: '1',
    send({ data }: any, done: (error: unknown, info?: object) => void) {
      const isValid = isStrict || ![quoted, 'noreply'].includes(data.envelope?.from ?? data.from);
      done(isValid ? null : Object.assign(new Error('Invalid sender "…"'), { code: 'EENVELOPE', command: 'API' }), {});
    },
  };
  const startWith = async (from: string, options: MailerAppOptions = {}) =>
    mail.keep(await startMailerApp(mail.database.url, { transport: strictTransport, defaults: { from } }, options));

  it('keeps the emails waiting if it is the default, and is named', async () => {
    const broken = await startWith(quoted);
    await broken.send(to, 'bob@example.com');
    const isTried = ({ status, error }: any) => status !== 'pending' || error;
    await until('one has been tried', async () => (await broken.rows()).some(isTried));
    expect(await broken.rows()).toMatchObject([{ status: 'pending' }, { status: 'pending' }]);
    expect(JSON.stringify(await broken.health())).toContain('invalid_sender');
    expect(broken.log).toEqual(
      expect.arrayContaining([
        expect.stringContaining(`defaults.from, ${JSON.stringify(quoted)}`),
        expect.stringContaining('nodemailer refuses the sender'),
      ]),
    );
    await broken.close();

    const { ended } = await startWith('Shop <shop@example.com>');
    await mail.database.query('DELETE FROM deliveries.delivery_pauses');
    await mail.database.query('UPDATE deliveries.deliveries SET due_at = now()');
    expect(await ended()).toMatchObject([{ status: 'succeeded' }, { status: 'succeeded' }]);
  });

  it('is sent without its quotes if the handler passes it', async () => {
    const relay = mail.keep(await startRelay());
    const { send, ended } = await start(smtp(relay), { letter: () => ({ to, from: quoted }) });
    await send(to);
    expect(await ended()).toMatchObject([{ status: 'succeeded' }]);
    expect(relay.received(to)).toEqual([expect.stringContaining('From: Shop <shop@example.com>')]);
  });

  it('fails only its own email otherwise', async () => {
    const { send, ended } = await startWith('Shop <shop@example.com>', { letter: (given) => ({ to, ...given }) });
    await send({ from: 'noreply' }, { envelope: { from: quoted, to } }, { subject: 'Hello' });
    expect((await ended()).map(({ error }) => error)).toEqual(['invalid_email', 'invalid_email', null]);
    expect(await mail.database.query('SELECT FROM deliveries.delivery_pauses')).toEqual([]);
  });
});

it('refuses several addresses in one string, and shows the list form', async () => {
  const eve = 'eve@example.org';
  const lists = [', ', '; ', ' ', '\r\nBcc: ', '，'].map((between) => `${to}${between}${eve}`);
  lists.push(
    `Team: ${to}, ${eve};`,
    `${eve} <${to}>`,
    `<${to}> <${eve}>`,
    `"Ada" ${to}, ${eve}`,
    Array(99).fill(eve).join(),
  );
  const letters = lists.flatMap((list) => [{ to: list }, { to, cc: [list] }, { to, bcc: { address: list } }]);
  const { calls, transport } = heldTransport();
  const { send, ended, log } = await start(transport, { letter: (given) => given });
  await send(...letters);
  expect(await ended()).toMatchObject(letters.map(() => ({ error: 'invalid_email' })));
  expect(log.filter((line) => line.includes(": ['ada@example.com', 'bob@example.com']"))).toHaveLength(letters.length);
  expect(calls).toEqual([]);
});

/** Each place where nodemailer takes content, by its name in the log. */
const places = new Map<string, (content: unknown) => object>([['raw', (raw) => ({ raw })]]);
for (const name of ['text', 'html', 'watchHtml', 'amp', 'icalEvent']) {
  places.set(name, (content) => ({ [name]: content }));
  for (const key of ['content', 'raw']) places.set(`${name}.${key}`, (content) => ({ [name]: { [key]: content } }));
}
for (const name of ['attachments', 'alternatives']) {
  for (const key of ['content', 'raw']) {
    places.set(`${name}[0].${key}`, (content) => ({ [name]: [{ [key]: content }] }));
  }
}

describe('over SMTP', () => {
  let current: (payload: any) => object;
  const relayWith = shareRelay(mail);
  const shared = mail.share(() =>
    start(smtp(relayWith()), { ...rarePolls, retry: ['1h'], letter: (payload) => current(payload) }),
  );

  function withLetter(letter: typeof current) {
    current = letter;
    return { ...shared(), relay: relayWith(), log: captureLog() };
  }

  it('names an unreadable stream in every place for content, and survives one that is not used', async () => {
    const missing = () => createReadStream(`${__dirname}/missing.pdf`);
    const letter = (place: string) => ({
      to,
      ...(places.get(place)?.(missing()) ?? { attachments: [{ path: __filename, content: missing() }] }),
    });
    const { send, all, log } = withLetter(letter);
    await send(...places.keys(), 'unused');
    const rows = await all(({ status, error }) => status !== 'pending' || error);
    expect([...places.keys()].filter((place) => !log.join().includes(`could not read ${place} (ENOENT)`))).toEqual([]);
    expect(rows.filter(({ status }) => status === 'succeeded')).toMatchObject([{ key: 'unused' }]);
  });

  it('sends a Buffer from the payload in every place for content', async () => {
    const { send, all, relay } = withLetter((given) => ({ to, ...given }));
    const content = Buffer.from('X-Part: 1\r\n\r\nHello.');
    await send(...[...places.values()].map((put) => put(content)));
    expect((await all(({ status, error }) => status !== 'pending' || error)).filter(({ error }) => error)).toEqual([]);
    expect(relay.received(to)).toEqual(Array(places.size).fill(expect.stringMatching(/X-Part: 1|WC1QYXJ0OiAx/)));
  });

  it('sends a Buffer from the payload, and names an attachment that cannot be sent', async () => {
    const letter = ([kind, attachment]: [string, { path: string }]) => ({
      to,
      attachments: [
        { filename: 'a.pdf', ...(kind === 'stream' ? { content: createReadStream(attachment.path) } : attachment) },
      ],
    });
    const { send, all, log, relay } = withLetter(letter);
    const [content, missing] = [Buffer.from([0, 1, 255]), { path: `${__dirname}/missing.pdf` }];
    await send(['buffer', { content }], ['object', { content: { total: 1 } }], ['path', missing], ['stream', missing]);
    const rows = await all(({ status, error }) => status !== 'pending' || error);
    expect(rows.map(({ status }) => status)).toEqual(['succeeded', 'failed', 'pending', 'pending']);
    expect(relay.received(to)).toEqual([expect.stringContaining(content.toString('base64'))]);
    expect(rows.filter(({ id }) => log.some((line) => line.includes(id) && line.includes('attachments[0]')))).toEqual(
      rows.slice(1),
    );
  });

  it('cleans a pasted address, and refuses one with a space in it', async () => {
    const { send, ended, relay } = withLetter(letterTo);
    await send(
      `mailto:${to}`,
      `${to}.`,
      `\u200b${to}`,
      `Lovelace, Ada <${to}>`,
      `Sales: Ada <${to}>`,
      'ada lovelace@example.com',
    );
    expect((await ended()).filter(({ error }) => error)).toMatchObject([{ key: 'ada lovelace@example.com' }]);
    expect([relay.mailboxes.size, relay.received(to).length]).toEqual([1, 5]);
    expect(relay.received(to).join()).toContain(`To: "Sales: Ada" <${to}>`);
  });
});

it('refuses an entry without an address only if it is the only one in to', async () => {
  const { send, ended } = await start({ jsonTransport: true }, { letter: (given) => given });
  await send({ to: { name: 'Bob' }, cc: to }, { to, cc: { name: 'Bob', email: 'bob@example.com' } });
  expect(await ended()).toEqual(
    expect.arrayContaining(
      [{ error: 'invalid_email' }, { error: 'copy_lost' }].map((row) => expect.objectContaining(row)),
    ),
  );
});

it('closes the streams of an email that has to wait', async () => {
  const streams: { destroyed: boolean }[] = [];
  const letter = () => ({ to, attachments: [{ content: streams[streams.push(createReadStream(__filename)) - 1] }] });
  const relay = mail.keep(await startRelay());
  const { send } = await start(smtp(relay), { letter, email: { perSecond: 0.001 } });
  await send(1, 2);
  await until('both are closed', () => streams.length >= 2 && streams.every(({ destroyed }) => destroyed));
  expect(relay.received(to).length).toBeLessThan(2);
});
