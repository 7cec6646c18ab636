import { TlsSessions } from '../../libs/outbound-http/src/request/tls-sessions';

describe('TlsSessions', () => {
  const session = Buffer.from('a session');
  let now = 0;

  beforeEach(() => {
    now = 0;
    jest.spyOn(performance, 'now').mockImplementation(() => now);
  });

  afterEach(() => jest.restoreAllMocks());

  it('are kept per origin, for ten minutes after the full handshake', () => {
    const sessions = new TlsSessions();
    sessions.keep('https://a.example.test', session, false);
    now = 9 * 60_000;
    // A ticket from a resumed handshake has the age of the original full handshake.
    sessions.keep('https://a.example.test', session, true);
    expect(sessions.get('https://a.example.test')).toBe(session);
    expect(sessions.get('https://b.example.test')).toBeUndefined();
    now = 10 * 60_000;
    expect(sessions.get('https://a.example.test')).toBe(session);
    now += 1;
    expect(sessions.get('https://a.example.test')).toBeUndefined();
  });

  it.each([
    [1_536, 8_192],
    [65_024, 256],
  ])('of %i bytes are limited to %i, and the one renewed longest ago is removed first', (size, most) => {
    const sessions = new TlsSessions();
    const origins = Array.from({ length: most + 44 }, (_, index) => `https://${index}.example.test`);
    const sized = Buffer.alloc(size);
    for (const origin of origins) {
      sessions.keep(origin, sized, false);
      sessions.keep(origin, sized, true);
    }
    expect(origins.filter((origin) => sessions.get(origin))).toEqual(origins.slice(44));
  });

  it('are removed when a handshake with them fails', () => {
    const sessions = new TlsSessions();
    sessions.keep('https://a.example.test', session, false);
    sessions.forget('https://a.example.test');
    expect(sessions.get('https://a.example.test')).toBeUndefined();
  });
});
