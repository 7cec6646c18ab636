import { types } from 'node:util';
import { v7 as uuidv7 } from 'uuid';
import type { Channel } from '../../channels/registry/channel-registry';
import { tuning } from '../../channels/registry/tuning';
import type { UnwantedEvents } from '../../channels/registry/unwanted-events';
import type { TransactionHandle } from '../../database/clients/adapter';
import { type DeliveryEvent, DraftQuery } from '../../core/delivery/delivery';
import { checkDraftList, checkEvent } from './check-draft';
import { checkAndNameDraft, describeQuery, newDelivery } from './new-delivery';
import type { NewDelivery, RecordPlan } from './plan';
import { RecordSize } from './record-size';
import type { SliceCounter } from './slices';

/**
 * Calls every channel and checks all drafts before anything is written, so that an invalid draft leaves nothing behind.
 * It can run synchronously until a channel has to be awaited. If none has to be, the call saves a round trip.
 */
export class FanOut {
  /** The generator that calls the channels, and pauses at each one that has to be awaited. */
  private readonly steps: Generator<unknown, RecordPlan, unknown>;
  /** The generator's latest step: either the value that it waits for, or its result. */
  private lastStep: IteratorResult<unknown, RecordPlan> = { done: false, value: undefined };
  /** What the generator has thrown in {@link trySync}, for {@link finish} to throw. */
  private failure: { readonly error: unknown } | undefined;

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
      this.failure = { error };
      return undefined;
    }
    if (this.lastStep.done) return this.lastStep.value;
    // `finish` is not called if no transaction is open, and a channel's rejection would then be unhandled.
    if (this.lastStep.value instanceof Promise) this.lastStep.value.catch(() => undefined);
    return undefined;
  }

  /**
   * Calls the remaining channels, and awaits the asynchronous ones.
   *
   * @throws InvalidDraftError, and any error that a channel throws
   */
  async finish(): Promise<RecordPlan> {
    if (this.failure) throw this.failure.error;
    while (!this.lastStep.done) this.lastStep = this.steps.next(await this.lastStep.value);
    return this.lastStep.value;
  }
}

/**
 * Asks each channel for the deliveries of each event.
 *
 * Read each `yield` as an `await`: {@link FanOut.finish} awaits the value, and resumes the generator with the result.
 * Unlike an async function, a generator that never has to wait returns its plan synchronously.
 */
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
      // An async channel may run statements, so the call has to know first that a transaction is open. This `yield`
      // waits for nothing, but leaves the channel to `finish`, which runs after that check.
      // oxlint-disable-next-line typescript/unbound-method -- not called
      if (types.isAsyncFunction(instance.deliveries)) yield;
      const returned: unknown = instance.deliveries(event, tx);
      const drafts = Array.isArray(returned) ? returned : yield returned;
      if (drafts instanceof DraftQuery) {
        result.queries.push({ eventId: id, ...describeQuery(name, instance, drafts) });
      } else {
        for (const draft of checkDraftList(name, drafts)) {
          // Only our own channels declare lanes, one for each handler, and each of their drafts names one of those.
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
