import type { InjectionToken } from '@nestjs/common';
import type * as Schedule from '@nestjs/schedule';
import { isStandaloneCommand } from '../../../../options/src';

/**
 * The class `SchedulerRegistry`, or undefined if its package can't be loaded. npm installs version 12 also beside
 * NestJS 11, whose Jest can't load an ES module. Such an application has no `ScheduleModule` either, so it has no
 * registry in which to list our intervals.
 */
export function schedulerClass(): InjectionToken | undefined {
  if (isStandaloneCommand()) return undefined;
  try {
    return (require('@nestjs/schedule') as typeof Schedule).SchedulerRegistry;
  } catch {
    return undefined;
  }
}

/** The methods of Nest's `SchedulerRegistry` with which loops register their intervals. */
export type Scheduler = Pick<Schedule.SchedulerRegistry, 'doesExist' | 'addInterval' | 'deleteInterval'>;

/**
 * Creates a substitute for Nest's `SchedulerRegistry`, which keeps the intervals of an application without
 * `ScheduleModule`.
 */
export function createFallbackScheduler(): Scheduler {
  const intervals = new Map<string, NodeJS.Timeout>();
  return {
    doesExist: (_type, name) => intervals.has(name),
    addInterval: (name, interval) => void intervals.set(name, interval as NodeJS.Timeout),
    deleteInterval(name) {
      clearInterval(intervals.get(name));
      intervals.delete(name);
    },
  };
}
