import type { DeliveryStatus } from '../../../../queue/src';
import type { MessageDelivery } from '../../core/messages';

/** What happened to a subject in all channels, with what led to it and what followed from it. */
export interface Story {
  /** The searched text, in the spelling that was found. */
  readonly text: string;
  /**
   * What the text is: a subject, the id of an event, a delivery or a message, the account of an email, the sender's id
   * of a received message, the idempotency key of a published one, or an ordering key. If it is several of these, this
   * is the first. Missing if nothing was found.
   */
  readonly matched?: 'subject' | 'id' | 'account' | 'message_id' | 'key' | 'ordering_key';
  /**
   * The progress of a subject: the deliveries that the condition `subject` selects, by status. Left out if there are
   * none, and if counting takes too long.
   */
  readonly counts?: StatusCounts;
  /** Oldest first. Empty if nothing was found. */
  readonly entries: readonly StoryEntry[];
  /** Pass it as `after` to get older entries; null on the last page. */
  readonly next: string | null;
  /** Whether entries or deliveries are missing from this page, because there are too many. */
  readonly isCut: boolean;
}

/** The numbers of deliveries with each status. */
export type StatusCounts = Readonly<Record<DeliveryStatus, number>>;

/** An event or a message, with its deliveries. */
export interface StoryEntry {
  /** A message of the inbox, an event, a webhook, or deliveries that were enqueued without an event. */
  readonly kind: 'received' | 'recorded' | 'published' | 'enqueued';
  /** The id of the event, or of the published message. */
  readonly id: string;
  readonly at: Date;
  /** The type of the event, or the kind of the message. */
  readonly title: string | null;
  /** The group of a queued email, or else the name of its template. Other entries have no label. */
  readonly label?: string;
  /** The first subject that was recorded with this entry, not one inherited from its cause. */
  readonly subject: string | null;
  /** The event's subjects after the first. Only set if there are any. */
  readonly furtherSubjects?: readonly string[];
  /** The sender's id of a received message, or the idempotency key of a published one. */
  readonly key: string | null;
  /** The sender of a received message. */
  readonly sender: string | null;
  /** The id of the delivery whose handler recorded or published it. */
  readonly causedBy: string | null;
  readonly deliveries: readonly MessageDelivery[];
  /** Number of further deliveries that are not listed, because there are too many. */
  readonly omitted: number;
  /**
   * The deliveries that the condition `eventId` selects for this event, by status. Only set if deliveries are omitted,
   * and left out if counting takes too long.
   */
  readonly counts?: StatusCounts;
  /** Number of deliveries that clean-up or a purge has deleted without keeping their outcome. */
  readonly deleted: number;
  /** The deliveries that the event didn't get, because their dedupe keys were taken. Only set if there are any. */
  readonly repeats?: readonly {
    /** The name of the handler, or else of the channel. */
    readonly name: string;
    /** The delivery that had the key. Null after a purge of the repeat, and in the stored events of 1.7.0. */
    readonly firstDeliveryId: string | null;
  }[];
}
