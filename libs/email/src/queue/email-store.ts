// A queued email is in a separate table, and its payload has only the options for the queue, such as `data`, its
// template's name and the hash of its address. A payload can't hold a large file, is stored twice, and stays after the
// success. Triggers delete the email, so the statements of workers, clean-up and purges are the same for every
// application and release. The ciphertext is bound to its event's id.
//
// A queued email of up to 64 KiB is usually read without a separate statement. A claim by id or a scan that claims
// ahead returns it, and the emails of an ordinary scan share one read.
import type { Attempt, Delivery } from '../../../deliveries/src';
import {
  BatchLoader,
  type CallerTransaction,
  GuardedStatement,
  isOpen,
  NamedSql,
  type QueueSeam,
  readWithClaim,
  type RecipientLists,
  type Tuning,
} from '../../../queue/src';
import { KeyedMutex } from '../../../utils/src';
import type { MailerOptions } from '../transport';
import type { EmailKeys } from './email-keys';
import { listRecipients } from './list-recipients';
import { deserialize } from './serialize';

/**
 * How many bytes of an email one statement reads. A larger email is read in parts, because the driver would buffer it
 * several times over, and keep its buffer.
 */
const partBytes = 1_024 * 1_024;
/** An email that compresses well counts as large too, if it unpacks to more bytes than this. */
const maxSmallUnpackedBytes = 3 * 1_024 * 1_024;

/** An encrypted email up to this size is read together with others, which bounds the size of a statement's result. */
const maxSharedReadBytes = 64 * 1_024;

/** Returns an SQL expression for an event's encrypted email in base64. It is null for a deleted or a larger email. */
const sharedReadSql = (schema: string, eventId: string): string => `(
  SELECT encode(q.sealed, 'base64')
    FROM ${schema}.queued_emails q
   WHERE q.event_id = ${eventId} AND octet_length(q.sealed) <= ${maxSharedReadBytes})`;

/** What claims read for `readIfSmall`. */
export const emailClaimReads: Tuning['reads'] = {
  name: 'emails',
  sql: (schema) => sharedReadSql(schema, 'd.event_id'),
};

/** A part of an encrypted email, with the size of the whole. */
interface StoredPart {
  readonly totalBytes: number;
  readonly base64: string;
}

/** Who reads an email. An operator's request must not take a connection from the workers. */
type Reader = 'worker' | 'operator';

/** Stores an encrypted email, which is given in base64, unless its event has one. */
const insertEmailSql = new NamedSql(
  ['token', 'eventId', 'sealed'],
  (schema) => `stored AS (
  INSERT INTO ${schema}.queued_emails (event_id, sealed)
  SELECT $eventId::text::uuid, decode($sealed::text, 'base64') WHERE ${isOpen('$token')}
  ON CONFLICT DO NOTHING RETURNING true AS inserted)`,
);

/** Returns a row if an event has or had another delivery to this destination. */
const otherDeliveriesSql = new NamedSql(
  ['id', 'eventId', 'destination'],
  (schema) => `
SELECT true AS found FROM ${schema}.events e JOIN ${schema}.deliveries d ON d.id = ANY (e.delivery_ids)
 WHERE e.id = $eventId::uuid AND d.id <> $id::uuid AND d.destination || '' = $destination::text
 UNION ALL
SELECT true AS found FROM ${schema}.delivery_removals r
 WHERE r.event_id = $eventId::uuid AND $destination::text = ANY (r.handlers)`,
);

/** Writes and reads the table `queued_emails`. Triggers on `deliveries` delete its rows. */
export class EmailStore {
  private readonly insertStatement: GuardedStatement;
  /** Operators read one email at a time, because a large one takes several times its size in memory. */
  private readonly mutex = new KeyedMutex();
  /** Reads the emails that a scan has claimed together with one statement. */
  private readonly loader = new BatchLoader((eventIds: readonly string[]) => this.readBatch(eventIds));

  constructor(
    private readonly seam: QueueSeam,
    private readonly keys: EmailKeys,
  ) {
    this.insertStatement = new GuardedStatement(insertEmailSql.text(seam.schema), {
      name: 'deliveries_queue_email',
      rows: 'SELECT inserted FROM stored',
    });
  }

  /**
   * Inserts an encrypted email, given in base64, if it can't share its event's statement (`insert-email.sql.ts`).
   * Returns false if it is already stored.
   */
  async insert(tx: CallerTransaction, eventId: string, sealed: string): Promise<boolean> {
    return (
      (await tx.query(this.insertStatement, insertEmailSql.values({ token: tx.token, eventId, sealed }))).length > 0
    );
  }

