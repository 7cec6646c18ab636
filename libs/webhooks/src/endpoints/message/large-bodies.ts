import type { QueueSeam } from '../../../../queue/src';
import { KeyedMutex } from '../../../../utils/src';
import { parseBytea } from './body';

/** Sealed bodies up to this size come with the batch that reads their endpoints. It covers a body of 64 KiB. */
export const maxBatchedBodyBytes = 66_000;

/** How long an attempt may wait to read its large body. The rest of the attempt's time belongs to the receiver. */
const maxReadWaitMs = 2_000;

/** Reads the sealed body of one message. $1 tenant · $2 message */
export const bodySql = (schema: string): string =>
  `SELECT m.body FROM ${schema}.webhook_messages m WHERE m.tenant = $1 AND m.id = $2::uuid`;

/**
 * Reads large bodies one at a time. In a batch, a hundred of 1 MiB would be 200 MB of text on the heap, and the small
 * messages of other tenants would wait for all of them.
 */
export class LargeBodies {
  /** Lets one large body be read at a time. All reads use the same key. */
  private readonly readMutex = new KeyedMutex();
  private readonly readBodySql: string;

  constructor(private readonly seam: QueueSeam) {
    this.readBodySql = bodySql(seam.schema);
  }

  /** Reads a message's sealed body. Returns null if the message was deleted, and `busy` if the wait was too long. */
  read(tenant: string, message: string): Promise<Buffer | null | 'busy'> {
    const askedAt = performance.now();
    return this.readMutex.run('all', async () => {
      if (performance.now() - askedAt > maxReadWaitMs) return 'busy';
      const [row] = await this.seam.queryForSend<{ body: string }>('webhooks_body', this.readBodySql, [
        tenant,
        message,
      ]);
      return row ? parseBytea(row.body) : null;
    });
  }
}
