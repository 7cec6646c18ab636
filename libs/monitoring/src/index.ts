// What the libraries above this one use. Applications import from `nest-deliveries`.
export { type Backlog, Backlogs } from './backlog';
export type { WaitingSample } from './backlog-samples';
export { backlogsSql, channelsWithHandlers, defaultLateAfterMs, minBacklog } from './backlog.sql';
export { hasKeyOf, maxCountedDeliveries, postponedInKeysSql } from './due.sql';
export {
  causeOf,
  type ErrorCause,
  errorCauses,
  errorInWords,
  type Failure,
  isFaultOf,
  readFailure,
} from './error-cause';
export { type HandlerPlan, handlerPlansSql, longAttemptMs } from './handler-plans.sql';
export { type DeliveriesHealth, DeliveriesHealthIndicator } from './health';
export type { MetricDefinition } from './metric';
export { DeliveriesMetrics } from './metrics';
export { OutageLog } from './outage-log';
export { overdueSql } from './overdue.sql';
export { type PendingCount, QueueCounter } from './queue-counter';
export { type Part, readInBulk, readInSteps } from './reading';
export { delayBounds } from './receiver-tally';
export {
  firstDeadlineSql,
  waitingInOrderSql,
  isDown,
  isDownOrRelayIs,
  pendingOfReceiver,
  relayDownSinceSql,
  withWaiting,
} from './receivers.sql';
export { explainConnectionError } from './connection-advice';
export { allEmailHandlersSql, failsAtRelay, isRelayError } from './relay-outages';
export { isRefusedAddress, isRefusedAddressSql, noteRelayFault } from './refused-addresses';
export { endsStreak, maxStreakGapSql, mayReadSenders, type SenderTrouble, senderTroubleSql } from './senders.sql';
export { fromFailingKeys } from './streaks.sql';
export { type StuckRow, stuckSql } from './stuck.sql';
export { missingHandlerAdvice } from './missing-handler';
export { monitoringProviders } from './providers';
