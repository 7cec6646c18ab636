// A large call works in slices, between which the event loop turns. While it is blocked, the timeouts of statements run
// out although their answers have arrived, which looks like an outage of PostgreSQL.
import { setImmediate as nextTurn } from 'node:timers/promises';

/** How many events or deliveries a call handles without a break. */
export const rowsPerSlice = 10_000;

/** Counts the rows that a call has planned, and tells it when to take a break. */
export class SliceCounter {
  private rows = 0;

  /** @param onSlice called with the number of rows of each full slice */
  constructor(private readonly onSlice: (rows: number) => void) {}

  /** Counts rows, and returns the break if they fill the slice. */
  add(rows: number): Promise<void> | undefined {
    this.rows += rows;
    if (this.rows <= rowsPerSlice) return undefined;
    this.onSlice(this.rows);
    this.rows = 0;
    return nextTurn();
  }
}

/** Serializes rows into one JSON array, with a break before each slice and after the last. */
export async function toJsonInSlices<Row>(
  rows: readonly Row[],
  toJson: (slice: readonly Row[]) => string,
): Promise<string> {
  const parts: string[] = [];
  for (let from = 0; from < rows.length; from += rowsPerSlice) {
    await nextTurn();
    parts.push(toJson(rows.slice(from, from + rowsPerSlice)).slice(1, -1));
  }
  await nextTurn();
  return `[${parts.join()}]`;
}
