import { generateKeyPairSync } from 'node:crypto';
import { decodeProtectedHeader, SignJWT } from 'jose';
import { DeliveryRecorder } from 'nest-deliveries';
import {
  BackchannelLogoutModule,
  sessionRevoked,
  signingAlgorithms,
  type BackchannelLogoutModuleOptions,
  type LoggedOutClient,
} from 'nest-deliveries/backchannel-logout';
import { OutboundHttpModule } from 'nest-deliveries/outbound-http';
import { logoutClaims, signLogoutToken } from '../../libs/backchannel-logout/src/logout-token';
import { createTestCa, type TestCa } from '../support/certificates';
import { useApp } from '../support/fixture';
import { startRelyingParty, verify, type LogoutAnswer, type RelyingParty } from '../support/relying-party';
import { OwnDatabase } from '../../libs/queue/src/database/connections/own-database';
import { TestClock } from '../../libs/testing/src/test-clock';
import { until } from '../support/until';
import { startApp, type DeliveriesApp } from '../support/deliveries-app';
import { Issuer, issuer } from './support/issuer';
import { complaints, type Expected } from './support/strict-checker';

const keys = new Issuer();
const session = { sub: 'account-1', sid: 'session-1' };
const clientIdOf = (path: string): string => path.slice('/logout/'.length);

const fixture = useApp({ database: 'shared' });
const { database, keep } = fixture;
let ca: TestCa;
let party: RelyingParty;
let app: DeliveriesApp;
let recorder: DeliveryRecorder;
/** Clients to notify when the session ends. */
let clients: LoggedOutClient[] = [];

beforeAll(async () => {
  ca = await createTestCa();
  party = await startRelyingParty(await ca.issue({ hosts: ['127.0.0.1'] }), (path) => keys.trust(clientIdOf(path)));
  keep(party);
  const logout = BackchannelLogoutModule.forRootAsync({
    imports: [OutboundHttpModule.forRoot({ testMode: { ca: ca.certificate } })],
    useFactory: () => ({ issuer, signingKeys: keys.signingKeys, clientsOf: () => clients }),
  });
  app = await fixture.start([], {
    imports: [logout],
    // Long enough for slow machines.
    sendTimeout: '10s',
    lease: '15s',
    // The tests make retries due themselves.
    retry: { first: '30m', max: '30m' },
    logAttempts: 'none',
  });
  recorder = app.recorder;
});

afterEach(() => {
  jest.restoreAllMocks();
  party.behave(() => undefined);
});

interface Row {
  readonly id: string;
  readonly client: string;
  readonly status: string;
  readonly attempts: number;
  readonly last_error: string | null;
  readonly claimed: boolean;
}

const rows = (): Promise<Row[]> =>
  database.query<Row>(
    `SELECT id, recipient->>'clientId' AS client, status, attempts, last_error,
            claim_token IS NOT NULL AS claimed
       FROM deliveries.deliveries ORDER BY id`,
  );

const client = (clientId: string, registered?: Partial<LoggedOutClient>): LoggedOutClient => ({
  clientId,
  logoutUri: `${party.origin}/logout/${clientId}`,
  ...registered,
});

/** Ends the session; these clients have tokens for it. */
async function endSession(...those: LoggedOutClient[]): Promise<void> {
  clients = those;
  await recorder.transaction((tx) => recorder.record(tx, sessionRevoked(session)));
}

const rowOf = (clientId: string, of: (row: Row) => boolean): Promise<Row> =>
  until(`a delivery to ${clientId}`, async () => (await rows()).find((row) => row.client === clientId && of(row)));

const expectedAt = (clientId: string, jti: string, now: number): Expected => ({
  issuer,
  clientId,
  jti,
  ...session,
  jwks: keys.jwks,
  now,
});

test('the response of the relying party decides the outcome, and private addresses are never contacted', async () => {
  const redirects = [301, 302, 303, 307, 308];
  const answers: Record<string, LogoutAnswer> = {
    ok: { status: 200 },
    'no-content': { status: 204 },
    refuses: { status: 400 },
    ...Object.fromEntries(
      redirects.map((status) => [`moved-${status}`, { status, headers: { location: `${party.origin}/logout/ok` } }]),
    ),
    busy: { status: 503 },
  };
  party.behave(({ path }) => answers[clientIdOf(path)]);
  await endSession(
    ...Object.keys(answers).map((id) => client(id)),
    client('inside', { logoutUri: 'https://10.0.0.1/logout' }),
  );
  const after = await until('each was tried', async () => {
    const all = await rows();
    return (
      all.length === redirects.length + 5 &&
      all.every(({ status, last_error }) => status !== 'pending' || last_error) &&
      all
    );
  });
  expect(
    Object.fromEntries(
      after.map(({ client: id, status, last_error, attempts }) => [id, [status, last_error, attempts]]),
    ),
  ).toEqual({
    ok: ['succeeded', null, 1],
    'no-content': ['succeeded', null, 1],
    refuses: ['failed', '400', 1],
    ...Object.fromEntries(redirects.map((status) => [`moved-${status}`, ['failed', String(status), 1]])),
    busy: ['pending', '503', 1],
    inside: ['failed', 'refused:private', 1],
  });
  expect(party.arrivals.filter(({ path }) => path === '/logout/ok')).toHaveLength(1);
});

