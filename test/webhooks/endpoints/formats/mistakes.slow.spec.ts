import { DeliveryDrainer, explain } from 'nest-deliveries';
import type { LegacyHeaders, WebhookFormat } from 'nest-deliveries/webhooks';
import { Webhook } from 'standardwebhooks';
import { until } from '../../../support/until';
import type { SenderApp } from '../../../support/webhooks/sender-app';
import {
  acme,
  bodiesAt,
  type FormatMessage,
  logged,
  publishMessage,
  useFormats,
  useSharedSender,
  withAttempt,
} from './support';

const { start } = useFormats();

const canarySecret = 'canary-secret-of-the-customer';
const canaryData = { card: 'canary-4242' };

const rejected = () => Promise.reject(new Error('canary'));

const mistakes: [keyof WebhookFormat, string, (message: FormatMessage) => unknown, RegExp][] = [
  ['filter', 'throws', () => JSON.parse('canary\n    at canary (x.js:1:1)'), /threw SyntaxError.*mistakes\.slow/s],
  ['filter', 'returns no boolean', ({ data }) => data.card, /must return true or false/],
  ['filter', 'is async', rejected, /promise/],
  [
    'body',
    'throws text',
    ({ data }) => {
      throw data.card;
    },
    /threw string/,
  ],
  ['body', 'returns an object', ({ data }) => data, /must return text/],
  ['body', 'returns empty text', () => '', /must return text/],
  ['body', 'is async', rejected, /promise/],
  [
    'headers',
    'throws',
    ({ secret }) => {
      throw new RangeError(secret);
    },
    /threw RangeError/,
  ],
  ['headers', 'returns nothing', () => undefined, /must return an object/],
  ['headers', 'returns a Map', ({ secret }) => new Map([['X-Key', secret]]), /must return an object/],
  ['headers', 'is async', rejected, /promise/],
  ['headers', 'returns two lines', ({ secret }) => ({ 'X-Key': `${secret}\r\nX-More: 1` }), /"X-Key"/],
  ['headers', 'returns null', () => ({ 'X-Key': null }), /"X-Key"/],
  ['headers', 'returns NaN', () => ({ 'X-Time': NaN }), /"X-Time"/],
  ['headers', 'sets Content-Length', ({ body }) => ({ 'Content-Length': body.length }), /"Content-Length"/],
];

describe('a format that breaks', () => {
  // The log names each format only once a minute, so each test takes another one. They get their functions only
  // then, because a check shortly after the start would report a broken body too.
  const unused = mistakes.map((_, index) => [`acme${index}`, {}] as const);
  const shared = useSharedSender({ formats: Object.fromEntries(unused) });

  it.each(mistakes)('if %s %s, nothing is sent or lost, and the log says why once', async (part, _, broken, cause) => {
    const [name, format] = unused.pop()!;
    Object.assign(format, acme);
    const sender = shared();
    const { own, id, tenant, receiver } = await sender.customer({ format: name, secret: canarySecret });
    const errors = logged('error');

    Object.assign(format, { [part]: broken });
    const message = await publishMessage(sender, tenant, { data: canaryData });
    await publishMessage(sender, tenant, { data: canaryData });
    await sender.tester.drain();

    expect(receiver.arrivals).toEqual([]);
    expect((await withAttempt(own, message)).endpoints).toMatchObject([
      { state: 'waiting', attempts: [{ reason: 'interrupted' }] },
    ]);
    expect(await own.endpoint(id)).toMatchObject({ status: 'enabled', failingSince: undefined, recent: { failed: 0 } });
    expect(errors).toEqual([expect.stringMatching(cause)]);
    expect(errors[0]).toMatch(new RegExp(`formats\\.${name}\\.${part}.*order\\.paid.*${id}`, 's'));
    expect(errors[0]).not.toContain('canary');

    Object.assign(format, acme);
    await sender.tester.clock.advance('1m');
    await sender.tester.drain();
    expect(receiver.arrivals).toHaveLength(2);
  });
});

it('the log names a broken format again after a minute', async () => {
  const sender = await start({ formats: { acme: { filter: () => undefined as never } } });
  const { publish } = await sender.customer({ format: 'acme' });
  const errors = logged('error');
  const now = Date.now();
  const failAfter = async (ms: number) => {
    const clock = jest.spyOn(Date, 'now').mockReturnValue(now + ms);
    await publish();
    await sender.tester.drain();
    clock.mockRestore();
    return errors.length;
  };

  expect([await failAfter(0), await failAfter(59_999), await failAfter(60_000)]).toEqual([1, 1, 2]);
});

it.each([
  ['lacks the format', {}, /formats\.acme is missing/],
  ['has the format without its headers', { acme: { body: acme.body } }, /formats\.acme\.headers is missing/],
])('a process that %s sends nothing, and one that has it sends the message', async (_, formats, cause) => {
  const complete = await start({ formats: { acme } });
  const lacking = await start({ formats });
  const { receiver, publish } = await complete.customer({ format: 'acme' });
  const errors = logged('error');

  await publish();
  await lacking.tester.drain();
  expect(receiver.arrivals).toEqual([]);
  expect(errors).toEqual([expect.stringMatching(cause)]);

  await complete.tester.clock.advance('1m');
  await complete.tester.drain();
  expect(bodiesAt(receiver)).toEqual(['{"event":"order.paid","payload":{"n":0}}']);
});

