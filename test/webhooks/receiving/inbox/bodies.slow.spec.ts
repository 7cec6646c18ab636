import { randomUUID } from 'node:crypto';
import { Body, Controller, Logger, Module, Post } from '@nestjs/common';
import { received } from 'nest-deliveries/webhooks';
import { useApp } from '../../../support/fixture';
import { handlerOf } from '../../../support/handlers/handlers';
import { send, serve } from './support';

const fixture = useApp({ database: 'shared' });
const payloads: unknown[] = [];
const keep = (payload: unknown) => void payloads.push(payload);
const ownParser = jest.fn(String);

@Controller('echo')
class EchoController {
  @Post()
  echo(@Body() body: object): object {
    return body;
  }
}

@Module({ controllers: [EchoController] })
class EchoModule {}

const shop = fixture.share(async () => {
  const app = await serve(fixture.database.url, 'express', {
    receive: {
      shop: { path: 'hooks/shop', verify: ({ headers }) => ({ id: randomUUID(), kind: headers['x-kind'] }) },
    },
    imports: [EchoModule],
    providers: [
      handlerOf(received('shop', 'paid'), { name: 'paid' }, keep),
      handlerOf(received<{ id: string }>('shop', 'changed'), { name: 'ordered', orderingKey: ({ id }) => id }, keep),
      handlerOf(received('shop', 'own', { parse: ownParser }), { name: 'own' }, keep),
    ],
  });
  return fixture.keep(app);
});

async function post(body: string | Buffer, type = 'application/json', kind: string | null = 'paid'): Promise<void> {
  const headers = { 'content-type': type, ...(kind && { 'x-kind': kind }) };
  expect(await send(`${await shop().getUrl()}/hooks/shop`, body, headers)).toMatchObject({ status: 200 });
}

afterEach(async () => {
  payloads.length = 0;
  jest.restoreAllMocks();
  await fixture.database.truncate('deliveries.deliveries');
});

describe('integers beyond the safe range', () => {
  it.each([
    ['{"id":700000000000000101}', { id: '700000000000000101' }],
    ['{"a":[{"id":-9007199254740993}]}', { a: [{ id: '-9007199254740993' }] }],
    ['[9007199254740991,9007199254740992]', [9_007_199_254_740_991, '9007199254740992']],
    ['[0.1234567890123456,1e21,"1234567890123456789"]', [0.123_456_789_012_345_6, 1e21, '1234567890123456789']],
    ['{"id":1,"id":18446744073709551615}', { id: '18446744073709551615' }],
  ])('arrive as text in %s', async (body, expected) => {
    await post(body);
    await fixture.ended();
    expect(payloads).toEqual([expected]);
  });

  it('are different ordering keys', async () => {
    for (const id of ['700000000000000101', '700000000000000102']) await post(`{"id":${id}}`, undefined, 'changed');
    await fixture.ended();
    expect(new Set((await fixture.rows()).map(({ ordering_key }) => ordering_key)).size).toBe(2);
  });
});

describe('the default parser', () => {
  const form = 'application/x-www-form-urlencoded';

  it.each<[string, string | Buffer, object]>([
    [form, 'name=Zo%C3%AB+M&tag=a&tag=b%2B', { name: 'Zoë M', tag: ['a', 'b+'] }],
    [`${form}; charset=windows-1252`, 'name=Zo%EB&price=5%80', { name: 'Zoë', price: '5€' }],
    [form, '{"sentBy":"curl"}', { sentBy: 'curl' }],
    [`${form}; charset=Shift_JIS`, 'a%5Bname%5D=%83%5B%82%A0', { a: { name: 'ゼあ' } }],
    ['application/json; charset=utf-16', '{"name":"Zoë"}', { name: 'Zoë' }],
    ['application/json; charset=koi8-r', '{"name":"Zoë"}', { name: 'Zoë' }],
    ['application/json; charset=ISO-8859-1', '{"name":"Zoë"}', { name: 'Zoë' }],
    ['application/json; charset=us-ascii', '{"name":"Zoë"}', { name: 'Zoë' }],
    ['application/json; charset=none', '{"name":"Zoë"}', { name: 'Zoë' }],
    ['text/plain', '{"name":"Zoë"}', { name: 'Zoë' }],
    ['no type', '{"name":"Zoë"}', { name: 'Zoë' }],
  ])('reads %s (%#)', async (type, body, expected) => {
    await post(body, type);
    await fixture.ended();
    expect(payloads).toEqual([expected]);
  });

  it.each([
    ['nested names', 'type=subscribe&data[email]=ada%40example.com&data[merges][FNAME]=Ada'],
    ['escaped brackets', 'data%5Bemail%5D=a&data%5btags%5d%5b%5d=x'],
    ['a list of objects', 'items[0][sku]=a&items[1][sku]=b&items[1][count]=2'],
    ['a long list', Array.from({ length: 300 }, (_, index) => `ids[${index}]=${index}`).join('&')],
    ['ids as names', 'items[4711][count]=1&items[4712][count]=2'],
    ['32 levels', `a${'[b]'.repeat(32)}=deep`],
    ['the names of a prototype', 'constructor=a&valueOf=b&__proto__[admin]=1&c[__proto__][admin]=1'],
    ['empty values', 'a=&b&&c[]='],
  ])('gives a form with %s the shape of @Body()', async (_, body) => {
    const { text } = await send(`${await shop().getUrl()}/echo`, body, { 'content-type': form });
    await post(body, form);
    await fixture.ended();
    expect(payloads).toEqual([JSON.parse(text)]);
  });

  it('keeps each field of a form with 10,000', async () => {
    await post(Array.from({ length: 10_000 }, (_, index) => `field${index}=x`).join('&'), form);
    await fixture.ended();
    expect(Object.keys(payloads[0] as object)).toHaveLength(10_000);
  });

  it('takes the kind from the field type of a form', async () => {
    for (const kind of ['paid', 'refunded']) await post(`type=${kind}`, form, null);
    await fixture.ended();
    expect(payloads).toEqual([{ type: 'paid' }]);
  });

  it.each<[string, string | Buffer]>([
    ['application/xml', '<name>CANARY</name>'],
    ['application/json', Buffer.from('{"name":"CANARY Zoë"}', 'latin1')],
    ['application/json; charset=ISO-8859-1', Buffer.from('{"name":"CANARY Zoë"}', 'latin1')],
    ['application/json; charset=utf-16le', Buffer.from('\ufeff{"name":"CANARY"}', 'utf16le')],
    [form, 'name=CANARY+Zo%EB'],
    [`${form}; charset=none`, 'name=CANARY'],
    [form, `a${'[b]'.repeat(33)}=CANARY`],
    [form, `${'a=1&'.repeat(10_000)}name=CANARY`],
  ])('fails what it can’t read as %s (%#), and the log names the option parse', async (type, body) => {
    const log = jest.spyOn(Logger.prototype, 'error').mockImplementation(() => undefined);
    await post(body, type);
    expect(await fixture.ended()).toMatchObject([{ status: 'failed', error: 'invalid_body' }]);
    expect(String(log.mock.calls)).toMatch(/"shop".*the option parse/);
    expect(String(log.mock.calls)).not.toContain('CANARY');
  });

  it('is replaced by the option parse, which gets only the bytes', async () => {
    await post('a=b', form, 'own');
    await fixture.ended();
    expect(ownParser.mock.calls.at(-1)).toEqual([Buffer.from('a=b')]);
  });
});
