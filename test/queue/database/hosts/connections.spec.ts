import { Client, type PoolConfig } from 'pg';
import type { DataSource } from 'typeorm';
import { connectTimeoutMsOf } from '../../../../libs/queue/src/database/connections/connect-timeout';
import {
  isConnectionLost,
  isOutage,
  isUnreachable,
} from '../../../../libs/queue/src/database/connections/connection-errors';
import { connectionOptionsOf } from '../../../../libs/queue/src/database/connections/connection-options';
import { inheritCredentials, withUrlMerged } from '../../../../libs/queue/src/database/connections/connection-url';
import type { Obstacles } from '../../../../libs/queue/src/database/connections/obstacles';
import { refusedSettings, type ServerProperties } from '../../../../libs/queue/src/database/connections/server-check';
import { shortageOf, Shortages } from '../../../../libs/queue/src/database/connections/shortages';
import { tlsProblemOf, tlsProblems } from '../../../../libs/queue/src/database/connections/tls-errors';
import { findTransactionControls } from '../../../../libs/queue/src/database/connections/transaction-control';

// Each row has the codes that count, and similar ones that don't.
it.each<[string, (error: unknown) => unknown, string, string]>([
  ['an outage', isOutage, '08006 28P01 3D000 53300 57P01 58030 XX000 EPIPE ENOTFOUND', 'XX001 40001 42501 55P03'],
  ['a lost connection', isConnectionLost, 'ECONNRESET 08006 57P01', '08P01 57014 53300 ERR_INVALID_ARG_TYPE'],
  ['an unreachable server', isUnreachable, 'ECONNREFUSED 57P03', 'ERR_INVALID_ARG_TYPE 23505'],
  ['a shortage', shortageOf, '53000 53100 53200 53300 53400 58030', '54000 58000 constructor'],
])('recognizes %s by its code', (_, recognizes, counted, others) => {
  expect(`${counted} ${others}`.split(' ').filter((code) => recognizes({ code }))).toEqual(counted.split(' '));
});

it.each([
  ['Connection terminated unexpectedly', true],
  ['timeout exceeded when trying to connect', true],
  ['Query read timeout', true],
  ['Client has encountered a connection error and is not queryable', true],
  ['The hook said: Connection terminated', false],
])('takes the message %j without a code for a lost connection: %s', (message, isLost) => {
  expect([isConnectionLost({ message }), isUnreachable({ message })]).toEqual([isLost, isLost]);
});

