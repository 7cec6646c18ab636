// mistakes.slow.spec.ts compiles this file: with `batchSize`, the method takes a list, and otherwise one payload.
import {
  type BatchHandlerOptions,
  type BatchHandling,
  deliveryEvent,
  DeliveryHandler,
  type DeliveryHandlerOptions,
  type Handling,
} from 'nest-deliveries';
import type { EntityManager } from 'typeorm';

interface View {
  n: number;
  shop?: string;
}

const pageViewed = deliveryEvent<View>('page_viewed');
const pageLeft = deliveryEvent<{ n: number; seconds: number }>('page_left');
declare const anyOptions: any;
declare const singleOptions: DeliveryHandlerOptions<View>;
declare const batchOptions: BatchHandlerOptions<View>;

export class Handlers {
  @DeliveryHandler(pageViewed, { name: 'a', batchSize: 2, tenant: ({ shop }) => shop })
  @DeliveryHandler(pageViewed, batchOptions)
  list(_views: readonly View[], _handling: BatchHandling): void {}

  @DeliveryHandler([pageViewed, pageLeft], { name: 'b', batchSize: 2, batchRetries: true, transactional: true })
  severalEvents(_views: { n: number }[], _handling: Handling<EntityManager>): void {}

  @DeliveryHandler<View>(pageViewed, { name: 'f', batchSize: 2, transactional: true })
  namedPayload(_views: View[], _handling: BatchHandling<EntityManager>): void {}

  // @ts-expect-error The method must also take a list if the payload is named.
  @DeliveryHandler<View>(pageViewed, { name: 'g', batchSize: 2 })
  namedButNotAList(_view: View): void {}

  @DeliveryHandler(pageViewed, anyOptions)
  @DeliveryHandler(pageViewed, singleOptions)
  single(_view: View): void {}

  // @ts-expect-error The method must take a list.
  @DeliveryHandler(pageViewed, { name: 'c', batchSize: 2 })
  notAList(_view: View): void {}

  // @ts-expect-error Only batchSize gives the method a list.
  @DeliveryHandler(pageViewed, { name: 'd' })
  unexpectedList(_views: View[]): void {}

  // @ts-expect-error Only a transactional handler has a transaction.
  @DeliveryHandler(pageViewed, { name: 'e', batchSize: 2 })
  noTransaction(_views: View[], _handling: BatchHandling<EntityManager>): void {}
}
