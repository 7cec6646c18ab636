// What `missed-events.ts` and `subscription-gaps.ts` share: the period in which a handler has missed events, and the
// replay that repairs it.
import type { MismatchFacts, ReportedHandler, ReportedProcess } from './mismatch-facts';
import { destinationKey, epochSecondsToDate, type Mismatch } from './mismatch';

/**
 * The period in which events were recorded that a handler didn't get, in seconds since 1970. `last` is infinite while a
 * process that records them is live.
 */
export interface MissedPeriod {
  readonly handler: ReportedHandler;
  readonly first: number;
  readonly last: number;
}

/** A period of missed events, with the mismatch to report unless a replay has covered that period. */
export interface MissedEvents {
  readonly period: MissedPeriod;
  readonly mismatch: Mismatch;
}

/** When a process first and last recorded an event type, in seconds since 1970. */
interface Recording {
  readonly process: ReportedProcess;
  readonly first: number;
  readonly last: number;
}

/** Returns the advice to replay a handler's events from a time. It asks for a dry run if timing matters. */
export function replayAdvice(handler: ReportedHandler, from: number, timed: MismatchFacts['timed']): string {
  const command = `npx nest-deliveries replay --handler ${handler.name} --channel ${handler.channel} --from ${epochSecondsToDate(from).toISOString()}`;
  return timed.some((other) => destinationKey(other) === destinationKey(handler))
    ? `a replay, but first read the warnings of "${command} --dry-run", because the events may come too late or out of order`
    : `"${command}"`;
}

/** Returns when each of the processes recorded a handler's event type, and leaves out those that never did. */
export function findRecordings(processes: readonly ReportedProcess[], handler: ReportedHandler): Recording[] {
  const type = handler.type!;
  return processes.flatMap((process) => {
    const times = Object.hasOwn(process.recorded, type) ? process.recorded[type] : undefined;
    return times ? { process, first: process.startedAt + times.first, last: process.startedAt + times.last } : [];
  });
}
