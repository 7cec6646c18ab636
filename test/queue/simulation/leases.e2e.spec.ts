import { countStatements } from './report';
import { useSimulator } from './simulator';
import { firstInCi } from '../../support/long-run';

const simulator = useSimulator();

/** The trigger's 100 ms, and the round trips of the operator's transaction. */
const pauseCommitsWithinMs = 120;

// At this rate, nine events in ten share an earlier check of pauses. The pauses begin at different ages of that check.
it.each(firstInCi([500, 517, 534]))(
  'a pause after %i ms stops a stream of leased events by its commit',
  async (atMs) => {
    const forMs = 600;
    const report = await simulator.play({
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
