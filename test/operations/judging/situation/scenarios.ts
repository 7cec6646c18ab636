import { sample, constantFrom, integer, record, boolean } from 'fast-check';
import { failed } from 'nest-deliveries';
import { bug, handler, type Order } from './application';
import { type Site, stepMinutes, Turnstile } from './site';

const faults = ['throws', 'gives up', 'hangs', 'crashes', 'is slow', 'is paused', 'is missing'] as const;

/** Orders in each step. The busiest site has its rate for a second in each of the first three. */
const traffics = {
  'three a day': (step: number): number => Number(step === 0),
  'one a minute': (): number => stepMinutes,
  '100 a second': (step: number): number => (step < 3 ? 100 : stepMinutes),
};

export interface Scenario {
  readonly fault: (typeof faults)[number];
  /** A fault in code hits the orders that are divisible by this. */
  readonly every: number;
  readonly traffic: keyof typeof traffics;
  readonly neighbours: number;
  readonly shape: keyof typeof shapes;
  /** Whether its name comes before those of its neighbours in the indexes. */
  readonly isFirst: boolean;
}

const shapes = {
  plain: {},
  ordered: { orderingKey: ({ order }: Order): number => order % 7 },
  tenants: { tenant: ({ order }: Order): string => `shop ${order % 7}` },
};

/** The faults take turns, and the seed chooses the rest. */
export const scenariosOf = (seed: number, rounds: number): Scenario[] =>
  sample(
    record({
      every: constantFrom(1, 3, 50),
      traffic: constantFrom(...(Object.keys(traffics) as Scenario['traffic'][])),
      neighbours: integer({ min: 0, max: 3 }),
      shape: constantFrom(...(Object.keys(shapes) as Scenario['shape'][])),
      isFirst: boolean(),
    }),
    { seed, numRuns: rounds * faults.length, unbiased: true },
  ).map((rest, nth) => ({ fault: faults[nth % faults.length]!, ...rest }));

/** Lets the fault last for an hour, compares the situation with the tables of the business, and then follows the advice. */
export async function expectAlarm(site: Site, scenario: Scenario): Promise<void> {
  const { fault, every, traffic, shape, isFirst } = scenario;
  const name = isFirst ? 'invoice' : 'thumbnail';
  const neighbours = Array.from({ length: scenario.neighbours }, (_, nth) => `neighbour-${nth}`);
  const healthy = neighbours.map((each) => handler({ name: each }));
  const [options, place, slow] = [{ name, ...shapes[shape] }, { channel: 'handlers', lane: name }, new Turnstile()];
  const hit = (act: () => unknown) => (order: number) => order % every === 0 && act();
  const faulty = {
    throws: handler(options, hit(bug)),
    'gives up': handler(
      options,
      hit(() => failed('no_account')),
    ),
    hangs: handler({ ...options, sendTimeout: 200 }, hit(slow.enter)),
    'is slow': handler({ ...options, concurrency: 1 }, hit(slow.enter)),
    'is paused': handler(options),
    crashes: handler(options),
    'is missing': undefined,
  }[fault];

  await site.deploy([handler(options), ...healthy], { run: [] });
  await site.sell(traffics[traffic](0));
  if (fault === 'is paused') await site.app.operations.pause(place, { actor: 'ada' });
  if (['hangs', 'is slow', 'is missing'].includes(fault)) site.stalled = [name];
  if (fault !== 'crashes') await site.deploy([...(faulty ? [faulty] : []), ...healthy]);

  // A removed handler is not meant to get later orders.
  const lastMinute = (): number => (fault === 'is missing' ? 0 : site.minutes);
  const undone = async (of: string, untilMinute: number): Promise<number> => {
    const sql = 'SELECT id FROM orders WHERE minute <= $2 EXCEPT SELECT id FROM done WHERE handler = $1';
    return (await site.database.query(sql, [of, untilMinute])).length;
  };
  for (let step = 1; site.minutes < 60; step += 1) {
    await site.pass(stepMinutes, async () => {
      await site.sell(traffics[traffic](step));
      // Its supervisor gives up after four starts.
      if (fault === 'crashes' && step <= 4) await site.startCrashing({ culprit: name, every, neighbours });
    });
    const named = (await site.problems(site.outsider)).filter(({ harm }) => harm).map((each) => each.handler);
    for (const each of [name, ...neighbours]) {
      const isGivenUp = fault === 'gives up' && each === name;
      if (await undone(each, isGivenUp ? site.minutes - 2 * stepMinutes : site.minutes - 60)) {
        expect(named).toContain(each);
        site.expectAlert(`alertname=~"DeliveriesWork.*",handler="${each}"`);
      } else if (!(await undone(each, site.minutes))) expect(named).not.toContain(each);
    }
  }
  expect(await undone(name, 0)).toBeGreaterThan(0);
  expect((await site.lines(site.outsider))[0]).toContain(name);

  slow.allow(Infinity);
  // A deployment would leave the attempts in flight to their leases.
  if (fault !== 'is slow') await site.deploy([handler(options), ...healthy]);
  await site.app.operations.resume(place, { actor: 'ada' });
  if (fault === 'gives up') await site.change('retry', { ...place, status: 'failed' });
  await site.expectRecovery();
  expect(await undone(name, lastMinute())).toBe(0);
}
