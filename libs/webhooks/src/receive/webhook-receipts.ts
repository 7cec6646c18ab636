import type { Transaction } from 'nest-deliveries';
import { GuardedStatement, type QueueSeam } from '../../../queue/src';
import { dayMs, minuteMs } from '../../../utils/src';
import { WebhookInputError } from '../errors';
import { acceptSql, receiptValues } from './receipts.sql';
import type { ReceivedMessage } from './webhook-verifier';

/** How long a receipt is kept by default: one day longer than any sender of this library retries (a week). */
const keepFor = 8 * dayMs;
/**
 * The shortest time to keep a receipt: twice the longest tolerance. Otherwise a message could be forgotten while its
 * signature is still valid.
 */
const leastKeep = 2 * 5 * minuteMs;

/** Detects duplicate messages, by storing a receipt for each one in the transaction that handles it. */
export class WebhookReceipts {
  private readonly accept: GuardedStatement;

  constructor(private readonly seam: QueueSeam) {
    this.accept = new GuardedStatement(acceptSql(seam.schema), { rows: 'SELECT message_id FROM accepted' });
  }

  /**
   * Checks whether a message is new. A concurrent request with the same message waits until this transaction ends: it
   * is a duplicate if this transaction commits, and new if it rolls back.
   *
   * @param tx the transaction in which the message is handled
   * @param options.keepFor in ms, at least ten minutes (twice the longest tolerance). Default: 8 days, longer than
   *   senders retry
   * @throws TransactionRequiredError, WebhookInputError
   */
  isFirst(
    tx: Transaction,
    { source, id }: Pick<ReceivedMessage, 'source' | 'id'>,
    options: { keepFor?: number } = {},
  ): Promise<boolean> {
    return this.seam.joinTransaction(tx, async (joined) => {
      const keep = options.keepFor ?? keepFor;
      if (!(keep >= leastKeep)) throw WebhookInputError.ofApplication('keepFor', `at least ${leastKeep} ms`);
      const rows = await joined.query(this.accept, [joined.token, ...receiptValues(source, id, keep)]);
      return rows.length > 0;
    });
  }
}
