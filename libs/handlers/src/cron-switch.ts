import type { DiscoveryService } from '@nestjs/core';

/** The token under which `@nestjs/schedule` provides the options of `ScheduleModule`. The package doesn't export it. */
const scheduleOptionsToken = 'SCHEDULE_MODULE_OPTIONS';

/**
 * Returns a warning if `ScheduleModule` has `cronJobs: false` while scheduled handlers run. A method that was moved
 * from `@Cron()` no longer follows that option.
 *
 * @param names the scheduled handlers that this process runs, and for which neither `schedules` nor `disabled` is set
 */
export function cronJobsDisabledWarning(discovery: DiscoveryService, names: readonly string[]): string | undefined {
  if (names.length === 0) return undefined;
  const options = discovery.getProviders().find(({ token }) => token === scheduleOptionsToken)?.instance as unknown;
  // Like `@nestjs/schedule`, treat any falsy value as off.
  if (!('cronJobs' in Object(options)) || Object(options).cronJobs) return undefined;
  return (
    `ScheduleModule has cronJobs: false, which does not stop the schedule of ${names.map((name) => `handler "${name}"`).join(', ')}. ` +
    'To switch all schedules off in this process, set handlers: { schedules: false } in DeliveriesModule. For one, write ' +
    'scheduled(expression, { disabled: true }). To keep them without this warning, set handlers: { schedules: true }.'
  );
}
