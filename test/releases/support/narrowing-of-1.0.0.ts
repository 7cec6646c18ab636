// How `is` of an event narrowed in 1.0.0. `test/package/types` checks it.
import { type DeliveryEvent, deliveryEvent, type Handling } from 'nest-deliveries';

type Received = NonNullable<Handling['event']>;

const paid = deliveryEvent<{ at: Date }>('paid');
const shipped = deliveryEvent<{ parcel: number }>('shipped');

export const inHandler = ({ event }: Handling): string | number | undefined =>
  paid.is(event) ? event.payload.at.trim() : shipped.is(event) ? event.payload.parcel : event?.type;
export const inChannel = (event: DeliveryEvent): string | number =>
  paid.is(event) ? event.payload.at.getTime() : shipped.is(event) ? event.payload.parcel : event.type;
export const inUnion = (event: ReturnType<typeof paid> | ReturnType<typeof shipped>): number =>
  paid.is(event) ? event.payload.at.getTime() : event.payload.parcel;
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- narrowing must work for a type parameter too
export const generic = <Event extends Received>(event: Event): string => (paid.is(event) ? event.payload.at : '');
export const explicit = (event: Received): string => (paid.is<Received>(event) ? event.payload.at : '');
export const filtered = (events: Received[]): string[] => events.filter(paid.is).map(({ payload }) => payload.at);
// @ts-expect-error -- a handler gets a date as text
export const asDate = ({ event }: Handling): unknown => paid.is(event) && event.payload.at.getTime();
