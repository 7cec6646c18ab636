import fc from 'fast-check';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Pacer } from '../../../../libs/queue/src';
import { mostInASecond } from '../../../support/arrivals';
import { useApp } from '../../../support/fixture';
import { type Sql, type SqlValues, toQuery } from '../../../../libs/queue/src/database/connections/named-sql';

const { database } = useApp({ database: 'shared' });

beforeEach(() => database.truncate('deliveries.webhook_paces'));

interface Conditions {
  /** How far the process's clock is ahead of the database's, in ms. */
  readonly skew?: number;
  /** Time of a reply from the database, in ms. */
  readonly reply?: () => number;
  /** How much too long a sleep takes, in ms. */
  readonly stall?: () => number;
}

/** Pacers that run their real statement in simulated time, which passes only when all of them sleep. */
class Simulation {
  now = 0;
  private readonly epoch = Date.UTC(2030, 0);
  private readonly sleepers: { readonly until: number; readonly wake: () => void }[] = [];
  private lastStatement: Promise<any[]> = Promise.resolve([]);

  sleep(ms: number): Promise<void> {
    return new Promise((wake) => this.sleepers.push({ until: this.now + ms, wake }));
  }

  pacer({ skew = 0, reply = () => 1, stall = () => 0 }: Conditions = {}): Pacer {
    const queryForSend = async <Row extends object, Name extends string>(
      _name: string,
      sql: Sql<Name>,
      given: SqlValues<Name>,
    ) => {
      const { text, values } = toQuery('deliveries', sql, given);
      const time = `to_timestamp(${(this.epoch + this.now) / 1_000})`;
      const rows = this.lastStatement.then(() =>
        database.query<Row>(text.replaceAll('clock_timestamp()', time), values),
      );
      this.lastStatement = rows;
      await Promise.all([rows, this.sleep(reply())]);
      return rows;
    };
    const clock = { now: () => this.now, sleep: (ms: number) => this.sleep(ms + stall()) };
    const date = jest.spyOn(Date, 'now').mockReturnValue(this.epoch + this.now + skew);
    const pacer = new Pacer({ queryForSend }, clock);
    date.mockRestore();
    return pacer;
  }

  async run<T>(work: Promise<T>): Promise<T> {
    for (;;) {
      // A statement begins one turn of the event loop after it was asked for.
      await nextTurn();
      await nextTurn();
      await this.lastStatement;
      const next = this.sleepers.sort((a, b) => a.until - b.until).shift();
      if (!next) return work;
      this.now = next.until;
      next.wake();
    }
  }

  /** Each process sends as fast as it may for `ms`, in groups of `atOnce`. Returns the times of all sends. */
  async sendFor(ms: number, perSecond: number, pacers: Pacer[], atOnce = 1): Promise<number[]> {
    const times: number[] = [];
    const send = async (pacer: Pacer): Promise<void> => {
      const instead = await pacer.wait('key', perSecond);
      if (instead?.type === 'postponed') await this.sleep(instead.delay);
      else times.push(this.now);
    };
    const process = async (pacer: Pacer): Promise<void> => {
      while (this.now < ms) await Promise.all(Array.from({ length: atOnce }, () => send(pacer)));
    };
    await this.run(Promise.all(pacers.map(process)));
    return times;
  }
}

const gapsOf = (times: number[]): number[] => times.slice(1).map((at, nth) => at - times[nth]!);

it.each([1, 10, 50])('three processes send evenly, at 96 %% of perSecond: %i', async (perSecond) => {
  const simulation = new Simulation();
  const pacers = [simulation.pacer(), simulation.pacer(), simulation.pacer()];
  const times = await simulation.sendFor(30_000 / perSecond, perSecond, pacers, 2);
  // The first send is late by the time of its reply.
  const gaps = gapsOf(times).slice(1, 25);
  expect(gaps).toEqual(Array(24).fill(expect.closeTo(1_000 / perSecond / 0.96, 1)));
});

it.each([1, 2, 3])('keeps to the limit plus one with stalls, slow replies and wrong clocks (seed %i)', async (seed) => {
  const delays = fc.oneof({ arbitrary: fc.nat(5), weight: 5 }, { arbitrary: fc.nat(400), weight: 1 });
  const drawn = fc.sample(delays, { seed, numRuns: 2_000 });
  const delay = (): number => drawn.pop()!;
  const simulation = new Simulation();
  const pacers = [0, 0, 60_000].map((skew) => simulation.pacer({ skew, reply: delay, stall: delay }));
  const times = await simulation.sendFor(8_000, 10, pacers, 3);
  expect(mostInASecond(times)).toBeLessThanOrEqual(11);
  expect(times.length).toBeGreaterThan(40);
});

it.each([
  ['whose reservation arrives after it has passed', { reply: () => 1_000 }],
  ['that it has overslept', { stall: () => 73 }],
])('gives up a turn %s', async (_, conditions) => {
  const simulation = new Simulation();
  await simulation.run(simulation.pacer().wait('key', 10));
  // By then, other processes may be using the following turns.
  expect(await simulation.run(simulation.pacer(conditions).wait('key', 10))).toMatchObject({ type: 'postponed' });
});

it.each([
  [0, 'postponed'],
  [510, 'postponed'],
  [530, undefined],
  [10_000, undefined],
])('an urgent send with %i ms to spare, when a backlog has the next 520 ms, returns %s', async (spareMs, type) => {
  const simulation = new Simulation();
  const pacer = simulation.pacer();
  await simulation.run(pacer.wait('key', 10));
  await simulation.run(simulation.sleep(200));
  const backlog = Array.from({ length: 5 }, () => pacer.wait('key', 10));
  const urgent = simulation.sleep(2).then(() => pacer.wait('key', 10, spareMs));

  const [outcome] = await simulation.run(Promise.all([urgent, ...backlog]));

  expect(outcome?.type).toBe(type);
});

it('takes a turn for which it is late by less than 20 ms and half a gap', async () => {
  const simulation = new Simulation();
  await simulation.run(simulation.pacer().wait('key', 10));
  expect(await simulation.run(simulation.pacer({ stall: () => 72 }).wait('key', 10))).toBeUndefined();
});

it('gives new turns to requests that were held up after their turn and are then ready at once', async () => {
  const simulation = new Simulation();
  const send = async (): Promise<number> => {
    const turn = (await simulation.pacer().approach('key', 10)) as () => Promise<void>;
    await simulation.sleep(2_000 - simulation.now);
    await turn();
    return simulation.now;
  };
  const times = await simulation.run(Promise.all([send(), send(), send(), send()]));
  expect(times.map(Math.round).toSorted((a, b) => a - b)).toEqual([2_001, 2_104, 2_208, 2_313]);
});
