import { ConflictException, Injectable } from '@nestjs/common';
import { DeliveryNotFoundError, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { DataSource, type EntityManager } from 'typeorm';
import { announcementSent } from './announcement-sent';
import { announcementSql, fillInboxesSql } from './announcements.sql';

export interface NewAnnouncement {
  /** The idempotency key, which the sender chooses: each id is announced only once. */
  readonly id: string;
  readonly subject: string;
  readonly text: string;
  /** Whether the announcement is also emailed to users who have unsubscribed. It then has no unsubscribe link. */
  readonly essential: boolean;
}

interface StoredAnnouncement extends NewAnnouncement {
  readonly sentAt: Date;
  /** The number of inboxes that the announcement was written to. */
  readonly recipients: number;
  /** Number of deliveries: the sum of the counts in {@link EmailCounts}. */
  readonly emails: number;
  /** The event that recorded the emails. The dashboard lists them under this id. */
  readonly eventId: string;
}

/** The emails of an announcement, counted by their status. */
interface EmailCounts {
  readonly pending: number;
  readonly sent: number;
  readonly skipped: number;
  readonly failed: number;
  readonly cancelled: number;
  /** Deliveries deleted by a purge, or after their retention. */
  readonly removed: number;
}

export type AnnouncementProgress = StoredAnnouncement & EmailCounts;

@Injectable()
export class AnnouncementsService {
  constructor(
    private readonly dataSource: DataSource,
    private readonly recorder: DeliveryRecorder,
    private readonly operations: DeliveryOperations,
  ) {}

  /**
   * Writes an announcement to every inbox and records its emails, in a fixed number of statements for any number of
   * recipients. Does nothing if it was already sent. A concurrent request with the same id waits for the commit.
   *
   * @throws ConflictException when another announcement has this id
   */
  async send(announcement: NewAnnouncement, actor: string): Promise<void> {
    const { id, subject, text, essential } = announcement;
    await this.recorder.transaction(async (tx) => {
      const inserted = await tx.query<unknown[]>(
        `INSERT INTO announcements (id, subject, text, essential) VALUES ($1, $2, $3, $4)
         ON CONFLICT (id) DO NOTHING RETURNING id`,
        [id, subject, text, essential],
      );
      if (inserted.length === 0) return this.requireSameContent(tx, announcement);
      await tx.query(fillInboxesSql, [id]);
      const { eventId, queried } = await this.recorder.record(tx, announcementSent(id, actor));
      await tx.query(
        `UPDATE announcements SET event_id = $2, emails = $3,
                recipients = (SELECT count(*) FROM notifications WHERE announcement_id = $1)
          WHERE id = $1`,
        [id, eventId, queried],
      );
    });
  }

  /**
   * Checks that a repeated request has the same content as the announcement that is stored under its id.
   *
   * @throws ConflictException
   */
  private async requireSameContent(
    tx: EntityManager,
    { id, subject, text, essential }: NewAnnouncement,
  ): Promise<void> {
    const same = await tx.query<unknown[]>(
      'SELECT id FROM announcements WHERE id = $1 AND subject = $2 AND text = $3 AND essential = $4',
      [id, subject, text, essential],
    );
    if (same.length === 0) throw new ConflictException('Another announcement was sent with this id. Choose a new one.');
  }

  /** Returns an announcement with the current counts of its emails, or undefined for an unknown id. */
  async progress(id: string): Promise<AnnouncementProgress | undefined> {
    const announcement = await this.find(id);
    return announcement && { ...announcement, ...(await this.countEmails(announcement)) };
  }

  /**
   * Begins to cancel the emails that are still pending. The announcement stays in the inboxes, because some users have
   * read it. Does nothing for an unknown id.
   */
  async callOff(id: string, actor: string): Promise<void> {
    const announcement = await this.find(id);
    if (!announcement) return;
    // By default, a cancel waits ten seconds for an undo, during which emails would still go out.
    await this.operations.begin('cancel', { eventId: announcement.eventId, status: 'pending' }, { actor, startIn: 0 });
  }

  private async find(id: string): Promise<StoredAnnouncement | undefined> {
    const [announcement] = await this.dataSource.query<StoredAnnouncement[]>(announcementSql, [id]);
    return announcement;
  }

  private async countEmails({ eventId, emails }: StoredAnnouncement): Promise<EmailCounts> {
    try {
      const { counts, deleted } = await this.operations.eventProgress(eventId, 'announcement');
      const { succeeded, ...others } = counts.announcement;
      return { ...others, sent: succeeded, removed: deleted };
    } catch (error) {
      // The announcement outlives its event, which clean-up deletes some time after the last delivery.
      if (error instanceof DeliveryNotFoundError) {
        return { pending: 0, sent: 0, skipped: 0, failed: 0, cancelled: 0, removed: emails };
      }
      throw error;
    }
  }
}
