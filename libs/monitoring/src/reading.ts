import { type OwnDatabase, RequestTimeoutError, type WorkerStatement } from '../../queue/src';

/** Statements that belong together, and without which the others are still of use. */
export interface Part {
  readonly read: (run: WorkerStatement) => Promise<unknown>;
  /** Throws to end the whole reading, which is the default. */
  readonly onError?: (error: unknown) => void;
}

/**
 * Reads parts in their order, in one transaction. After one has failed, the rest gets a new one.
 *
 * @param timeout of each statement, in ms
 * @param hurried the same after a timeout, since one locked table can hold up many parts
 */
export async function readInParts(
  database: OwnDatabase,
  parts: readonly Part[],
  timeout: number,
  hurried = timeout,
): Promise<void> {
  const left = [...parts];
  let limit = timeout;
  while (left.length > 0) {
    try {
      await database.read(async (run) => {
        for (; left.length > 0; left.shift()) await left[0]!.read(run);
      }, limit);
    } catch (error) {
      const onError = left.shift()?.onError;
      if (!onError) throw error;
      onError(error);
      if (error instanceof RequestTimeoutError) limit = hurried;
    }
  }
}

/**
 * Runs a statement that reads all retries of a channel. They are scattered over the table, so an index scan fetches a
 * page for each row, and a bitmap scan each page once.
 */
export async function readInBulk<Row extends object>(
  run: WorkerStatement,
  text: string,
  values: unknown[],
): Promise<Row[]> {
  await run(`SELECT set_config('enable_bitmapscan', 'on', true), set_config('work_mem', '16MB', true)`);
  const rows = await run<Row>(text, values);
  await run('SET LOCAL enable_bitmapscan = off');
  return rows;
}
