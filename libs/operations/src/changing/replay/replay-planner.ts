import { Injectable } from '@nestjs/common';
import { KnownHandlers, onlyRow, OwnDatabase, Queue, RequestTimeoutError } from '../../../../queue/src';
import { optionalFlag, optionalInstant, optionalText, refuseUndefined, refuseUnknownKeys } from '../../core/conditions';
import { numberAsText, read } from '../../core/read';
import { idsAround, idsBetween } from '../../core/id-range';
import { type ListedHandler, HandlerList } from '../../reading/processes/handler-list';
import { addSkips, judgeEvents, maxScannedEvents, nextEvents, type EventRange } from './event-range';
import { noSkips, type ReplayPreview, type ReplayRequest } from './replay';
import {
  type StoredPeriod,
  describeStoredPeriod,
  staleWarnings,
  subjectLimitWarning,
  replayWarnings,
  whyNoReplay,
} from './replay-text';
import { StaleEvents, type Staleness } from './stale-events';

/** The maximum time for counting the events of a replay. */
const countBudgetMs = 10_000;

/** Selects the database's time, rounded up to a whole ms because a `Date` is no more precise. */
const nowSql = `SELECT date_trunc('milliseconds', statement_timestamp()) + interval '1 ms' AS now`;

/** When the oldest or newest event of the types in $1 was recorded. */
const boundaryEventTimeSql = (schema: string, order: 'ASC' | 'DESC'): string =>
  `(SELECT e.occurred_at FROM ${schema}.events e
     WHERE e.type = ANY ($1::text[]) AND NOT e.audit ORDER BY e.id ${order} LIMIT 1)`;

/** Selects when an event was recorded, if it has one of the given types. $1 id · $2 types */
const timeOfEventSql = (schema: string): string =>
  `SELECT date_trunc('milliseconds', e.occurred_at) AS at FROM ${schema}.events e
    WHERE e.id = $1 AND e.type = ANY ($2::text[]) AND NOT e.audit`;

/** Checks a request for a replay, and counts its events. */
@Injectable()
export class ReplayPlanner {
  constructor(
    private readonly database: OwnDatabase,
    private readonly handlers: HandlerList,
    private readonly known: KnownHandlers,
    private readonly queue: Queue,
  ) {}

  /**
   * Validates a request for a replay, and returns the range of events to scan with a preview.
   *
   * @throws InvalidRequestError
   */
  async plan(
    request: ReplayRequest,
  ): Promise<{ handler: string; eventId: string | null; range: EventRange; preview: ReplayPreview }> {
    refuseUnknownKeys(request, ['handler', 'channel', 'from', 'until', 'subject', 'eventId', 'again']);
    refuseUndefined(request, ['from', 'until', 'subject', 'eventId']);
    const handler = await this.findReplayableHandler(request);
    const eventId = request.eventId === undefined ? null : read.id(request.eventId, 'eventId');
    const range = await (eventId === null
      ? this.rangeForPeriod(handler, request)
      : this.rangeForEvent(eventId, handler, request));
    const types = Object.keys(range.destinations);
    const counted = await this.count(range);
    const storedPeriod = eventId === null ? await this.readStoredPeriod(types) : undefined;
    if (!counted.capped && counted.count === 0 && !Object.values(counted.skipped).some(Boolean)) {
      const storedEventsHint = describeStoredPeriod(types, storedPeriod);
      if (range.subject === null) read.refuse('from', `and until must span at least one event. ${storedEventsHint}`);
      read.refuse('subject', `must be that of an event in the period. ${subjectLimitWarning} ${storedEventsHint}`);
    }
    const stale = await this.countStaleEvents(handler, range, counted.capped ? Infinity : counted.count);
    const warnings = [...replayWarnings(handler, range, storedPeriod), ...staleWarnings(handler, range, stale)];
    return { handler: handler.name, eventId, range, preview: { ...counted, until: range.until, warnings } };
  }

