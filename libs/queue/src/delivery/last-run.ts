import { hostname } from 'node:os';

/*
 * A handler's delivery stores its last run together with the outcome. Other channels store none, and neither do processes of 1.1.0 and older.
 */

/** How `run_process` names this process. */
export const thisProcess = `${hostname()}:${process.pid}`;

/**
 * SQL assignments that store a run in the delivery `d`. A worker's estimate of the database's clock is not exact, so
 * the run is kept between the due time and the outcome.
 *
 * @param startedAt a timestamp
 * @param took in ms; null if no handler ran
 */
export const storeRun = (startedAt: string, took: string, process: string): string => `
         run_attempt = CASE WHEN ${took} IS NOT NULL THEN d.attempts END, run_ms = ${took},
         run_started_at = CASE WHEN ${took} IS NOT NULL THEN least(greatest(${startedAt}, d.due_at), clock_timestamp() - ${took} * interval '1 ms') END,
         run_process = CASE WHEN ${took} IS NOT NULL THEN ${process} END`;

const ofLastAttempt = (value: string): string => `CASE WHEN d.run_attempt = d.attempts THEN ${value} END`;

/** SQL for the run of the last attempt of `d`. Each value is null while that attempt runs, and if it has stored no run. */
export const lastRun = {
  startedAt: ofLastAttempt('d.run_started_at'),
  /** In ms. */
  took: ofLastAttempt('d.run_ms'),
  /** From the due time to the start, in ms. Also null once a retry has moved the due time. */
  waited: ofLastAttempt(
    `CASE WHEN d.due_at <= d.run_started_at THEN date_part('epoch', d.run_started_at - d.due_at) * 1000 END`,
  ),
  /** Host name and process id, such as `worker-1:42`. */
  process: ofLastAttempt('d.run_process'),
} as const;
