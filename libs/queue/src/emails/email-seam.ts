import type { Attempt, Delivery } from '../core/delivery/delivery';
import type { EmailProgress, EmailReceipt, QueuedEmailAccess } from '../core/delivery/email-rows';
import type { Sql, SqlValues } from '../database/connections/named-sql';
import type { Queue } from '../database/queue';
import type { Reactions } from '../recording/reactions/reactions';
import type { RecordedEvent } from '../recording/record/delivery-recorder';
import type { QueuedEmail, QueuedEmailRecorder } from './queued-email-recorder';
import { readEmailProgressSql, storeEmailProgressSql } from './email-progress.sql';
import { correctFailureSql } from './late-answers.sql';
import { callOf } from '../workers/send/running-attempt';

/** Runs a named statement on the connections of the workers. */
type QueryForSend = <Row extends object, Name extends string = never>(
  name: string,
  sql: Sql<Name>,
  values: SqlValues<Name>,
) => Promise<Row[]>;

/** The part of `QueueSeam` through which the email library records emails, and changes their deliveries. */
export class EmailSeam {
  constructor(
    private readonly queue: Queue,
    private readonly recorder: QueuedEmailRecorder,
    private readonly reactions: Reactions,
    private readonly queryForSend: QueryForSend,
  ) {}

  /** Finds and decrypts queued emails. Undefined unless this process has the keys of `EmailQueue`. */
  get queued(): QueuedEmailAccess | undefined {
    return this.queue.queuedEmails;
  }

  set queued(access: QueuedEmailAccess | undefined) {
    this.queue.queuedEmails = access;
  }

  /** Records an email of `EmailQueue`; see {@link QueuedEmailRecorder.record}. */
  record(prepare: () => QueuedEmail): Promise<RecordedEvent> {
    return this.recorder.record(prepare);
  }

  /**
   * Replaces the failure of a prolonged attempt with the answer that came afterwards. A success gets its reactions in
   * the same transaction.
   *
   * @returns false while the failure is not written yet, and undefined once an operator has changed the delivery
   */
  async correctFailure(
    delivery: Pick<Delivery, 'id' | 'channel' | 'destination'>,
    attempt: number,
    answer: { readonly error: string } | { readonly error: null; readonly receipt: EmailReceipt | undefined },
  ): Promise<boolean | undefined> {
    type Row = { corrected: boolean };
    const values = {
      id: delivery.id,
      attempt,
      status: answer.error === null ? 'succeeded' : 'failed',
      error: answer.error,
    };
    const cause = answer.error === null ? this.reactions.findForSuccess(delivery, answer.receipt) : undefined;
    const [row]: Row[] = await (cause
      ? this.reactions.runAndRecord(correctFailureSql, values, ([written]: Row[]) =>
          written?.corrected ? [cause] : [],
        )
      : this.queryForSend('deliveries_late_email', correctFailureSql, values));
    return row?.corrected;
  }

  /**
   * Reads which recipients of an attempt's email are finished. Returns undefined if no recipient is, or if the attempt
   * doesn't run in a worker.
   */
  async readProgress(attempt: Attempt): Promise<EmailProgress | undefined> {
    const claim = callOf(attempt)?.first;
    if (!claim) return undefined;
    const sql = readEmailProgressSql(this.queue.schema);
    const rows = await this.queryForSend<{ progress: EmailProgress | null }>('deliveries_email_progress', sql, [
      claim.delivery.id,
    ]);
    return rows[0]?.progress ?? undefined;
  }

  /**
   * Stores which recipients of an attempt's email are finished. The first time that only copies remain, the same
   * transaction records `emailSent` and frees the ordering key.
   *
   * @returns false if the attempt has lost its claim
   */
  async storeProgress(attempt: Attempt, progress: EmailProgress, receipt: EmailReceipt): Promise<boolean> {
    const claim = callOf(attempt)?.first;
    if (!claim) return false;
    const hasOnlyCopies = progress.copiesSince !== undefined;
    const cause = hasOnlyCopies ? this.reactions.findForSuccess(claim.delivery, receipt) : undefined;
    const rows: { had_only_copies: boolean }[] = await this.reactions.runAndRecord(
      storeEmailProgressSql,
      { id: claim.delivery.id, token: claim.token, progress: JSON.stringify(progress), hasOnlyCopies },
      ([row]) => (cause && row && !row.had_only_copies ? [cause] : []),
    );
    return rows.length > 0;
  }
}
