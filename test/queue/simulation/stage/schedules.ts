// Schedules of `recorder.schedule` tick beside a plan's traffic. Their deliveries wait, so they take no slots.
import type { Type } from '@nestjs/common';
import { deliveryEvent, DeliveryHandler, DeliveryRecorder } from 'nest-deliveries';
import { DataSource } from 'typeorm';
import { world } from '../driver/world';
import type { Plan } from '../plan';
import type { Report } from '../report';
import type { Stage } from './stage';

const intervalsMs = [1_000, 1_700, 3_000];
/** How late a tick may be: a poll, and a transaction. */
const maxLateMs = 2_000;

const tickDue = () => deliveryEvent<{ everyMs: number; at: string }>('tick_due');

/** Returns the handler of the ticks, if the plan has schedules. */
export function scheduleHandlers({ hasSchedules }: Plan): Type[] {
  if (!hasSchedules) return [];
  class Ticks {
    @DeliveryHandler(tickDue(), { name: 'ticks', delay: '10h' })
    handle() {}
  }
  return [Ticks];
}

/**
 * Makes the plan's schedules.
 *
 * @returns the function that checks their ticks at the end of the run
 */
export async function beginSchedules(stage: Stage): Promise<() => Promise<Report['violations']>> {
  const { hasSchedules, steps = [], lanes } = stage.plan;
  const [first] = stage.recorders;
  if (!hasSchedules || !first) return async () => [];
  const recorder = first.app.get(DeliveryRecorder);
  const firstTicks = new Map<number, number>();
  const beganAt = world.now;
  for (const everyMs of intervalsMs) {
    const options = { key: everyMs, every: everyMs, minInterval: 1_000, payload: { everyMs } };
    const schedule = () => recorder.transaction((tx) => recorder.schedule(tx, tickDue(), options));
    firstTicks.set(everyMs, Number(await world.runIn(first, schedule)));
  }
  const mayMissTicks =
    steps.some(({ action }) => action !== 'pause' && action !== 'setConcurrency') ||
    lanes.some(({ bursts }) => bursts?.some(({ kills }) => kills));

  return async () => {
    const process = stage.recorders[0];
    if (!process) return [];
    const elapsedMs = world.now - beganAt;
    const sql = `SELECT payload FROM deliveries.events WHERE type = 'tick_due' ORDER BY payload->>'at'`;
    const rows = await world.runIn(process, () => process.app.get(DataSource).query<{ payload: any }[]>(sql));
    return intervalsMs.flatMap((everyMs) => {
      const numbers = rows
        .filter(({ payload }) => payload.everyMs === everyMs)
        .map(({ payload }) => (Date.parse(payload.at) - firstTicks.get(everyMs)!) / everyMs);
      const isEachOnce = numbers.every(Number.isInteger) && new Set(numbers).size === numbers.length;
      const dueCount = Math.floor((elapsedMs - maxLateMs) / everyMs);
      const isComplete = numbers.length >= dueCount && numbers.every((number, index) => number === index);
      if (isEachOnce && (isComplete || mayMissTicks)) return [];
      const detail = `every ${everyMs} ms has the ticks ${numbers.join(', ')}, and ${dueCount} were due`;
      return { rule: 'ticksAreRecordedOnce', lane: undefined, atMs: Math.round(elapsedMs), detail };
    });
  };
}
