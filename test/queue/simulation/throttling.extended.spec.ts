import { useSimulator } from './simulator';
import { acceptedOf, linkWaits, refusalsInSecondHalf, timeOfAccepted } from './throttling/figures';
import type { ReceiverPlan, ThrottlingPlan } from './throttling/plan';
import { bucket } from './throttling/plans';
import { judgeCase } from './throttling/musts';
import type { Case } from './throttling/table';
import { firstInCi, isLongRun, longOnly } from '../../support/long-run';

// Three processes send to receivers with limits. `throttling.long.spec.ts` has longer backlogs and more kinds of limits.

const simulator = useSimulator();

async function play(receiver: Omit<ReceiverPlan, 'name'>, others: Partial<ThrottlingPlan> = {}) {
  const plan = { name: 'first', ...receiver };
  const receivers = [plan, ...(others.receivers ?? [])];
  const report = await simulator.playThrottling({ maxMs: 120_000, ...others, receivers });
  const calls = report.calls.first!;
  return { ...report, plan, first: calls, endsAtMs: timeOfAccepted(calls, receiver.backlog) };
}

const always = { type: 'every', nth: 1 } as const;

describe('an endpoint', () => {
  it('that takes one message a second gets 60 in about a minute, without using up attempts', async () => {
    const run = await play({ kind: 'endpoint', backlog: 60, limit: bucket(1), sendsRetryAfter: true });

    expect(run.endsAtMs).toBeLessThan(80_000);
    expect(refusalsInSecondHalf(run.first, run.plan)).toBeLessThan(1 / 3);
    expect(run.deliveries).toEqual({ 'succeeded 1': 60 });
    expect(run.logs).toEqual([]);
  });

  it.each(firstInCi([true, false]))(
    'that refuses every fiftieth request is hardly delayed (Retry-After: %s)',
    async (asks) => {
      const limit = { type: 'every', nth: 50 } as const;
      const run = await play({ kind: 'endpoint', backlog: 600, limit, sendsRetryAfter: asks });

      // Each of the twelve refusals may cost a second.
      expect(run.endsAtMs).toBeLessThan(asks ? 14_000 : 3_000);
      expect(run.statements).not.toHaveProperty('deliveries_pace');
    },
  );

  it('that always answers 429 gets exactly its configured attempts', async () => {
    const run = await play({ kind: 'endpoint', backlog: 3, limit: always }, { retry: [1_000, 2_000], maxMs: 25_000 });

    expect(run.first).toHaveLength(9);
    expect(run.deliveries).toEqual({ 'failed 3': 3 });
  });

  it('that throttles keeps the order of its subjects, and does not delay another endpoint', async () => {
    const beside = { name: 'beside', kind: 'endpoint', backlog: 200 } as const;
    const run = await play({ kind: 'endpoint', backlog: 32, subjects: 8, limit: bucket(4) }, { receivers: [beside] });

    const ids = acceptedOf(run.first).map(({ id }) => id);
    const bySubject = ids.toSorted((a, b) => (a % 8) - (b % 8));
    expect(bySubject).toEqual(ids.toSorted((a, b) => (a % 8) - (b % 8) || a - b));
    expect(run.deliveries).toEqual({ 'succeeded 1': 232 });
    expect(timeOfAccepted(run.calls.beside!, 200)).toBeLessThan(500);
  });
});

