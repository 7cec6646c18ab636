import type { DraftQuery } from '../../core/delivery/delivery';
import type { Names } from '../story/names';
import type { DeliveryRow, NewEvent } from './columns';

/** What one call records: its events, and the deliveries and queries that the channels have returned for them. */
export interface RecordPlan {
  readonly events: PlannedEvent[];
  /** One list of deliveries for each event, in the order of the events. */
  readonly deliveries: NewDelivery[][];
  readonly queries: EventQuery[];
}

/** An event that doesn't list its deliveries yet, because some of them may turn out to be duplicates. */
export type PlannedEvent = Omit<NewEvent, 'deliveryIds'>;

/** A delivery that is being recorded: its row, the names by which operators find it, and the caller's result. */
export interface NewDelivery extends DeliveryRow {
  /** The delivery's position within its ordering key. It is assigned just before the insert. */
  ordinal: string | null;
  /** For a deferred delivery, the number that shows that its event was not rolled back; see `deferred.sql.ts`. */
  mark?: number;
  readonly names: Names;
  /** The result that the caller gets. It is updated in place when the delivery is inserted. */
  readonly recorded: { -readonly [K in keyof RecordedDelivery]: RecordedDelivery[K] };
}

/** A channel's query, and the event that its deliveries belong to. */
export interface EventQuery {
  readonly eventId: string;
  readonly channel: string;
  readonly query: DraftQuery;
  /** Whether the destinations are stored as account names, by which operators find the deliveries. */
  readonly hasAccounts: boolean;
}

/** What `record` wrote for one event. */
export interface RecordedEvent {
  readonly eventId: string;
  readonly deliveries: readonly RecordedDelivery[];
  /** The number of further deliveries that queries (`draftsFrom`) produced. They are not listed. */
  readonly queried: number;
}

/** The result of recording one draft. */
export interface RecordedDelivery {
  /** The id of the new delivery, or of the existing one with the same dedupe key. */
  readonly id: string;
  readonly channel: string;
  /**
   * - `inserted`
   * - `duplicate`: a retained delivery has the same dedupe key and, for a channel, the same content; `id` is its id
   * - `deferred`: recorded inside `recorder.transaction`, or emitted inside `dataSource.transaction`; becomes `inserted`
   *   or `duplicate` just before the commit
   */
  readonly state: 'inserted' | 'duplicate' | 'deferred';
}

/** Whether a delivery has an ordering key or a dedupe key, so that its insert takes a lock. */
export const isKeyed = ({ draft }: NewDelivery): boolean => draft.orderingKey !== null || draft.dedupeKey !== null;

/** Whether one statement can write a plan, because it has an event, locks no key and runs no query. */
export const fitsOneStatement = ({ events, deliveries, queries }: RecordPlan): boolean =>
  events.length > 0 && queries.length === 0 && !deliveries.some((ofEvent) => ofEvent.some(isKeyed));

/** Adds to each event the ids of its deliveries, which clean-up needs. */
export function withDeliveryIds(events: readonly PlannedEvent[], deliveries: readonly NewDelivery[]): NewEvent[] {
  const eventsById = new Map<string, NewEvent & { deliveryIds: string[] }>();
  for (const { id, type, payload, actor } of events) eventsById.set(id, { id, type, payload, actor, deliveryIds: [] });
  for (const { id, eventId } of deliveries) eventsById.get(eventId)!.deliveryIds.push(id);
  return [...eventsById.values()];
}

/** Notes in the caller's results that these deliveries have been inserted. */
export function markInserted(deliveries: readonly NewDelivery[]): void {
  for (const { recorded } of deliveries) recorded.state = 'inserted';
}