it('a test of a broken format ends, and its message has no body', async () => {
  const sender = await start({ formats: { acme: { body: ({ data }) => data.order.id } } });
  const { own, id } = await sender.customer({ format: 'acme' });
  logged('error');

  const { messageId } = await own.sendTest(id);
  await sender.tester.drain();

  expect(await withAttempt(own, messageId)).toMatchObject({
    body: undefined,
    endpoints: [{ state: 'failed', attempts: [{ reason: 'interrupted' }] }],
  });
  expect((await own.endpoint(id)).condition).toMatchObject({ waiting: 0, failed: 0 });
});

describe('a format that stays broken', () => {
  const lineOf = async (sender: SenderApp) => {
    const situation = await sender.operations.situation();
    return [situation, ...situation.further].map((each) => JSON.stringify(explain(each)));
  };
  const blamesApplication = [expect.stringMatching(/application.*format.*not at fault/s)];

  it('never warns or disables the customer, and recover sends what has failed', async () => {
    const format = { ...acme, body: () => '' };
    const sender = await start({ formats: { acme: format } });
    const { own, id, receiver, publish, stateOf } = await sender.customer({ format: 'acme' });
    logged('error');

    const messages = [];
    for (let day = 0; day < 7; day += 1) {
      messages.push(await publish());
      await sender.tester.drain();
      await sender.tester.clock.advance('1d');
    }
    await sender.tester.drain();

    expect((await stateOf(messages[0]!)).state).toBe('failed');
    expect(await own.endpoint(id)).toMatchObject({ status: 'enabled', failingSince: undefined });
    expect((await own.endpoint(id)).condition.label).toBe('unconfirmed');
    Object.assign(format, acme);
    await own.recover(id, { spreadOver: 0 });
    await until('all are accepted', async () => {
      await sender.app.get(DeliveryDrainer).drain({ for: '1m' });
      return (await own.recovery(id))?.state === 'done';
    });
    expect(receiver.arrivals).toHaveLength(7);
  });

  it.each<[string, number, WebhookFormat['body']]>([
    ['all messages of one customer', 1, () => ''],
    ['all messages of many customers', 6, () => ''],
    ['some messages', 1, ({ data }) => (data.n % 2 === 0 ? '' : '{}')],
  ])('for %s is blamed on the application, also after the last attempt', async (_, customers, body) => {
    const deliveries = { channels: { webhooks: { retry: ['1m', '10m', '10m', '10m', '1h'] } } };
    const sender = await start({ formats: { acme: { body } } }, { deliveries });
    logged('error');
    for (let count = 0; count < customers; count += 1) {
      const { tenant } = await sender.customer({ format: 'acme' });
      await sender.publish(tenant, 'order.paid', customers > 1 ? 1 : 6);
    }

    await sender.tester.drain({ until: '45m' });
    expect(await lineOf(sender)).toEqual(blamesApplication);
    await sender.tester.drain({ until: '3h' });
    expect(await lineOf(sender)).toEqual(blamesApplication);
  });
});

describe('legacyHeaders', () => {
  let returnedHeaders: object | undefined;
  const shared = useSharedSender({ legacyHeaders: (() => returnedHeaders) as LegacyHeaders });
  // The log names the option only once a minute, so each mistake needs its own application.
  const startWith = (legacyHeaders: () => unknown) => start({ legacyHeaders: legacyHeaders as LegacyHeaders });

  async function sendThrough(sender: SenderApp) {
    const customer = await sender.customer({ headers: { 'X-Team': 'theirs' } });
    const errors = logged('error');
    const message = await customer.publish();
    await sender.tester.drain();
    return { ...customer, errors, message };
  }

  it.each([
    [{ 'content-type': 'text/plain' }, { 'content-type': 'application/json' }],
    [{ 'Webhook-Signature': 'v1,x', 'x-team': 'ours' }, { 'x-team': 'ours' }],
    [
      { 'X-Nothing': undefined, 'X-Time': 17 },
      { 'x-time': '17', 'x-team': 'theirs' },
    ],
    [undefined, { 'x-team': 'theirs' }],
  ])('merges %j regardless of case, and our headers win', async (returned, expected) => {
    returnedHeaders = returned;
    const { receiver, secret, errors } = await sendThrough(shared());

    const { body, headers } = receiver.arrivals[0]!;
    expect(headers).toMatchObject(expected);
    expect(headers).not.toHaveProperty('x-nothing');
    expect(() => new Webhook(secret).verify(body.toString(), headers)).not.toThrow();
    expect(errors).toEqual([]);
  });

  it.each([
    ['throws', () => JSON.parse('canary'), /legacyHeaders threw SyntaxError/],
    ['returns a value that cannot be sent', () => ({ 'X-Shop': 'canary Łódź' }), /legacyHeaders.*"X-Shop"/],
    ['sets Host', () => ({ Host: 'canary' }), /legacyHeaders.*"Host"/],
  ])('is retried without harm to the endpoint if it %s', async (_, legacyHeaders, cause) => {
    const { own, id, receiver, errors, message } = await sendThrough(await startWith(legacyHeaders));

    expect(receiver.arrivals).toEqual([]);
    expect((await withAttempt(own, message)).endpoints).toMatchObject([
      { state: 'waiting', attempts: [{ reason: 'interrupted' }] },
    ]);
    expect((await own.endpoint(id)).failingSince).toBeUndefined();
    expect(errors).toEqual([expect.stringMatching(cause)]);
    expect(errors[0]).not.toContain('canary');
  });

  it('is left out with an error in the log if it is async, as the standard signature may be enough', async () => {
    const { receiver, errors } = await sendThrough(await startWith(rejected));

    expect(receiver.arrivals).toHaveLength(1);
    expect(errors).toEqual([expect.stringMatching(/legacyHeaders returned a promise/)]);
  });
});
