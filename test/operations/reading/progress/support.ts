import type { Type } from '@nestjs/common';
import {
  type Delivery,
  DeliveryChannel,
  type DeliveryDraft,
  type DeliveryEvent,
  deliveryEvent,
  type DeliveryHandlerOptions,
  type DeliveryOperations,
  type EventProgress,
  failed,
  type Handling,
  type Outcome,
  skipped,
  succeeded,
} from 'nest-deliveries';
import { handlerOf } from '../../../support/handlers/handlers';
import { useApplications } from '../../../support/handlers/named-applications';
import type { DeliveriesApp, TestOptions } from '../../../support/deliveries-app';
import { useApp } from '../../../support/fixture';
import { until } from '../../../support/until';

export interface Row {
  readonly n: number;
}

export const importAsked = deliveryEvent<{ rows: number }>('import_asked');
export const rowRead = deliveryEvent<Row>('row_read');
export const pictureFound = deliveryEvent<Row>('picture_found');
export const noticeSent = deliveryEvent<{ to: string[] }>('notice_sent', { subject: () => 'the notice' });

export const by = { actor: 'ada' };

type Counts = EventProgress['counts'][string];

/** The counts of one name, with 0 for the statuses that are left out. */
export const countsWith = (given: Partial<Counts> = {}): Counts => ({
  pending: 0,
  succeeded: 0,
  skipped: 0,
  failed: 0,
  cancelled: 0,
  ...given,
});

/**
 * A channel whose destinations say what happens to them: `fails`, `skips`, or `later` for a delivery that stays
 * pending.
 */
@DeliveryChannel({ name: 'notices', maxAge: '3d' })
export class Notices {
  deliveries(event: DeliveryEvent): DeliveryDraft[] {
    if (!noticeSent.is(event)) {
      return [];
    }
    const tomorrow = new Date(Date.now() + 86_400_000);
    return event.payload.to.map((destination) => ({
      destination,
      payload: {},
      recipient: { accountId: destination },
      ...(destination.startsWith('later') && { notBefore: tomorrow }),
    }));
  }

  async send({ destination }: Delivery): Promise<Outcome> {
    if (destination === 'fails') {
      return failed('refused');
    }
    return destination === 'skips' ? skipped('opted_out') : succeeded();
  }
}

/** Polls until the work of these names has ended, and returns the last answer. */
export function endedProgress<Name extends string>(
  operations: DeliveryOperations,
  eventId: string,
  names: Name | readonly Name[],
): Promise<EventProgress<Name>> {
  return until('the work of the event has ended', async () => {
    const progress = await operations.eventProgress(eventId, names);
    return progress.hasEnded && progress;
  });
}

type RowHandler = (row: Row, handling: Handling) => unknown;

/** Records one event for each row. */
const splitHandler = (app: () => DeliveriesApp): Type =>
  handlerOf(importAsked, { name: 'split', transactional: true }, async ({ rows }) => {
    await app().recorder.emit(Array.from({ length: rows }, (_, n) => rowRead({ n })));
  });

/**
 * A new database for each test, with the steps of an import. Handlers record through the application that was started
 * last.
 */
export function useImports() {
  const fixture = useApplications();
  let newest: DeliveriesApp;
  const emit = async (event: DeliveryEvent): Promise<string> => (await newest.recorder.emit(event)).eventId;
  return Object.assign(fixture, {
    emit,
    async startWith(providers: Type[], options?: TestOptions, name = 'shop'): Promise<DeliveriesApp> {
      newest = await fixture.start(name, providers, options);
      return newest;
    },
    split: (): Type => splitHandler(() => newest),
    row: (run?: RowHandler, options: Partial<DeliveryHandlerOptions<Row>> = {}): Type =>
      handlerOf(rowRead, { name: 'row', ...options }, run),
  });
}

/** One application with `split`, `row` and `Notices` for the tests of a block. Deliveries are deleted after each test. */
export function useSharedImports() {
  const fixture = useApp({ database: 'shared' });
  let runRow: RowHandler | undefined;
  const emit = async (event: DeliveryEvent): Promise<string> => (await app().recorder.emit(event)).eventId;
  const row = handlerOf(rowRead, { name: 'row' }, (...given) => runRow?.(...given));
  const app: () => DeliveriesApp = fixture.share(() => fixture.start([splitHandler(() => app()), row, Notices]));

  afterEach(async () => {
    await until('the handlers have returned', () => app().workers.inFlight === 0);
    await fixture.database.truncate('deliveries.deliveries, deliveries.events, deliveries.delivery_operations');
  });

  /** Sets what the handler `row` does, and returns the application. */
  function withRow(run?: RowHandler): DeliveriesApp {
    runRow = run;
    return app();
  }

  return { ...fixture, emit, withRow };
}
