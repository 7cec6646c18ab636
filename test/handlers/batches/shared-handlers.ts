import type { Type } from '@nestjs/common';
import { deliveryEvent } from 'nest-deliveries';
import type { TestOptions } from '../../support/deliveries-app';
import { record, type useApp } from '../../support/fixture';
import { noWorkers, sendAll } from '../../support/handlers/jobs';
import { batchHandler, type View } from './support';

let handlerCount = 0;

/**
 * Starts one application without workers for the tests of this file or `describe` block.
 *
 * @returns a function that adds a handler to it, with its own name and event. Call it outside the tests, such as in the
 *   rows of a table, so that each case has its own handler
 */
export function shareBatchHandlers(fixture: ReturnType<typeof useApp>, moduleOptions?: TestOptions) {
  const providers: Type[] = [];
  const app = fixture.share(() => fixture.start(providers, { ...noWorkers, ...moduleOptions }));

  return (options: Parameters<typeof batchHandler>[0], run?: Parameters<typeof batchHandler>[1]) => {
    const name = `analytics-${(handlerCount += 1)}`;
    const viewed = deliveryEvent<View>(`page_viewed_${handlerCount}`);
    const { provider, calls } = batchHandler({ name, ...options }, run, [viewed]);
    providers.push(provider);

    /** Records this many events in one transaction. Their `n` counts up from `from`. */
    const recordViews = (count: number, from = 0) =>
      record(app(), ...Array.from({ length: count }, (_, index) => viewed({ n: from + index })));

    /** Records this many events, and runs their deliveries. */
    async function send(count: number): Promise<void> {
      await recordViews(count);
      await sendAll(app());
    }

    return { app, viewed, calls, recordViews, send };
  };
}
