import { handlersChannel } from '../delivery/handler-rows';
import type { Wanted } from './fan-out';

/**
 * Whether `record_leased` can write all that a call records: one event, for handlers that may run at once. A delivery
 * with a recipient could be purged before its commit.
 */
export const isLeasable = ({ events, deliveries, queries }: Wanted): boolean =>
  events.length === 1 &&
  queries.length === 0 &&
  deliveries[0]!.length > 0 &&
  deliveries[0]!.every(
    ({ draft }) =>
      draft.channel === handlersChannel &&
      draft.payload === (events[0]!.payload ?? 'null') &&
      draft.tenant === '' &&
      (draft.recipient ?? draft.orderingKey ?? draft.dedupeKey ?? draft.notBefore ?? draft.deadline) === null,
  );
