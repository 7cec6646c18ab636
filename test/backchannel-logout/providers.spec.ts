import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { calculateJwkThumbprint, createLocalJWKSet, jwtVerify } from 'jose';
import {
  BackchannelLogoutChannel,
  BackchannelLogoutModule,
  sessionRevoked,
  type BackchannelLogoutOptions,
  type LoggedOutClient,
} from 'nest-deliveries/backchannel-logout';
import { OutboundHttpModule } from 'nest-deliveries/outbound-http';
import { readOptions } from '../../libs/backchannel-logout/src/backchannel-logout.options';
import { isFaultOf, readFailure } from '../../libs/monitoring/src';
import { startApp, startDeliveriesApp, type DeliveriesApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { until } from '../support/until';

const issuer = 'http://localhost:3000/oidc';
const rsa = generateKeyPairSync('rsa', { modulusLength: 2_048 });
const p384 = generateKeyPairSync('ec', { namedCurve: 'P-384' });
const p521 = generateKeyPairSync('ec', { namedCurve: 'P-521' });
const ed = generateKeyPairSync('ed25519');
const jwk = (key: KeyObject) => key.export({ format: 'jwk' });

/** As oidc-provider keeps them: `kid` and `alg` are optional, and some keys are for encryption. */
const keys = [
  { ...jwk(generateKeyPairSync('ec', { namedCurve: 'P-384' }).privateKey), use: 'enc' },
  { ...jwk(rsa.privateKey), alg: 'RSA-OAEP' },
  { ...jwk(p384.privateKey), alg: 'ECDH-ES' },
  jwk(rsa.privateKey),
  { ...jwk(p384.privateKey), kid: 'p384', use: 'sig' },
  { kid: 'p521', alg: 'ES512', privateKey: jwk(p521.privateKey) },
  { kid: 'ed', alg: 'Ed25519', privateKey: ed.privateKey },
] as const;

let app: DeliveriesApp;
let clients: Awaited<ReturnType<BackchannelLogoutOptions['clientsOf']>> = [];
let answer: readonly [status: number, body: string] = [200, ''];
let token = '';
const server = createServer((request, response) => {
  void text(request).then((form) => {
    token = new URLSearchParams(form).get('logout_token')!;
    return response.writeHead(answer[0]).end(answer[1]);
  });
});

const { database } = useApp({
  database: 'shared',
  async tearDown() {
    await app?.close();
    server.close();
  },
});

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const logout = BackchannelLogoutModule.forRoot({
    imports: [OutboundHttpModule.forRoot({ testMode: true })],
    issuer,
    signingKeys: () => keys,
    clientsOf: () => clients,
  });
  const retry = { first: '30m', max: '30m' } as const;
  app = await startDeliveriesApp(database.url, [], { imports: [logout], sendTimeout: '10s', lease: '15s', retry });
});

async function logOut(client: Pick<LoggedOutClient, 'alg' | 'on400'>, status = 200, body = '') {
  answer = [status, body];
  clients = [{ ...client, clientId: 42, logoutUri: `http://127.0.0.1:${(server.address() as AddressInfo).port}/` }];
  await database.query('DELETE FROM deliveries.deliveries');
  await app.recorder.transaction((tx) => app.recorder.record(tx, sessionRevoked({ sub: 7 as never, sid: 's' })));
  const sql = `SELECT status, last_error AS error FROM deliveries.deliveries WHERE attempts > 0 AND claim_token IS NULL`;
  return until('it was attempted', async () => (await database.query(sql))[0]);
}

it.each(['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES384', 'ES512', 'Ed25519'] as const)(
  'logs out a client with %s and an integer id, with keys as JWK and an issuer on localhost',
  async (alg) => {
    expect(await logOut({ alg })).toEqual({ status: 'succeeded', error: null });
    const published = [
      { ...jwk(rsa.publicKey), kid: await calculateJwkThumbprint(jwk(rsa.publicKey)) },
      ...Object.entries({ p384, p521, ed }).map(([kid, { publicKey }]) => ({ ...jwk(publicKey), kid })),
    ];
    const { payload } = await jwtVerify(token, createLocalJWKSet({ keys: published }), { issuer, algorithms: [alg] });
    expect(payload).toMatchObject({ aud: '42', sub: '7', exp: payload.iat! + 120 });
  },
);

