import { lastRelease } from '../../support/releases/checkout';
import { compare } from './compare';
import { withRun } from './problems';
import { drainsBesideRates, type PlanName, plans, plansWithoutCalls } from './plans';
import { countStatements, type Report } from './report';
import { useSimulator } from './simulator';
import type { RuleName } from './judge/rules';
import { plantedFaults } from './planted-faults';
import { firstInCi, longOnly, longTest } from '../../support/long-run';

const today = useSimulator();
const released = useSimulator(lastRelease);
const reports = new Map<PlanName, Report>();

/** Plays each plan only once. */
async function reportOf(name: PlanName): Promise<Report> {
  const report = reports.get(name) ?? (await today.play({ seed: 1, plan: plans[name] }));
  reports.set(name, report);
  return report;
}

const planNames = Object.keys(plans) as PlanName[];

test.each(planNames)('%s breaks no rule', async (name) => {
  const { violations } = await reportOf(name);
  expect(withRun({ seed: 1, plan: plans[name] }, violations)).toEqual([]);
});

longTest.each(planNames)(`%s goes no worse than on ${lastRelease}`, async (name) => {
  const run = { seed: 1, plan: plans[name] };
  const [report, releasedReport] = await Promise.all([reportOf(name), released.play(run)]);
  expect(withRun(run, compare(releasedReport, report))).toEqual([]);
});

const { failedInFormat, cancelled, ...mainKinds } = plansWithoutCalls;

test.each([...Object.entries(mainKinds), ...longOnly(...Object.entries({ failedInFormat, cancelled }))])(
  'slow lanes keep to their share although many of their jobs are %s',
  async (_name, plan) => {
    const run = { seed: 1, plan };
    expect(withRun(run, (await today.play(run)).violations)).toEqual([]);
  },
);

describe('a drain', () => {
  it('waits for jobs whose transactions the workers or another drain have', async () => {
    expect((await reportOf('drainBesideWorkers')).results).toEqual(['drain: complete']);
    expect((await reportOf('overlappingDrains')).results).toEqual(['drain: complete', 'drain: complete']);
  });

  it('waits for the turns of an endpoint with a rate limit', async () => {
    expect(await reportOf('drainOfPacedEndpoint')).toMatchObject({
      results: ['drain: complete'],
      lanes: { shop: { ended: 6 } },
    });
  });

  it.each(Object.entries(drainsBesideRates))(
    'waits for %s that another process holds for its rate',
    async (_name, plan) => {
      const run = { seed: 1, plan };
      const { violations, results } = await today.play(run);
      expect(withRun(run, violations)).toEqual([]);
      expect(results).toEqual(['drain: complete']);
    },
  );
});

describe('a transactional job that waits in handlers.around', () => {
  it('leaves its transaction to the jobs of other accounts', async () => {
    const { lanes } = await reportOf('aroundThatWaits');
    expect(lanes.bookings!.waits.other!.maxMs).toBeLessThan(200);
  });

  it('keeps its time limit while it waits for a transaction afterwards', async () => {
    const { lanes, logs } = await reportOf('transactionAfterAround');
    expect(lanes.bookings!.waits.busy!.maxMs).toBeGreaterThan(3_000);
    expect(lanes.bookings).toMatchObject({ ended: 2, attempts: 2 });
    expect(logs).toEqual([]);
  });
});

test('after a long hold, only five attempts find out whether the receiver is back', async () => {
  const { lanes, starts } = await reportOf('repeatedHolds');
  const [first, ...later] = starts.filter(({ atMs }) => atMs >= 8_000);
  expect(later.filter(({ atMs }) => atMs < first!.atMs + 1_000)).toHaveLength(4);
  expect(lanes.crm).toMatchObject({ ended: 81 });
});

