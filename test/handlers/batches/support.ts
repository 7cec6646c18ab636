import type { Type } from '@nestjs/common';
import {
  type BatchHandlerOptions,
  type BatchHandling,
  deliveryEvent,
  type DeliveryEvent,
  DeliveryHandler,
  type Handled,
} from 'nest-deliveries';

export interface View {
  readonly n: number;
  readonly shop?: string;
}

export const pageViewed = deliveryEvent<View>('page_viewed', { subject: ({ n }) => `page-${n}` });

/** Events whose `n` counts up from `from`. */
export const views = (count: number, from = 0, more: Partial<View> = {}): DeliveryEvent[] =>
  Array.from({ length: count }, (_, index) => pageViewed({ n: from + index, ...more }));

/**
 * A provider with the handler `analytics`. By default, each of its retries runs alone.
 *
 * @returns the provider, and the `n` of the payloads in each call
 */
export function batchHandler(
  options: Omit<BatchHandlerOptions<View>, 'name'> & { readonly name?: string },
  run: (payloads: View[], handling: BatchHandling<any>) => unknown = () => undefined,
  events: readonly Handled<View>[] = [pageViewed],
): { provider: Type; calls: number[][] } {
  const calls: number[][] = [];
  class Analytics {
    @DeliveryHandler(events, { name: 'analytics', batchRetries: false, ...options })
    store(payloads: View[], handling: BatchHandling<any>) {
      calls.push(payloads.map(({ n }) => n));
      return run(payloads, handling);
    }
  }
  return { provider: Analytics, calls };
}

export const createViewsTable = 'CREATE TABLE views (n integer NOT NULL)';

export const insertViews = (payloads: readonly View[]): string =>
  `INSERT INTO views VALUES ${payloads.map(({ n }) => `(${n})`).join()}`;