it.each([
  [400, '{"error":"invalid_request","error_description":"CANARY"}', '400:invalid_request'],
  [401, '{"error":"invalid_client"}', '401:invalid_client'],
  [400, '{"error":"No session for ada@example.com"}', '400'],
  [400, '{"error":"a81f3c09d2"}', '400'],
  [400, `{"error":"${'a'.repeat(21)}"}`, '400'],
  [400, `{"error":"${'a_'.repeat(24)}a"}`, '400'],
  [400, `{"error":"${'a'.repeat(20)}_${'a'.repeat(20)}_length"}`, `400:${'a'.repeat(20)}_${'a'.repeat(20)}_length`],
  [400, '{"error":["invalid_request"]}', '400'],
  [400, 'null', '400'],
  [400, '<h1>Bad Request</h1>', '400'],
])('stores the response %i %s as %s', async (status, body, error) => {
  expect(await logOut({}, status, body)).toEqual({ status: 'failed', error });
});

it('stores the error code of a 400 that is retried', async () => {
  expect(await logOut({ on400: 'retry' }, 400, '{"error":"busy"}')).toEqual({ status: 'pending', error: '400:busy' });
});

it('retries no other refusal than a 400', async () => {
  expect(await logOut({ on400: 'retry' }, 401)).toEqual({ status: 'failed', error: '401' });
});

describe('the channel', () => {
  const post = jest.fn(async (_url: string, _options: object) => ({ type: 'responded', status: 400, headers: {} }));
  const options = { issuer, signingKeys: () => [keys[6]], clientsOf: () => [{ clientId: 1, logoutUri: '' }] };
  const channelAfter = (error: string) =>
    new BackchannelLogoutChannel({ post } as never, options, { show: () => ({ attemptRows: [{ error }] }) } as never);

  it('stores RS256 for a client without an algorithm, and ignores other events', async () => {
    const draftsOf = (event: { type: string }) => channelAfter('').deliveries(event, {} as never);
    expect(await draftsOf(sessionRevoked({ sub: 'a', sid: 'b' }))).toMatchObject([{ payload: { alg: 'RS256' } }]);
    expect(await draftsOf({ type: 'paid' })).toEqual([]);
  });

  it.each([
    ['succeeded', ['crashed', 'timeout', 'timeout:response', 'shutdown', 'aborted', 'connection-closed']],
    ['succeeded', ['ECONNRESET', 'EPIPE', 'ETIMEDOUT']],
    ['failed', ['timeout:connect', 'ECONNREFUSED']],
  ])('counts a rejected replay as %s after %j, and times out before its attempt', async (type, errors) => {
    const delivery = { id: 'a', payload: { on400: 'replay' }, recipient: { sub: 'a' } } as never;
    for (const error of errors) {
      expect(await channelAfter(error).send(delivery, { number: 2, remaining: () => 1_000 } as never)).toMatchObject({
        type,
      });
    }
    expect(post.mock.lastCall![1]).toMatchObject({ timeout: 900 });
  });
});

it.each([
  [true, ['http://id.localhost', 'http://127.0.0.2', 'http://[::1]:3000']],
  [
    false,
    [
      'http://notlocalhost',
      'https://a.example#a',
      'https://a.example/ ',
      'https://a@a.example',
      'https://:b@a.example',
    ],
  ],
])('an issuer is valid: %s for %j', async (isValid, issuers) => {
  for (const given of issuers) {
    const read = async () => readOptions({ issuer: given, signingKeys: () => keys, clientsOf: () => [] });
    expect([given, await read().then(Boolean, () => false)]).toEqual([given, isValid]);
  }
});

it.each([
  ['an http issuer outside test mode', { issuer }, 'only in the testMode'],
  ['an empty kid after a good key', { signingKeys: () => [...keys, { ...keys[6], kid: '' }] }, 'has no kid'],
  ['a public JWK', { signingKeys: () => [{ ...jwk(rsa.publicKey), kid: 'a' }] }, 'is a JWK without its private part'],
])('refuses to start with %s', async (_what, wrong, sentence) => {
  const good = { issuer: 'https://accounts.example', signingKeys: () => keys, clientsOf: () => [] };
  const logout = BackchannelLogoutModule.forRoot({ ...good, ...wrong });
  await expect(startApp({ imports: [OutboundHttpModule.forRoot({ isGlobal: true }), logout] })).rejects.toThrow(
    sentence,
  );
});

it('operators read a status with a code like the status alone', async () => {
  expect(readFailure('400:invalid_request')).toEqual(readFailure('400'));
  const sql = `SELECT ${isFaultOf('message', `'400:invalid_request'`)} AS own, ${isFaultOf('message', `'timeout:400'`)} AS other`;
  expect(await database.query(sql)).toEqual([{ own: true, other: false }]);
});
