import { NamedSql, type QueueSeam } from '../../../queue/src';
import { BoundedMap } from '../../../utils/src';
import type { EmailAttempt } from './refusal-classifier';

/** How many refused emails a process remembers. */
const maxRememberedEmails = 1_000;

/**
 * Reads how long ago an email was first refused with an error, and how long ago an email was last sent, in ms. A
 * skipped delivery was not sent, and has its reason as its error.
 */
const historySql = new NamedSql(
  ['id', 'error', 'channels'],
  (schema) => `
SELECT date_part('epoch', now() - (SELECT min(a.ended_at) FROM ${schema}.delivery_attempts a
                                    WHERE a.delivery_id = $id::uuid AND a.error = $error)) * 1000 AS "refusedMsAgo",
       date_part('epoch', now() - max(d.settled_at)) * 1000 AS "sentMsAgo"
  FROM unnest($channels::text[]) AS c (name)
 CROSS JOIN LATERAL (
    SELECT d.settled_at, d.last_error FROM ${schema}.deliveries d
     WHERE d.channel = c.name AND d.status = 'succeeded' ORDER BY d.settled_at DESC LIMIT 20) d
 WHERE d.last_error IS NULL`,
);

/** A row of {@link historySql}. */
interface History {
  readonly refusedMsAgo: number | null;
  readonly sentMsAgo: number | null;
}

/**
 * Recognizes a refusal that sounds like the account's, but concerns only one email: the transport has accepted another
 * since it first refused this one. Otherwise, each retry of that email would pause all others.
 */
export class IsolatedRefusals {
  /** The first refusal by delivery and error, by `performance.now()`. One during a pause is not stored as an attempt. */
  private readonly firstRefusedAt = new BoundedMap<string, number>(maxRememberedEmails);

  /** @param minPauseMs how long the pause after a refusal lasts at least */
  constructor(
    private readonly seam: QueueSeam,
    private readonly channels: readonly string[],
    private readonly isOnlyTransport: () => boolean,
    private readonly minPauseMs: number,
  ) {}

  /**
   * Takes note of a refusal, and returns whether it concerns only this email. Never rejects.
   *
   * @param lastSuccessAt when this process began its last successful send through the transport
   */
  async isIsolated({ id, number }: EmailAttempt, error: string, lastSuccessAt = -Infinity): Promise<boolean> {
    const now = performance.now();
    const key = `${id} ${error}`;
    const rememberedAt = this.firstRefusedAt.get(key);
    this.firstRefusedAt.set(key, rememberedAt ?? now);
    if (rememberedAt === undefined && number === 1) return false;

    // The table doesn't say which of several transports has sent an email.
    const values = { id, error, channels: this.isOnlyTransport() ? this.channels : [] };
    const reading: Promise<History[]> = this.seam.queryForSend('deliveries_refusal_history', historySql, values);
    const [stored] = await reading.catch(() => []);
    const refusedAt = Math.min(rememberedAt ?? now, now - (stored?.refusedMsAgo ?? 0));
    // An email that has ended during the pause was already in flight, so it says nothing about the account.
    const sentAt = Math.max(lastSuccessAt, now - (stored?.sentMsAgo ?? Infinity) - this.minPauseMs);
    return sentAt > refusedAt;
  }
}