test('the token has exactly the claims that a strict relying party requires', async () => {
  party.behave(() => undefined);
  await endSession(client('strict'));
  const { id } = await rowOf('strict', ({ status }) => status === 'succeeded');
  const [arrival, ...others] = party.arrivals.filter(({ path }) => path === '/logout/strict');
  expect(others).toEqual([]);
  expect(arrival).toMatchObject({
    contentType: 'application/x-www-form-urlencoded',
    verdict: 'accepted',
    jti: id,
    ...session,
  });
  expect(complaints(arrival!.token, expectedAt('strict', id, arrival!.arrivedAt))).toEqual([]);
});

test('each attempt signs a new token with the current key and the same jti, and no token is stored', async () => {
  const realNow = Date.now;
  let shift = 0;
  jest.spyOn(Date, 'now').mockImplementation(() => realNow() + shift);
  const minute = 60_000;
  party.behave(() => ({ status: 503 }));
  await endSession(client('late'));
  const arrived = (count: number) =>
    until(`attempt ${count} of "late"`, () => {
      const its = party.arrivals.filter(({ path }) => path === '/logout/late');
      return its.length === count && its.at(-1);
    });
  /** Waits until `before` attempts are settled, then moves the clock and rotates the key. */
  const next = async (before: number, by: number): Promise<void> => {
    await rowOf('late', ({ attempts, claimed }) => attempts === before && !claimed);
    shift += by;
    keys.rotate('RS256');
  };
  const { id } = await rowOf('late', () => true);

  const first = await arrived(1);
  expect(complaints(first.token, expectedAt('late', id, first.arrivedAt))).toEqual([]);
  await next(1, 10 * minute);
  expect(complaints(first.token, expectedAt('late', id, Date.now()))).toEqual([
    'kid',
    'alg',
    'signature',
    'iat',
    'exp',
  ]);

  await database.query(
    `UPDATE deliveries.deliveries SET due_at = clock_timestamp(), claim_token = NULL WHERE id = $1`,
    [id],
  );
  const second = await arrived(2);
  expect(complaints(second.token, expectedAt('late', id, second.arrivedAt))).toEqual([]);

  // After an hour the delivery expires, and an operator retries it.
  await next(2, 60 * minute);
  await database.query(
    `UPDATE deliveries.deliveries SET waiting_since = waiting_since - interval '70 minutes', due_at = clock_timestamp() WHERE id = $1`,
    [id],
  );
  await rowOf('late', ({ status, last_error: error }) => status === 'failed' && error === 'expired');
  party.behave(() => undefined);
  await app.operations.retry(id, { actor: 'ada' });
  await rowOf('late', ({ status }) => status === 'succeeded');
  const third = party.arrivals.at(-1)!;
  expect(third.verdict).toBe('accepted');
  expect(complaints(third.token, expectedAt('late', id, third.arrivedAt))).toEqual([]);

  const parts = party.arrivals.flatMap(({ token }) => token.split('.'));
  const stored = await database.query<{ row: string }>(`
    SELECT d::text AS row FROM deliveries.deliveries d UNION ALL SELECT e::text FROM deliveries.events e
     UNION ALL SELECT a::text FROM deliveries.delivery_attempts a`);
  expect(stored.filter(({ row }) => parts.some((part) => row.includes(part)))).toEqual([]);
});

test('a 503 with a long Retry-After does not cost the client its other tokens', async () => {
  let busy = true;
  party.behave(({ path }) => {
    if (path !== '/logout/quiet' || !busy) return undefined;
    busy = false;
    return { status: 503, headers: { 'retry-after': '3600' } };
  });
  await endSession(client('quiet'));
  // `maxAge` is one hour, so a `Retry-After` of one hour fails the delivery at once.
  const refused = await rowOf('quiet', ({ status }) => status === 'failed');
  await until('the client is left alone', async () =>
    (await app.operations.pauses()).some(({ lane }) => lane === 'quiet'),
  );
  for (let count = 0; count < 20; count += 1) await endSession(client('quiet'));
  await new TestClock(app.module.get(OwnDatabase), '"deliveries"').advance('30m');
  const ended = await until('all others have ended', async () => {
    const others = (await rows()).filter(({ client: id, id: delivery }) => id === 'quiet' && delivery !== refused.id);
    return others.every(({ status }) => status !== 'pending') && others.map(({ status }) => status);
  });
  expect(ended).toEqual(Array.from({ length: 20 }, () => 'succeeded'));
});

