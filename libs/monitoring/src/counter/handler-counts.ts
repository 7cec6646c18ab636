import { incomingOf, type SqlRunner } from '../../../queue/src';
import type { Backlog, Backlogs } from '../backlog/backlog';
import { channelsWithHandlers } from '../backlog/backlog.sql';
import { handlerGaugesSql } from './handler-gauges.sql';

/** The values of one handler's gauges, as read from the tables. Durations are in seconds. */
export interface HandlerCount {
  readonly channel: string;
  readonly handler: string;
  /** Whether a live process runs it, or events are recorded for it without one. */
  readonly isInUse: boolean;
  readonly pending: number;
  /** The handler's workload: deliveries whose time has come, without blocked ones and those on hold. */
  readonly due: number;
  /** The age of the handler's oldest pending delivery, or 0. */
  readonly oldest: number;
  readonly paused: boolean;
  /** How long the handler has had only failures, or 0. */
  readonly failingFor: number;
  /** The last success, in seconds since 1970. It is 0 if only failures are known, and null if no attempt is. */
  readonly lastSuccess: number | null;
}

/** The row of {@link handlerGaugesSql}. */
interface HandlerGaugesRow {
  readonly handlers: readonly (Omit<HandlerCount, 'pending' | 'due' | 'oldest'> & { readonly isHeld: boolean })[];
  readonly backlogs: readonly Backlog[];
}

/**
 * Reads the gauges of each handler, including the deliveries that wait to be prepared for it.
 *
 * @param backlogs what has been counted. The handlers' channels that it lacks are counted and added
 */
export async function readHandlerCounts(run: SqlRunner, schema: string, backlogs: Backlogs): Promise<HandlerCount[]> {
  const uncounted = channelsWithHandlers.filter((channel) => !backlogs.ofChannel(channel));
  const [row] = await run<HandlerGaugesRow>(handlerGaugesSql(schema), [uncounted]);
  backlogs.add(row!.backlogs);
  return row!.handlers.map(({ isHeld, ...gauges }) => {
    const { channel, handler } = gauges;
    const prepared = backlogs.ofLane(channel, handler);
    const incoming = backlogs.ofLane(incomingOf(channel), handler);
    const sum = (count: 'pending' | 'due'): number => (prepared?.[count] ?? 0) + (incoming?.[count] ?? 0);
    return {
      ...gauges,
      pending: sum('pending'),
      due: isHeld ? 0 : Math.max(0, sum('due')),
      oldest: Math.max(prepared?.ageSeconds ?? 0, incoming?.ageSeconds ?? 0),
    };
  });
}
