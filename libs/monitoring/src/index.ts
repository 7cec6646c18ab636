import { keepNames } from '../../options/src';

// What the libraries above this one use. Applications import from `nest-deliveries`.
export { type Backlog, Backlogs } from './backlog/backlog';
export type { WaitingSample } from './reports/backlog-samples';
export { backlogsSql, channelsWithHandlers, defaultLateAfterMs, minBacklog } from './backlog/backlog.sql';
export { hasKeyOf, maxCountedDeliveries, postponedInKeysSql } from './backlog/due.sql';
export {
  causeOf,
  type ErrorCause,
  errorCauses,
  errorInWords,
  type Failure,
  isFaultOf,
  readFailure,
} from './errors/error-cause';
export { type HandlerPlan, handlerPlansSql, longAttemptMs } from './backlog/handler-plans.sql';
export { type DeliveriesHealth, DeliveriesHealthIndicator } from './health/health';
export type { MetricDefinition } from './metrics/metric';
export { DeliveriesMetrics } from './metrics/metrics';
export { OutageLog } from './receivers/outage-log';
export { overdueSql } from './backlog/overdue.sql';
export { type PendingCount, QueueCounter } from './counter/queue-counter';
export { type Part, readInBulk, readInSteps } from './counter/reading';
export { delayBounds, deliveryTimeBounds, percentileBoundMs } from './reports/histograms';
export {
  firstDeadlineSql,
  waitingInOrderSql,
  isDown,
  isDownOrRelayIs,
  pendingOfReceiver,
  relayDownSinceSql,
  withWaiting,
} from './receivers/receivers.sql';
export { explainConnectionError } from './errors/connection-advice';
export { allEmailHandlersSql, failsAtRelay, isRelayError } from './built-in-channels/relay-outages';
export { isRefusedAddress, isRefusedAddressSql, noteRelayFault } from './built-in-channels/refused-addresses';
export {
  endsStreak,
  maxStreakGapSql,
  mayReadSenders,
  type SenderTrouble,
  senderTroubleSql,
} from './receivers/senders.sql';
export { fromFailingKeys } from './backlog/streaks.sql';
export { type StuckRow, stuckSql } from './backlog/stuck.sql';
export { missingHandlerAdvice } from './health/missing-handler';
export { monitoringProviders } from './providers';

keepNames(module.exports as object);
