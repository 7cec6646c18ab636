import { InvalidDraftError } from '../../core/errors';
import type { CheckedDraft } from './check-draft';

/**
 * The maximum size of what one statement inserts. With its escapes, that JSON still fits into a string of Node and a
 * `jsonb` value of PostgreSQL.
 */
const maxRecordBytes = 128 * 1_048_576;
/** What each event and delivery adds to its payload and recipient, such as its ids. */
const bytesPerRow = 200;

/**
 * Adds up the size of the events and deliveries that are inserted together. Consecutive deliveries with the same
 * payload, such as those of an event's handlers, share one copy of it, so it counts once.
 */
export class RecordSize {
  private bytes = 0;
  private lastPayload: string | null = null;

  /** @throws InvalidDraftError */
  addEvent(payload: string | null): void {
    this.add(bytesPerRow + Buffer.byteLength(payload ?? ''));
  }

  /**
   * Counts a delivery, and returns its draft with the shared copy of its payload.
   *
   * @throws InvalidDraftError
   */
  addDraft(draft: CheckedDraft, eventPayload: string | null = null): CheckedDraft {
    const known = draft.payload === eventPayload ? eventPayload : this.lastPayload;
    const isShared = draft.payload === known;
    this.add(bytesPerRow + (draft.recipient?.length ?? 0) + (isShared ? 0 : Buffer.byteLength(draft.payload)));
    this.lastPayload = isShared ? known : draft.payload;
    return isShared ? { ...draft, payload: known } : draft;
  }

  private add(bytes: number): void {
    this.bytes += bytes;
    if (this.bytes <= maxRecordBytes) return;
    const rule = 'must have at most 128 MiB in all, so record them in several transactions, or use draftsFrom';
    throw new InvalidDraftError('events and deliveries', rule, 'Recording');
  }
}
