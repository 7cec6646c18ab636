// A handler subscribes when another application records its events, so the database must learn who records what, even
// if that process exits right after the commit. One of two things covers every event:
//
// - A stored report shows that the process has recorded the type in the last two minutes. If the process then goes
//   silent, `review_subscriptions` assumes that it has recorded the type for three minutes.
// - Otherwise the statement that inserts the event also stores a note, which commits with it.
import { minuteMs } from '../../../../utils/src';

/**
 * How many recorded event types a process tracks. This bounds its memory and its row if an application generates event
 * types dynamically.
 */
const maxTrackedTypes = 500;
/** For how long after a reported event the next ones of its type need no note, in ms. Reports come more often. */
const reportCoversMs = 2 * minuteMs;

/** When each event type was last recorded, by `performance.now()`. */
export type RecordingTimes = ReadonlyMap<string, number>;

/** The event types that this process has recorded, and how much of that its reports have stored. */
export class RecordedTypes {
  private readonly lastRecordedAt = new Map<string, number>();
  /** The times that the stored reports show. */
  reported: RecordingTimes = new Map();

  get isEmpty(): boolean {
    return this.lastRecordedAt.size === 0;
  }

  has(type: string): boolean {
    return this.lastRecordedAt.has(type);
  }

  /** Remembers that an event of this type was recorded at `now`, and returns whether the type is new. */
  add(type: string, now: number): boolean {
    const isNew = !this.has(type);
    if (!this.canTrack(type)) return false;
    this.lastRecordedAt.set(type, now);
    return isNew;
  }

  /** Returns the present times, for a report. */
  snapshot(): RecordingTimes {
    return new Map(this.lastRecordedAt);
  }

  /** Returns the types of these events that no stored report covers. */
  unreported(events: readonly { readonly type: string }[]): string[] {
    const coveredSince = performance.now() - reportCoversMs;
    const needsNote = ({ type }: { readonly type: string }): boolean =>
      (this.reported.get(type) ?? -Infinity) < coveredSince && this.canTrack(type);
    if (!events.some(needsNote)) return [];
    return [...new Set(events.filter(needsNote).map(({ type }) => type))].slice(0, maxTrackedTypes);
  }

  private canTrack(type: string): boolean {
    return this.has(type) || this.lastRecordedAt.size < maxTrackedTypes;
  }
}
