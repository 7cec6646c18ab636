import { createHash, createHmac } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { Logger } from '@nestjs/common';
import { WebhookVerifier, type WebhookVerifierOptions } from 'nest-deliveries/webhooks';
import { checkMessage } from '../../../../libs/webhooks/src/receiving/inbox/inbox-message';
import { InboxWriteLimiter } from '../../../../libs/webhooks/src/receiving/inbox/inbox-write-limiter';
import { parseBodyFallback } from '../../../../libs/webhooks/src/receiving/verify/early-bodies';
import type { Refusal } from '../../../../libs/webhooks/src/receiving/verify/refusal';
import { SenderLog } from '../../../../libs/webhooks/src/receiving/verify/sender-log';

const body = Buffer.from('{}');
const now = 1_800_000_000;
const secret = 'whsec_a';
const sign = (text: string) => createHmac('sha256', secret).update(text).digest('hex');

beforeEach(() => jest.useFakeTimers({ now: now * 1_000 }));
afterEach(() => jest.useRealTimers().restoreAllMocks());

/** The id of the verified message, or the reason for its refusal. */
const verdict = (options: WebhookVerifierOptions, headers: Record<string, string> = {}) =>
  new WebhookVerifier('a', options)
    .verifyAny(Object.entries(headers).flat(), { body, headers, method: 'POST', url: '/', params: {} })
    .then(
      ({ message }) => message.id,
      (refusal: Refusal) => refusal.reason,
    );

it.each([-301, -300, 300, 301])('a signed time must be within five minutes: %i s', async (offset) => {
  const signedAt = now + offset;
  const stripe = { 'Stripe-Signature': `t=${signedAt},v1=${sign(`${signedAt}.{}`)}` };
  const verdicts = [
    await verdict({ stripe: [secret] }, stripe),
    await verdict({ verify: () => ({ id: 'a', signedAt }) }),
  ];
  expect(verdicts.map((each) => each === 'timestamp')).toEqual(Array(2).fill(Math.abs(offset) > 300));
});

it.each([
  ['unsigned', { 'X-Note': 'signature' }],
  ['signature', { 'X-Shopify-Hmac-Sha256': 'a' }],
  ['signature', { 'Stripe-Signature': `t=${now},t=${now},v1=${sign(`${now}.{}`)}` }],
  ['signature', { 'Stripe-Signature': `t=${now},v0=${sign(`${now}.{}`)}` }],
])('a request is refused with the reason %s if it has %j', async (reason, headers) => {
  expect(await verdict({ stripe: [secret] }, headers)).toBe(reason);
});

it('an id has GitHub’s delivery if that has up to 128 characters', async () => {
  const headers = { 'x-hub-signature-256': `sha256=${sign('{}')}`, 'x-github-event': 'push' };
  const idWith = (length: number) =>
    verdict({ github: [secret] }, { ...headers, 'x-github-delivery': 'd'.repeat(length) });
  expect(await idWith(128)).toBe(`${await idWith(129)}:github:${'d'.repeat(128)}`);
});

it.each([
  ['unavailable', 'ECONNRESET ETIMEDOUT EPIPE ENOTFOUND EAI_AGAIN EHOSTUNREACH ENETUNREACH TimeoutError'],
  ['unavailable', 'UND_ERR_HEADERS_TIMEOUT UND_ERR_SOCKET 08006 53300 57014'],
  ['signature', 'ENOENT UND_ERR_INVALID_ARG 22P02 AbortError'],
])('a request is refused with the reason %s if verify throws %s', async (reason, codes) => {
  for (const code of codes.split(' ')) {
    const verify = () => Promise.reject(Object.assign(new Error(), { code, name: code }));
    expect([code, await verdict({ verify })]).toEqual([code, reason]);
  }
});

describe.each([
  [['whsec_a,whsec_b']],
  [['whsec_b, whsec_a']],
  [[',whsec_a,,whsec_b,']],
  [['whsec_a\nwhsec_b\n']],
  [['whsec_c,whsec_b', '', 'whsec_a']],
])('the Stripe secrets %j', (stripe) => {
  const signedWith = (key: string) => {
    const signature = createHmac('sha256', key).update(`${now}.{}`).digest('hex');
    return verdict({ stripe }, { 'stripe-signature': `t=${now},v1=${signature}` });
  };

  it('each verify a request, and neither an empty secret nor the whole text does', async () => {
    const id = createHash('sha256').update(body).digest('hex');
    const verdicts = await Promise.all(['whsec_a', 'whsec_b', '', stripe[0]!].map(signedWith));
    expect(verdicts).toEqual([id, id, 'signature', 'signature']);
  });
});

