// While slow attempts have all the slots that they may use, the slow receivers must get the freed slots in turn.
import type { LanePlan, Plan } from './plan';
import { withRun } from './problems';
import type { Start } from './report';
import { useSimulator } from './simulator';

const simulator = useSimulator();

/** Slow attempts get three quarters of the 20 slots. */
const slowSlots = 15;
const slow = { takesMs: 2_200, varies: true };
const backlog = [{ atMs: 0, count: 40 }];

const receivers = {
  handlers: (names) => names.map((name) => ({ name, ...slow, bursts: backlog })),
  'tenants of a handler': (names) => [
    { name: 'reports', ...slow, tenants: names.length, bursts: names.map((_, tenant) => ({ ...backlog[0]!, tenant })) },
  ],
  customers: (names) => names.map((name) => ({ name, ...slow, customer: name, bursts: backlog })),
  'endpoints of one customer': (names) => names.map((name) => ({ name, ...slow, customer: 'acme', bursts: backlog })),
} satisfies Record<string, (names: string[]) => LanePlan[]>;

const receiverOf = ({ lane, tenant }: Start): string => tenant ?? lane;

/** @returns the attempts after the first fill, which goes to the receivers whose jobs came first */
async function playBacklog(lanes: LanePlan[], durationMs: number): Promise<Start[]> {
  const plan: Plan = { workers: 1, endpointSlots: 20, durationMs, leavesBacklog: true, lanes };
  const run = { seed: 1, plan };
  const { starts, violations } = await simulator.play(run);
  expect(withRun(run, violations)).toEqual([]);
  return starts.slice(slowSlots);
}

test.each(Object.entries(receivers))('six slow %s get about the same number of attempts', async (_, lanesOf) => {
  const starts = await playBacklog(lanesOf(['a', 'b', 'c', 'd', 'e', 'f']), 17_000);
  const served = starts.slice(0, 90).map(receiverOf);
  const counts = [...new Set(served)].map((name) => served.filter((each) => each === name).length);
  const rounded = counts.map((count) => (count >= 13 && count <= 17 ? 'about 15' : count));
  expect(rounded).toEqual(Array.from({ length: 6 }, () => 'about 15'));
});

test('ten slow customers, and new ones with earlier names, each wait for three rounds at most', async () => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j'];
  const arrivalsMs = [4_000, 9_000, 14_000];
  const newcomers = arrivalsMs.map((atMs) => ({
    name: `new${atMs}`,
    customer: `0-${atMs}`,
    takesMs: 5,
    bursts: [{ atMs, count: 1 }],
  }));
  const starts = await playBacklog([...receivers.customers(names), ...newcomers], 20_000);

  const slowStarts = starts.map(receiverOf).filter((name) => names.includes(name));
  const turns = slowStarts.filter((name, index) => name !== slowStarts[index - 1]).join('');
  const gaps = names.flatMap((name) => turns.split(name).map(({ length }) => length));
  expect(Math.max(...gaps)).toBeLessThanOrEqual(3 * names.length);

  for (const arrivalMs of arrivalsMs) {
    const passing = starts.filter(({ atMs }) => atMs >= arrivalMs).findIndex(({ lane }) => lane === `new${arrivalMs}`);
    expect(passing).toBeGreaterThanOrEqual(0);
    expect(passing).toBeLessThanOrEqual(3 * (names.length + 1));
  }
});
