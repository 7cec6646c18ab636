import { keepNames } from '../../options/src';

// Set up
export { DeliveriesModule, type DeliveriesAsyncOptions } from './deliveries.module';
export type { DeliveriesOptions } from './deliveries.options';
export { deliveriesToken, type HealthSettings, type LogAttempts, type MetricsOptions } from '../../queue/src';
export { milliseconds, type Duration } from '../../options/src';
export type { AdminOptions } from '../../admin/src';

// Recording
export {
  DeliveryRecorder,
  draftsFrom,
  type DeliveryDraft,
  type DeliveryEvent,
  type DraftOf,
  type DraftQuery,
  type Isolation,
  type RecordedDelivery,
  type RecordedEvent,
  type Transaction,
  type TransactionHandle,
} from '../../queue/src';

// Handlers
export {
  deliveryEvent,
  DeliveryHandler,
  gaveUp,
  HandlerDefinitionError,
  scheduled,
  type BatchHandlerDecorator,
  type BatchHandlerOptions,
  type BatchHandling,
  type DeliveryHandlerOptions,
  type Handled,
  type HandlerDecorator,
  type Handling,
  type PayloadOf,
  type Stored,
  type TypedEvent,
} from '../../handlers/src';
export type { AroundHandler } from '../../queue/src';

// Outcomes
export {
  succeeded,
  skipped,
  retry,
  failed,
  cancelled,
  postponed,
  type Outcome,
  type RetryAfter,
} from '../../queue/src';

// Channels
export {
  AttemptAbortedError,
  ChannelPauses,
  DeliveryChannel,
  type Attempt,
  type ChannelDescriber,
  type ChannelHandler,
  type ChannelSettings,
  type DeliveredByHand,
  type Delivery,
  type DeliveryChannelOptions,
  type Drafts,
  type FoundMessage,
  type LaneSettings,
  type MessageDescription,
  type MessageQuery,
  type RetentionSettings,
  type RetrySettings,
} from '../../queue/src';

// Operations
export { DeliveryOperations } from '../../operations/src';
export { DeliveryCleaner, DeliveryWorkers, type CleanUpReport } from '../../queue/src';

// Finding deliveries
export type {
  AttemptView,
  BlockerView,
  CappedCount,
  DeliveryConditions,
  DeliveryDetail,
  DeliveryFilter,
  DeliveryPage,
  DeliverySummary,
  EventView,
  FailureFilter,
  FailureGroup,
  HandlerFilter,
  HandlerSettings,
  HandlerView,
  MessageDelivery,
  MessageField,
  MessageView,
  SearchHit,
  SearchOptions,
  Story,
  StoryEntry,
} from '../../operations/src';
export {
  attemptOutcomes,
  deliveryStatuses,
  type AttemptOutcome,
  type DeliveryStatus,
  type PendingState,
} from '../../queue/src';

// Retrying, cancelling and pausing
export type {
  AuditEvent,
  AuditFilter,
  AuditPage,
  BeginOptions,
  CancelledDelivery,
  Operation,
  OperationFilter,
  OperationKind,
  OperationPreview,
  OperationResults,
  OperationStatus,
  PauseOptions,
  PauseResult,
  PauseTarget,
  PauseView,
  RetriedDelivery,
  EventProgress,
  JobStatus,
  WaitOptions,
  SendNowTarget,
  SentNow,
} from '../../operations/src';

// Schedules
export type { ScheduledEvent, ScheduleOptions } from '../../queue/src';
export type {
  EventScheduleFilter,
  EventSchedulePage,
  EventScheduleTarget,
  EventScheduleView,
  ExtraRun,
  ExtraTick,
  ScheduleView,
} from '../../operations/src';

// Replays and subscriptions
export type {
  ProcessView,
  Replay,
  ReplayOptions,
  ReplayPreview,
  ReplayRequest,
  ReplaySkips,
  Unsubscribed,
} from '../../operations/src';

// The state of the queue
export {
  explain,
  firstLine,
  type Backlog,
  type ChannelState,
  type Chart,
  type ChartBucket,
  type ChartOptions,
  type ErrorCause,
  type Explanation,
  type GivenUp,
  type Line,
  type Outage,
  type Receiver,
  type ReceiverFilter,
  type ReceiverHealth,
  type Severity,
  type Situation,
  type SituationAction,
  type SituationKind,
} from '../../operations/src';

// Monitoring
export { DeliveriesHealthIndicator, DeliveriesMetrics, type DeliveriesHealth } from '../../monitoring/src';
export {
  Obstacles,
  type CountedOutcome,
  type CurrentObstacle,
  type EndedAttempt,
  type Obstacle,
} from '../../queue/src';

// Hosts without a long-running process
export { DeliveryDrainer, type DrainerOptions, type DrainerReport } from '../../operations/src';

// Errors
export {
  ChannelDefinitionError,
  DatabaseUnreachableError,
  DedupeConflictError,
  DedupeUnsettledError,
  DeliveriesError,
  DeliveriesOptionsError,
  DeliveryNotFoundError,
  DeliveryStateError,
  InvalidDraftError,
  InvalidRequestError,
  OrderedPurgeError,
  RequestTimeoutError,
  SchemaBehindError,
  TransactionRequiredError,
  UnknownChannelError,
} from '../../queue/src';

keepNames(module.exports as object);
