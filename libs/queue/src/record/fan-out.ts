import { types } from 'node:util';
import { v7 as uuidv7 } from 'uuid';
import type { Channel } from '../channel/channel-registry';
import { tuning } from '../channel/tuning';
import type { UnwantedEvents } from '../channel/unwanted-events';
import type { TransactionHandle } from '../clients/adapter';
import { type DeliveryDraft, type DeliveryEvent, DraftQuery } from '../delivery/delivery';
import { currentTraceparent } from '../process/tracing';
import { namesOfDraft, namingOf } from '../story/names';
import { checkDraft, checkDraftList, checkEvent } from './check-draft';
import type { NewDelivery } from './delivery-inserter';
import type { NewEvent } from './insert.sql';
import type { QueryOfEvent } from './query-inserter';

type NamedDraft = Pick<NewDelivery, 'draft' | 'names'>;

/** @throws InvalidDraftError */
export function namedDraft(channel: string, instance: object | null, given: DeliveryDraft, title?: string): NamedDraft {
  const draft = checkDraft(channel, given, title);
  return { draft, names: { ...namesOfDraft(instance, given), subject: draft.subject } };
}

export const queryOf = (channel: string, instance: object, query: DraftQuery): Omit<QueryOfEvent, 'eventId'> => ({
  channel,
  query,
  hasAccounts: namingOf(instance).hasAccounts ?? false,
});

export function newDelivery(eventId: string, { draft, names }: NamedDraft): NewDelivery {
  const id = draft.id ?? uuidv7();
  const recorded: NewDelivery['recorded'] = { id, channel: draft.channel, state: 'deferred' };
  return { id, eventId, draft, names, ordinal: null, traceparent: currentTraceparent(), recorded };
}

/** What the channels want for the events of one call. */
export interface Wanted {
  readonly events: Omit<NewEvent, 'deliveryIds'>[];
  /** In the order of the events. */
  readonly deliveries: NewDelivery[][];
  readonly queries: QueryOfEvent[];
}

/**
 * Calls every channel and checks all drafts before anything is written, so that an invalid draft leaves nothing behind.
 * It can get as far as possible without waiting, which saves the call a round trip if that is the end.
 */
export class FanOut {
  private readonly steps: Generator<unknown, Wanted, unknown>;
  /** What the steps wait for, or their result. */
  private last: IteratorResult<unknown, Wanted> = { done: false, value: undefined };

  constructor(
    channels: readonly Channel[],
    unwanted: UnwantedEvents,
    events: readonly DeliveryEvent[],
    tx: TransactionHandle,
  ) {
    this.steps = stepsOf(channels, unwanted, events, tx);
  }

  /** @returns undefined if a channel is asynchronous, or if something is invalid. {@link finish} continues, or throws */
  atOnce(): Wanted | undefined {
    try {
      this.last = this.steps.next();
    } catch (error) {
      this.last = { done: false, value: Promise.reject(error) };
    }
    if (this.last.done) return this.last.value;
    // `finish` is not called if no transaction is open.
    if (this.last.value instanceof Promise) this.last.value.catch(() => undefined);
    return undefined;
  }

  /** @throws InvalidDraftError, and what a channel throws */
  async finish(): Promise<Wanted> {
    while (!this.last.done) this.last = this.steps.next(await this.last.value);
    return this.last.value;
  }
}

/** Yields what has to be awaited. */
function* stepsOf(
  channels: readonly Channel[],
  unwanted: UnwantedEvents,
  given: readonly DeliveryEvent[],
  tx: TransactionHandle,
): Generator<unknown, Wanted, unknown> {
  const all: Wanted = {
    events: given.map((event) => ({ id: uuidv7(), ...checkEvent(event) })),
    deliveries: [],
    queries: [],
  };
  for (const [index, event] of given.entries()) {
    const { id, type } = all.events[index]!;
    const deliveries: NewDelivery[] = [];
    const queriesBefore = all.queries.length;
    for (const { name, instance, lanes } of channels) {
      if (instance[tuning]?.ignoresEvents) continue;
      // It may run statements, so the call has to know first that a transaction is open.
      // oxlint-disable-next-line typescript/unbound-method -- not called
      if (types.isAsyncFunction(instance.deliveries)) yield;
      const returned: unknown = instance.deliveries(event, tx);
      const wanted = Array.isArray(returned) ? returned : yield returned;
      if (wanted instanceof DraftQuery) all.queries.push({ eventId: id, ...queryOf(name, instance, wanted) });
      else {
        for (const draft of checkDraftList(name, wanted)) {
          deliveries.push(newDelivery(id, namedDraft(name, instance, draft, lanes?.get(draft.lane!)!.declared.title)));
        }
      }
    }
    unwanted.note(type, deliveries.length + all.queries.length - queriesBefore);
    all.deliveries.push(deliveries);
  }
  return all;
}
