import { createHash } from 'node:crypto';
import { simpleParser } from 'mailparser';
import {
  email,
  emailAddress,
  emailKind,
  EmailKindError,
  EmailSender,
  field,
  type EmailExtras,
} from 'nest-deliveries/email';
import { until } from '../support/until';
import { receiptTo, useMail } from './support/harness';
import { startRelay } from '../support/servers/relay';

const mail = useMail({ database: 'shared' });
const [ada, bob, cleo] = [
  emailAddress('ada@example.com'),
  emailAddress('bob@example.com'),
  emailAddress('cleo@example.com'),
];
const pdf = createHash('shake256', { outputLength: 200_001 }).update('invoice').digest();

describe('with the default options', () => {
  const withMessage = mail.shareApp();

  it('attachments arrive byte for byte, with Reply-To, copies, sender and headers; a second attempt differs only in Date', async () => {
    let answers = 0;
    const copies: string[][] = [];

    const extras: EmailExtras = {
      from: { name: 'Müller, "Söhne" <eve@example.com>', address: 'hello@mueller.example' },
      replyTo: emailAddress('billing@shop.example'),
      cc: [bob, ada],
      bcc: cleo,
      headers: { 'X-Order': 'Nr. 1', 'auto-submitted': 'no' },
      attachments: [
        { name: 'Rechnung März – 請求書.pdf', content: pdf },
        { name: 'a"; b.csv', type: 'text/csv; charset=utf-8', content: 'ä;b\nc\r\n.\n' },
        { name: 'logo.png', cid: 'logo', content: new Uint8Array([9, 1, 2, 3]).subarray(1) },
        { name: 'empty.txt', content: '' },
      ],
    };
    const { app, send, relay } = withMessage((to) => ((answers += 1), receiptTo(to, extras)), {
      onMessage: (to) => void copies.push(to),
    });
    await send(ada);
    await mail.ended();
    await mail.database.query(`UPDATE deliveries.deliveries SET status = 'pending', settled_at = NULL, due_at = now()`);
    app.workers.wake();
    await until('it arrived again', () => relay.received(ada).length === 2);
    const [first, second] = relay.received(ada).map((raw) => raw.replace(/^Date: .*\r\n/m, ''));
    expect(second).toBe(first);
    expect([answers, copies[0]]).toEqual([2, [ada, bob, cleo]]);
    expect(first).not.toContain(cleo);

    const parsed = await simpleParser(first!, { keepCidLinks: true });
    expect(parsed).toMatchObject({
      from: { value: [extras.from] },
      replyTo: { text: 'billing@shop.example' },
      cc: { text: bob },
      text: expect.stringContaining('Müller, "Söhne"'),
    });
    expect(first!.match(/^(?:X-Order|Auto-Submitted): [^\r]*/gim)).toEqual(['Auto-Submitted: no', 'X-Order: Nr. 1']);
    const files = (parsed as any).attachments.map((each: any) => [
      each.filename,
      each.contentType,
      each.cid,
      each.content.toString('hex'),
    ]);
    expect(files).toEqual([
      ['logo.png', 'image/png', 'logo', '010203'],
      ['Rechnung März – 請求書.pdf', 'application/pdf', undefined, pdf.toString('hex')],
      ['a"; b.csv', 'text/csv', undefined, Buffer.from('ä;b\nc\r\n.\n').toString('hex')],
      ['empty.txt', 'text/plain', undefined, ''],
    ]);
  });

  it('sends an email of a kind without its malformed replyTo and copies', async () => {
    const extras = { replyTo: `bob@example.com\r\nBcc: eve`, bcc: [bob, 'Eve eve@example.com'] } as EmailExtras;
    const { send, relay } = withMessage((to) => receiptTo(to, extras));
    await send(ada);
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded' }]);
    expect([...relay.mailboxes.keys()]).toEqual([ada, bob]);
    expect(relay.received(ada)[0]).not.toMatch(/^(Reply-To|Bcc)/m);
    expect(mail.log().join()).toContain('The email is sent without that address, and without 1 more.');
  });

  it('text with line breaks in names, headers and attachments adds no header', async () => {
    const evil = 'x\r\nBcc: eve@example.com';
    const person = { name: evil, address: bob };
    const attachments = [{ name: evil, type: `a/b${evil}`, content: 'a' }];
    const extras = { from: person, replyTo: person, cc: person, headers: { 'X-Note': evil }, attachments };
    const { send, relay } = withMessage((to) => receiptTo(to, extras));
    await send(ada);
    expect(await mail.ended()).toMatchObject([{ status: 'succeeded' }]);
    expect([...relay.mailboxes.keys()]).toEqual([ada, bob]);
    expect(relay.received(ada)[0]).not.toMatch(/^Bcc/m);
  });
});

