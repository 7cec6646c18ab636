import type { Transaction } from '../../../../deliveries/src';
import { GuardedStatement, type QueueSeam } from '../../../../queue/src';
import { minuteMs } from '../../../../utils/src';
import { WebhookInputError } from '../../core/errors';
import { insertReceiptSql, receiptRetentionMs, receiptValues } from './receipts.sql';
import type { ReceivedMessage } from './webhook-verifier';

/**
 * The shortest time to keep a receipt: twice the longest tolerance. Otherwise a message could be forgotten while its
 * signature is still valid.
 */
const minRetentionMs = 2 * 5 * minuteMs;

/** Detects duplicate messages, by storing a receipt for each one in the transaction that handles it. */
export class WebhookReceipts {
  private readonly insertReceipt: GuardedStatement;

  constructor(private readonly seam: QueueSeam) {
    this.insertReceipt = new GuardedStatement(insertReceiptSql.text(seam.schema), {
      rows: 'SELECT message_id FROM accepted',
    });
  }

  /**
   * Checks whether a message is new. A concurrent request with the same message waits until this transaction ends: it
   * is a duplicate if this transaction commits, and new if it rolls back.
   *
   * @param tx the transaction in which the message is handled
   * @param options.keepFor in ms, at least ten minutes (twice the longest tolerance). Default: 35 days
   * @throws TransactionRequiredError, WebhookInputError
   */
  isFirst(
    tx: Transaction,
    { source, id }: Pick<ReceivedMessage, 'source' | 'id'>,
    options: { keepFor?: number } = {},
  ): Promise<boolean> {
    return this.seam.joinTransaction(tx, async (joined) => {
      const retentionMs = options.keepFor ?? receiptRetentionMs;
      if (!(retentionMs >= minRetentionMs)) {
        throw WebhookInputError.ofApplication('keepFor', `at least ${minRetentionMs} ms`);
      }
      const values = insertReceiptSql.values({ token: joined.token, ...receiptValues(source, id, retentionMs) });
      const rows = await joined.query(this.insertReceipt, values);
      return rows.length > 0;
    });
  }
}