  /** Finds the handler that a request names, and throws if it can't be replayed. */
  private async findReplayableHandler({ handler: name, channel }: ReplayRequest): Promise<ListedHandler> {
    const named = await this.handlers.named(name);
    const channels = named.map((candidate) => candidate.channel);
    const chosen = read.choice(channel ?? (named.length === 1 ? channels[0] : ''), 'channel', channels);
    const handler = named[channels.indexOf(chosen)]!;
    const reason = whyNoReplay(handler);
    return reason === undefined ? handler : read.refuse('handler', `"${handler.name}" can't be replayed: ${reason}`);
  }

  /** Builds the range of events for a replay of a period or a subject. The range ends now at the latest. */
  private async rangeForPeriod({ channel, destinations }: ListedHandler, request: ReplayRequest): Promise<EventRange> {
    const from = optionalInstant(request.from, 'from');
    const end = optionalInstant(request.until, 'until');
    read.span(request.from, request.until);
    const subject = optionalText(numberAsText(request.subject), 'subject');
    const again = optionalFlag(request.again, 'again');
    const { now } = onlyRow(await this.database.rows<{ now: Date }>(nowSql));
    const until = end && end < now ? end : now;
    const ids = idsBetween(from?.getTime() ?? 0, until.getTime());
    return { channel, destinations, from, until, subject, again, afterId: ids.from, beforeId: ids.until };
  }

  /** Builds the range for a replay of one event. Its ids enclose only this event, so the replay finds no other. */
  private async rangeForEvent(
    eventId: string,
    { channel, destinations }: ListedHandler,
    request: ReplayRequest,
  ): Promise<EventRange> {
    if ((request.from ?? request.until ?? request.subject) !== undefined) {
      read.refuse('eventId', 'cannot be combined with from, until or subject');
    }
    const types = Object.keys(destinations);
    const [event] = await this.database.rows<{ at: Date }>(timeOfEventSql(this.queue.schema), [eventId, types]);
    const from = event?.at ?? read.refuse('eventId', `must be that of a stored event of type ${types.join(' or ')}`);
    const until = new Date(from.getTime() + 1);
    const ids = idsAround(eventId);
    const again = optionalFlag(request.again, 'again');
    return { channel, destinations, from, until, subject: null, again, afterId: ids.from, beforeId: ids.until };
  }

  /** Counts the events that a replay would give to the handler and those that it would skip, for up to ten seconds. */
  private count(range: EventRange): Promise<Pick<ReplayPreview, 'count' | 'capped' | 'skipped'>> {
    return this.database.read(async (run) => {
      const end = performance.now() + countBudgetMs;
      let count = 0;
      let skipped = noSkips;
      let afterId: string | undefined = range.afterId;
      while (afterId !== undefined && performance.now() < end) {
        const { ids, next } = await nextEvents(run, { ...range, afterId }, maxScannedEvents);
        const judged = await judgeEvents(run, range, ids);
        count += judged.filter(({ verdict }) => verdict === 'replay').length;
        skipped = addSkips(skipped, judged);
        afterId = next;
      }
      return { count, capped: afterId !== undefined, skipped };
    }, countBudgetMs);
  }

  /** Counts the events that would reach the handler too late or out of order, for the warnings of a preview. */
  private async countStaleEvents(
    { channel, name, timing: reported }: ListedHandler,
    range: EventRange,
    total: number,
  ): Promise<Staleness> {
    const local = this.known.local.find((candidate) => candidate.channel === channel && candidate.name === name);
    const timing = local ? local.timing : reported;
    if (!timing || total === 0) return {};
    return await this.database.read(async (run) => {
      const { now } = onlyRow(await run<{ now: Date }>(nowSql));
      return new StaleEvents(run, this.queue.schema, range, local).count(timing, total, now);
    }, countBudgetMs);
  }

  /**
   * Reads when the oldest and newest stored events of these types were recorded. Returns undefined if the types are too
   * rare to be found in time.
   */
  private async readStoredPeriod(types: readonly string[]): Promise<StoredPeriod | undefined> {
    const { schema } = this.queue;
    try {
      const sql = `SELECT ${boundaryEventTimeSql(schema, 'ASC')} AS oldest,
                          ${boundaryEventTimeSql(schema, 'DESC')} AS newest`;
      return (await this.database.rows<StoredPeriod>(sql, [types]))[0];
    } catch (error) {
      if (error instanceof RequestTimeoutError) return undefined;
      throw error;
    }
  }
}
