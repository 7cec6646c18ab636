import { createPublicKey, generateKeyPairSync, randomBytes } from 'node:crypto';
import { WebhookKeyring, WebhookSigningKey } from 'nest-deliveries/webhooks';
import { Client } from 'pg';
import { signingKeyFor } from '../../libs/backchannel-logout/src/signing-keys';
import { resolveOptions } from '../../libs/deliveries/src/deliveries.options';
import { StandardSecret } from '../../libs/webhooks/src/core/sign/standard';

const read = (options: object) => resolveOptions(options);

it('reads options from environment variables', () => {
  const given = {
    concurrency: '10',
    poolSize: ' 4\n',
    migrate: 'true',
    paused: 'FALSE',
    listen: 'false',
    metrics: '0',
  };
  expect(read({ ...given, cleanUpInterval: 'off', run: 'email, webhooks', logAttempts: 'None' })).toMatchObject({
    channelDefaults: { concurrency: 10 },
    poolSize: 4,
    migrate: true,
    paused: false,
    listen: false,
    metrics: false,
    cleanUpInterval: undefined,
    run: ['email', 'webhooks'],
    logAttempts: 'none',
  });
});

it.each([{ concurrency: '' }, { concurrency: '1.000' }, { concurrency: '0x10' }, { migrate: '' }, { run: '' }])(
  'refuses %j',
  (options) => expect(() => read(options)).toThrow(Object.keys(options)[0]),
);

describe('durations', () => {
  const ms = (maxPendingAge: string) => read({ health: { maxPendingAge } }).health.maxPendingAge;

  it.each([
    ['10 min', 600_000],
    ['600000', 600_000],
    ['1h30m', 5_400_000],
    ['1 hour 30 Minutes', 5_400_000],
    ['1,5h', 5_400_000],
    ['1w', 604_800_000],
    ['"2s"\n', 2_000],
  ])('reads %j', (text, expected) => expect(ms(text)).toBe(expected));

  it.each(['1h30', '1M', '1 month', '5m5m', '-5s', 'h', ''])('refuses %j', (text) => {
    expect(() => ms(text)).toThrow('must be a duration');
  });

  it('names a comma that may separate thousands', () => expect(() => ms('1,500s')).toThrow('without a comma'));
});

describe('the URL of the database', () => {
  const url = 'postgres://ada:secret@db.example:6543/shop';

  it.each<[unknown, string]>([
    [`"${url}"`, 'secret'],
    [`\uFEFF${url}\r\n`, 'secret'],
    [`psql '${url}'`, 'secret'],
    [`DATABASE_URL="${url}"`, 'secret'],
    [`${url}?application_name=a@b`, 'secret'],
    ...['se#cret', '123#4', 'a/b?c', 'p@ss#1', 'pa$$word'].map((password): [string, string] => [
      url.replace('secret', () => password),
      password,
    ]),
    [url.replace('secret', 'se%23cret'), 'se#cret'],
    [{ connectionString: `'${url}'` }, 'secret'],
  ])('reads %j', (connection, password) => {
    const { user, host, port, database, password: found } = new Client(read({ connection }).connection);
    expect([user, found, host, port, database]).toEqual(['ada', password, 'db.example', 6543, 'shop']);
  });

  it.each([
    ['', 'is empty'],
    ['""', 'is empty'],
    ['prisma+postgres://proxy.example/?api_key=secret', 'direct URL'],
    ['postgres://ada:secret@db.example:port/shop', 'invalid host or port'],
    ['jdbc:postgresql://db.example/shop?password=secret', 'is a JDBC URL'],
    ['postgresql+asyncpg://ada:secret@db.example/shop', 'names a driver'],
    ['host=db.example dbname=shop password=secret', 'is a list of settings'],
    ['Host=db.example;Database=shop;Password=secret', 'is a list of settings'],
    ['postgres://ada:secret@db.example:${PORT}/shop', 'variable that was not expanded'],
    ['postgres://ada:secret@$HOST:$PORT/shop', 'variable that was not expanded'],
    ['${{Postgres.DATABASE_URL}}', 'variable that was not expanded'],
  ])('names what is wrong with %j', (connection, cause) => {
    expect(() => read({ connection })).toThrow(cause);
    expect(() => read({ connection })).not.toThrow('secret');
  });

  it.each(['Qx7@Zk9w/x', 'Qx7@Zk9w?x', 'Qx7@Zk9w?x=y', 'Qx7@Zk9w/a?b=c', '5190/Zk9w', '/Zk9w', '5190?Zk9w'])(
    'advises to encode the password %s, of which a part would be the host or port',
    (password) => {
      const connectionString = url.replace('secret', password);
      for (const connection of [connectionString, { connectionString }]) {
        expect(() => read({ connection })).toThrow(/password.*%40/);
        expect(() => read({ connection })).not.toThrow(/Qx7|Zk9w|5190/);
      }
      const encoded = url.replace('secret', encodeURIComponent(password));
      expect(new Client(read({ connection: encoded }).connection).password).toBe(password);
    },
  );

  it.each(['user=ada@server', 'password=a@b', 'sslmode=disable&options=-c%20a.b=c@d', 'host=/run/a@b'])(
    'accepts an @ in the parameter %s',
    (query) => expect(read({ connection: `${url}?${query}` }).connection?.connectionString).toBe(`${url}?${query}`),
  );
});

describe('keys', () => {
  const bytes = randomBytes(32);
  const base64 = bytes.toString('base64');

  it('may have quotes and a final line break', () => {
    expect(WebhookKeyring.from(`"a:${base64}"\n`).primary.bytes()).toEqual(bytes);
    expect(new StandardSecret(`whsec_${base64}\n`).sign(bytes)).toBe(new StandardSecret(`whsec_${base64}`).sign(bytes));
  });

  it('names the line break after a key that must be canonical', () => {
    expect(() => new WebhookSigningKey('a', `${bytes.toString('base64url')}\n`)).toThrow('line break around it');
  });

  it.each([
    [undefined, 'is not set'],
    ['', 'is empty'],
    [base64, 'key 1 has no id'],
    [`a:${base64},b:${bytes.toString('hex')}`, 'key 2 is not the base64 of 32 bytes'],
  ])('names what is wrong with a keyring (%#)', (text, cause) => {
    expect(() => WebhookKeyring.from(text)).toThrow(cause);
  });

  it('of logout tokens may be PEM', () => {
    const { privateKey, publicKey } = generateKeyPairSync('ed25519');
    const pem = privateKey.export({ type: 'pkcs8', format: 'pem' }) as string;
    const keyOf = (given: any) => signingKeyFor('EdDSA', [{ kid: 'a', alg: 'EdDSA', privateKey: given }]).privateKey;
    for (const given of [pem, Buffer.from(pem), JSON.stringify(pem)]) {
      expect(createPublicKey(keyOf(given) as never).equals(publicKey)).toBe(true);
    }
    expect(() => keyOf(publicKey.export({ type: 'spki', format: 'pem' }))).toThrow('is not a private key in PEM');
  });
});