test('a delivery copies the registration of its client, uses a lane per client, and names no address', async () => {
  await endSession(client('copy', { alg: 'EdDSA', claims: { sid: session.sid } }));
  const [row] = await database.query(
    `SELECT destination, recipient, payload, lane, ordering_key FROM deliveries.deliveries WHERE recipient->>'clientId' = 'copy'`,
  );
  expect(row).toEqual({
    destination: 'client copy',
    recipient: { clientId: 'copy', ...session },
    payload: {
      logoutUri: `${party.origin}/logout/copy`,
      alg: 'EdDSA',
      claims: { sid: session.sid },
      on400: 'fail',
    },
    lane: 'copy',
    ordering_key: null,
  });
});

test('each client gets its registered claims and algorithm, RS256 by default', async () => {
  const pairwise = { sub: 'pairwise-1', sid: session.sid };
  const registered: Record<string, Partial<LoggedOutClient>> = {
    default: {},
    'one-session': { claims: { sid: session.sid }, alg: 'ES256' },
    'all-sessions': { claims: { sub: session.sub } },
    pairwise: { claims: pairwise, alg: 'EdDSA' },
    // Columns of options that a client didn't register are null.
    nulls: { claims: null, alg: null, on400: null },
  };
  await endSession(...Object.entries(registered).map(([id, of]) => client(id, of)));
  for (const [id, { claims, alg }] of Object.entries(registered)) {
    const row = await rowOf(id, ({ status }) => status === 'succeeded');
    const { token, arrivedAt, verdict } = party.arrivals.find(({ path }) => path === `/logout/${id}`)!;
    expect(verdict).toBe('accepted');
    const { sub, sid } = claims ?? session;
    expect(complaints(token, { ...expectedAt(id, row.id, arrivedAt), sub, sid })).toEqual([]);
    expect(decodeProtectedHeader(token).alg).toBe(alg ?? 'RS256');
  }
});

test('refuses a client that would get neither sub nor sid when the session ends', async () => {
  await expect(endSession(client('empty', { claims: {} }))).rejects.toThrow('claims of client "empty" must have');
});

describe('a 400 response', () => {
  const again = async (id: string, attempts: number): Promise<void> => {
    await rowOf(id, (row) => row.attempts === attempts && !row.claimed);
    await database.query(
      `UPDATE deliveries.deliveries SET due_at = clock_timestamp() WHERE recipient->>'clientId' = $1`,
      [id],
    );
  };
  const lost = (): never => {
    throw new Error('The connection breaks off.');
  };

  test('is retried for a client that responds with 400 when it is busy', async () => {
    party.behave(() => ({ status: 400 }));
    await endSession(client('busy-400', { on400: 'retry' }));
    expect(await rowOf('busy-400', ({ last_error }) => last_error !== null)).toMatchObject({
      status: 'pending',
      last_error: '400',
    });
    party.behave(() => undefined);
    await again('busy-400', 1);
    await rowOf('busy-400', ({ status }) => status === 'succeeded');
  });

  // First attempt: an error status or a lost response. Second attempt: 400 because the `jti` was already used.
  test.each<[string, LoggedOutClient['on400'], () => LogoutAnswer, object]>([
    ['lost-replay', 'replay', lost, { status: 'succeeded', last_error: null }],
    ['lost-fail', 'fail', lost, { status: 'failed', last_error: '400' }],
    ['busy-replay', 'replay', () => ({ status: 503 }), { status: 'failed', last_error: '400' }],
  ])('after another attempt: %s', async (id, on400, first, end) => {
    party.behave(first);
    await endSession(client(id, { on400 }));
    await rowOf(id, (row) => row.last_error !== null);
    party.behave(() => ({ status: 400 }));
    await again(id, 1);
    expect(await rowOf(id, ({ status }) => status !== 'pending')).toMatchObject({ ...end, attempts: 2 });
  });

  test('to the first attempt is final, even for a client that rejects replays', async () => {
    party.behave(() => ({ status: 400 }));
    await endSession(client('first-replay', { on400: 'replay' }));
    expect(await rowOf('first-replay', ({ status }) => status !== 'pending')).toMatchObject({ status: 'failed' });
  });
});

