import { types } from 'node:util';
import { v7 as uuidv7 } from 'uuid';
import type { Channel } from '../../channels/registry/channel-registry';
import { tuning } from '../../channels/registry/tuning';
import type { UnwantedEvents } from '../../channels/registry/unwanted-events';
import type { TransactionHandle } from '../../database/clients/adapter';
import { type DeliveryDraft, type DeliveryEvent, DraftQuery } from '../../core/delivery/delivery';
import { currentTraceparent } from '../../core/process/tracing';
import { namesOfDraft, namingOf } from '../story/names';
import { checkDraft, checkDraftList, checkEvent } from './check-draft';
import type { EventQuery, NewDelivery, RecordPlan } from './plan';
import { RecordSize } from './record-size';
import type { SliceCounter } from './slices';

/** A validated draft, with the names by which operators can find its delivery. */
type NamedDraft = Pick<NewDelivery, 'draft' | 'names'>;

/**
 * Validates a channel's draft, and adds the names by which operators can find its delivery.
 *
 * @throws InvalidDraftError
 */
export function checkAndNameDraft(
  channel: string,
  instance: object | null,
  rawDraft: DeliveryDraft,
  title?: string,
): NamedDraft {
  const draft = checkDraft(channel, rawDraft, title);
  return { draft, names: { ...namesOfDraft(instance, rawDraft), subject: draft.subject } };
}

/** Combines a channel's SQL query for drafts with what its insert needs to know about the channel. */
export const describeQuery = (channel: string, instance: object, query: DraftQuery): Omit<EventQuery, 'eventId'> => ({
  channel,
  query,
  hasAccounts: namingOf(instance).hasAccounts ?? false,
});

/** Creates the delivery for a validated draft, with an id and the current trace context. */
export function newDelivery(eventId: string, { draft, names }: NamedDraft): NewDelivery {
  const id = draft.id ?? uuidv7();
  const recorded: NewDelivery['recorded'] = { id, channel: draft.channel, state: 'deferred' };
  return { id, eventId, draft, names, ordinal: null, traceparent: currentTraceparent(), recorded };
}

/**
 * Calls every channel and checks all drafts before anything is written, so that an invalid draft leaves nothing behind.
 * It can run synchronously until a channel has to be awaited. If none has to be, the call saves a round trip.
 */
export class FanOut {
  /** The generator that calls the channels, and pauses at each one that has to be awaited. */
  private readonly steps: Generator<unknown, RecordPlan, unknown>;
  /** The generator's latest step: either the value that it waits for, or its result. */
  private lastStep: IteratorResult<unknown, RecordPlan> = { done: false, value: undefined };

  /** @param eventId the id of the only event, if the caller has chosen it */
  constructor(
    channels: readonly Channel[],
    unwanted: UnwantedEvents,
    events: readonly DeliveryEvent[],
    tx: TransactionHandle,
    slices: SliceCounter,
    eventId?: string,
  ) {
    this.steps = fanOutSteps(channels, unwanted, events, tx, slices, eventId);
  }

  /**
   * Calls the channels without awaiting anything.
   *
   * @returns undefined if a channel is asynchronous, the call is large, or something is invalid. {@link finish} then
   *   continues, or throws
   */
  trySync(): RecordPlan | undefined {
    try {
      this.lastStep = this.steps.next();
    } catch (error) {
      this.lastStep = { done: false, value: Promise.reject(error) };
    }
    if (this.lastStep.done) return this.lastStep.value;
    // `finish` is not called if no transaction is open.
    if (this.lastStep.value instanceof Promise) this.lastStep.value.catch(() => undefined);
    return undefined;
  }

  /**
   * Calls the remaining channels, and awaits the asynchronous ones.
   *
   * @throws InvalidDraftError, and any error that a channel throws
   */
  async finish(): Promise<RecordPlan> {
    while (!this.lastStep.done) this.lastStep = this.steps.next(await this.lastStep.value);
    return this.lastStep.value;
  }
}

/** Asks each channel for the deliveries of each event, and yields the values that have to be awaited. */
function* fanOutSteps(
  channels: readonly Channel[],
  unwanted: UnwantedEvents,
  events: readonly DeliveryEvent[],
  tx: TransactionHandle,
  slices: SliceCounter,
  eventId: string | undefined,
): Generator<unknown, RecordPlan, unknown> {
  const size = new RecordSize();
  const result: RecordPlan = { events: [], deliveries: [], queries: [] };
  for (const event of events) {
    const checked = checkEvent(event);
    size.addEvent(checked.payload);
    result.events.push({ id: eventId ?? uuidv7(), ...checked });
    const pause = slices.add(1);
    if (pause) yield pause;
  }
  for (const [index, event] of events.entries()) {
    const { id, type, payload } = result.events[index]!;
    const deliveries: NewDelivery[] = [];
    const queriesBefore = result.queries.length;
    for (const { name, instance, lanes } of channels) {
      if (instance[tuning]?.ignoresEvents) continue;
      // An async channel may run statements, so the call has to know first that a transaction is open.
      // oxlint-disable-next-line typescript/unbound-method -- not called
      if (types.isAsyncFunction(instance.deliveries)) yield;
      const returned: unknown = instance.deliveries(event, tx);
      const drafts = Array.isArray(returned) ? returned : yield returned;
      if (drafts instanceof DraftQuery) {
        result.queries.push({ eventId: id, ...describeQuery(name, instance, drafts) });
      } else {
        for (const draft of checkDraftList(name, drafts)) {
          const handlerTitle = lanes?.get(draft.lane!)!.declared.title;
          const { draft: checked, names } = checkAndNameDraft(name, instance, draft, handlerTitle);
          deliveries.push(newDelivery(id, { draft: size.addDraft(checked, payload), names }));
          const pause = slices.add(1);
          if (pause) yield pause;
        }
      }
    }
    unwanted.checkEvent(type, deliveries.length + result.queries.length - queriesBefore);
    result.deliveries.push(deliveries);
  }
  return result;
}
