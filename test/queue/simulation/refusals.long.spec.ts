import { type Simulator, useSimulator } from './simulator';
import { linkWaits } from './throttling/figures';
import type { ReceiverPlan, ThrottlingPlan } from './throttling/plan';
import { every } from './throttling/plans';

const today = useSimulator();
/** The last release in which one message's 429 or 403 held up the others. */
const released = useSimulator('1.6.0');

type Receiver = Omit<ReceiverPlan, 'name'>;
const closed = { type: 'closed' } as const;
const minutes = 60;
jest.setTimeout(1_200_000);

/** Plays an hour on both versions, and prints the figures. */
async function compare(receiver: Receiver, others: Partial<ThrottlingPlan> = {}) {
  const plan = { name: 'only', ...receiver };
  const play = async (simulator: Simulator) => {
    const report = await simulator.playThrottling({
      receivers: [plan],
      maxMs: minutes * 60_000,
      processes: 1,
      pollIntervalMs: 5_000,
      ...others,
    });
    const calls = report.calls.only!;
    return {
      refusalsPerMinute: calls.filter(({ isAccepted }) => !isAccepted).length / minutes,
      delayedLinks: linkWaits(calls, plan).filter((waitMs) => waitMs > 1_500).length,
      failedAfterMs: report.failedAfterMs,
      deliveries: report.deliveries,
    };
  };
  const figures = { now: await play(today), before: await play(released) };
  process.stderr.write(`${expect.getState().currentTestName}: ${JSON.stringify(figures)}\n`);
  return figures;
}

const steady = { backlog: 1, inputAtMs: every(60_000, minutes - 1) };

it.each<[string, Receiver]>([
  ['an endpoint with a message every minute', { kind: 'endpoint', ...steady }],
  ["a handler's API with a message every minute", { kind: 'api', ...steady }],
  ["a handler's API with a backlog", { kind: 'api', backlog: 300 }],
  ['a provider that answers 403', { kind: 'forbidding', backlog: 5 }],
])('%s gets few requests while it refuses, and no message fails', async (_, receiver) => {
  const { now, before } = await compare({ ...receiver, limit: closed });

  expect(now.refusalsPerMinute).toBeLessThanOrEqual(6);
  expect([now.failedAfterMs, before.failedAfterMs]).toEqual([[], []]);
});

// Each end of a hold sends dozens of an endpoint's messages at once, so a backlog exceeds the limit above.
it('an endpoint with a backlog gets fewer requests than on the release, and no message fails', async () => {
  const { now, before } = await compare({ kind: 'endpoint', backlog: 300, limit: closed });

  expect(now.refusalsPerMinute).toBeLessThan(before.refusalsPerMinute);
  expect([now.failedAfterMs, before.failedAfterMs]).toEqual([[], []]);
});

it('a provider that answers 403 to one email for an hour delays at most the first link', async () => {
  const crowd = { shares: 'mailbox', count: 1, limit: closed } as const;
  const linksAtMs = every(30_000, 2 * minutes - 1);
  const { now, before } = await compare({ kind: 'forbidding', backlog: 0, crowd, linksAtMs }, { processes: 2 });

  expect(now.delayedLinks).toBeLessThanOrEqual(1);
  expect(now.refusalsPerMinute).toBeLessThan(1);
  expect([now.failedAfterMs, before.failedAfterMs]).toEqual([[], []]);
});

it.each(['endpoint', 'api'] as const)('with few attempts, no message fails earlier (%s)', async (kind) => {
  const { now, before } = await compare({ kind, backlog: 20, limit: closed }, { givesUp: { maxAttempts: 4 } });

  expect(now.failedAfterMs.filter((ageMs, index) => ageMs < (before.failedAfterMs[index] ?? Infinity))).toEqual([]);
});