it.each<[keyof typeof tlsProblems | undefined, string, string?]>([
  ['untrusted', 'SELF_SIGNED_CERT_IN_CHAIN'],
  ['untrusted', 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY'],
  ['untrusted', 'UNABLE_TO_VERIFY_LEAF_SIGNATURE'],
  ['expired', 'CERT_HAS_EXPIRED'],
  ['expired', 'CERT_NOT_YET_VALID'],
  ['required', '28000', 'no pg_hba.conf entry, no encryption'],
  ['required', '28000', 'no pg_hba.conf entry, SSL off'],
  ['required', '28000', 'SSL connection is required'],
  ['required', '08P01', 'SSL required'],
  ['required', 'XX000', 'connection is insecure'],
  [undefined, 'P0001', 'SSL required'],
])('finds the problem with TLS %j in %s %s', (problem, code, message = '') => {
  expect(tlsProblemOf({ code, message })).toBe(problem && tlsProblems[problem]);
});

it.each([
  ['the refused statement', 5_000, 'deliveries_claim'],
  ['a stored outcome', 5_000, 'deliveries_settle_successes'],
  ['any other statement', 120_000, 'deliveries_poll'],
])('takes %s for the end of a shortage after %i ms without a refusal', (_, quietMs, statement) => {
  const shortages = new Shortages({ report() {}, clear() {} } as unknown as Obstacles);
  const clock = jest.spyOn(performance, 'now').mockReturnValue(0);
  shortages.refused('deliveries_claim', { code: '53100' });
  clock.mockRestore();
  shortages.succeeded(statement, quietMs - 1);
  expect(shortages.isEmpty).toBe(false);
  shortages.succeeded(statement, quietMs);
  expect(shortages.isEmpty).toBe(true);
});

it('refuses a server with extra_float_digits below -2', () => {
  expect([-2, -3].map((floatDigits) => refusedSettings({ floatDigits } as ServerProperties).length)).toEqual([0, 1]);
});

const url = 'postgres://ada@db/shop';

it.each<[object, PoolConfig, object]>([
  [{ replication: { master: { host: 'primary' } }, host: 'other' }, {}, { host: 'primary' }],
  [{ port: 1, database: 'a', extra: { port: 2, database: 'b' } }, { port: 3 }, { port: 3, database: 'b' }],
  [{ url }, { host: 'pooler', port: 6432, database: 'jobs' }, { host: 'pooler', port: 6432, database: 'jobs' }],
  [{ url }, { user: 'a@b', password: 'c/%' }, { user: 'a@b', password: 'c/%' }],
  [{ url, password: 'beside' }, {}, { password: 'beside' }],
  [{ url: 'postgres://ada:inside@db/shop', password: 'beside' }, {}, { password: 'inside' }],
  [{ url: `${url}?sslmode=disable`, ssl: { ca: 'ca' } }, {}, { ssl: false }],
])('connects the workers with the DataSource %j and the option connection %j', (options, connection, expected) => {
  const dataSource = { options: { type: 'postgres', ...options } } as DataSource;
  const { host, port, user, password, database, ssl } = new Client(connectionOptionsOf(dataSource, connection));
  expect({ host, port, user, password, database, ssl }).toMatchObject(expected);
});

it("keeps all other settings of PlanetScale's URL, and has libpq verify the certificate too", () => {
  const connectionString = `${url}?sslmode=verify-full&sslrootcert=system&sslnegotiation=direct&connect_timeout=30`;
  const config = withUrlMerged({ connectionString });
  expect(new Client(config)).toMatchObject({ host: 'db', user: 'ada', database: 'shop', sslNegotiation: 'direct' });
  expect(config.ssl).toEqual({ rejectUnauthorized: true, sslmode: 'verify-full', sslrootcert: 'system' });
  expect(connectTimeoutMsOf(config)).toBe(30_000);
});

it.each<[PoolConfig, number]>([
  [{}, 5_000],
  [{ connectionTimeoutMillis: 4_999 }, 5_000],
  [{ connectionTimeoutMillis: 5_001 }, 5_001],
  [{ connectionTimeoutMillis: 0 }, 5_000],
  [{ connectionTimeoutMillis: Infinity }, 86_400_000],
  [{ connectionString: `${url}?connect_timeout=6` }, 6_000],
  [{ connectionString: `${url}?connect_timeout=soon` }, 5_000],
  [{ connectionString: `${url}?connect_timeout=6`, connectionTimeoutMillis: 7_000 }, 7_000],
])('waits for a connection with the settings %j for %i ms', (config, timeoutMs) => {
  expect(connectTimeoutMsOf(config)).toBe(timeoutMs);
});

it('lends the password of the module only to a connection of the same user', () => {
  const passwordOf = (user: string) => inheritCredentials({ user }, { user: 'ada', password: 'secret' }).password;
  expect(['ada', 'bob'].map(passwordOf)).toEqual(['secret', undefined]);
});

it.each([
  [' begin; START  TRANSACTION', 'begin,begin'],
  ["end; PREPARE TRANSACTION 'a'; /* note */ commit", 'commit,commit,commit'],
  ['abort', 'rollback'],
  ['SAVEPOINT A; RELEASE "A"; release savepoint a', 'savepoint a,release A,release a'],
  ['ROLLBACK WORK TO a; ROLLBACK TRANSACTION TO SAVEPOINT b; ROLLBACK', 'rollback to a,rollback to b,rollback'],
  ["COMMIT PREPARED 'a'; ROLLBACK PREPARED 'a'; PREPARE a AS SELECT 1", ''],
  ["SELECT '; COMMIT', $a$; COMMIT $a$ /*; COMMIT */ --; COMMIT", ''],
])('follows the application’s transaction through %j', (query, steps) => {
  const found = findTransactionControls(query).map(({ does, savepoint }) => `${does} ${savepoint}`.trim());
  expect(found.join()).toBe(steps);
});
