import { hostname } from 'node:os';

/*
 * A handler's delivery stores its last run together with the outcome. Other channels store none.
 */

/** The host name and id of this process, as the column `run_process` stores them. */
export const thisProcess = `${hostname()}:${process.pid}`;

/**
 * SQL assignments that store when, how long and in which process a handler ran for the delivery `d`. A worker's
 * estimate of the database's clock is not exact, so the run is kept between the due time and the outcome.
 *
 * @param startedAt SQL for a timestamp
 * @param durationMs SQL for how long the handler ran; null if none ran
 */
export const storeRun = (startedAt: string, durationMs: string, process: string): string => `
         run_attempt = CASE WHEN ${durationMs} IS NOT NULL THEN d.attempts END, run_ms = ${durationMs},
         run_started_at = CASE WHEN ${durationMs} IS NOT NULL THEN
           least(greatest(${startedAt}, d.due_at), clock_timestamp() - ${durationMs} * interval '1 ms') END,
         run_process = CASE WHEN ${durationMs} IS NOT NULL THEN ${process} END`;

/** SQL for `value` if the run that is stored in `d` belongs to its last attempt, and otherwise null. */
const ifFromLastAttempt = (value: string): string => `CASE WHEN d.run_attempt = d.attempts THEN ${value} END`;

/**
 * SQL expressions for when, how long and where the handler ran in the last attempt of `d`. Each is null while that
 * attempt runs, and if it has stored no run.
 */
export const lastRun = {
  startedAt: ifFromLastAttempt('d.run_started_at'),
  /** How long the handler ran, in ms. */
  took: ifFromLastAttempt('d.run_ms'),
  /** The time from the due time to the start, in ms. It is also null once a retry has moved the due time. */
  waited: ifFromLastAttempt(
    `CASE WHEN d.due_at <= d.run_started_at THEN date_part('epoch', d.run_started_at - d.due_at) * 1000 END`,
  ),
  /** Host name and process id, such as `worker-1:42`. */
  process: ifFromLastAttempt('d.run_process'),
} as const;
