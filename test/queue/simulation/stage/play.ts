import type { Network } from '../driver/network';
import { outside, world } from '../driver/world';
import { tickMs } from '../judge/judge';
import type { Plan } from '../plan';
import { Random } from '../../../support/random';
import { type Report, reportLane } from '../report';
import { answerWebhooks } from './receivers';
import { beginSchedules } from './schedules';
import { Stage, type StageSettings } from './stage';
import { takeStep } from './steps';
import { checkSubjects } from './subjects';
import { createEndpoint, scheduleTraffic } from './traffic';

/** How long a run waits for its jobs after the traffic, if none of them runs or starts. */
const maxStandstillMs = 90_000;
const vacuumEveryMs = 60_000;

export interface PlaySettings extends StageSettings {
  /** Statements that change the tables behind the library's back. */
  readonly sql?: readonly { readonly atMs: number; readonly text: string }[];
}

/** Plays a plan in the current world. */
export async function play(
  plan: Plan,
  network: Network,
  settings: PlaySettings,
): Promise<Omit<Report, 'traceHash' | 'isReplayable'>> {
  const stage = new Stage(plan, network, settings);
  const { ledger, judge } = stage;
  answerWebhooks((id) => stage.runJob(id));
  await setUp(stage);
  const checkSchedules = await beginSchedules(stage);

  stage.beganAt = world.now;
  const errors: unknown[] = [];
  const onError = (error: unknown): void => void errors.push(error);
  for (const lane of ledger.lanes) {
    scheduleTraffic(stage, lane, onError);
  }
  const results = (plan.steps ?? []).map(({ action }) => (action === 'drain' ? 'drain: still running' : undefined));
  plan.steps?.forEach((step, index) => {
    const result = world.sleep(step.atMs).then(() => takeStep(stage, step));
    result.then((text) => Object.assign(results, { [index]: text }), onError);
  });
  const runSql = (text: string): unknown => world.schedule(world.now, outside, () => network.control.query(text));
  for (const { atMs, text } of settings.sql ?? []) {
    void world.sleep(atMs).then(() => runSql(text));
  }

  for (let elapsedMs = tickMs; !isOver(stage, results); elapsedMs += tickMs) {
    await world.sleep(tickMs);
    if (errors.length > 0) {
      throw errors[0];
    }
    judge.tick();
    if (elapsedMs % vacuumEveryMs === 0) {
      runSql('VACUUM (ANALYZE, SKIP_LOCKED) deliveries.deliveries');
    }
  }

  const statements = network.statements.filter(({ at }) => at >= stage.beganAt);
  judge.end(statements.filter(({ label }) => label.startsWith('deliveries_')).map(({ at }) => at));
  const counts: Record<string, number> = {};
  for (const { label } of statements) {
    counts[label] = (counts[label] ?? 0) + 1;
  }
  return {
    violations: [
      ...judge.violations,
      ...(plan.hasSubjects ? await checkSubjects(stage) : []),
      ...(await checkSchedules()),
    ],
    lanes: Object.fromEntries(ledger.lanes.map((lane) => [lane.name, reportLane(lane, ledger.jobs, world.now)])),
    starts: stage.starts,
    results: results.filter((result) => result !== undefined),
    statements: counts,
    logs: stage.logs,
  };
}

async function setUp(stage: Stage): Promise<void> {
  const { workers, webServers = 0, lanes, warmUpMs = 0 } = stage.plan;
  const random = new Random(`${world.seed} starts`);
  for (let index = 0; index < webServers + workers; index += 1) {
    await stage.start(index < webServers ? undefined : index - webServers);
    // Otherwise all processes would poll at the same moment.
    await world.sleep(random.below(300));
  }
  for (const lane of lanes) {
    await createEndpoint(stage, lane);
  }
  await world.sleep(warmUpMs);
}

function isOver({ plan, ledger, beganAt }: Stage, results: readonly (string | undefined)[]): boolean {
  const trafficEndsAt = beganAt + plan.durationMs;
  if (world.now < trafficEndsAt || plan.leavesBacklog) {
    return world.now >= trafficEndsAt;
  }
  const lastActivityAt = Math.max(trafficEndsAt, ...ledger.lanes.map(({ lastEndAt }) => lastEndAt));
  const hasWork = ledger.isRecovering || ledger.lanes.some(({ open }) => open.size > 0);
  const waitsForWork = hasWork || results.includes('drain: still running');
  // The extra ticks let the last outcomes be written.
  return ledger.active.size === 0 && world.now > lastActivityAt + (waitsForWork ? maxStandstillMs : 3 * tickMs);
}
