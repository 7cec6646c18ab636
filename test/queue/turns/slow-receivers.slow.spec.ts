// These cases need attempts that end in fixed bunches. The others are in ../simulation/slow-receivers.e2e.spec.ts.
import { setTimeout as sleep } from 'node:timers/promises';
import { type Delivery, DeliveryChannel, type DeliveryEvent, deliveryEvent, succeeded } from 'nest-deliveries';
import { handlerOf, record, useStage } from '../../handlers/support';
import { until } from '../../support/until';
import { range } from './support/holds';

type Report = { to: string };
type Run = (report: Report) => Promise<void>;
type Pace = (started: number) => unknown;
type Receivers = [providersOf: (run: Run, names: string[]) => unknown[], eventOf: typeof askedOf];

/** Slow attempts get three quarters of the 20 slots. */
const slowSlots = 15;

const stage = useStage();
const asked = deliveryEvent<Report>('report_asked');
const askedOf = (name: string) => deliveryEvent<Report>(`report_asked_${name}`);

function channelOf(run: Run) {
  @DeliveryChannel({ name: 'reports', maxAge: '1h', workers: 1, concurrency: 20 })
  class Reports {
    deliveries({ payload }: DeliveryEvent) {
      const { to } = payload as Report;
      return [{ destination: to, payload, lane: to, tenant: to }];
    }

    send({ payload }: Delivery<Report>) {
      return run(payload).then(succeeded);
    }
  }
  return [Reports];
}

const receivers = {
  'handlers with priorities': [
    (run, names) => names.map((name) => handlerOf(askedOf(name), { name, priority: () => 2 }, run)),
    askedOf,
  ],
  'tenants of a channel': [(run) => channelOf(run), () => asked],
} satisfies Record<string, Receivers>;

/** When the next attempts end, once the slots are full again. With hundreds of slots, some always end before the next scan. */
const paces = {
  'before the next scan': () => undefined,
  'in waves': (started) => started % 9 === 0 && sleep(20),
} satisfies Record<string, Pace>;

/** By how much the clock of this process is ahead, in ms. It decides which attempts count as slow. */
let skipped = 0;
beforeAll(() => {
  const now = performance.now.bind(performance);
  jest.spyOn(performance, 'now').mockImplementation(() => now() + skipped);
});
afterAll(() => jest.restoreAllMocks());

/**
 * Gives each receiver a backlog, and ends the oldest attempts `together` at a time, each after more than a second. Timers would end them in
 * random bunches, and a turn takes all slots that are free.
 * @returns who got the attempts after the first fill, which a new process gives to the first names
 */
async function attemptsOf(
  [providersOf, eventOf]: Receivers,
  { names, count, together, pace }: { names: string[]; count: number; together: number; pace: Pace },
): Promise<string[]> {
  const started: string[] = [];
  const running: (() => void)[] = [];
  const total = slowSlots + count;
  let most = 0;
  const endOldest = async (): Promise<void> => {
    await pace(started.length);
    skipped += started.length === slowSlots ? 1_100 : (1_100 * together) / slowSlots;
    for (const end of running.splice(0, together)) end();
  };
  const run: Run = ({ to }) =>
    new Promise((end) => {
      running.push(end);
      if (started.push(to) >= total) for (const each of running.splice(0)) each();
      else if (running.length === slowSlots) void endOldest();
      most = Math.max(most, running.length);
    });
  const api = await stage.start(providersOf(run, names), { workers: 0, run: [] });
  await record(api, ...names.flatMap((to) => range(50).map(() => eventOf(to)({ to }))));
  await stage.start(providersOf(run, names));
  await until(`${total} have started`, () => started.length >= total || most > slowSlots, 60_000);
  for (const end of running.splice(0)) end();
  expect(most).toBe(slowSlots);
  return started.slice(slowSlots, total);
}

it('six slow handlers with priorities get about the same number of attempts when those end in waves', async () => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f'];
  const started = await attemptsOf(receivers['handlers with priorities'], {
    names,
    count: 90,
    together: 1,
    pace: paces['in waves'],
  });
  const counts = names.map((name) => started.filter((to) => to === name).length);
  expect(counts.map((count) => (count >= 13 && count <= 17 ? 'about 15' : count))).toEqual(names.map(() => 'about 15'));
});

it.each([1, 2])('ten slow tenants wait for 30 turns at most when attempts end %i at a time', async (together) => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j'];
  const pace = paces['before the next scan'];
  const started = await attemptsOf(receivers['tenants of a channel'], { names, count: 150, together, pace });
  const turns = started.filter((to, index) => to !== started[index - 1]).join('');
  const waits = names.flatMap((name) => turns.split(name).map(({ length }) => length));
  expect(Math.max(...waits)).toBeLessThanOrEqual(3 * names.length);
});
