import type { DiscoveryService } from '@nestjs/core';

/** The token under which `@nestjs/schedule` provides the options of `ScheduleModule`. The package doesn't export it. */
const scheduleOptionsToken = 'SCHEDULE_MODULE_OPTIONS';

/**
 * A method that was moved from `@Cron()` no longer follows `cronJobs: false`.
 *
 * @param names of the scheduled handlers that this process runs, and for which neither of our switches is set
 * @returns the warning, if `ScheduleModule` has its cron jobs off
 */
export function cronSwitchWarning(discovery: DiscoveryService, names: readonly string[]): string | undefined {
  if (names.length === 0) return undefined;
  const options = discovery.getProviders().find(({ token }) => token === scheduleOptionsToken)?.instance as unknown;
  // Like the package, it takes any falsy value as off.
  if (!('cronJobs' in Object(options)) || Object(options).cronJobs) return undefined;
  return (
    `ScheduleModule has cronJobs: false, which does not stop the schedule of ${names.map((name) => `handler "${name}"`).join(', ')}. ` +
    'To switch all schedules off in this process, set handlers: { schedules: false } in DeliveriesModule. For one, write ' +
    'scheduled(expression, { disabled: true }). To keep them without this warning, set handlers: { schedules: true }.'
  );
}
