import fc from 'fast-check';
import { failed, postponed, retry, skipped, succeeded } from '../../../../libs/queue/src/core/delivery/outcome';
import {
  decideSettlement,
  minRetryDelayMs,
  type SettlementAges,
  type SettlementLimits,
} from '../../../../libs/queue/src/workers/settle/decide-settlement';
import { backoff } from '../../../../libs/queue/src/workers/settle/backoff';

const limits: SettlementLimits = {
  maxAge: 86_400_000,
  maxAttempts: undefined,
  retry: { first: 10_000, max: 3_600_000 },
};
const now = Date.UTC(2026, 10, 29, 12);
const ages: SettlementAges = { now, sinceAccepted: 60_000, untilDeadline: undefined };
const chance = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true });
const attempts = fc.integer({ min: 1, max: 50 });

test('a success, a skip and a permanent failure end the delivery', () => {
  expect(decideSettlement(succeeded(), 3, ages, limits, 0.5)).toEqual({ status: 'succeeded' });
  expect(decideSettlement(skipped('address_removed'), 1, ages, limits, 0.5)).toEqual({
    status: 'succeeded',
    attempt: { outcome: 'skipped', error: 'address_removed' },
  });
  expect(decideSettlement(failed(404), 1, ages, limits, 0.5)).toEqual({
    status: 'failed',
    attempt: { outcome: 'failed', error: '404' },
  });
});

test('a postponed delivery is due after the delay, without backoff', () => {
  expect(decideSettlement(postponed('2s'), 9, ages, limits, 0.5)).toMatchObject({ status: 'pending', dueIn: 2_000 });
});

test('a retry waits for its backoff, and keeps its error code', () => {
  fc.assert(
    fc.property(attempts, chance, (attempt, random) => {
      const settlement = decideSettlement(retry('ECONNRESET'), attempt, ages, limits, random);
      expect(settlement).toEqual({
        status: 'pending',
        attempt: { outcome: 'retried', error: 'ECONNRESET' },
        dueIn: backoff(attempt, limits.retry, random),
      });
    }),
  );
});

describe('during a catch-up, a backoff of an hour', () => {
  const decide = (leftMs: number, moreAges: Partial<SettlementAges> = {}, moreLimits: Partial<SettlementLimits> = {}) =>
    decideSettlement(
      retry(503),
      20,
      { ...ages, isCatchingUp: true, ...moreAges },
      { ...limits, maxAge: ages.sinceAccepted + leftMs, ...moreLimits },
      1,
    );

  test('stays if it fits, and is otherwise cut to half of the time until maxAge or the deadline', () => {
    expect(decide(3_600_000)).toMatchObject({ status: 'pending', dueIn: 3_600_000 });
    expect(decide(3_599_998)).toMatchObject({ status: 'pending', dueIn: 1_799_999 });
    expect(decide(3_600_000, { untilDeadline: 60_000 })).toMatchObject({ status: 'pending', dueIn: 30_000 });
  });

  test('is never cut below the shortest backoff', () => {
    expect(decide(1_000)).toMatchObject({ status: 'pending', dueIn: 1_000 });
    expect(decide(999)).toMatchObject({ status: 'failed' });
  });

  test('is not cut with maxAttempts or a list of delays', () => {
    expect(decide(60_000, {}, { maxAttempts: 99 })).toMatchObject({ status: 'failed' });
    expect(decide(60_000, {}, { retry: Array(30).fill(3_600_000) })).toMatchObject({ status: 'failed' });
  });
});

test('a list of delays limits the number of attempts', () => {
  const listed = { ...limits, retry: [5_000, 300_000] };
  const statuses = [1, 2, 3].map((attempt) => decideSettlement(retry(503), attempt, ages, listed, 0.5).status);
  expect(statuses).toEqual(['pending', 'pending', 'failed']);
});

test('Retry-After can lengthen the delay, but not shorten it', () => {
  fc.assert(
    fc.property(attempts, chance, fc.integer({ min: 0, max: 80_000 }), (attempt, random, seconds) => {
      const plain = decideSettlement(retry(503), attempt, ages, limits, random);
      const asked = decideSettlement(retry(503, { retryAfter: String(seconds) }), attempt, ages, limits, random);
      if (plain.status !== 'pending' || asked.status !== 'pending') throw new Error('both should wait');
      expect(asked.dueIn).toBe(Math.max(plain.dueIn, seconds * 1_000));
    }),
  );
});

