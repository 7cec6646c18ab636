// Stale events are counted in a second scan. It reads payloads, so it has its own time limit, and can't make the total
// `capped`.
import { MAX } from 'uuid';
import type { HandlerTiming, LocalHandler, LocalSource, SqlRunner } from '../../../../queue/src';
import { type JudgedEvent, judgeEvents, nextEvents, type EventRange } from './event-range';

/** The number of events that a replay would give to the handler too late or out of order. */
export interface StaleCount {
  readonly count: number;
  /** Set if `count` is only an upper limit: this process lacks the handler's functions, or counting took too long. */
  readonly lacks?: 'code' | 'time' | undefined;
}

/** The events of a replay that would run too late, or out of order. */
export interface Staleness {
  /**
   * The events whose `delay` or `notBefore` has passed. `areOldest` says that a later period leaves out only these,
   * which doesn't hold for `notBefore`.
   */
  readonly overdue?: StaleCount & { readonly areOldest: boolean };
  /** The events for whose ordering key the handler already got a newer event, which the replay doesn't repeat. */
  readonly overtaken?: StaleCount;
}

/** A stored event that is a candidate for a replay. */
interface EventRow {
  readonly id: string;
  readonly type: string;
  readonly occurred_at: Date;
  /** Null if this process has no function to call with it. */
  readonly payload: unknown;
}

/** The maximum time for counting the stale events of a replay. */
const staleCountBudgetMs = 5_000;

/** The number of events that are read at a time to count stale ones. Their payloads are in memory together. */
const pageSize = 200;

/** Selects the type, time and optionally the payload of events. $1 ids · $2 whether to read the payloads */
const eventsSql = (schema: string): string => `
SELECT e.id, e.type, e.occurred_at, CASE WHEN $2::boolean THEN e.payload END AS payload
  FROM ${schema}.events e WHERE e.id = ANY ($1::uuid[]) ORDER BY e.id`;

const isReplayed = ({ verdict }: JudgedEvent): boolean => verdict === 'replay';

/** Counts the events of one replay that would reach its handler too late, or after newer ones. */
export class StaleEvents {
  /** The deadline of the count, by `performance.now()`. */
  private readonly endsAt = performance.now() + staleCountBudgetMs;
  /** The handler's functions by event type. Undefined unless this process has them for all replayed types. */
  private readonly sources: ReadonlyMap<string | null, LocalSource> | undefined;
  /** Whether the count reached its deadline before it had read all events. */
  private hasTimedOut = false;

  constructor(
    private readonly run: SqlRunner,
    private readonly schema: string,
    private readonly range: EventRange,
    local: LocalHandler | undefined,
  ) {
    const sources = new Map(local?.sources.map((source) => [source.type, source]));
    this.sources = Object.keys(range.destinations).every((type) => sources.has(type)) ? sources : undefined;
  }

  /**
   * Counts the overtaken events of an ordered handler, or else the overdue ones. A handler can't have both an ordering
   * key and a delay.
   *
   * @param total the number of events that the handler would get, or Infinity
   */
  async count({ isOrdered, delay }: HandlerTiming, total: number, now: Date): Promise<Staleness> {
    const result = (count: number, isExact: boolean): StaleCount => {
      if (this.hasTimedOut || count === Infinity) return { count: total, lacks: 'time' };
      return { count, lacks: isExact ? undefined : 'code' };
    };
    if (isOrdered) return { overtaken: result(await this.countOvertaken(now), this.sources !== undefined) };
    const overdue = delay || this.sources ? result(await this.countOverdue(delay, now), true) : result(total, false);
    return { overdue: { ...overdue, areOldest: delay !== undefined } };
  }

  /** Counts the replayed events whose `delay` or `notBefore` has already passed. */
  private async countOverdue(delay: number | undefined, now: Date): Promise<number> {
    let count = 0;
    for await (const event of this.readEvents(this.range, isReplayed)) {
      const dueAt = delay
        ? event.occurred_at.getTime() + delay
        : this.callHandlerFunction(event, (source) => source.notBeforeOf(event.payload)?.getTime());
      if (dueAt !== undefined && dueAt < now.getTime()) count += 1;
    }
    return count;
  }

  /** Counts the replayed events for whose ordering key the handler already got a newer event. */
  private async countOvertaken(now: Date): Promise<number> {
    const keys = new Map<string, string | undefined>();
    for await (const event of this.readEvents(this.range, isReplayed)) keys.set(event.id, this.orderingKey(event));
    const [oldest = MAX] = keys.keys();

    const later: EventRange = {
      ...this.range,
      afterId: oldest,
      beforeId: MAX,
      until: now,
      subject: null,
      again: false,
    };
    const staysAhead = ({ id, verdict }: JudgedEvent): boolean =>
      !keys.has(id) && (verdict === 'handled' || verdict === 'unfinished');
    const newest = new Map<string | undefined, string>();
    for await (const event of this.readEvents(later, staysAhead)) newest.set(this.orderingKey(event), event.id);
    return [...keys].filter(([id, key]) => key !== undefined && id < (newest.get(key) ?? '')).length;
  }

  /** Returns the ordering key of an event. Without the handler's code, all events are assumed to share one key. */
  private orderingKey(event: EventRow): string | undefined {
    if (!this.sources) return '';
    return this.callHandlerFunction(
      event,
      (source) => source.draftOf(event.payload, event.occurred_at).orderingKey ?? undefined,
    );
  }

  /** Calls a function of the handler for an event. Returns undefined if it throws. */
  private callHandlerFunction<T>({ type }: EventRow, call: (source: LocalSource) => T): T | undefined {
    try {
      const source = this.sources?.get(type);
      return source && call(source);
    } catch {
      // The delivery of this event will fail when it is prepared, so the handler won't run for it.
      return undefined;
    }
  }

  /** Yields the wanted events of a range, oldest first, until the deadline of the count. */
  private async *readEvents(range: EventRange, isWanted: (event: JudgedEvent) => boolean): AsyncGenerator<EventRow> {
    const { run, schema } = this;
    let afterId: string | undefined = range.afterId;
    while (afterId !== undefined && performance.now() < this.endsAt) {
      const { ids, next } = await nextEvents(run, { ...range, afterId }, pageSize);
      const wanted = (await judgeEvents(run, range, ids)).filter(isWanted).map(({ id }) => id);
      if (wanted.length > 0) yield* await run<EventRow>(eventsSql(schema), [wanted, this.sources !== undefined]);
      afterId = next;
    }
    this.hasTimedOut ||= afterId !== undefined;
  }
}
