import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import type { NamedCall } from '../../database/transaction/call-sites';
import type { RowWriter } from '../record/delivery-recorder';
import type { EventRow } from '../record/event-row';
import type { RecordedEvent } from '../record/plan';
import type { EventWithRow } from './row-kind';

/** Inserts one call's event and row, and notes how far that has got in the caller's transaction. */
export class RowCall {
  /** The caller's transaction, once the call has entered it. */
  joined: CallerTransaction | undefined;
  /** Whether the call has begun to write. Any error of the database from then on aborts the transaction. */
  isWriting = false;
  /** Whether the row was inserted by a separate statement. */
  hasRow = false;

  constructor(
    readonly named: NamedCall,
    readonly given: EventWithRow,
    readonly row: EventRow,
    private readonly writer: RowWriter,
  ) {}

  /** Writes the event and its row in `joined`, or else commits them by themselves. */
  write(joined: CallerTransaction | undefined): Promise<RecordedEvent> {
    return joined ? this.writeIn(joined) : this.writeAlone(this.row);
  }

  /** Writes the event and `row`, and commits them by themselves. */
  writeAlone(row: EventRow): Promise<RecordedEvent> {
    return this.writer(undefined, this.given.event, row);
  }

  /** Writes the event and its row in the caller's transaction. */
  private writeIn(joined: CallerTransaction): Promise<RecordedEvent> {
    const { row } = this;
    this.joined = joined;
    const insert = async (): Promise<void> => {
      this.isWriting = true;
      await row.insert(joined);
      this.hasRow = true;
    };
    const noting =
      <Args extends unknown[], T>(write: (...args: Args) => T) =>
      (...args: Args): T => {
        this.isWriting = true;
        return write(...args);
      };
    const insertWithEvent = row.insertWithEvent && noting(row.insertWithEvent);
    const keyed = row.keyed && { ...row.keyed, insertOnce: noting(row.keyed.insertOnce) };
    return this.writer(joined, this.given.event, { ...row, insert, insertWithEvent, keyed });
  }
}