test('an invalid Retry-After has no effect', () => {
  for (const retryAfter of ['soon', '', '-1', ['5', '5'], 'Sun, 29 Nov 2020 12:00:06 GMT', Number.NaN]) {
    expect(decideSettlement(retry(503, { retryAfter }), 1, ages, limits, 0.25)).toEqual(
      decideSettlement(retry(503), 1, ages, limits, 0.25),
    );
  }
});

test('a date is compared with the clock of the database', () => {
  const retryAfter = 'Sun, 29 Nov 2026 13:00:00 GMT';
  expect(decideSettlement(retry(503, { retryAfter }), 1, ages, limits, 0)).toMatchObject({ dueIn: 3_600_000 });
  const later = { ...ages, now: now + 1_800_000 };
  expect(decideSettlement(retry(503, { retryAfter }), 1, later, limits, 0)).toMatchObject({ dueIn: 1_800_000 });
});

test('fails if the retry would be even a millisecond later than maxAge', () => {
  const outcome = retry(503, { retryAfter: 30_000 });
  const edge = { ...ages, sinceAccepted: limits.maxAge - 30_000 };
  expect(decideSettlement(outcome, 1, edge, limits, 0).status).toBe('pending');
  const past = { ...edge, sinceAccepted: edge.sinceAccepted + 1 };
  expect(decideSettlement(outcome, 1, past, limits, 0)).toEqual({
    status: 'failed',
    attempt: { outcome: 'failed', error: '503' },
    holdLaneFor: 30_000,
  });
});

test('fails if the retry would be later than the deadline', () => {
  const outcome = retry('timeout', { retryAfter: 30_000 });
  expect(decideSettlement(outcome, 1, { ...ages, untilDeadline: 30_000 }, limits, 0).status).toBe('pending');
  expect(decideSettlement(outcome, 1, { ...ages, untilDeadline: 29_999 }, limits, 0).status).toBe('failed');
});

test('a delivery fails after exactly maxAttempts', () => {
  const three = { ...limits, maxAttempts: 3 };
  const statuses = [1, 2, 3, 4].map((attempt) => decideSettlement(retry(503), attempt, ages, three, 0).status);
  expect(statuses).toEqual(['pending', 'pending', 'failed', 'failed']);
  expect(decideSettlement(succeeded(), 9, ages, three, 0).status).toBe('succeeded');
});

test('Retry-After holds a lane, for an hour at most', () => {
  const held = (retryAfter: string | number): unknown => {
    const settlement = decideSettlement(retry(503, { retryAfter }), 1, ages, limits, 0);
    return 'holdLaneFor' in settlement ? settlement.holdLaneFor : undefined;
  };
  expect(['0', 1, 30_000, '3600', '3601', 80_000_000].map(held)).toEqual([
    undefined,
    1,
    30_000,
    3_600_000,
    3_600_000,
    3_600_000,
  ]);
});

test('a 429 without Retry-After holds the lane for the first retry delay, other responses don’t', () => {
  expect(decideSettlement(retry(429), 2, ages, limits, 1)).toMatchObject({ dueIn: 20_000, holdLaneFor: 10_000 });
  const upTo = (attempt: number, delays: number[]) =>
    Reflect.get(decideSettlement(retry(429), attempt, ages, { ...limits, retry: delays }, 0.5), 'holdLaneUpTo');
  expect([1, 2, 3].map((attempt) => upTo(attempt, [5_000, 600_000, 7_200_000]))).toEqual([300_000, 600_000, 3_600_000]);
  expect(upTo(1, [1_000])).toBe(1_100);
  expect(decideSettlement(retry(429, { retryAfter: 5 }), 2, ages, limits, 1)).toMatchObject({ holdLaneFor: 5 });
  expect(decideSettlement(retry(503), 2, ages, limits, 1)).not.toHaveProperty('holdLaneFor');
  const last = decideSettlement(retry(429), 3, ages, { ...limits, maxAttempts: 3 }, 0);
  expect(last).toMatchObject({ status: 'failed', holdLaneFor: 1_000 });
});

