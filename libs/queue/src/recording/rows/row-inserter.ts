import { DedupeUnsettledError } from '../../core/errors';
import type { GuardedStatement } from '../../database/connections/guarded-statement';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import { buildInsert, maxDedupeTries } from '../record/delivery-inserter';
import type { EventRow, KeyHolder } from '../record/event-row';
import type { Inserts } from '../record/insert.sql';
import type { StoryCall } from '../story/story.sql';
import { insertKeyedRow, insertsWithRow, type KeyedRows, keyedRowValues } from './insert-row.sql';
import type { EventWithRow, RowKind } from './row-kind';

/** Writes a row in one statement with its event and deliveries, on the caller's connection. */
export class RowInserter {
  /** The statements for a row without a dedupe key, by the function that stores its story. `plain` stores none. */
  private readonly inserts: Record<StoryCall['of'] | 'plain', Inserts>;
  /** The statement that inserts a row if its dedupe key is unused. */
  private readonly keyedInsert: GuardedStatement;

  constructor(
    schema: string,
    private readonly kind: RowKind,
  ) {
    this.inserts = {
      plain: insertsWithRow(schema, kind),
      record_subject: insertsWithRow(schema, kind, 'record_subject'),
      record_story: insertsWithRow(schema, kind, 'record_story'),
    };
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
    const insertWithEvent: EventRow['insertWithEvent'] = async (tx, event, deliveries, story) => {
      const content = await given.content(eventId);
      const { statement, values } = buildInsert(this.inserts, tx.token, [event], deliveries, story);
      await tx.query(statement, [...values, event.id, content]);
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
