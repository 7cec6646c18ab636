// One program runs on 2.0.0 and on today's code, on the same tables.
import { useApp } from '../../support/fixture';
import { useRelease } from '../../support/releases/release-process';
import { type Request, start } from './handlers.hosted';

const fixture = useApp({ database: 'shared' });
const startOld = useRelease('2.0.0');
const old = fixture.share(() => startOld(require.resolve('./handlers.hosted'), [fixture.database.url]));
const today = fixture.share(async () => {
  const hosted = await start(['today', fixture.database.url]);
  fixture.onCleanup(() => hosted.stop());
  return hosted;
});
const askOld = (request: Request) => old().ask(request);
const askToday = (request: Request) => today().answer(request);

it.each([
  ['a plain event class', { orderId: '1001', at: '1970-01-01T00:00:00.000Z', label: '#1001' }],
  ['DTOs from ValidationPipe', { note: 'Ring twice', lines: [{ sku: 'lamp', count: 2 }] }],
  ['an entity that hides nothing', { product: { id: 'lamp', cents: 4_900 } }],
] as const)('an event with %s reaches its handler as in 2.0.0', async (instance, payload) => {
  const expected = { state: 'inserted', outcomes: ['succeeded'], got: [payload] };
  expect([await askOld({ instance }), await askToday({ instance })]).toEqual([expected, expected]);
});

it("a handler that passes its signal to Node's fetch, and finishes after its timeout, succeeds at once", async () => {
  // This URL needs no server, so the request ends before the timeout on a busy machine too.
  const request = { event: 'fetchAsked', payload: 'data:,' } as const;
  const expected = { state: 'inserted', outcomes: ['succeeded'], got: [200] };
  expect([await askOld(request), await askToday(request)]).toEqual([expected, expected]);
});

describe("with keys: 'shared'", () => {
  it('a repeat of a dedupe key that 2.0.0 has stored is ignored', async () => {
    const request = { event: 'orderPaid', payload: { id: '1001', shop: 'acme' } } as const;
    expect(await askOld(request)).toMatchObject({ got: ['invoice 1001'] });
    expect(await askToday(request)).toEqual({ state: 'duplicate', outcomes: [], got: [] });
  });

  it('a reminder of 2.0.0 is called off', async () => {
    const booking = { id: 'b1', shop: 'acme' };
    await askOld({ event: 'reminderSet', payload: { ...booking, at: Date.now() + 3_600_000 } });
    expect(await askToday({ event: 'reminderSet', payload: booking })).toMatchObject({ got: [] });

    expect((await fixture.rows(`lane = 'reminder'`)).map(({ status, last_error }) => [status, last_error])).toEqual([
      ['succeeded', 'replaced'],
      ['succeeded', null],
    ]);
  });
});
