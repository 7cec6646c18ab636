// These cases need attempts that end before the next scan, which takes gates. The others are in ../simulation/turns.extended.spec.ts.
import { type Delivery, DeliveryChannel, type DeliveryEvent, deliveryEvent, succeeded } from 'nest-deliveries';
import { useHandlers } from '../../../support/handlers/handlers';
import { record } from '../../../support/fixture';
import { until } from '../../../support/until';
import { range } from '../../../support/database/holds';

type Report = { to: string };
type Run = (report: Report) => Promise<void>;

/** Slow attempts get three quarters of the 20 slots. */
const slowSlots = 15;

const fixture = useHandlers();
const asked = deliveryEvent<Report>('report_asked');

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

/** By how much the clock of this process is ahead, in ms. It decides which attempts count as slow. */
let skipped = 0;
beforeAll(() => {
  const now = performance.now.bind(performance);
  jest.spyOn(performance, 'now').mockImplementation(() => now() + skipped);
});
afterAll(() => jest.restoreAllMocks());

/**
 * Gives each receiver a backlog, and ends the oldest attempts `together` at a time, each after more than a second.
 * Timers would end them in random bunches, and a turn takes all slots that are free.
 *
 * @returns who got the attempts after the first fill, which a new process gives to the first names
 */
async function attemptsOf(names: string[], count: number, together: number): Promise<string[]> {
  const started: string[] = [];
  const running: (() => void)[] = [];
  const total = slowSlots + count;
  let most = 0;
  const endOldest = async (): Promise<void> => {
    // The other attempts of the same claim start first.
    await Promise.resolve();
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
  const api = await fixture.start(channelOf(run), { workers: 0, run: [] });
  await record(api, ...names.flatMap((to) => range(50).map(() => asked({ to }))));
  await fixture.start(channelOf(run));
  await until(`${total} have started`, () => started.length >= total || most > slowSlots, 60_000);
  for (const end of running.splice(0)) end();
  expect(most).toBe(slowSlots);
  return started.slice(slowSlots, total);
}

it.each([1, 2])('ten slow tenants wait for 30 turns at most when attempts end %i at a time', async (together) => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j'];
  const started = await attemptsOf(names, 150, together);
  const turns = started.filter((to, index) => to !== started[index - 1]).join('');
  const waits = names.flatMap((name) => turns.split(name).map(({ length }) => length));
  expect(Math.max(...waits)).toBeLessThanOrEqual(3 * names.length);
});
