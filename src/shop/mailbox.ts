import { Injectable } from '@nestjs/common';
import { simpleParser } from 'mailparser';
import { DataSource } from 'typeorm';
import { validate as isUuid } from 'uuid';
import { MailServer } from './mail-server';

/** An email as a list shows it. */
export interface Mail {
  readonly number: number;
  readonly to: string;
  readonly subject: string;
}

/** One page of the emails that match a search. */
export interface FoundMails {
  readonly mails: readonly Mail[];
  /** The number of matching emails on all pages. */
  readonly total: number;
  readonly hasOlder: boolean;
}

const mailsPerPage = 50;

const mailColumns = 'number, recipient AS "to", subject';

/**
 * Reads a page of the emails whose recipient or subject contains one of some texts, and counts all of them.
 *
 * $1 texts · $2 before this email, or null · $3 limit
 */
const searchSql = `
SELECT * FROM (
  SELECT ${mailColumns}, count(*) OVER ()::integer AS total FROM shop_emails
   WHERE EXISTS (SELECT FROM unnest($1::text[]) AS part WHERE strpos(lower(recipient || ' ' || subject), lower(part)) > 0)
) found WHERE $2::integer IS NULL OR number < $2 ORDER BY number DESC LIMIT $3`;

/**
 * Stores an email with the account that it is about, which its address doesn't tell: several accounts can add the same
 * one. The account is the recipient of the delivery $4, or its subject if `EmailQueue` has sent it.
 */
const storeSql = `
INSERT INTO shop_emails (recipient, subject, html, account_id)
VALUES ($1, $2, $3, (
  SELECT coalesce(d.recipient->>'accountId', s.name) FROM deliveries.deliveries d
    LEFT JOIN deliveries.delivery_subjects s ON s.event_id = d.event_id AND s.delivery_id = d.id AND s.kind = 'subject'
   WHERE d.id = $4))`;

/** The mailbox of all customers. It stores each email before the mail server accepts it. */
@Injectable()
export class Mailbox {
  constructor(
    server: MailServer,
    private readonly dataSource: DataSource,
  ) {
    server.onMail((to, source) => this.store(to, source));
  }

  /** Returns the emails about an account, the newest first. */
  about(accountId: string): Promise<Mail[]> {
    return this.dataSource.query<Mail[]>(
      `SELECT ${mailColumns} FROM shop_emails WHERE account_id = $1 ORDER BY number DESC`,
      [accountId],
    );
  }

  /**
   * Finds emails by a part of their recipient or subject, or by an order such as `ord_1042`.
   *
   * @param before only emails that are older than the one with this number
   */
  async search(text: string, before: number | undefined): Promise<FoundMails> {
    const [, order] = /^ord_(\d+)$/i.exec(text) ?? [];
    const parts = order === undefined ? [text] : [`order ${order}:`, `order ${order} `];
    const rows = await this.dataSource.query<(Mail & { total: number })[]>(searchSql, [
      parts,
      before,
      mailsPerPage + 1,
    ]);
    return { mails: rows.slice(0, mailsPerPage), total: rows[0]?.total ?? 0, hasOlder: rows.length > mailsPerPage };
  }

  /** Returns the HTML of an email, or undefined if there is none with this number. */
  async read(number: number): Promise<string | undefined> {
    const sql = 'SELECT html FROM shop_emails WHERE number = $1';
    const [mail] = await this.dataSource.query<{ html: string }[]>(sql, [number]);
    return mail?.html;
  }

  private async store(to: string, source: Buffer): Promise<void> {
    const { subject = '', html, messageId = '' } = await simpleParser(source, { skipHtmlToText: true });
    // A `Message-ID` is `<delivery id@domain>`.
    const deliveryId = messageId.slice(1, 37);
    await this.dataSource.query(storeSql, [to, subject, html || '', isUuid(deliveryId) ? deliveryId : null]);
  }
}
