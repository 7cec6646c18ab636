import { WebhookInputError } from 'nest-deliveries/webhooks';
import { randomBytes } from 'node:crypto';
import { Webhook } from 'standardwebhooks';
import { until } from '../../support/until';
import { run } from '../../support/operators/stage-commands';
import { formsIn, request, textOf } from './support/pages';
import { call } from './support/routes';
import { type Stage, startStage } from '../../support/operators/stage';
import type { Reply } from '../../support/operators/replies';

let stage: Stage;

beforeAll(async () => {
  stage = await startStage();
});

afterEach(() => stage.restore());
afterAll(() => stage?.close());

const query = (fields: Record<string, string>): string => new URLSearchParams(fields).toString();
const admin = (path: string, fields = {}): Promise<Reply> =>
  call('GET', `${stage.urls.adminApi}${path}?${query(fields)}`);
const tenants = (path: string, fields = {}): Promise<Reply> =>
  call('GET', `${stage.urls.tenantApi}${path}?${query(fields)}`);
const dashboard = (path: string, fields = {}): Promise<Reply> =>
  request(`${stage.urls.dashboard}${path}?${query(fields)}`);
const json = async (reply: Promise<Reply>): Promise<any> => JSON.parse((await reply).text);

/** Fills in the portal's form for a new endpoint. */
async function addEndpoint(entered: Record<string, string>): Promise<Reply & { url: string }> {
  const page = await request(`${stage.urls.portal}endpoints/new`);
  const form = formsIn(page.text, page.url).find(({ fields }) => fields.some(({ name }) => name === 'url'))!;
  const given = form.fields.filter(({ sent }) => sent !== undefined).map(({ name, sent }) => [name, sent]);
  return request(form.url, Object.entries({ ...Object.fromEntries(given), which: 'all', ...entered }));
}

const newestEndpoint = async () => (await stage.own.endpoints()).items.at(-1)!;

/** What the receiver gets from the newest endpoint. */
async function testArrival() {
  const { messageId } = await stage.own.sendTest((await newestEndpoint()).id);
  return until('it has arrived', () =>
    stage.receiver.arrivals.find(({ headers }) => headers['webhook-id'] === messageId),
  );
}

describe('header lines in the portal', () => {
  test.each([
    "-H 'X-Api-Key: 123'",
    '  --header "X-Api-Key: 123" \\',
    'X-Api-Key : 123',
    "'X-Api-Key: 123'",
    '‘X-Api-Key: 123’',
    '{\r\n  "X-Api-Key": "123",\r\n}',
    '\ufeffX-Api-Key:\u00a0123\u200b\r\n\r\n',
  ])('sends %j as X-Api-Key: 123', async (headers) => {
    await addEndpoint({ url: stage.receiver.url, headers });
    expect((await newestEndpoint()).headerNames).toEqual(['X-Api-Key']);
    expect((await testArrival()).headers['x-api-key']).toBe('123');
  });

  test('keeps colons and quotes in values, and reads several of one curl command', async () => {
    await addEndpoint({ url: stage.receiver.url, headers: `If-Match: "a:b"\n-H 'A: 1' -H "B: \\"2\\""` });
    expect((await testArrival()).headers).toMatchObject({ 'if-match': '"a:b"', a: '1', b: '"2"' });
  });

  test.each([
    ['A: 1\nBearer abc', /line 2/i],
    ["'X-Api-Key: 123", /line 1/i],
    ['https://example.com', /line 1/i],
    ['X-Key: 1\nX-Key: 2', /X-Key.*(once|twice)/],
    ['X-Key: grün', /ASCII/],
    ['Content-Type: text/xml', /Content-Type.*(set|reserved)/],
  ])('names the cause for %j, and the form comes back filled in', async (headers, cause) => {
    const url = 'https://hooks.example.com/in';
    const page = await addEndpoint({ url, description: 'ERP', headers });
    expect(textOf(page.text)).toMatch(cause);
    const fields = formsIn(page.text, page.url).flatMap((form) => form.fields);
    expect(Object.fromEntries(fields.map(({ name, sent }) => [name, sent?.trim()]))).toMatchObject({
      url,
      description: 'ERP',
      headers,
    });
    expect((await stage.own.endpoints()).items).toHaveLength(3);
  });
});

