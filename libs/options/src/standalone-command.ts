let isStandalone = false;

/** Notes that this process is `npx nest-deliveries`. Call it before the queue's library is loaded. */
export function markStandaloneCommand(): void {
  isStandalone = true;
}

/**
 * Whether this process is `npx nest-deliveries`. It has no application that could use TypeORM, `ScheduleModule` or
 * OpenTelemetry, so it doesn't load their packages, which take about as long as NestJS.
 */
export const isStandaloneCommand = (): boolean => isStandalone;