it('refuses text that would add a header or a recipient, and invalid attachments', async () => {
  const evil = 'x\r\nBcc: eve@example.com';
  const file = { name: 'a.pdf', content: 'a' };
  const wrong: [object, string][] = [
    [{ from: bob }, 'from must be { name, address }'],
    [{ cc: `${bob},eve@example.com` }, 'cc[0] must be one address'],
    [{ cc: Array.from({ length: 50 }, (_, n) => `${n}@example.com`) }, 'cc and bcc must have at most 49'],
    [{ headers: { [evil]: 'a' } }, 'headers must have names'],
    [{ headers: { BCC: 'eve@example.com' } }, 'headers.BCC cannot be set'],
    [{ headers: { 'Resent-To': 'eve@example.com' } }, 'headers.Resent-To cannot be set'],
    [{ attachments: [{ ...file, cid: evil }] }, 'attachments[0].cid must be'],
    [{ attachments: [{ ...file, content: { path: 'a.pdf' } }] }, 'attachments[0].content must be a Buffer'],
    [{ attachments: [file, { ...file, content: 'a'.repeat(100) }] }, 'attachments must have at most 100 bytes'],
  ];
  const relay = mail.keep(await startRelay());
  const message = (index: string) =>
    index === 'thrown' ? receiptTo(ada, { replyTo: emailAddress(evil) }) : receiptTo(ada, wrong[Number(index)]![0]);
  await (
    await mail.start(relay.port, { message, email: { attachmentLimit: 100 } })
  ).send(...Object.keys(wrong), 'thrown');
  expect(new Set((await mail.ended()).map(({ status, error }) => `${status} ${error}`))).toEqual(
    new Set(['failed invalid_email']),
  );
  for (const [, rule] of wrong) expect(mail.log().join()).toContain(`This email is invalid: ${rule}`);
  expect(await mail.everythingKept()).not.toContain('eve@');
  expect(relay.mailboxes.size).toBe(0);
});

it('a kind that renders itself needs no templates, and gets the checked content and the language', async () => {
  const own = emailKind(
    'own',
    { name: field.prose },
    {
      render: async ({ name }, { language }) => ({ subject: `Hello ${name}`, html: `<p lang="${language}">Hello</p>` }),
    },
  );
  const relay = mail.keep(await startRelay());
  const message = (name: string) => email(own, ada, { name }, { language: 'pt_br' });
  const { app, send } = await mail.start(relay.port, { message, email: { kinds: [own], templates: 'no/such/folder' } });
  await send('Ada\nL.');
  expect(await mail.ended()).toMatchObject([{ status: 'succeeded' }]);
  expect(await simpleParser(relay.received(ada)[0]!, { keepCidLinks: true })).toMatchObject({
    subject: 'Hello Ada L.',
    html: '<p lang="pt-BR">Hello</p>\n',
  });
  const sender = app.module.get(EmailSender);
  expect(() => sender.compose({ id: '1' }, message('Ada'))).toThrow('call render() instead');
  await expect(sender.render({ id: '1' }, email(own, ada, { name: {} } as never))).rejects.toThrow(
    'content.name must be text',
  );
  expect(() => emailKind('own', {}, { render: 'x' } as never)).toThrow(EmailKindError);
  expect(() => emailKind('own', { link: field.link }, { example: { link: '/a' } })).toThrow(
    'example.link must be an absolute',
  );
});