describe('URLs of endpoints', () => {
  test.each([
    ['https://MÜLLER.example/in', 'https://müller.example/in'],
    ['https://mu\u0308ller.example/In', 'https://müller.example/In'],
    ['\u200bhttps://hooks.exam\u00adple.com/i\u200bn\u2060\u202c', 'https://hooks.example.com/in'],
    ['https://hooks.example.com/in?a=B%20c\r\n', 'https://hooks.example.com/in?a=B%20c'],
    ['“https://hooks.example.com/in”', 'https://hooks.example.com/in'],
    ['<https://hooks.example.com/in#>', 'https://hooks.example.com/in'],
  ])('saves %j as %s, from the portal and from the API', async (url, clean) => {
    await addEndpoint({ url });
    expect((await newestEndpoint()).url).toBe(clean);
    expect(
      (await json(call('PATCH', `${stage.urls.tenantApi}endpoints/${stage.ids.endpoint}`, { url, headers: {} }))).url,
    ).toBe(clean);
  });

  test.each([
    ['https://ada:secret@hooks.example.com/in', 'credentials', /password.*Authorization/],
    ['https://hooks.example.com/in#top', 'fragment', /#.*never sent/],
    ['hooks.example.com/in', 'not-https', /must begin with https:/],
    ['https://hooks.example.com/my hooks', 'character', /a space as %20/],
    ['https://hooks..example.com/in', 'host', /host name/],
    ['https://localhost/in', 'private', /private or reserved|reached from the internet/],
  ])('refuses %s with its cause', async (url, reason, cause) => {
    const error = await stage.own.create({ url }).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(WebhookInputError);
    expect(error).toMatchObject({ field: 'url', reason, message: expect.stringMatching(cause) });
    expect(JSON.stringify(error)).not.toContain('secret');
    const page = await addEndpoint({ url });
    expect(textOf(page.text)).toMatch(cause);
    expect(page.text).toContain(`value="${url}"`);
  });

  test('takes a URL, a secret and a header with line ends in the API', async () => {
    const secret = `whsec_${randomBytes(32).toString('base64')}`;
    const given = { url: `${stage.receiver.url}\n`, secret: `${secret}\r\n`, headers: { 'X-Key': 'abc\n' } };
    expect((await call('POST', `${stage.urls.tenantApi}endpoints`, given)).status).toBe(201);
    const { body, headers } = await testArrival();
    expect(headers['x-key']).toBe('abc');
    expect(new Webhook(secret).verify(body, headers)).toMatchObject({ test: true });
  });
});

test.each<[string, (id: string) => string]>([
  ['in capitals', (id) => id.toUpperCase()],
  ['without msg_', (id) => id.replace('msg_', '')],
  ['with msg_', (id) => `msg_${id.replaceAll(/msg_|-/g, '')}`],
  ['in quotes', (id) => `"${id}"`],
  ['with a space', (id) => ` ${id} `],
])('finds an id %s everywhere', async (_name, spelled) => {
  const { message, waiting, failing } = stage.ids;
  const inPath = (id: string): string => encodeURIComponent(spelled(id));
  expect((await json(tenants(`messages/${inPath(message)}`))).id).toBe(message);
  expect((await json(tenants(`endpoints/${inPath(failing)}`))).id).toBe(failing);
  expect((await json(admin(`deliveries/${inPath(waiting)}`))).id).toBe(waiting);
  expect((await json(run(stage, 'show', '--json', spelled(waiting)))).id).toBe(waiting);
  expect((await dashboard(`messages/${inPath(waiting)}`)).text).toContain(`value="${waiting}"`);
  expect(textOf((await request(`${stage.urls.portal}messages/${inPath(message)}`)).text)).toContain(message);
});

test('changes the only delivery of a message by its id, and never one of several', async () => {
  const { text, status } = await run(stage, 'cancel', stage.ids.message);
  expect({ status, text }).toEqual({ status: 400, text: expect.stringContaining('this message has 3') });
  await stage.operations.pause({ channel: 'webhooks' }, { actor: 'anna' });
  const id = await stage.publish('order.paid', 'ord_99');
  expect((await run(stage, 'cancel', id)).status).toBe(200);
  expect((await stage.operations.show(id)).status).toBe('cancelled');
});

describe('times', () => {
  /** The time as the operators' API and the commands have read it. */
  const readBack = async (from: string): Promise<unknown[]> => {
    const conditions = { channel: 'none', from };
    const { text } = await run(stage, 'retry', '--json', '--over=1m', '--channel=none', `--from=${from}`);
    const begun = [
      await json(call('POST', `${stage.urls.adminApi}operations`, { kind: 'retry', conditions })),
      // The text begins with the warning about the unknown channel, from standard error.
      JSON.parse(text.replace(/^nest-deliveries: .*\n/, '')),
    ];
    return begun.map((each) => each.conditions.from);
  };

  test.each([
    ['2026-12-26', '2026-12-26T00:00:00.000Z'],
    ['2026-12-26 01:33 UTC', '2026-12-26T01:33:00.000Z'],
    ['2026-12-26 01:33:12.345678+01', '2026-12-26T00:33:12.345Z'],
    ['2026-12-26 01:33:12 -0330', '2026-12-26T05:03:12.000Z'],
    ['2026-12-26T01:33:12 05:30', '2026-12-25T20:03:12.000Z'],
    ['Sat, 26 Dec 2026 01:33:00 GMT', '2026-12-26T01:33:00.000Z'],
    ['Sat Dec 26 2026 01:33:00 GMT+0100 (Central European Standard Time)', '2026-12-26T00:33:00.000Z'],
    ['Sat Dec 26 01:33:00 UTC 2026', '2026-12-26T01:33:00.000Z'],
    ['December 26, 2026 at 12:05 AM UTC', '2026-12-26T00:05:00.000Z'],
    ['26 December 2026', '2026-12-26T00:00:00.000Z'],
    ['2028-02-29', '2028-02-29T00:00:00.000Z'],
  ])('reads %s', async (from, instant) => {
    expect(await readBack(from)).toEqual([instant, instant]);
    expect((await tenants('messages', { from })).status).toBe(200);
    expect((await dashboard('messages', { from })).status).toBe(200);
  });

  test.each<[Record<string, string>, RegExp]>([
    [{ from: '2026-02-31' }, /from must be a day that exists: that month has 28 days/],
    [{ from: '2026-02-31T00:00:00Z' }, /from must be a day that exists/],
    [{ from: '2026-13-01' }, /from must have a month from 1 to 12/],
    [{ until: '0026-12-26T00:00:00Z' }, /until must have the whole year/],
    [{ from: '01/02/2026' }, /order of day and month/],
    [{ from: '2026-12-26 01:33 CST' }, /offset such as \+01:00/],
    [{ from: '2026-12-26T24:01Z' }, /time of day/],
    [{ from: '2026-12-27', until: '2026-12-26' }, /from must not be later than until/],
    [{ from: '2026-12-26', until: '2026-12-26' }, /a day means its start/],
  ])('refuses %j with the cause', async (span, cause) => {
    const flags = Object.entries(span).map(([name, value]) => `--${name}=${value}`);
    const replies = [
      await admin('deliveries', span),
      await tenants('messages', span),
      await call('POST', `${stage.urls.tenantApi}endpoints/${stage.ids.failing}/failed/count`, span),
      await dashboard('messages', span),
      await run(stage, 'list', ...flags),
    ];
    // The dashboard names a field by its label, which begins with a capital.
    const text = expect.stringMatching(new RegExp(cause, 'i'));
    expect(replies).toMatchObject(replies.map(() => ({ status: 400, text })));
  });

  test('asks for the zone of a time, except in forms', async () => {
    const from = '2026-12-26 01:33';
    for (const { text } of [await admin('deliveries', { from }), await tenants('messages', { from })]) {
      expect(text).toMatch(/from must have a time zone/);
    }
    expect((await dashboard('messages', { from })).status).toBe(200);
  });

  test('refuses a span that ends before it begins in code, too', async () => {
    const span = { from: new Date(2_000), until: new Date(1_000) };
    await expect(stage.operations.list(span)).rejects.toMatchObject({ path: 'from' });
    await expect(stage.own.messages(span)).rejects.toMatchObject({ field: 'from' });
  });
});

describe('durations', () => {
  test.each([
    ['10 min', 600_000],
    ['1h30m', 5_400_000],
    ['1w', 604_800_000],
    ['600000', 600_000],
    ['1,5h', 5_400_000],
  ])('reads %s', async (length, ms) => {
    const pauses = [
      await json(
        call('POST', `${stage.urls.adminApi}pause`, { channel: 'webhooks', lane: stage.ids.failing, for: length }),
      ),
      await json(run(stage, 'pause', 'webhooks', '--json', `--lane=${stage.ids.endpoint}`, `--for=${length}`)),
    ];
    const seconds = pauses.map((each) => Math.round((Date.parse(each.until) - Date.parse(each.since)) / 1_000));
    expect(seconds).toEqual([ms / 1_000, ms / 1_000]);
    const rotate = `${stage.urls.tenantApi}endpoints/${stage.ids.endpoint}/rotate-secret`;
    expect((await call('POST', rotate, { overlap: length })).status).toBe(200);
  });

  test('names a comma that may separate thousands', async () => {
    expect((await run(stage, 'pause', 'webhooks', '--for=1,500s')).text).toMatch(/for must be .* without a comma/);
    expect((await admin('deliveries', { limit: '1,000' })).text).toMatch(/limit must be .* without a comma/);
  });
});

describe('choices', () => {
  test('finds a channel, an event type and a state in any case, and by the words of the pages', async () => {
    expect((await json(admin('count', { channel: 'Webhooks', status: 'Delivered' }))).count).toBe(53);
    expect((await dashboard('messages', { channel: 'Webhooks', status: 'waiting' })).text).toContain(stage.ids.waiting);
    expect(
      (await json(run(stage, 'list', '--json', '--status', 'waiting', '--channel', 'WEBHOOKS'))).deliveries,
    ).toHaveLength(2);
    expect((await json(tenants('messages', { type: 'Order.Refunded', state: 'pending' }))).items).toHaveLength(2);
    expect((await request(`${stage.urls.portal}messages?type=Order.Refunded`)).text).toContain(stage.ids.message);
    expect((await stage.own.update(stage.ids.endpoint, { eventTypes: ['Order.Paid'] })).eventTypes).toEqual([
      'order.paid',
    ]);
  });

  test('ignores empty and tracking parameters', async () => {
    expect(
      (await json(tenants('messages', { type: '', state: '', from: '', utm_source: 'slack' }))).items,
    ).toHaveLength(50);
    expect((await json(admin('count', { status: '', utm_source: 'slack' }))).count).toBe(57);
    expect((await dashboard('now', { utm_source: 'slack' })).status).toBe(200);
  });

  test('leads to the first page after a search for nothing', async () => {
    const { url } = await request(`${stage.urls.dashboard}search?q=%20`);
    expect(url).toBe(`${stage.urls.dashboard}now`);
  });

  test('suggests what was meant', async () => {
    expect((await run(stage, 'list', '--status', 'faild')).text).toContain('did you mean "failed"?');
    expect((await run(stage, 'list', '--channel', 'webhoks')).text).toContain('did you mean "webhooks"?');
    expect((await run(stage, 'cancel', '--dry-run', '--channel', 'webhoks')).text).toContain(
      'did you mean "webhooks"?',
    );
    expect((await json(tenants('messages', { stat: 'failed' }))).message).toContain('did you mean "state"?');
    await expect(stage.own.sendTest(stage.ids.endpoint, 'order.payd')).rejects.toThrow('did you mean "order.paid"?');
    await expect(stage.own.update(stage.ids.endpoint, { eventTypes: ['order.payd'] })).rejects.toThrow(
      'did you mean "order.paid"?',
    );
  });

  test('never takes an empty value of a script for all', async () => {
    await run(stage, 'cancel', '--channel=webhooks', '--lane=');
    await run(stage, 'cancel', '--channel=webhooks', '--until=');
    await call('POST', `${stage.urls.adminApi}operations`, {
      kind: 'cancel',
      startIn: 0,
      conditions: { channel: 'webhooks', status: '' },
    });
    expect((await stage.operations.operationList()).filter(({ expected }) => expected > 1)).toEqual([]);
    expect((await stage.operations.count({ status: 'pending' })).count).toBe(2);
  });

  test('compares subjects exactly', async () => {
    const counts = ['ord_7', 'ORD_7', 'ord_7 '].map(
      async (subject) => (await json(tenants('messages', { subject }))).items.length,
    );
    expect(await Promise.all(counts)).toEqual([1, 0, 0]);
  });
});

test("shows control characters in users' text, in terminals and on pages", async () => {
  const lane = 'a\u001b[2J\u009b\u202eb\nAll is well';
  const shown = String.raw`a\u001b[2J\u009b\u202eb`;
  await stage.database.query(`UPDATE deliveries.deliveries SET lane = $1 WHERE id = $2`, [lane, stage.ids.waiting]);
  await stage.own.update(stage.ids.endpoint, { description: 'ERP\u202e' });
  await stage.operations.pause({ channel: 'webhooks', lane }, { actor: lane });
  for (const args of [['situation'], ['stats'], ['show', stage.ids.waiting], ['show', '--json', stage.ids.waiting]]) {
    const { text, fault } = await run(stage, ...args);
    expect({ args, text, fault }).toEqual({ args, text: expect.stringContaining(shown), fault: undefined });
    expect(text).not.toMatch(/^All is well/m);
  }
  const page = await dashboard('receiver', { channel: 'webhooks', lane });
  expect([textOf(page.text), page.fault]).toEqual([expect.stringContaining(shown), undefined]);
  // Its forms must still name the lane.
  expect(page.text).toContain(`value="${lane}"`);
  expect(textOf((await request(`${stage.urls.portal}endpoints`)).text)).toContain(String.raw`ERP\u202e`);
});