it.each([
  { stripe: ['sk_test_1'] },
  { stripe: ['whsec_a,sk_test_1'] },
  { stripe: ['whsec_a,whsec_'] },
  { stripe: [','], github: ['a'] },
  { stripe: ['whsec_a', undefined] },
  { github: [' a'] },
  { github: ['a\t'] },
])('a sender can’t have the secrets %j', (options) =>
  expect(() => new WebhookVerifier('a', options)).toThrow('must be a list of'),
);

it.each([
  ['Application/vnd.api+JSON ; charset=utf-8', '{"a":1}', { a: 1 }],
  ['application/json-seq', '{"a":1}', undefined],
  ['application/json', '', {}],
  ['application/json', '{"a":1,"__proto__":{"b":1}}', { a: 1 }],
  ['application/json', '{"constructor":{"prototype":1},"a":{"constructor":1}}', { a: { constructor: 1 } }],
  ['Application/X-WWW-Form-Urlencoded', 'a=1&__proto__=2', { a: '1' }],
])('a controller gets a body of type %s that no parser took, without prototypes: %s', (type, text, parsed) => {
  const request = { headers: { 'content-type': type } } as IncomingMessage;
  expect(JSON.stringify(parseBodyFallback(request, Buffer.from(text)))).toBe(JSON.stringify(parsed));
});

it('a message keeps an id of 255 characters, and its simple headers as text', () => {
  const headers = { number: 1, flag: false, big: 2n, list: [] } as never;
  const message = { source: 'a', id: 'x'.repeat(255), body, headers };
  expect(checkMessage(message, 2).headers).toEqual({ number: '1', flag: 'false', big: '2' });
  expect(() => checkMessage({ ...message, id: '' }, 2)).toThrow('its id');
});

it.each([
  ['a minute', 60_000, () => Promise.resolve()],
  ['five seconds after a failure', 5_000, () => Promise.reject(new Error('down'))],
])('a message waits for its turn to be stored for up to %s', async (_, limitMs, earlierWrite) => {
  const statusAfter = async (ms: number) => {
    const limiter = new InboxWriteLimiter(1);
    const writes = Promise.allSettled([limiter.run(earlierWrite), limiter.run(async () => undefined)]);
    await Promise.resolve();
    jest.advanceTimersByTime(ms);
    return (await writes)[1].status;
  };
  expect([await statusAfter(limitMs), await statusAfter(limitMs + 1)]).toEqual(['fulfilled', 'rejected']);
});

it.each([
  ['duplicate', 'accepted', undefined, ['duplicate']],
  ['ignored', 'ignored', 'warn', ['unknown_kind']],
  ['rejected', 'refused', 'warn', ['unsigned', 'signature', 'timestamp', 'size', 'unreadable']],
  ['rejected', 'refused', undefined, ['set_aside']],
  ['not_stored', 'refused', 'error', ['invalid', 'unavailable']],
  [undefined, 'accepted', undefined, ['verified', 'connected']],
  [undefined, 'refused', undefined, ['disconnected']],
] as const)('counts as %s, shows as %s, and logs once in ten minutes as %s: %j', (label, outcome, level, reasons) => {
  for (const reason of reasons) {
    const logged: string[] = [];
    for (const name of ['warn', 'error'] as const) {
      jest.spyOn(Logger.prototype, name).mockImplementation(() => void logged.push(`${name} ${Date.now() - began}`));
    }
    const log = Object.assign(new SenderLog(['a']), { onResult: jest.fn() });
    const began = Date.now();
    for (const ms of [0, 599_999, 1]) {
      jest.advanceTimersByTime(ms);
      log.record('a', reason);
    }
    const counted = log.metric.read().filter(({ value }) => value > 0);
    expect(counted).toEqual(label ? [{ labels: { sender: 'a', outcome: label }, value: 3 }] : []);
    expect(log.onResult).toHaveBeenCalledWith(expect.objectContaining({ outcome }));
    expect(logged).toEqual(level ? [`${level} 0`, `${level} 600000`] : []);
  }
});