describe('the token', () => {
  const now = Date.now();
  const occasion = { issuer, clientId: 'rp', ...session, deliveryId: 'delivery-1', now };
  const expected = (of: Issuer): Expected => ({ ...expectedAt('rp', 'delivery-1', now), jwks: of.jwks });

  test.each(signingAlgorithms)(
    'signed with %s is accepted by jose and by an independent check with node:crypto',
    async (alg) => {
      const its = new Issuer([alg]);
      const token = await signLogoutToken(logoutClaims(occasion), its.signingKeys()[0]!);
      expect(complaints(token, expected(its))).toEqual([]);
      expect(await verify(token, its.trust('rp'), now)).toEqual({
        verdict: 'accepted',
        claims: { ...session, jti: 'delivery-1' },
      });
      expect(complaints(token, { ...expected(its), jwks: new Issuer([alg]).jwks })).toContain('signature');
    },
  );

  const logoutEvent = 'http://schemas.openid.net/event/backchannel-logout';

  // Tokens that both verifiers must reject; a verifier that accepts everything proves nothing.
  test.each([
    ['a nonce', { nonce: 'n' }, {}, ['claims', 'nonce']],
    ['no exp', { exp: undefined }, {}, ['claims', 'exp']],
    ['an exp in the past', { exp: Math.floor(now / 1_000) - 60 }, {}, ['exp']],
    ['another typ', {}, { typ: 'JWT' }, ['typ']],
    ['no event', { events: {} }, {}, ['events']],
    ['an event that is not an object', { events: { [logoutEvent]: 'yes' } }, {}, ['events']],
    ['no jti', { jti: undefined }, {}, ['claims', 'jti']],
    ['no iat', { iat: undefined }, {}, ['claims', 'iat', 'exp']],
    ['another audience', { aud: 'other' }, {}, ['aud']],
    ['another issuer', { iss: 'https://other.example' }, {}, ['iss']],
  ])('a token with %s is refused by both', async (_, claims, header, wrong) => {
    const { kid, alg, privateKey } = keys.signingKeys()[0]!;
    const token = await new SignJWT({ ...logoutClaims(occasion), ...claims })
      .setProtectedHeader({ alg, kid, typ: 'logout+jwt', ...header })
      .sign(privateKey);
    expect(complaints(token, expected(keys))).toEqual(wrong);
    expect((await verify(token, keys.trust('rp'), now)).verdict).not.toBe('accepted');
  });
});

describe('fails at startup', () => {
  const good: BackchannelLogoutModuleOptions = { issuer, signingKeys: keys.signingKeys, clientsOf: () => [] };
  const pair = generateKeyPairSync('ed25519');
  const signingKey = (key: object) => ({ signingKeys: () => [key] as never });

  test.each<[string, object, string]>([
    ['an issuer without TLS', { issuer: 'http://accounts.example' }, 'issuer must be an https URL'],
    ['an issuer with a query', { issuer: `${issuer}?a=b` }, 'issuer must be an https URL'],
    ['a missing signingKeys function', { signingKeys: undefined }, 'signingKeys must be a function'],
    ['a single key instead of a list', { signingKeys: () => keys.signingKeys()[0] }, 'must return a list'],
    ['no key for RS256', { signingKeys: () => new Issuer(['ES256']).signingKeys() }, 'has no key for RS256'],
    ['a misspelt option', { signingkeys: () => 1 }, 'the nearest is "signingKeys"'],
    ['a key without kid', signingKey({ alg: 'EdDSA', privateKey: pair.privateKey }), 'has no kid'],
    [
      'alg none',
      signingKey({ kid: 'a', alg: 'none', privateKey: pair.privateKey }),
      'must be one of RS256, ES256, EdDSA',
    ],
    ['a public key', signingKey({ kid: 'a', alg: 'EdDSA', privateKey: pair.publicKey }), 'must be a private key'],
    [
      'a key for another alg',
      signingKey({ kid: 'a', alg: 'ES256', privateKey: pair.privateKey }),
      'private key for ES256',
    ],
    [
      'a short RSA key',
      signingKey({
        kid: 'a',
        alg: 'RS256',
        privateKey: generateKeyPairSync('rsa', { modulusLength: 1_024 }).privateKey,
      }),
      'RSA of 2048 bits',
    ],
  ])('with %s', async (_, wrong, sentence) => {
    const started = startApp({
      imports: [OutboundHttpModule.forRoot({ isGlobal: true }), BackchannelLogoutModule.forRoot({ ...good, ...wrong })],
    });
    await expect(started).rejects.toThrow(sentence);
  });

  test('without OutboundHttpModule', async () => {
    const started = startApp({ imports: [BackchannelLogoutModule.forRoot(good)] });
    await expect(started).rejects.toThrow('Import OutboundHttpModule.forRoot({ isGlobal: true })');
  });
});
