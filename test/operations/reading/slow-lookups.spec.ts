import { randomUUID } from 'node:crypto';
import { ReceiverNames } from '../../../libs/operations/src';
import { Waits } from '../../../libs/operations/src/reading/wait/waits';

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

describe('waitFor', () => {
  function waitFor(timeout: number, rows: () => Promise<unknown>): Promise<string> {
    const waits = new Waits({ schema: 'deliveries' } as never, { rows } as never, {} as never, {} as never);
    return waits.waitFor(randomUUID(), 'crm', { timeout }).then(
      ({ status }) => status,
      () => 'an error',
    );
  }

  it('polls often at first, and slows down to twice a second', async () => {
    const times: number[] = [];
    void waitFor(60_000, async () => [{ n: 1, status: 'pending', polls: times.push(performance.now()) }]);
    await jest.advanceTimersByTimeAsync(10_000);
    // With fake timers, collecting a batch of reads takes a millisecond.
    const pauses = times.slice(1).map((time, previous) => time - times[previous]! - 1);
    expect(pauses[0]).toBeLessThan(100);
    expect(pauses).toEqual(pauses.toSorted((a, b) => a - b));
    // The manual says that `waitFor` can notice the end up to half a second late.
    expect(pauses.at(-1)).toBe(500);
  });

  it.each([
    ['pending', ['55P03', 'ECONNREFUSED', '57P03']],
    ['an error', ['28P01', '3D000', '42P01', 'CERT_HAS_EXPIRED']],
  ])('ends with %s if the database keeps failing with %j', async (result, codes) => {
    const waits = codes.map((code) => waitFor(100, () => Promise.reject(Object.assign(new Error('No.'), { code }))));
    await jest.advanceTimersByTimeAsync(200);
    expect(await Promise.all(waits)).toEqual(codes.map(() => result));
  });
});

it('stops waiting for the name of a receiver, and remembers the next answer for a while', async () => {
  const receiverNames = jest
    .fn()
    .mockReturnValueOnce(new Promise(() => {}))
    .mockReturnValue(new Map());
  const names = new ReceiverNames({ getOperatorHooks: () => ({ receiverNames }) } as never);
  const lookUp = () => names.of([{ channel: 'partners', lane: 'acme' }]);
  const startedAt = performance.now();
  const waited = lookUp().then(() => performance.now() - startedAt);
  await jest.runAllTimersAsync();
  expect(await waited).toBeGreaterThan(0);
  const lookups: number[] = [];
  for (const ms of [0, 1_000, 3_600_000]) {
    jest.advanceTimersByTime(ms);
    await lookUp();
    lookups.push(receiverNames.mock.calls.length);
  }
  expect(lookups).toEqual([2, 2, 3]);
});
