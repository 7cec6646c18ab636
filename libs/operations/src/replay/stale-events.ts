import { MAX } from 'uuid';
import type { HandlerTiming, LocalHandler, LocalSource, WorkerStatement } from '../../../queue/src';
import { type JudgedEvent, judgeEvents, nextEvents, type Walk } from './event-walk';

/** A number of events that a replay would give to the handler. */
export interface StaleCount {
  readonly count: number;
  /** Set if `count` is only an upper limit: this process lacks the handler's functions, or counting took too long. */
  readonly lacks?: 'code' | 'time' | undefined;
}

export interface Staleness {
  /**
   * Their `delay` or `notBefore` has passed. `areOldest`: a later period leaves out only these, which doesn't hold for
   * `notBefore`.
   */
  readonly overdue?: StaleCount & { readonly areOldest: boolean };
  /** The handler already got a newer event of their ordering key, which the replay doesn't repeat. */
  readonly overtaken?: StaleCount;
}

interface EventRow {
  readonly id: string;
  readonly type: string;
  readonly occurred_at: Date;
  /** Null if this process has no function to call with it. */
  readonly payload: unknown;
}

/** How long stale events are counted at most, in ms. */
const countStaleFor = 5_000;

/** The payloads of a page are in memory together. */
const pageSize = 200;

/** $1 ids · $2 whether to read the payloads */
const eventsSql = (schema: string): string => `
SELECT e.id, e.type, e.occurred_at, CASE WHEN $2::boolean THEN e.payload END AS payload
  FROM ${schema}.events e WHERE e.id = ANY ($1::uuid[]) ORDER BY e.id`;

const isReplayed = ({ verdict }: JudgedEvent): boolean => verdict === 'replay';

/** Counts the events of one replay that would reach its handler too late, or after newer ones. */
export class StaleEvents {
  private readonly endsAt = performance.now() + countStaleFor;
  /** By event type. Undefined unless this process has the handler's code for all of them. */
  private readonly sources: ReadonlyMap<string | null, LocalSource> | undefined;
  private isCut = false;

  constructor(
    private readonly run: WorkerStatement,
    private readonly schema: string,
    private readonly walk: Walk,
    local: LocalHandler | undefined,
  ) {
    const sources = new Map(local?.sources.map((source) => [source.type, source]));
    this.sources = Object.keys(walk.destinations).every((type) => sources.has(type)) ? sources : undefined;
  }

  /**
   * A handler can't have both an order and a time.
   *
   * @param total the number of events that it would get, or Infinity
   */
  async count({ isOrdered, delay }: HandlerTiming, total: number, now: Date): Promise<Staleness> {
    const result = (count: number, isExact: boolean): StaleCount =>
      this.isCut || count === Infinity
        ? { count: total, lacks: 'time' }
        : { count, lacks: isExact ? undefined : 'code' };
    if (isOrdered) return { overtaken: result(await this.overtaken(now), this.sources !== undefined) };
    const overdue = delay || this.sources ? result(await this.overdue(delay, now), true) : result(total, false);
    return { overdue: { ...overdue, areOldest: delay !== undefined } };
  }

  private async overdue(delay: number | undefined, now: Date): Promise<number> {
    let count = 0;
    for await (const event of this.events(this.walk, isReplayed)) {
      const dueAt = delay
        ? event.occurred_at.getTime() + delay
        : this.ask(event, (source) => source.notBeforeOf(event.payload)?.getTime());
      if (dueAt !== undefined && dueAt < now.getTime()) count += 1;
    }
    return count;
  }

  private async overtaken(now: Date): Promise<number> {
    const keys = new Map<string, string | undefined>();
    for await (const event of this.events(this.walk, isReplayed)) keys.set(event.id, this.keyOf(event));
    const [oldest = MAX] = keys.keys();

    const later: Walk = { ...this.walk, afterId: oldest, beforeId: MAX, until: now, subject: null, again: false };
    const staysAhead = ({ id, verdict }: JudgedEvent): boolean =>
      !keys.has(id) && (verdict === 'handled' || verdict === 'unfinished');
    const newest = new Map<string | undefined, string>();
    for await (const event of this.events(later, staysAhead)) newest.set(this.keyOf(event), event.id);
    return [...keys].filter(([id, key]) => key !== undefined && id < (newest.get(key) ?? '')).length;
  }

  /** Without the handler's code, any two events may have the same key. */
  private keyOf(event: EventRow): string | undefined {
    if (!this.sources) return '';
    return this.ask(event, (source) => source.draftOf(event.payload, event.occurred_at).orderingKey ?? undefined);
  }

  private ask<T>({ type }: EventRow, question: (source: LocalSource) => T): T | undefined {
    try {
      return question(this.sources!.get(type)!);
    } catch {
      // The delivery of this event will fail when it is prepared, so the handler won't run for it.
      return undefined;
    }
  }

  /** Oldest first, until the time is up. */
  private async *events(walk: Walk, isWanted: (event: JudgedEvent) => boolean): AsyncGenerator<EventRow> {
    const { run, schema } = this;
    let afterId: string | undefined = walk.afterId;
    while (afterId !== undefined && performance.now() < this.endsAt) {
      const { ids, next } = await nextEvents(run, schema, { ...walk, afterId }, pageSize);
      const wanted = (await judgeEvents(run, schema, walk, ids)).filter(isWanted).map(({ id }) => id);
      if (wanted.length > 0) yield* await run<EventRow>(eventsSql(schema), [wanted, this.sources !== undefined]);
      afterId = next;
    }
    this.isCut ||= afterId !== undefined;
  }
}
