// Who goes first, where that depends on rates, holds or slow attempts. The tests that only need gates are in ../turns.
import { range } from '../../support/database/holds';
import { stream, useExactRuns } from './exact-run';
import type { LanePlan, Plan } from './plan';
import type { Start } from './report';
import { longOnly, longTest } from '../../support/long-run';

const play = useExactRuns();

/** Counts how many later jobs start before each of these. One that never starts is passed by all later ones. */
function mostOvertakings(starts: readonly Start[], jobs: readonly number[]): number {
  const order = starts.map(({ job }) => job);
  const startedBefore = (job: number) => (order.includes(job) ? order.slice(0, order.indexOf(job)) : order);
  return Math.max(...jobs.map((job) => startedBefore(job).filter((other) => other > job).length));
}

describe('after a hold', () => {
  const holdMs = 8_000;
  /** Job 0 holds the lane. */
  const hold = { atMs: 0, count: 1, holds: true };
  const startsOfOthers = (starts: readonly Start[]): Start[] => starts.filter(({ job }) => job > 0);

  it.each<[string, Partial<Plan>, Partial<LanePlan>]>([
    ['what has waited runs', {}, { perSecond: 50 }],
    // Claims that wait for the rate can be passed. With ten slots, the bound allows twenty later messages.
    ['an endpoint with a rate limit gets what has waited', { endpointSlots: 10 }, { customer: 'acme', perSecond: 50 }],
    // Requests that are sent together arrive in any order.
    ['an endpoint without one gets what has waited', { endpointSlots: 1 }, { customer: 'acme' }],
  ])('%s before what came just before its end', async (_, settings, lane) => {
    // What comes in the last five seconds of a hold is not parked.
    const bursts = [hold, { atMs: 500, count: 40 }, { atMs: holdMs - 500, count: 40 }];
    const lanes = [{ name: 'sync', takesMs: 1, holdMs, bursts, ...lane }];
    const starts = startsOfOthers((await play({ workers: 1, durationMs: holdMs, lanes, ...settings })).starts);
    expect(starts).toHaveLength(80);
    expect(starts.slice(0, 60).map(({ job }) => job)).toEqual(expect.arrayContaining(range(40, 1)));
  });

  it.each([
    ['is claimed by id', 1],
    ['could be recorded with its lease', 0],
  ])('an event that %s doesn’t pass the backlog before the next poll', async (_, webServers) => {
    const newAtMs = holdMs + 100;
    const bursts = [hold, { atMs: 500, count: 20 }, { atMs: newAtMs, count: 1 }];
    const { starts } = await play({
      workers: 1,
      slots: 2,
      webServers,
      withoutPolls: true,
      durationMs: holdMs + 1_000,
      steps: [{ atMs: holdMs - 500, action: 'poll' }],
      lanes: [{ name: 'sync', takesMs: 1, holdMs, bursts }],
    });
    const others = startsOfOthers(starts);
    // Nothing but the new event tells the worker that the hold is over.
    expect(others[0]?.atMs).toBeGreaterThan(newAtMs);
    const jobsAhead = others.findIndex(({ job }) => job === 21);
    expect(jobsAhead).toBeGreaterThan(15);
  });
});

async function servesSubjectsInTurn(keys: 'rising' | 'scattered'): Promise<void> {
  const backlog = 40;
  const served = 130;
  // New messages come as fast as the rate lets old ones go, so the backlog stands.
  const bursts = [{ atMs: 0, count: backlog }, ...stream(served, 50, 50)];
  const lanes = [{ name: 'shop', customer: 'acme', perSecond: 20, keys, takesMs: 1, bursts }];
  const { starts } = await play({ workers: 1, durationMs: 7_500, leavesBacklog: true, lanes });
  expect(starts.length).toBeGreaterThanOrEqual(served);
  const overtakings = mostOvertakings(starts.slice(0, served), range(served));
  expect(overtakings).toBeLessThanOrEqual(2 * backlog);
}

it.each(['rising', ...longOnly('scattered')] as const)(
  'an ordered endpoint with a rate limit serves all %s subjects in turn',
  servesSubjectsInTurn,
);

it.each([[10, 30], ...longOnly([1, 5])])(
  'two workers use the rate of an endpoint with perSecond: %i',
  async (perSecond, count) => {
    const lanes = [{ name: 'shop', customer: 'acme', perSecond, takesMs: 1, bursts: [{ atMs: 0, count }] }];
    const times = (await play({ workers: 2, durationMs: 100, lanes })).starts.map(({ atMs }) => atMs);
    expect(times).toHaveLength(count);
    const seconds = (Math.max(...times) - Math.min(...times)) / 1_000;
    expect((count - 1) / seconds).toBeGreaterThanOrEqual(0.9 * perSecond);
  },
);

