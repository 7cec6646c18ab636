import { createReadStream } from 'node:fs';
import { join } from 'node:path';

const file = join(__dirname, '../../support/channels/templates/receipt.text.hbs');
const message = join(__dirname, '../fixtures/message.eml');
const [ada, bob] = ['ada@example.com', 'bob@example.com'];
const calendar = 'BEGIN:VCALENDAR\r\nVERSION:2.0\r\nEND:VCALENDAR\r\n';
const attached = (attachment: object): object => ({ attachments: [{ filename: 'a.txt', ...attachment }] });

/**
 * Forms of `sendMail`'s options. Each is a function, because a stream can be read only once. It gets the URL of a file
 * server.
 */
export const forms: Record<string, (href: string) => object> = {
  'a plain address': () => ({}),
  'a name': () => ({ to: `Ada Lovelace <${ada}>` }),
  'a quoted name with a comma': () => ({ to: `"Doe, Jane" <${ada}>` }),
  'a quoted name without brackets': () => ({ to: `"Ada" ${ada}` }),
  'a full name without brackets': () => ({ to: `Ada Lovelace ${ada}` }),
  'a name with escaped quotes': () => ({ to: `"Ada \\"L\\"" <${ada}>` }),
  'a name in a comment': () => ({ to: `${ada} (Ada)` }),
  'a name with a comment': () => ({ to: `Ada (Sales) <${ada}>` }),
  'a name in another script': () => ({ to: `"Ада, Л." <${ada}>` }),
  'a name with an at sign': () => ({ to: `Ada @ Home <${ada}>` }),
  'an address object': () => ({ to: { name: 'Doe, Jane', address: ada } }),
  'an address object without a name': () => ({ to: { address: ada } }),
  'a mixed list': () => ({ to: [`"L., Ada" <${ada}>`, { name: 'Bob', address: bob }] }),
  'a nested list': () => ({ to: [ada, [bob]] }),
  'a group of one': () => ({ to: `Team: ${ada};` }),
  'undisclosed recipients': () => ({ to: 'undisclosed-recipients:;', bcc: [ada, bob] }),
  'only blind copies': () => ({ to: undefined, bcc: [ada, bob] }),
  'an empty list and a copy': () => ({ to: [], cc: bob }),
  'an international domain': () => ({ to: 'ada@bücher.example' }),
  'an international mailbox': () => ({ to: 'jörg@example.com' }),
  copies: () => ({ cc: `"B., Bob" <${bob}>`, bcc: ['archive@example.com'] }),
  'empty copies': () => ({ cc: '', bcc: null, replyTo: [] }),
  'a sender without brackets': () => ({ from: '"My Shop" shop@example.com' }),
  'a sender of one word without brackets': () => ({ from: 'Shop shop@example.com' }),
  'a sender with a comma': () => ({ from: '"Shop, Inc." <shop@example.com>' }),
  'a sender named after an address': () => ({ from: `${bob} via Shop <shop@example.com>` }),
  'a sender object': () => ({ from: { name: 'Shop', address: 'shop@example.com' }, sender: bob }),
  'several reply addresses': () => ({ replyTo: [`"Help, Desk" <${bob}>`, ada] }),
  'an envelope': () => ({ envelope: { from: 'bounces@shop.example', to: [ada, `Bob <${bob}>`] } }),
  'only an envelope': () => ({ to: undefined, envelope: { from: bob, to: [ada] } }),
  'a raw message': () => ({
    to: undefined,
    envelope: { from: bob, to: ada },
    raw: `From: ${bob}\r\nSubject: a raw message\r\n\r\nHello.`,
  }),
  'a thread': () => ({ inReplyTo: '<1@example.com>', references: ['<0@example.com>', '<1@example.com>'] }),
  'a message id': () => ({ messageId: '<mine@shop.example>' }),
  'a message id in the headers': () => ({ headers: { 'Message-ID': '<mine@shop.example>' } }),
  'a message id in a list of headers': () => ({ headers: [{ key: 'message-id', value: '<mine@shop.example>' }] }),
  headers: () => ({ headers: { 'X-One': ['a', 'ö'], 'X-Two': { prepared: true, value: 'as  it is' } } }),
  'list headers': () => ({ list: { help: bob, unsubscribe: { url: 'https://shop.example/u', comment: 'Leave' } } }),
  priority: () => ({ priority: 'high', xMailer: 'Shop' }),
  'a text encoding': () => ({ text: 'Grüße', textEncoding: 'base64' }),
  'bodies in buffers': () => ({ text: Buffer.from('Grüße'), html: Buffer.from('<p>Grüße</p>') }),
  'further bodies': () => ({ html: '<p>Hi</p>', watchHtml: '<b>Hi</b>', amp: '<html amp4email></html>' }),
  'a context': () => ({ html: '<p>{{name}}</p>', context: { name: 'Ada' } }),
  alternatives: () => ({ alternatives: [{ contentType: 'text/x-web-markdown', content: '**Hi**' }] }),
  'a calendar event': () => ({ icalEvent: { method: 'request', filename: 'invite.ics', content: calendar } }),
  'a data URL in HTML': () => ({ html: '<img src="data:image/png;base64,AAEC">', attachDataUrls: true }),
  'an attached string': () => attached({ filename: 'März.csv', content: 'Jörg' }),
  'an attached buffer': () => attached({ content: Buffer.from([0, 255]), contentType: 'application/pdf' }),
  'an attachment in base64': () => attached({ content: 'SGVsbG8=', encoding: 'base64' }),
  'an attached path': () => attached({ path: file }),
  'an attached data URL': () => attached({ path: 'data:text/plain;base64,SGVsbG8=' }),
  'an attached stream': () => attached({ content: createReadStream(file) }),
  'an attachment with headers': () =>
    attached({ content: 'a', headers: { 'X-Part': '1' }, contentDisposition: 'inline' }),
  'an embedded image': () => ({ html: '<img src="cid:logo">', ...attached({ content: 'a', cid: 'logo' }) }),
  'options of a provider': () => ({ 'o:tag': 'welcome', 'v:account': '42' }),
  'a copy without an address': () => ({ cc: [{ name: 'Carol' }, bob] }),
  'a delivery status notification': () => ({
    dsn: { id: 'order-7', return: 'full', notify: 'success', recipient: bob },
  }),
  'a calendar event in a buffer': () => ({ icalEvent: Buffer.from(calendar) }),
  'repeated list headers': () => ({
    list: {
      owner: [ada, { url: bob, comment: 'Büro' }],
      archive: [['https://shop.example/a', 'https://shop.example/b']],
    },
  }),
  'a folded header with its own spelling': () => ({
    headers: { 'x-items': { prepared: true, foldLines: true, value: Array(30).fill('item').join(' ') } },
    normalizeHeaderKey: (key: string) => key.replace('X-Items', 'X-ITEMS'),
  }),
  'a raw message from a file': () => ({ to: undefined, envelope: { from: bob, to: [ada] }, raw: { path: message } }),
  'a body in a stream': () => ({ html: createReadStream(file) }),
  'a raw alternative': () => ({ alternatives: [{ raw: createReadStream(message) }] }),
};

/** Mailgun's transport does not read these contents. */
export const smtpForms: typeof forms = {
  'a body from a file': () => ({ text: { path: file } }),
  'an attached URL': (href) => attached({ href, httpHeaders: { 'x-token': 'letmein' }, filename: false }),
  'a raw attachment': () => ({ attachments: [{ raw: 'Content-Type: text/csv\r\n\r\n1,2' }] }),
};