  /**
   * Reads and decrypts the email of an event. Returns undefined if it was deleted.
   *
   * @throws SealBrokenError
   */
  async read(eventId: string, reader: Reader = 'worker'): Promise<MailerOptions | undefined> {
    let sealed: Buffer | undefined;
    let offset = 0;
    do {
      const part = await this.readPart(eventId, offset, reader);
      if (!part) return undefined;
      sealed ??= Buffer.alloc(part.totalBytes);
      sealed.write(part.base64, offset, 'base64');
      offset += partBytes;
    } while (offset < sealed.length);
    return deserialize(this.keys.open(eventId, sealed));
  }

  /**
   * Like {@link read}, but returns only `largeBytes` for a large email, which is a lower limit of its size.
   *
   * @throws SealBrokenError
   */
  async readIfSmall(
    delivery: Delivery,
    attempt: Attempt,
  ): Promise<{ readonly mail?: MailerOptions; readonly largeBytes?: number }> {
    const { eventId } = delivery;
    let base64 = (readWithClaim(delivery, attempt) as string | null | undefined) ?? (await this.loader.load(eventId));
    if (base64 === null) {
      const part = await this.readPart(eventId, 0, 'worker');
      if (!part) return {};
      if (part.totalBytes > partBytes) return { largeBytes: part.totalBytes };
      base64 = part.base64;
    }
    try {
      const compressed = this.keys.open(eventId, Buffer.from(base64, 'base64'));
      return { mail: await deserialize(compressed, maxSmallUnpackedBytes) };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_BUFFER_TOO_LARGE') throw error;
      return { largeBytes: maxSmallUnpackedBytes };
    }
  }

  /**
   * Reads the recipients of an email for an operator. Returns undefined if the email was deleted.
   *
   * @throws SealBrokenError
   */
  async readRecipients(eventId: string): Promise<RecipientLists | undefined> {
    const mail = await this.mutex.run('operator', () => this.read(eventId, 'operator'));
    return mail && listRecipients(mail);
  }

  /** Whether a delivery's email has or had another delivery, whose end may have deleted it. A replay adds one. */
  async hasOtherDelivery({ id, eventId, destination }: Delivery): Promise<boolean> {
    const rows = await this.seam.queryForSend('deliveries_email_siblings', otherDeliveriesSql, {
      id,
      eventId,
      destination,
    });
    return rows.length > 0;
  }

  /** Reads and decrypts all stored emails, oldest first. Only the testing kit calls it. */
  async readAll(): Promise<MailerOptions[]> {
    const sql = `SELECT event_id AS id FROM ${this.seam.schema}.queued_emails ORDER BY event_id`;
    const rows = await this.seam.database.rows<{ id: string }>(sql);
    const emails = await Promise.all(rows.map(({ id }) => this.read(id)));
    return emails.filter((mail) => mail !== undefined);
  }

  /** Reads {@link sharedReadSql} for each of these events, in their order. */
  private async readBatch(eventIds: readonly string[]): Promise<(string | null)[]> {
    type Row = { id: string; base64: string | null };
    const sql = `
SELECT given.id, ${sharedReadSql(this.seam.schema, 'given.id')} AS base64
  FROM unnest($1::uuid[]) AS given (id)`;
    const rows = await this.seam.queryForSend<Row>('deliveries_queued_emails', sql, [eventIds]);
    const emailsByEventId = new Map(rows.map(({ id, base64 }) => [id, base64]));
    return eventIds.map((id) => emailsByEventId.get(id) ?? null);
  }

  /** Reads the part of an encrypted email that begins at a byte. Returns undefined if the email was deleted. */
  private async readPart(eventId: string, offset: number, reader: Reader): Promise<StoredPart | undefined> {
    const sql = `
SELECT octet_length(sealed) AS "totalBytes",
       encode(substring(sealed FROM $2::integer + 1 FOR ${partBytes}), 'base64') AS base64
  FROM ${this.seam.schema}.queued_emails WHERE event_id = $1::uuid`;
    const [part] =
      reader === 'worker'
        ? await this.seam.queryForSend<StoredPart>('deliveries_queued_email', sql, [eventId, offset])
        : await this.seam.database.rows<StoredPart>(sql, [eventId, offset]);
    return part;
  }
}
