import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import type { StoryCall } from '../story/story.sql';
import type { DeliveryRow, NewEvent } from './columns';
import type { InsertCall } from './insert.sql';

/**
 * A row of another table that belongs to an event, such as the body of a queued email. It brings its own statements.
 *
 * @internal
 */
export interface EventRow {
  readonly eventId: string;
  /** Inserts the row before its event, so that a commit between the statements leaves no delivery without it. */
  insert(tx: CallerTransaction): Promise<unknown>;
  /** Replaces `insert` if one statement can write the row, the event and its deliveries, because none has a key. */
  readonly insertWithEvent?: ((tx: CallerTransaction, call: InsertCall) => Promise<void>) | undefined;
  /** Replaces `insert` for a row with a dedupe key, which is inserted together with its delivery. */
  readonly keyed?: KeyedRow | undefined;
}

/** How an {@link EventRow} with a dedupe key is written. */
export interface KeyedRow {
  /** Whether this delivery of the event is the one that gets the dedupe key. */
  readonly isOwner: (delivery: DeliveryRow) => boolean;
  /** Inserts the row and all of `rows` unless the key is taken, and returns the delivery that has the key. */
  readonly insertOnce: (tx: CallerTransaction, rows: KeyedEvent) => Promise<KeyHolder>;
}

/** What is inserted together with a row that has a dedupe key. */
export interface KeyedEvent {
  /** The delivery that gets the dedupe key. */
  readonly delivery: DeliveryRow;
  readonly events: readonly NewEvent[];
  /** The deliveries without any key that the application's own channels have added to the event. */
  readonly others: readonly DeliveryRow[];
  /** A call of `record_story`. */
  readonly story: StoryCall;
}

/** The delivery that has a row's dedupe key, which may be the new one. */
export interface KeyHolder {
  readonly id: string;
  readonly eventId: string;
}
