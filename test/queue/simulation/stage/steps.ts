import { DeliveryDrainer, DeliveryOperations, DeliveryWorkers } from 'nest-deliveries';
import { world } from '../driver/world';
import type { Step } from '../plan';
import { cancelRunningJob } from './cancel-job';
import type { Stage } from './stage';

/** A pause is stored a moment after the call, so its end is only known this well. */
const pauseSlackMs = 300;

/**
 * Carries out a step. Nothing happens if its worker is down.
 *
 * @returns its result, if it has one
 */
export async function takeStep(stage: Stage, step: Step): Promise<string | undefined> {
  const process = stage.plan.workers > 0 ? stage.findWorker(step.worker ?? 0) : stage.recorders[0];
  if (!process) {
    return undefined;
  }
  const { app } = process;
  const beganAt = world.now;
  world.note(`${process.name} ${step.action}`);
  switch (step.action) {
    case 'crash':
      await stage.crash(process);
      break;
    case 'restart':
      await stage.restart(process);
      break;
    case 'stop':
      await stage.stop(process);
      break;
    case 'poll':
      await world.runIn(process, () => app.get(DeliveryWorkers).wake());
      break;
    case 'pause': {
      const lane = stage.ledger.lane(step.lane);
      const target = { channel: lane.channel, lane: lane.name };
      lane.closedUntil = Math.max(lane.closedUntil, beganAt + step.forMs + pauseSlackMs);
      await world.runIn(process, () =>
        app.get(DeliveryOperations).pause(target, { actor: 'operator', for: step.forMs }),
      );
      lane.pause = { from: world.now, until: beganAt + step.forMs };
      break;
    }
    case 'cancel':
      await cancelRunningJob(stage, stage.ledger.lane(step.lane), process);
      break;
    case 'setConcurrency':
      if (stage.ledger.concurrencyOf(stage.ledger.lane(step.lane), process) > 0) {
        process.concurrency.set(step.lane, { limit: step.to, since: world.now });
        await world.runIn(process, () => app.get(DeliveryWorkers).setConcurrency(step.lane, step.to));
      }
      break;
    case 'drain': {
      const options = { for: step.forMs, cleanUp: false };
      stage.ledger.runningDrains += 1;
      const { complete } = await world.runIn(process, () => app.get(DeliveryDrainer).drain(options));
      stage.ledger.runningDrains -= 1;
      if (!complete) {
        // A drain returns at once when its time is up, unless it has attempts in flight.
        const { ledger } = stage;
        const hasWaitedForAttempt = ledger.lanes.some(({ lastEndAt }) => lastEndAt > beganAt + step.forMs);
        const isNothingDue = ledger.lanes.every((lane) => ledger.waiting(lane).length === 0);
        return hasWaitedForAttempt && isNothingDue ? 'drain: time is up during its last attempts' : 'drain: time is up';
      }
      return stage.judge.afterDrain(beganAt) ? 'drain: complete' : 'drain: complete, but jobs are due';
    }
  }
  return undefined;
}
