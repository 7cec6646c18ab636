import { handlersChannel } from '../../core/delivery/handler-rows';
import { hasOne } from './has-one';
import type { RecordPlan } from './plan';

/** A plan with exactly one event. */
type SingleEventPlan = RecordPlan & {
  readonly events: [RecordPlan['events'][number]];
  readonly deliveries: [RecordPlan['deliveries'][number]];
};

/**
 * Whether `record_leased` can write all that a call records: one event, for handlers that may run at once. A delivery
 * with a recipient doesn't qualify, because it could be purged before its commit.
 */
export function isLeasable(plan: RecordPlan): plan is SingleEventPlan {
  const { events, deliveries: deliveriesByEvent, queries } = plan;
  return (
    hasOne(events) &&
    queries.length === 0 &&
    deliveriesByEvent.every(
      (deliveries) =>
        deliveries.length > 0 &&
        deliveries.every(
          ({ draft }) =>
            draft.channel === handlersChannel &&
            draft.payload === (events[0].payload ?? 'null') &&
            draft.tenant === '' &&
            (draft.recipient ?? draft.orderingKey ?? draft.dedupeKey ?? draft.notBefore ?? draft.deadline) === null,
        ),
    )
  );
}