it('drains that never catch up continue where the last one stopped', async () => {
  const bursts = range(3).map((tenant) => ({ atMs: 0, count: 4, tenant }));
  const { starts } = await play({
    workers: 0,
    webServers: 1,
    slots: 1,
    durationMs: 4_000,
    leavesBacklog: true,
    // The time of each drain is up before its first job has ended.
    lanes: [{ name: 'sync', tenants: 3, takesMs: 500, bursts }],
    steps: [1_000, 2_000, 3_000].map((atMs) => ({ atMs, action: 'drain', forMs: 200 })),
  });
  expect(starts.map(({ tenant }) => tenant)).toEqual(['tenant-0000', 'tenant-0001', 'tenant-0002']);
});

describe('while slow attempts have all the slots that they may use', () => {
  /** Slow attempts get three quarters of the 20 slots. */
  const slowSlots = 15;
  const slow = { takesMs: 2_200, varies: true };
  const backlog = { atMs: 0, count: 40 };
  const sixNames = ['a', 'b', 'c', 'd', 'e', 'f'];

  const receivers = {
    handlers: (names) => names.map((name) => ({ name, ...slow, bursts: [backlog] })),
    'tenants of a handler': (names) => [
      { name: 'reports', ...slow, tenants: names.length, bursts: names.map((_, tenant) => ({ ...backlog, tenant })) },
    ],
    customers: (names) => names.map((name) => ({ name, ...slow, customer: name, bursts: [backlog] })),
    'endpoints of one customer': (names) =>
      names.map((name) => ({ name, ...slow, customer: 'acme', bursts: [backlog] })),
  } satisfies Record<string, (names: string[]) => LanePlan[]>;

  const receiverOf = ({ lane, tenant }: Start): string => tenant ?? lane;

  /** @returns the attempts after the first fill, which goes to the receivers whose jobs came first */
  async function playBacklog(lanes: LanePlan[], durationMs: number): Promise<Start[]> {
    const { starts } = await play({ workers: 1, endpointSlots: 20, durationMs, leavesBacklog: true, lanes });
    return starts.slice(slowSlots);
  }

  // A turn takes all free slots, so equal turns only mean equal attempts if those end one at a time.
  const twoWaves = [...stream(9, 50, 0), ...stream(6, 50, 950)];
  const prioritizedInWaves = sixNames.map((name, index) => ({
    name,
    priorities: [2],
    takesMs: slow.takesMs,
    bursts: [...twoWaves.filter((_, job) => job % sixNames.length === index), { ...backlog, atMs: 2_000 }],
  }));

  const sixOf = (kind: keyof typeof receivers): [string, LanePlan[]] => [
    `${kind} get about the same number of attempts`,
    receivers[kind](sixNames),
  ];

  async function servesEqually(_title: string, lanes: LanePlan[]): Promise<void> {
    const served = (await playBacklog(lanes, 17_000)).slice(0, 90).map(receiverOf);
    const counts = [...new Set(served)].toSorted().map((name) => served.filter((each) => each === name).length);
    const rounded = counts.map((count) => (count >= 13 && count <= 17 ? 'about 15' : count));
    expect(rounded).toEqual(sixNames.map(() => 'about 15'));
  }

  it.each<[string, LanePlan[]]>([
    sixOf('tenants of a handler'),
    sixOf('endpoints of one customer'),
    ['handlers with priorities get about the same number of attempts when those end in waves', prioritizedInWaves],
  ])('six slow %s', servesEqually);
  longTest.each([sixOf('handlers'), sixOf('customers')])('six slow %s', servesEqually);

  it('ten slow customers, and new ones with earlier names, each wait for three rounds at most', async () => {
    const names = [...sixNames, 'g', 'h', 'i', 'j'];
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
    const mostMissedTurns = Math.max(...names.flatMap((name) => turns.split(name).map(({ length }) => length)));
    expect(mostMissedTurns).toBeLessThanOrEqual(3 * names.length);

    const startsBeforeNewcomers = arrivalsMs.map((arrivalMs) =>
      starts.filter(({ atMs }) => atMs >= arrivalMs).findIndex(({ lane }) => lane === `new${arrivalMs}`),
    );
    expect(startsBeforeNewcomers).not.toContain(-1);
    expect(Math.max(...startsBeforeNewcomers)).toBeLessThanOrEqual(3 * (names.length + 1));
  });
});
