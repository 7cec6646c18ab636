import type { DeliveryEvent } from '../../core/delivery/delivery';
import type { CallerTransaction, Transaction } from '../../database/transaction/caller-transaction';
import type { NamedCall } from '../../database/transaction/call-sites';
import type { DeliveryRow } from '../record/columns';

/** A library's table whose rows each belong to one event, and the library's call that writes them. */
export interface RowKind {
  readonly callName: NamedCall['name'];
  /** The word for a row in the log, and in the names of prepared statements. */
  readonly noun: string;
  readonly logContext: string;
  /** Returns an `INSERT … SELECT` of `$rowEventId` and `$rowContent`, to which the queue adds `FROM` or `WHERE`. */
  insertSql(schema: string): string;
  readonly dedupe: RowDedupe;
}

/** How the rows of a {@link RowKind} are matched by their dedupe keys. */
export interface RowDedupe {
  /** The channel and lane of the event's delivery that gets the dedupe key. */
  readonly owner: Pick<DeliveryRow['draft'], 'channel' | 'lane'>;
  /** The names of the parameters that the SQL below adds. */
  readonly parameters: readonly string[];
  /**
   * Returns common table expressions that define `holder`: `id` and `dedupe_digest` of the delivery that a row would
   * repeat, if there is one.
   */
  findHolderSql(schema: string): string;
  /** An SQL expression for the delivery to insert: the JSON in `$delivery`, whose `dedupe_key` it may replace. */
  readonly deliverySql: string;
}

/** The dedupe key of one row. */
export interface RowKey {
  /** The value for the column `dedupe_key`. */
  readonly stored: string;
  /** The values of {@link RowDedupe.parameters}. */
  readonly values: Readonly<Record<string, string>>;
}

/** What one call stores. */
export interface EventWithRow {
  /** The transaction that the caller has passed. */
  readonly tx: Transaction | undefined;
  readonly event: DeliveryEvent;
  readonly key: RowKey | undefined;
  /** Returns the value of `$rowContent`. */
  content(eventId: string): Promise<string>;
  /** Inserts only the row, unless it exists, and returns whether it is new. */
  insert(tx: CallerTransaction, eventId: string): Promise<boolean>;
}