test('a delivery is not due again while its attempt may still be in progress', () => {
  const busy = { ...ages, busyFor: 15_000 };
  const interrupted = { type: 'interrupted', kind: 'shutdown' } as const;
  expect(decideSettlement(interrupted, 1, busy, limits, 0)).toMatchObject({ dueIn: 15_000 });
  expect(decideSettlement(retry('timeout'), 1, busy, limits, 0)).toMatchObject({ dueIn: 15_000 });
  expect(decideSettlement(retry('timeout'), 2, busy, limits, 1)).toMatchObject({ dueIn: 20_000 });
  const late = { ...busy, sinceAccepted: limits.maxAge - 14_999 };
  expect(decideSettlement(retry('timeout'), 1, late, limits, 0).status).toBe('failed');
});

test('a delivery interrupted by shutdown is due immediately, after any number of attempts', () => {
  const interrupted = { type: 'interrupted', kind: 'shutdown' } as const;
  expect(decideSettlement(interrupted, 40, ages, { ...limits, maxAttempts: 1 }, 0.9)).toEqual({
    status: 'pending',
    attempt: { outcome: 'retried', error: 'shutdown' },
    dueIn: 0,
  });
});

it('an extra attempt neither ends a delivery nor moves its next attempt, and holds its lane until then at most', () => {
  const extra = (outcome: ReturnType<typeof retry>, untilPlanned: number) =>
    decideSettlement(outcome, 3, { ...ages, untilPlanned }, { ...limits, maxAttempts: 3 }, 1);
  expect(extra(retry(503), 60_000)).toEqual({
    status: 'pending',
    attempt: { outcome: 'retried', error: '503' },
    dueIn: 60_000,
  });
  expect(extra(retry(503, { retryAfter: '3600' }), 60_000)).toMatchObject({ dueIn: 60_000, holdLaneFor: 60_000 });
  expect(extra(retry(429), 60_000)).toMatchObject({ dueIn: 60_000, holdLaneFor: 10_000 });
  expect(extra(retry(429), -5)).toEqual({ status: 'pending', attempt: { outcome: 'retried', error: '429' }, dueIn: 0 });
});

test('a catch-up may cut a backoff to a tenth of the first, but not while the attempt may still run', () => {
  expect(minRetryDelayMs(retry(503), ages, limits)).toBe(1_000);
  expect(minRetryDelayMs(retry(503), { ...ages, busyFor: 45_000 }, limits)).toBe(45_000);
});

test('a Retry-After is the shortest delay of a catch-up, unless it outlasts every backoff', () => {
  expect(minRetryDelayMs(retry(503, { retryAfter: '2' }), ages, limits)).toBe(2_000);
  expect(minRetryDelayMs(retry(503, { retryAfter: 1 }), ages, limits)).toBe(1_000);
  expect(minRetryDelayMs(retry(503, { retryAfter: '1h' }), ages, limits)).toBeUndefined();
});

test('a retry that would come after its expiry is due a second after the expiry, or after its running attempt', () => {
  const dueIn = (more: Partial<SettlementAges>) =>
    decideSettlement(retry(503), 9, { ...ages, untilExpiry: 20_000, ...more }, limits, 0.5);
  expect(dueIn({})).toMatchObject({ status: 'pending', dueIn: 21_000 });
  expect(dueIn({ busyFor: 30_000 })).toMatchObject({ status: 'pending', dueIn: 31_000 });
});

test('a backoff beyond maxAge ends a delivery, unless only its early attempts have made it that long', () => {
  const maxAge = ages.sinceAccepted + backoff(5, limits.retry, 0.5);
  const settle = (more: Partial<SettlementAges>) =>
    decideSettlement(retry(503), 6, { ...ages, ...more }, { ...limits, maxAge }, 0.5);
  expect(settle({})).toMatchObject({ status: 'failed' });
  expect(settle({ earlyAttempts: 1 })).toMatchObject({ status: 'pending', dueIn: backoff(5, limits.retry, 0.5) });
});
