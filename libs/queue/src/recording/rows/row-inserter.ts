import { DedupeUnsettledError } from '../../core/errors';
import type { GuardedStatement } from '../../database/connections/guarded-statement';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import { maxDedupeTries } from '../record/dedupe-inserter';
import type { EventRow, KeyHolder } from '../record/event-row';
import { type ExtraWork, insertStatement, insertValues } from '../record/insert.sql';
import { insertKeyedRow, type KeyedRows, keyedRowValues, storingRow } from './insert-row.sql';
import type { EventWithRow, RowKind } from './row-kind';

/** Writes a row in one statement with its event and deliveries, on the caller's connection. */
export class RowInserter {
  /** What the insert of an event does for a row without a dedupe key. */
  private readonly storingRow: ExtraWork;
  /** The statement that inserts a row if its dedupe key is unused. */
  private readonly keyedInsert: GuardedStatement;

  constructor(
    private readonly schema: string,
    private readonly kind: RowKind,
  ) {
    this.storingRow = storingRow(kind);
    this.keyedInsert = insertKeyedRow(schema, kind);
  }

  /** Tells the recorder how to write a call's row with its event. */
  rowOf(given: EventWithRow, eventId: string): EventRow {
    const { key } = given;
    const insert: EventRow['insert'] = (tx) => given.insert(tx, eventId);
    if (key) {
      const { channel, lane } = this.kind.dedupe.owner;
      const keyed: EventRow['keyed'] = {
        isOwner: ({ draft }) => draft.channel === channel && draft.lane === lane,
        insertOnce: async (tx, rows) =>
          await this.insertOnce(tx, { ...rows, key, content: await given.content(eventId) }),
      };
      return { eventId, insert, keyed };
    }
    const insertWithEvent: EventRow['insertWithEvent'] = async (tx, call) => {
      const content = await given.content(eventId);
      const statement = insertStatement(this.schema, call, this.storingRow);
      await tx.answer(statement, [tx.token, ...insertValues(call), eventId, content]);
    };
    return { eventId, insert, insertWithEvent };
  }

  /**
   * Inserts a row unless its dedupe key is taken, and returns the delivery that has the key.
   *
   * @throws DedupeUnsettledError
   */
  private async insertOnce(tx: CallerTransaction, rows: KeyedRows): Promise<KeyHolder> {
    const values = keyedRowValues(this.kind, tx.token, rows);
    for (let tries = 0; tries < maxDedupeTries; tries += 1) {
      const [holder] = await tx.query<KeyHolder>(this.keyedInsert, values);
      if (holder) return holder;
    }
    throw new DedupeUnsettledError(rows.delivery.draft.channel, maxDedupeTries);
  }
}
