// Refuses schedules that would behave differently from the `@Cron()` method that they may have replaced.
import type { DiscoveryService } from '@nestjs/core';
import { DeliveriesOptionsError, type Schedule } from '../../queue/src';
import { HandlerDefinitionError } from './errors';
import type { Handler } from './find-handlers';

/** The token under which `@nestjs/schedule` provides the options of `ScheduleModule`. The package doesn't export it. */
const scheduleOptionsToken = 'SCHEDULE_MODULE_OPTIONS';

/**
 * Throws if `ScheduleModule` has `cronJobs: false`, which doesn't stop scheduled handlers.
 *
 * @param handlers the scheduled handlers that this process runs, and for which neither `schedules` nor `disabled` is
 *   set
 */
export function refuseDisabledCronJobs(discovery: DiscoveryService, handlers: readonly Handler[]): void {
  if (handlers.length === 0) return;
  const options = discovery.getProviders().find(({ token }) => token === scheduleOptionsToken)?.instance as unknown;
  // Like `@nestjs/schedule`, treat any falsy value as off.
  if (!('cronJobs' in Object(options)) || Object(options).cronJobs) return;
  const names = handlers.map(({ name }) => `handler "${name}"`).join(', ');
  throw new DeliveriesOptionsError(
    `DeliveriesModule: ScheduleModule has cronJobs: false, which does not stop the schedule of ${names}. Set ` +
      'handlers: { schedules: false } to switch all schedules off in this process, or handlers: { schedules: true } to keep them.',
  );
}

/** Throws if a handler's schedule names no time zone, and would tick at other times in UTC than in the host's zone. */
export function requireTimeZone({ name, place, schedule, hasTimeZone }: Handler): void {
  if (!schedule || hasTimeZone || !fixesHourOrDay(schedule) || isHostOnUtc()) return;
  const hostZone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  throw new HandlerDefinitionError(
    `Handler "${name}" (${place}): scheduled('${schedule.expression}') needs a timeZone, because this host is not on UTC. ` +
      `Write timeZone: '${hostZone}' for the host's times, as in @Cron(). timeZone: 'UTC' keeps the times of a schedule that already runs.`,
  );
}

function fixesHourOrDay({ expression, matchesEveryHour }: Schedule): boolean {
  const dayFields = expression.startsWith('@') ? [] : expression.split(' ').slice(-3);
  return !matchesEveryHour || dayFields.some((field) => field !== '*');
}

/** Whether the host's clocks show UTC in January and in July, so that the answer doesn't change with the season. */
function isHostOnUtc(): boolean {
  const year = new Date().getFullYear();
  return [0, 6].every((month) => new Date(year, month, 15).getTimezoneOffset() === 0);
}
