import { InvalidOptionsError } from '../../libs/outbound-http/src/errors';
import { type OutboundHttpOptions, readOptions } from '../../libs/outbound-http/src/options';

describe('readOptions', () => {
  it('uses the defaults', () => {
    expect(readOptions({ production: false })).toMatchObject({
      profile: 'registry',
      timeout: 10_000,
      connectTimeout: 5000,
      deny: [],
      allow: [],
      testMode: false,
      keepAlive: { maxIdle: 256, idleTimeout: 4000, maxAge: 60_000 },
    });
  });

  it('reads durations with and without a unit', () => {
    expect(readOptions({ timeout: '1.5s', connectTimeout: 200 })).toMatchObject({ timeout: 1500, connectTimeout: 200 });
    expect(readOptions({ timeout: '3s' })).toMatchObject({ connectTimeout: 3000 });
  });

  const wrong: [string, Record<string, unknown>, string][] = [
    ['an unknown option', { timout: 5 }, 'there is no option "timout"; the nearest is "timeout".'],
    [
      'an unknown option of keepAlive',
      { keepAlive: { maxidle: 5 } },
      'keepAlive: there is no option "maxidle"; the nearest is "maxIdle".',
    ],
    [
      'an unknown profile',
      { profile: 'lax' },
      'profile must be one of "registry", "strict"; got "lax". Choose one of them.',
    ],
    [
      'an invalid duration',
      { timeout: 'ten seconds' },
      'timeout must be a duration from 1 ms to 3600000 ms; got "ten seconds". Write milliseconds',
    ],
    [
      'a connect timeout above the total',
      { timeout: '2s', connectTimeout: '3s' },
      'connectTimeout must be at most timeout (2000 ms)',
    ],
    [
      'a range with host bits',
      { deny: ['10.1.2.3/8'] },
      'deny must contain CIDR ranges without host bits; got "10.1.2.3/8"',
    ],
    ['a range in another notation', { deny: ['010.0.0.0/8'] }, 'deny must contain CIDR ranges'],
    ['a string instead of a list', { deny: '10.0.0.0/8' }, 'deny must be a list of CIDR ranges'],
    ['an invalid CA', { testMode: { ca: 'x' } }, 'testMode.ca must be a certificate in PEM'],
    ['an invalid resolver', { resolver: '8.8.8.8' }, 'resolver must be a function'],
    ['an invalid number of connections', { keepAlive: { maxIdle: -1 } }, 'keepAlive.maxIdle must be a whole number'],
    ['over 10,000 connections', { keepAlive: { maxIdle: 10_001 } }, 'from 0 to 10000;'],
    ['a User-Agent that begins with a space', { userAgent: ' shop' }, 'userAgent must be'],
    ['a User-Agent with a line break', { userAgent: 'a\nb' }, 'userAgent must be'],
    ['a flag as a string', { production: 'maybe' }, 'production must be true or false; got "maybe"'],
  ];

  it.each(wrong)('refuses %s', (_what, options, message) => {
    expect(() => readOptions(options)).toThrow(InvalidOptionsError);
    expect(() => readOptions(options)).toThrow(message);
  });

  describe('in production', () => {
    const { NODE_ENV } = process.env;

    afterEach(() => {
      process.env.NODE_ENV = NODE_ENV;
    });

    it('refuses test mode, whether set by an option or NODE_ENV', () => {
      const message = 'testMode must be off in production; got true. Remove it, or set production to false.';
      expect(() => readOptions({ testMode: true, production: true })).toThrow(message);
      expect(() => readOptions({ testMode: true, requireProduction: true })).toThrow(message);
      process.env.NODE_ENV = 'production';
      expect(() => readOptions({ testMode: true })).toThrow(message);
      expect(readOptions({ testMode: true, production: false })).toMatchObject({ testMode: true });
    });

    it('cannot be turned off with requireProduction', () => {
      expect(() => readOptions({ requireProduction: true, production: false })).toThrow(
        'production must not be off under requireProduction; got false. Remove one of the two.',
      );
    });

    it('can allow internal receivers, but not with requireProduction', () => {
      const allow = ['10.1.2.3/32'];
      expect(readOptions({ allow, production: true }).allow).toHaveLength(1);
      expect(() => readOptions({ allow, requireProduction: true })).toThrow(
        'allow must be empty under requireProduction; got ["10.1.2.3/32"]. Remove one of the two.',
      );
    });
  });

  it.each([
    '0.0.0.0/0',
    '169.254.169.254/32',
    '169.254.0.0/16',
    '100.64.0.0/10',
    '168.63.129.16',
    '224.0.0.0/4',
    '0.255.255.255',
    '169.254.0.0',
    '169.254.255.255',
    '192.0.0.192',
    '239.255.255.255',
    '255.255.255.255',
    '::',
    'febf::1',
    'fd20:ce::254',
    'ffff::1',
    '::/0',
    'fe80::1',
    'fc00::/7',
    'fd00:ec2::254',
    'ff02::/16',
  ])('never allows the range %s', (range) => {
    expect(() => readOptions({ allow: [range] })).toThrow(/^OutboundHttp cannot start: allow must not overlap with /);
  });

  it('accepts every option of the type', () => {
    const all: Required<OutboundHttpOptions> = {
      profile: 'strict',
      timeout: 1,
      connectTimeout: 1,
      deny: [],
      allow: [],
      testMode: false,
      production: true,
      requireProduction: true,
      resolver: async () => [],
      keepAlive: {},
      userAgent: 'shop',
    };
    expect(() => readOptions(all)).not.toThrow();
  });
});
