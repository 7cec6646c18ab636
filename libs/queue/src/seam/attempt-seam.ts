import type { Attempt, Delivery } from '../core/delivery/delivery';
import type { Receipt } from '../core/delivery/outcome';
import type { Sql, SqlValues } from '../database/connections/named-sql';
import type { Reactions } from '../recording/reactions/reactions';
import { callOf, storedNumberOf } from '../workers/send/running-attempt';
import {
  correctFailureSql,
  findWithErrorSql,
  markUnansweredSql,
  readProgressSql,
  storeProgressSql,
} from './attempt-seam.sql';

/** Runs a named statement on the connections of the workers. */
type QueryForSend = <Row extends object, Name extends string = never>(
  name: string,
  sql: Sql<Name>,
  values: SqlValues<Name>,
) => Promise<Row[]>;

/** The part of `QueueSeam` through which a channel changes the row of a delivery beside the outcome of its attempt. */
export class AttemptSeam {
  constructor(
    private readonly schema: string,
    private readonly reactions: Reactions,
    private readonly queryForSend: QueryForSend,
  ) {}

  /** Returns the ids of the deliveries that have had an attempt with this error since an operator last retried them. */
  async findWithError(ids: readonly string[], error: string): Promise<Set<string>> {
    const sql = findWithErrorSql(this.schema);
    const rows = await this.queryForSend<{ id: string }>('deliveries_with_error', sql, [ids, error]);
    return new Set(rows.map(({ id }) => id));
  }

  /** Reads what {@link storeProgress} has stored. Returns undefined if the attempt doesn't run in a worker. */
  async readProgress<Progress extends object>(attempt: Attempt): Promise<Progress | undefined> {
    const claim = callOf(attempt)?.first;
    if (!claim) return undefined;
    const sql = readProgressSql(this.schema);
    const [row] = await this.queryForSend<{ progress: Progress | null }>('deliveries_progress', sql, [
      claim.delivery.id,
    ]);
    return row?.progress ?? undefined;
  }

  /**
   * Stores how far an attempt has got, for the next one.
   *
   * @param doneField the field of `progress` that is set once the main part of the delivery is done. The first time,
   *   the same transaction records the reactions to a success with `receipt`, and frees the ordering key
   * @returns false if the attempt has lost its claim
   */
  async storeProgress<Progress extends object>(
    attempt: Attempt,
    progress: Progress,
    doneField: keyof Progress & string,
    receipt: Receipt,
  ): Promise<boolean> {
    const claim = callOf(attempt)?.first;
    if (!claim) return false;
    const isDone = progress[doneField] !== undefined;
    const cause = isDone ? this.reactions.findForSuccess(claim.delivery, receipt) : undefined;
    const rows: { was_done: boolean }[] = await this.reactions.runAndRecord(
      storeProgressSql,
      { id: claim.delivery.id, token: claim.token, progress: JSON.stringify(progress), doneField, isDone },
      ([row]) => (cause && row && !row.was_done ? [cause] : []),
    );
    return rows.length > 0;
  }

  /** Stores an error code on a delivery that is still in flight, so that operators see why it takes so long. */
  async markUnanswered({ id }: Pick<Delivery, 'id'>, attempt: Attempt, error: string): Promise<void> {
    await this.queryForSend('deliveries_unanswered', markUnansweredSql, {
      id,
      attempt: storedNumberOf(attempt),
      error,
    });
  }

  /**
   * Replaces the failure of a prolonged attempt with the answer that came afterwards. A success gets its reactions in
   * the same transaction.
   *
   * @returns false while the failure is not written yet, and undefined once an operator has changed the delivery
   */
  async correctFailure(
    delivery: Pick<Delivery, 'id' | 'channel' | 'destination'>,
    attempt: Attempt,
    answer: { readonly error: string } | { readonly error: null; readonly receipt: Receipt | undefined },
  ): Promise<boolean | undefined> {
    type Row = { corrected: boolean };
    const values = {
      id: delivery.id,
      attempt: storedNumberOf(attempt),
      status: answer.error === null ? 'succeeded' : 'failed',
      error: answer.error,
    };
    const cause = answer.error === null ? this.reactions.findForSuccess(delivery, answer.receipt) : undefined;
    const [row]: Row[] = await (cause
      ? this.reactions.runAndRecord(correctFailureSql, values, ([written]: Row[]) =>
          written?.corrected ? [cause] : [],
        )
      : this.queryForSend('deliveries_late_answer', correctFailureSql, values));
    return row?.corrected;
  }
}