describe('a job that has killed three processes', () => {
  it('stops the other jobs for at most a second while a long job runs', async () => {
    const { lanes } = await reportOf('suspectBesideLongJob');
    expect(lanes.poison).toMatchObject({ ended: 0, attempts: 3 });
    expect(lanes.emails!.waits.all!.maxMs).toBeLessThan(1_100);
  });

  it('leaves its turn at once to the next job of its handler while a long job runs', async () => {
    const { lanes, starts } = await reportOf('suspectBeforeOwnJobs');
    const startTimes = starts.map(({ atMs }) => atMs).filter((atMs) => atMs >= 49_000);
    expect(lanes.reports).toMatchObject({ ended: 12 });
    // Each job takes 300 ms.
    expect(startTimes.at(-1)! - startTimes[0]!).toBeLessThan(11 * 350);
  });

  it('also waits for a long job if one of the crashes only lost its success', async () => {
    const { starts } = await reportOf('suspectAfterLostSuccess');
    expect(starts.filter(({ job }) => job === 0)).toHaveLength(3);
  });

  it('gets its turn beside jobs that could take long, but end soon', async () => {
    expect((await reportOf('suspectBesideSteadyJobs')).lanes.poison).toMatchObject({ ended: 1, attempts: 4 });
  });
});

describe('beside long jobs', () => {
  it('a handler keeps the last transaction after one slow run', async () => {
    const { lanes } = await reportOf('slowRunBesideLongTransactions');
    expect(lanes).toMatchObject({ imports: { attempts: 4 }, ledger: { ended: 23 } });
  });

  it('a slow handler borrows the last transaction, and a quick one waits for one of its runs at most', async () => {
    const { lanes } = await reportOf('slowHandlerBesideLongTransactions');
    expect(lanes).toMatchObject({ imports: { attempts: 4 }, invoices: { ended: 15 }, ledger: { ended: 20 } });
    expect(lanes.ledger!.waits.all!.maxMs).toBeLessThan(1_300);
  });

  it('a slow handler gets a slot, and quick ones still start at once', async () => {
    const { lanes } = await reportOf('slowHandlerBesideLongJobs');
    expect(lanes).toMatchObject({ exports: { attempts: 15 }, thumbnails: { ended: 15 }, emails: { ended: 5 } });
    expect(lanes.emails!.waits.all!.maxMs).toBeLessThan(200);
  });
});

test('an endpoint with a rate limit and a backlog costs about eight statements per message', async () => {
  const report = await reportOf('pacedEndpoint');
  expect(report.lanes.shop).toMatchObject({ ended: 20 });
  // This includes the first claim, which doesn't know the rate yet and returns twenty messages.
  expect(countStatements(report, /^(deliveries|webhooks)_/) / 20).toBeLessThan(11);
});

test('a worker that loses one handler to another worker starts its own handlers at once', async () => {
  const { lanes } = await reportOf('contestedAndOwnHandlers');
  expect(Math.max(lanes.video!.waits.all!.maxMs, lanes.audio!.waits.all!.maxMs)).toBeLessThan(200);
});

const faults = Object.keys(plantedFaults) as RuleName[];

test.each(firstInCi(faults, 2))('the rule %s catches its planted fault', async (fault) => {
  const { violations } = await today.play({ seed: 1, plan: plantedFaults[fault].plan, fault });
  expect(violations.map(({ rule }) => rule)).toContain(fault);
});

longTest.each(faults)('without its fault, the plan for %s is clean', async (rule) => {
  const run = { seed: 1, plan: plantedFaults[rule].plan };
  expect(withRun(run, (await today.play(run)).violations)).toEqual([]);
});

/** The trigger's 100 ms, and the round trips of the operator's transaction. */
const pauseCommitsWithinMs = 120;

// At this rate, nine events in ten share an earlier check of pauses. The pauses begin at different ages of that check.
// With these seeds, the network delays no reply to an ordinary claim until after the commit.
it.each(firstInCi([500, 517, 533]))(
  'a pause after %i ms stops a stream of leased events by its commit',
  async (atMs) => {
    const forMs = 600;
    const report = await today.play({
      seed: atMs,
      plan: {
        workers: 1,
        warmUpMs: 6_000,
        durationMs: 800,
        lanes: [{ name: 'crm', takesMs: 1, jobsPerSecond: 200 }],
        steps: [{ atMs, action: 'pause', lane: 'crm', forMs }],
      },
    });
    const startsBetween = (fromMs: number, untilMs: number): number =>
      report.starts.filter((start) => start.atMs >= fromMs && start.atMs < untilMs).length;
    expect(report.violations).toEqual([]);
    expect(countStatements(report, /record_leased/)).toBeGreaterThan(50);
    expect(startsBetween(0, atMs)).toBeGreaterThan(50);
    expect(startsBetween(atMs + pauseCommitsWithinMs, atMs + forMs)).toBe(0);
  },
);
