import { Injectable, NotFoundException } from '@nestjs/common';
import { DataSource } from 'typeorm';
import { notificationText, type Notification, type NotificationText } from './notification';

/** A notification as its account sees it. */
export interface InboxEntry extends NotificationText {
  readonly id: string;
  readonly kind: string;
  readonly createdAt: Date;
  readonly readAt: Date | null;
}

/** A stored notification. `subject` and `text` are null unless it is an announcement. */
type InboxRow = Omit<InboxEntry, 'subject' | 'text'> & {
  readonly data: object;
  readonly subject: string | null;
  readonly text: string | null;
};

/** Selects the inbox of the account $1. The text of an announcement is stored once, not copied to each inbox. */
const inboxSql = `
SELECT n.id, n.kind, n.data, a.subject, a.text, n.created_at AS "createdAt", n.read_at AS "readAt"
  FROM notifications n LEFT JOIN announcements a ON a.id = n.announcement_id
 WHERE n.account_id = $1`;

/** Reads the inboxes of accounts, and stores whether they also want announcements by email. */
@Injectable()
export class InboxService {
  constructor(private readonly dataSource: DataSource) {}

  /** Returns the newest 100 notifications of an account. */
  async list(accountId: string): Promise<InboxEntry[]> {
    const rows = await this.dataSource.query<InboxRow[]>(`${inboxSql} ORDER BY n.created_at DESC LIMIT 100`, [
      accountId,
    ]);
    return rows.map(toInboxEntry);
  }

  /** @throws NotFoundException if the account has no such notification */
  async show(accountId: string, id: string): Promise<InboxEntry> {
    const [row] = await this.dataSource.query<InboxRow[]>(`${inboxSql} AND n.id = $2`, [accountId, id]);
    if (!row) throw new NotFoundException('There is no such notification in your inbox.');
    return toInboxEntry(row);
  }

  async wantsAnnouncementsByEmail(accountId: string): Promise<boolean> {
    const sql = 'SELECT FROM accounts WHERE id = $1 AND announcements_by_email';
    return (await this.dataSource.query<unknown[]>(sql, [accountId])).length > 0;
  }

  async setAnnouncementsByEmail(accountId: string, isWanted: boolean): Promise<void> {
    await this.dataSource.query('UPDATE accounts SET announcements_by_email = $2 WHERE id = $1', [accountId, isWanted]);
  }
}

function toInboxEntry({ id, kind, data, subject, text, createdAt, readAt }: InboxRow): InboxEntry {
  const isAnnouncement = subject !== null && text !== null;
  const content = isAnnouncement ? { subject, text } : notificationText({ kind, data } as Notification);
  return { id, kind, ...content, createdAt, readAt };
}
