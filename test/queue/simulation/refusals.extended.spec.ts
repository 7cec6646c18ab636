import { useSimulator } from './simulator';
import { acceptedOf, linkWaits } from './throttling/figures';
import type { ReceiverPlan } from './throttling/plan';
import { every } from './throttling/plans';
import { longOnly } from '../../support/long-run';

// One message's refusal must not hold up the others. `refusals.long.spec.ts` plays whole hours beside a release.

const simulator = useSimulator();
const closed = { type: 'closed' } as const;

async function play(receiver: Omit<ReceiverPlan, 'name'>, maxMs: number, processes = 1) {
  const plan = { name: 'only', ...receiver };
  const report = await simulator.playThrottling({ receivers: [plan], maxMs, processes });
  return { ...report, plan, calls: report.calls.only! };
}

it('a quiet endpoint that answers 429 for 15 seconds gets its next messages at once', async () => {
  const inputAtMs = [13_000, 30_000, 35_000];
  const run = await play({ kind: 'endpoint', backlog: 1, inputAtMs, limit: closed, later: { atMs: 15_000 } }, 36_000);

  expect(acceptedOf(run.calls).map(({ id }) => id)).toEqual([1, 2, 3]);
});

it.each(['endpoint', ...longOnly('api')] as const)(
  'a lasting 429 gets few requests, and its end is noticed (%s)',
  async (kind) => {
    const inputAtMs = every(5_000, 30);
    const run = await play({ kind, backlog: 1, inputAtMs, limit: closed, later: { atMs: 120_000 } }, 165_000);

    expect(run.calls.filter(({ atMs }) => atMs > 60_000 && atMs < 120_000).length).toBeLessThanOrEqual(10);
    expect(acceptedOf(run.calls).length).toBeGreaterThan(15);
  },
);

it.each([{ count: 1, processes: 3 }, ...longOnly({ count: 3, processes: 1 })])(
  'a 403 for some emails delays no link once another was accepted (%j)',
  async ({ count, processes }) => {
    const crowd = { shares: 'mailbox', count, limit: closed } as const;
    const run = await play({ kind: 'forbidding', backlog: 0, crowd, linksAtMs: every(9_000, 14) }, 130_000, processes);

    const firstAcceptedAtMs = acceptedOf(run.calls)[0]!.atMs;
    const retries = run.calls.filter(({ id, atMs }) => id < 0 && atMs > firstAcceptedAtMs + 100);
    const laterWaits = linkWaits(run.calls, run.plan).slice(Math.floor(retries[0]!.atMs / 9_000));
    expect(laterWaits.length).toBeGreaterThan(4);
    expect(Math.max(...laterWaits)).toBeLessThan(1_500);
    expect(retries.length).toBeGreaterThan(count);
    expect(run.failedAfterMs).toEqual([]);
  },
);

it('a closed endpoint gets fewer than 60 requests of a backlog when its hold ends', async () => {
  const receiver = { name: 'only', kind: 'endpoint', backlog: 300, limit: { type: 'closed' } } as const;
  const plan = { receivers: [receiver], maxMs: 300_000, processes: 1, pollIntervalMs: 5_000 };
  // With this seed, a worker that refills each slot at once sends 90 messages when the hold ends after a minute.
  const { calls } = await simulator.playThrottling(plan, 10);

  const later = calls.only!.filter(({ atMs }) => atMs > 30_000);
  expect(later.length).toBeGreaterThan(10);
  expect(later.length).toBeLessThan(60);
});