describe('a relay', () => {
  it('that takes three emails a second gets them at that rate, and links go first', async () => {
    const linksAtMs = Array.from({ length: 8 }, (_, index) => 6_000 + 3_000 * index);
    const run = await play({ kind: 'relay', backlog: 100, limit: bucket(3), linksAtMs });

    expect(timeOfAccepted(run.first, 108)).toBeLessThan(1.5 * 36_000);
    expect(refusalsInSecondHalf(run.first, run.plan)).toBeLessThan(1 / 3);
    expect(linkWaits(run.first, run.plan).filter((waitMs) => waitMs < 4_000).length).toBeGreaterThanOrEqual(6);
  });

  it('that takes five emails a second, and defers the others without naming a rate, is rarely refused', async () => {
    const run = await play({ kind: 'unworded', backlog: 47, variety: 10, limit: bucket(5) }, { endsAtShare: 0.9 });

    expect(timeOfAccepted(run.first, 43)).toBeLessThan(1.5 * 9_000 + 10_000);
    expect(run.first.length).toBeLessThan(47 + 100);
  });

  it('that limits one domain gets a later email for another domain, with under three handler runs per email', async () => {
    const crowd = { shares: 'domain', count: 100, limit: bucket(3) } as const;
    const run = await play({ kind: 'relay', backlog: 0, crowd, inputAtMs: [24_000] }, { processes: 1, maxMs: 28_000 });

    const passedAtMs = acceptedOf(run.first).find(({ id }) => id === 0)?.atMs;
    expect(passedAtMs).toBeLessThan(28_000);
    // The backlog gives way once at the start, and again around the later email.
    expect(run.handlerRuns).toBeLessThan(3 * crowd.count);
  });

  it('that is slow to accept, and takes two emails at once, is not mistaken for a closed one', async () => {
    const limit = { type: 'concurrency', calls: 2 } as const;
    const run = await play({ kind: 'relay', backlog: 25, takesMs: 500, limit }, { processes: 1, maxMs: 10_000 });

    expect(timeOfAccepted(run.first, 20)).toBeLessThan(10_000);
  });

  it('that defers every login gets at most 60 in five seconds', async () => {
    const run = await play({ kind: 'login', backlog: 150, limit: always }, { maxMs: 5_000 });

    expect(run.first.filter(({ atMs }) => atMs < 5_000).length).toBeLessThanOrEqual(60);
  });

  it('that throttles does not delay another transport of the same handler', async () => {
    const beside = { name: 'beside', kind: 'relay', backlog: 100 } as const;
    const run = await play({ kind: 'relay', backlog: 150, limit: bucket(3) }, { receivers: [beside], maxMs: 2_000 });

    expect(timeOfAccepted(run.calls.beside!, 100)).toBeLessThan(1_000);
  });
});

it.each(firstInCi(['provider', 'endpoint'] as const))(
  'random refusals of 30 %% slow no %s down for long',
  async (kind) => {
    const receiver = { kind, backlog: 400, limit: { type: 'random', share: 0.3 } } as const;
    const run = await play(receiver, { processes: 1, endsAtShare: 0.6, maxMs: 10_000 });

    expect(timeOfAccepted(run.first, 240)).toBeLessThan(10_000);
  },
);

it('a limited domain keeps its rate if its emails are mixed with others that are accepted', async () => {
  const limit = { type: 'part', nth: 3, limit: bucket(8) } as const;
  const others = { processes: 1, maxMs: 20_000, givesUp: { maxAttempts: 2 } };
  const run = await play({ kind: 'relay', backlog: 300, variety: 3, takesMs: 100, limit }, others);

  // If the other domains' acceptances made the rate look futile, the refusals would triple.
  expect(run.first.length - acceptedOf(run.first).length).toBeLessThan(50);
  expect(acceptedOf(run.first).length).toBeGreaterThan(295);
});

it('an endpoint and a relay that never throttle cost no statement for a rate', async () => {
  const relay = { name: 'relay', kind: 'relay', backlog: 50 } as const;
  const run = await play({ kind: 'endpoint', backlog: 50 }, { receivers: [relay] });

  expect(run.deliveries).toEqual({ 'succeeded 1': 100 });
  expect(Object.keys(run.statements).filter((name) => /pace|rate|refusals/.test(name))).toEqual([]);
});

// CI has the kinds of receivers that the tests above lack. `throttling-table.long.spec.ts` plays the whole table.
it.each<Case>([
  { row: 'a quota', kind: 'relay', processes: 1, seed: 1 },
  { row: 'a full mailbox', kind: 'relay', processes: 3, seed: 1 },
  { row: 'a bucket beside a full mailbox', kind: 'relay', processes: 1, seed: 1 },
  // The endpoint has accepted nothing yet, so only the end of its hold gets past the messages that it refuses.
  { row: 'a bucket beside a full mailbox', kind: 'endpoint', processes: 1, seed: 3 },
  ...longOnly<Case>(
    { row: 'a window of two seconds', kind: 'endpoint', processes: 1, seed: 2 },
    { row: '20 % at random', kind: 'relay', processes: 1, seed: 1 },
    { row: 'a full mailbox under steady input', kind: 'endpoint', processes: 1, seed: 2 },
    { row: 'a limit for one domain', kind: 'relay', processes: 1, seed: 1 },
  ),
])('$row meets its musts ($kind, processes: $processes)', async ({ seed, ...played }) => {
  const verdict = await judgeCase(simulator, played, [seed], { isQuick: !isLongRun });
  expect(verdict).toEqual({ ...verdict, isMet: true });
});
