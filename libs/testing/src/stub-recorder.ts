import { randomUUID } from 'node:crypto';
import type { Type } from '@nestjs/common';
import type {
  DeliveryDraft,
  DeliveryEvent,
  DeliveryRecorder,
  DraftQuery,
  RecordedDelivery,
  RecordedEvent,
} from '../../deliveries/src';
import { channelOptionsOf, refuseSurplusArgument } from '../../queue/src';

/** The events and drafts that a {@link stubRecorder} was asked to record, for assertions. */
export interface StubbedRecords {
  readonly events: DeliveryEvent[];
  readonly enqueued: { readonly channel: Type<unknown>; readonly draft: DeliveryDraft | DraftQuery }[];
}

/**
 * A `DeliveryRecorder` for unit tests that mock the database. It calls no channels and writes nothing.
 *
 * @example
 *   const recorder = stubRecorder();
 *   await new OrdersService(recorder).place('a lamp');
 *   expect(recorder.events).toEqual([{ type: 'order_placed', payload: { item: 'a lamp' } }]);
 *
 * @param tx passed to the callback of `recorder.transaction`, such as a mocked `EntityManager`
 */
export function stubRecorder(tx: object = {}): DeliveryRecorder & StubbedRecords {
  const records: StubbedRecords = { events: [], enqueued: [] };
  const mapOneOrMany = <Given, Result>(
    given: Given | readonly Given[],
    one: (item: Given) => Result,
  ): Result | Result[] => (Array.isArray(given) ? given.map(one) : one(given as Given));
  const store = async (
    given: DeliveryEvent | readonly DeliveryEvent[],
    surplus: unknown,
    call: string,
  ): Promise<RecordedEvent | RecordedEvent[]> =>
    refuseSurplusArgument(surplus, call) ??
    mapOneOrMany(given, (event): RecordedEvent => {
      records.events.push(event);
      return { eventId: randomUUID(), deliveries: [], queried: 0 };
    });
  const methods = {
    emit: (given: DeliveryEvent | readonly DeliveryEvent[], surplus?: unknown) => store(given, surplus, 'emit(…)'),
    record: (_: object, given: DeliveryEvent | readonly DeliveryEvent[], surplus?: unknown) =>
      store(given, surplus, 'record(…)'),
    outside: (work: () => unknown) => work(),
    enqueue: async (_: object, channel: Type<unknown>, given: DeliveryDraft | readonly DeliveryDraft[] | DraftQuery) =>
      mapOneOrMany<DeliveryDraft | DraftQuery, RecordedDelivery | number>(given, (draft) => {
        records.enqueued.push({ channel, draft });
        // Queries are answered with a count.
        if (!('destination' in draft)) return 0;
        return { id: randomUUID(), channel: channelOptionsOf(channel)?.name ?? channel.name, state: 'inserted' };
      }),
    transaction: async (work: (given: object) => Promise<unknown>) => work(tx),
    batch: async (_: object, work: () => Promise<unknown>) => work(),
  };
  return { ...records, ...methods } as unknown as DeliveryRecorder & StubbedRecords;
}
