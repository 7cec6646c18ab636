// Passes the functions of events as callbacks, as d05b1c9e allowed. `test/package/types` checks the types.
import { type DeliveryEvent, deliveryEvent, type TypedEvent } from 'nest-deliveries';

const paid = deliveryEvent<{ orderId: string; at: Date }>('paid');

// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- narrowing must work for a type parameter too
const timeOf = <Event extends DeliveryEvent>(event: Event): number => (paid.is(event) ? event.payload.at.getTime() : 0);

export function eventsAsCallbacks(): object {
  const events: DeliveryEvent[] = [paid({ orderId: 'a', at: new Date(7) }), { type: 'other' }];
  const numbered = events.map((event, nth) => ({ ...event, nth }));
  const names = ['opened', 'closed'];
  const declared: TypedEvent<void>[] = names.map(deliveryEvent);
  return {
    filtered: events.filter(paid.is).map(({ payload }) => [payload.orderId, payload.at.getTime()]),
    found: events.find(paid.is)?.payload.orderId,
    numbered: numbered.filter(paid.is).map(({ nth, payload }) => nth + payload.at.getTime()),
    times: events.map(timeOf),
    declared: declared.map((create) => create().type),
    typed: Array.from(names, deliveryEvent<number>).map((create) => create(1).payload + 1),
  };
}

// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- as above
export const payloadOf = <Event extends DeliveryEvent, Payload>(
  of: TypedEvent<Payload>,
  event: Event,
): Payload | null => (of.is(event) ? event.payload : null);

// @ts-expect-error -- the payload has its type, and is not `any`
export const misspelled = (events: DeliveryEvent[]): unknown => events.filter(paid.is)[0]?.payload.orderID;

export const only = <Event extends DeliveryEvent>(events: Event[]): (Event & { payload: { at: Date } })[] =>
  events.filter(paid.is);
