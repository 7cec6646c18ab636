import { Readable } from 'node:stream';
import type { HttpException } from '@nestjs/common';
import { of } from 'rxjs';
import * as pages from '../../libs/pages/src';

const { BearerEntranceGuard, crossSiteProblem, EntranceGuard, formToken, readForm } = pages;

/** Returns a request whose unparsed form has this size, and arrives in two parts. */
const requestOf = (bytes: number) =>
  Readable.from([Buffer.from('a='), Buffer.alloc(bytes - 2, 'x')]) as unknown as pages.IncomingRequest;

const request = (headers: object, method = 'POST') => ({
  method,
  url: '/',
  headers: { host: 'shop.example', ...headers },
});

function statusOf(enter: () => boolean): number | false {
  try {
    return enter() && 200;
  } catch (error) {
    return (error as HttpException).getStatus();
  }
}

describe('in an application without a form parser', () => {
  it('accepts a form of 200,000 bytes', async () => {
    expect((await readForm(requestOf(200_000))).get('a')?.length).toBe(199_998);
  });

  it('answers a form of 200,001 bytes with 413', async () => {
    await expect(readForm(requestOf(200_001))).rejects.toMatchObject({ status: 413 });
  });
});

it('keeps the repeated fields of a parsed form, and refuses nested ones', async () => {
  expect(String(await readForm({ ...request({}), body: { a: ['1', '2'] } }))).toBe('a=1&a=2');
  expect(String(await readForm({ ...request({}), body: Buffer.from('a=1') }))).toBe('a=1');
  await expect(readForm({ ...request({}), body: { a: { b: '1' } } })).rejects.toMatchObject({ status: 400 });
});

it('reads the query without tracking parameters, and links relative to the requested path', () => {
  const page = { ...request({}), originalUrl: '/admin/now/?q=a?b&utm_source=chat' };
  expect([...pages.requestQuery(page)]).toEqual([['q', 'a?b']]);
  expect([pages.relativeRoot(page, 2), pages.relativeRoot({ ...request({}), url: '/a' }, 1)]).toEqual(['../../', './']);
});

const site = (value: string) => ({ 'sec-fetch-site': value });
const link = { ...site('cross-site'), 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document' };
const bearer = { ...site('cross-site'), authorization: 'Bearer t' };

it.each<[number, string, Record<string, string>[], typeof pages.EntranceGuard?]>([
  [200, 'GET', [{}, site('same-origin'), site('none'), link, bearer]],
  [200, 'HEAD', [link]],
  [403, 'GET', [site('same-site'), { ...link, 'sec-fetch-dest': 'iframe' }, { ...link, 'sec-fetch-mode': 'cors' }]],
  [403, 'GET', [{ ...bearer, authorization: 'Basic t' }]],
  [200, 'POST', [site('same-origin'), site('none'), { origin: 'https://shop.example' }]],
  [403, 'POST', [site('same-site'), bearer, { origin: 'null' }, { origin: 'https://shop.example:8443' }]],
  [200, 'POST', [bearer, { 'content-type': 'Application/JSON ; charset=utf-8' }], BearerEntranceGuard],
  [403, 'POST', [link, { ...bearer, cookie: 'a=1' }], BearerEntranceGuard],
  [415, 'POST', [{ 'content-type': 'text/plain; application/json' }, { 'content-type': 'application/jsonp' }]],
  [200, 'DELETE', [{ 'content-type': '' }]],
])('an API answers %i, uncached, to %s with %j', (status, method, variants, Guard = EntranceGuard) => {
  for (const headers of variants) {
    const set = new Map<string, string>();
    const guard = new Guard({ httpAdapter: { setHeader: (_: 0, a: string, b: string) => set.set(a, b) } } as never);
    const getRequest = () => request({ 'content-type': 'application/json', ...headers }, method);
    const enter = () => guard.canActivate({ switchToHttp: () => ({ getRequest, getResponse: () => 0 }) } as never);
    expect(statusOf(enter)).toBe(status);
    expect(Object.fromEntries(set)).toEqual({ 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff' });
  }
});

const { token, cookie } = formToken(request({ cookie: 'nest-deliveries-form=short' }));
const cookies = `my-nest-deliveries-form=1; nest-deliveries-form=${token}`;

it('sets a form token that scripts and other sites cannot use, and keeps it', () => {
  expect(cookie).toMatch(/^nest-deliveries-form=[\w-]{43}; Path=\/; HttpOnly; SameSite=Lax$/);
  expect(formToken(request({ cookie: cookies }))).toEqual({ token, cookie: undefined });
});

it.each<[string | undefined, Record<string, string>[], string]>([
  [undefined, [{}, site('same-origin'), { origin: 'https://shop.example' }], token],
  [undefined, [{ origin: 'https://proxy.example', 'x-forwarded-host': 'proxy.example' }], token],
  ['other-site', [site('same-site'), site('none'), { origin: 'null' }], token],
  ['other-host', [{ origin: 'https://shop.example:8443' }], token],
  ['no-token', [{}], 'x'.repeat(43)],
  ['no-token', [{}, { cookie: '' }], ''],
])('the problem of a form is %s with %j', (problem, variants, sent) => {
  const form = new URLSearchParams({ token: sent });
  for (const headers of variants) {
    expect(crossSiteProblem(request({ cookie: cookies, ...headers }), form)).toBe(problem);
  }
});

it.each([false, Promise.resolve(false), of(true, false)])('a later guard refuses with %p', async (answer) => {
  const guards = [{ canActivate: () => true }, { canActivate: () => answer }];
  const configured = { guards, decorators: [], refuse: (advice: string) => new Error(advice) };
  const all = new pages.HostGuards({} as never, configured, {} as never, {} as never);
  await all.onModuleInit();
  expect(await all.canActivate({} as never)).toBe(false);
});

it('on Fastify, drops the content type only of an empty DELETE of its route', () => {
  const addHook = jest.fn();
  const httpAdapter = { getType: () => 'fastify', getInstance: () => ({ addHook }) };
  pages.acceptEmptyDelete({ httpAdapter } as never, '/:id');
  const keepsType = (headers: object, method = 'DELETE', url = '/api/:id'): boolean => {
    const sent = { ...request({ 'content-type': 'application/json', ...headers }, method), routeOptions: { url } };
    addHook.mock.lastCall[1](sent, undefined, () => undefined);
    return 'content-type' in sent.headers;
  };
  expect([keepsType({}), keepsType({ 'content-length': '0' })]).toEqual([false, false]);
  expect([keepsType({ 'content-length': '2' }), keepsType({ 'transfer-encoding': 'chunked' })]).toEqual([true, true]);
  expect([keepsType({}, 'POST'), keepsType({}, 'DELETE', '/other')]).toEqual([true, true]);
});
