import { until } from '../../../../support/until';
import { disturbances, succeed } from './disturbances';
import type { Ledger } from './ledger';
import type { Plan } from './plan';
import { Stage } from './stage';

/** How many starts a disturbance lasts. */
const lasts = 8;

export type Result = Pick<Ledger, 'violations'>;

/**
 * Plays a plan on an empty queue. Each start records another job, so the backlog stands. `Simulator.playBacklog` calls
 * it in virtual time.
 */
export async function play(plan: Plan, url: string): Promise<Result> {
  const stage = new Stage(plan, url);
  const { ledger, running } = stage;
  const every = Math.ceil(plan.starts / plan.disturbances.length);
  let endDisturbance: (() => Promise<void>) | void = undefined;
  try {
    for (let process = 0; process < plan.processes; process += 1) await stage.start(process);
    // In several transactions, so that their due times differ.
    const atOnce = plan.backlog > 100 ? 25 : 1;
    for (let left = plan.backlog; left > 0; left -= atOnce) await stage.record(Math.min(left, atOnce));
    for (let start = 0; start < plan.starts; start += 1) {
      const isIdle = running.size === 0 && ledger.waiting().length === 0;
      if (endDisturbance && (isIdle || start % every > lasts)) {
        await endDisturbance();
        endDisturbance = undefined;
        stage.poll();
      }
      const next = await until('a waiting delivery starts', () => running.values().next().value);
      const name = start % every === 0 && plan.disturbances[start / every];
      const recorded = stage.record(1);
      // Half of the commits come when the slot is already free.
      if (name || stage.random(2) === 0) await recorded;
      if (name) {
        endDisturbance = await disturbances[name](stage, next);
        stage.poll();
      } else succeed(stage, next);
      await recorded;
    }
    return { violations: ledger.violations };
  } finally {
    await stage.close();
  }
}
