import type { Type } from '@nestjs/common';
import { type DeliveryHandlerOptions, type Handling, scheduled } from 'nest-deliveries';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import type { TestOptions } from '../../support/deliveries-app';
import { handlerOf, useHandlers } from '../../support/handlers/handlers';

export type Tick = { at: string };

export const by = { actor: 'operator' };

export const [hour, day] = [3_600_000, 86_400_000];

/** A full hour about half a day from now, so that only a moved clock reaches it. */
const first = Math.floor(Date.now() / hour + 12) * hour;

/**
 * A daily expression.
 *
 * @param later in hours
 */
export const daily = (later = 0): string => `0 ${new Date(first + later * hour).getUTCHours()} * * *`;

/** The tick of `daily(later)` on its nth day, from 0. */
export const tick = (nth: number, later = 0): string => new Date(first + nth * day + later * hour).toISOString();

export function useSchedules() {
  const fixture = useHandlers();
  /** The planned times with which `report` was called. */
  const runs: string[] = [];
  beforeEach(async () => {
    runs.length = 0;
    const tables = [
      'delivery_schedules',
      'event_schedules',
      'delivery_processes',
      'delivery_handlers',
      'delivery_pauses',
      'delivery_receivers',
      'delivery_streaks',
      'delivery_orderings',
      'events',
    ];
    await fixture.database.query(tables.map((table) => `DELETE FROM deliveries.${table}`).join(';'));
  });
  return {
    fixture,
    runs,
    report: (
      options: Partial<DeliveryHandlerOptions<Tick>> = {},
      run?: (payload: Tick, handling: Handling<any>) => unknown,
      when = scheduled(daily()),
    ): Type =>
      handlerOf(when, { name: 'report', ...options }, (payload, handling) => {
        runs.push(payload.at);
        return run?.(payload, handling);
      }),
    /** Starts an application with the testing kit. */
    start: async (providers: Type[], { withWorkers, ...options }: TestOptions & { withWorkers?: true } = {}) => {
      const kit = withWorkers ? DeliveriesTestingModule.withWorkers() : DeliveriesTestingModule;
      const app = await fixture.start(providers, {
        ...options,
        imports: [kit, ...(options.imports ?? [])],
      });
      const tester = app.module.get(DeliveriesTester);
      return { ...app, tester, clock: tester.clock };
    },
    /** The planned times of all recorded ticks. */
    recorded: async (): Promise<string[]> => {
      const sql = `SELECT payload->>'at' AS at FROM deliveries.events WHERE type = 'delivery_tick' ORDER BY 1`;
      return (await fixture.database.query<Tick>(sql)).map(({ at }) => at);
    },
  };
}
