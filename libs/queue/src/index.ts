// The queue's exports for the libraries that build on it. Applications import from `nest-deliveries`.
import { keepNames } from '../../options/src';

export {
  abandonedSql,
  cancelLocked,
  lockedColumns,
  lockByIds,
  retryLocked,
  retryRefusal,
  sendLocked,
  skippedError,
} from './change/change.sql';
export {
  findMismatches,
  mayReadProcesses,
  type Mismatch,
  readMismatches,
  oldWorkersHint,
} from './applications/mismatches';
export { ProcessReports } from './applications/process-reports';
export {
  type HandlerTiming,
  KnownHandlers,
  type LocalHandler,
  type LocalSource,
  type StoredHandler,
} from './channel/known-handlers';
export { eraseSql, notePurge } from './clean-up/purge.sql';
export { Schedule } from './calendar/schedule';
export {
  hasSchedule,
  hasScheduleOff,
  isSchedulePaused,
  recordTicksSql,
  runsSchedule,
  tickType,
} from './schedule/schedule.sql';
export { Ticker } from './schedule/ticker';
export { TimeZone } from './calendar/time-zone';
export { unsubscribe, type Unsubscribed } from './incoming/unsubscribe';
export { LaneControl } from './change/lane-control';
export { hurrySql } from './change/send-now.sql';
export type { ChannelDescriber, FoundMessage, MessageDescription, MessageQuery } from './channel/channel-describer';
export { type Channel, ChannelRegistry } from './channel/channel-registry';
export { isCreated } from './channel/early-events';
export { declareEventType } from './channel/unwanted-events';
export {
  type ChannelHandler,
  channelIn,
  channelOptionsOf,
  DeliveryChannel,
  type DeliveryChannelOptions,
  type Drafts,
} from './channel/channel.decorator';
export { type DeclaredLane, laneSettingNames, describeSettingSource } from './channel/declared-lanes';
export { forgetEmailEvents } from './clean-up/forget-emails.sql';
export { callSite, describeCallers } from './transaction/misuse-warnings';
export { purgeMark } from './clean-up/clean-up.sql';
export { type CleanUpBatch, DeliveryCleaner } from './clean-up/delivery-cleaner';
export { type CleanUpReport, cleanUpInWords } from './clean-up/retention';
export type { Isolation } from './clients/application-pool';
export { BatchLoader } from './database/batch-loader';
export type { CallbackTransaction } from './transaction/callback-transaction';
export {
  CallerTransaction,
  CallerTransactions,
  callIn,
  type FunctionCall,
  type Transaction,
} from './transaction/caller-transaction';
export type { HeldConnections } from './transaction/held-connections';
export { codeOf, guardHostConnections, isOutage, isUnreachable } from './database/connection-errors';
export { shortageOf } from './database/shortages';
export { GuardedFunction } from './database/guarded-function';
export { connectionOptionsOf } from './database/connection-options';
export { guardedCall, GuardedStatement, isOpen } from './database/guarded-statement';
export { type CurrentObstacle, obstacleInWords, type Obstacle, Obstacles } from './database/obstacles';
export type { OpenTransaction, TransactionHandle } from './clients/adapter';
export { followTransactions } from './clients/typeorm/data-source';
export { isPoolTimeoutError } from './clients/errors';
export { openTransaction } from './clients/registry';
export { citusObstacle, warnOfCitus } from './database/citus-check';
export { OwnDatabase } from './database/own-database';
export { awaitsItsTime, dueLatestOnlySql, readyInKey } from './claim/ready.sql';
export { copyObstacles } from './claim/copy-check';
export { wakeUpTimeMsOf } from './database/connect-timeout';
export { refusalOf } from './database/connection-refusals';
export { resolveWithPg } from './database/connection-url';
export { isBeingRestored, isCopy, isSubscribed, readSystemIdentifier } from './database/copies.sql';
export {
  checkServer,
  encodingObstacle,
  readOnlyObstacle,
  readServer,
  refusedSettings,
  type ServerProperties,
} from './database/server-check';
export { passwordProblemOf } from './database/missing-password';
export { tlsProblemOf } from './database/tls-errors';
export { QueueSchema } from './database/schema';
export { WorkerDatabase, type WorkerStatement } from './database/worker-database';
export {
  type Attempt,
  type AttemptOutcome,
  attemptOutcomes,
  type Delivery,
  type DeliveryDraft,
  type DeliveryEvent,
  type DeliveryStatus,
  deliveryStatuses,
  DraftQuery,
  draftsFrom,
} from './delivery/delivery';
export {
  cancelled,
  claimLostKind,
  failed,
  isOutcome,
  kindOfThrown,
  kindPattern,
  type Outcome,
  postponed,
  retry,
  type RetryAfter,
  skipped,
  readOutcome,
  succeeded,
  shutdownKind,
  unnamedKind,
} from './delivery/outcome';
export { libraryVersion } from './process/application';
export { getAsyncValue, withAsyncValue } from './process/async-values';
export { slowFromMs, waitsForLongerWork } from './channel/reserved-capacity';
export {
  isByWorker,
  keepPlaceOf,
  lendPlaceIfUnused,
  type LentPlace,
  type PlaceInQueue,
  placeInQueue,
  slotOf,
} from './send/own-waits';
export {
  abortOfOpenAttempt,
  deliveriesOfCall,
  endOfAttempt,
  isProbe,
  noteReceipt,
  noteThrown,
  prolong,
} from './send/running-attempt';
export { detailsOf, withDetails } from './send/outcome-details';
export { framesOf, frameText } from './send/stack-frames';
export { markUnansweredSql } from './change/late-answers.sql';
export { nameHandlerInSpan } from './process/tracing';
export { LoggedError } from './send/logged-error';
export { adviceForThrownOutcome } from './send/thrown-outcome';
export { adviceForJobOption, warnOfJobOptions } from './record/job-options';
export { causesOf, classNameOf, isError, propertyOf } from './process/thrown';
export type { AroundHandler } from './transaction/around-handler';
export { runningSince } from './delivery/claim-token';
export { lastRun } from './delivery/last-run';
export { byId, unfinished, unleased } from './delivery/row';
export {
  headSql,
  inEachIndex,
  inState,
  isBehind,
  isBlocked,
  isInFlight,
  isPostponed,
  isScheduled,
  isWaiting,
  lastFailureSql,
  type PendingState,
  pendingStates,
  lastErrorPlaceSql,
  stateSql,
  pendingIndexes,
} from './delivery/states.sql';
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
} from './errors';
export { handlerLimits, otherHandlers, type OverridesByName } from './options/handler-overrides';
export type { ChannelSettings, LaneSettings, RetentionSettings, RetrySettings } from './options/channel-settings';
export { markCommandProcess } from './options/command-process';
export { parseDatabaseUrl } from './options/connection-rule';
export { adminPathToken, deliveriesToken, moduleNameToken } from './options/module-name';
export {
  checkEarlyOptions,
  type HealthSettings,
  type LogAttempts,
  type MetricsOptions,
  moduleOptionPath,
  placeOptions,
  queueOptions,
} from './options/queue-options';
export { type ResolvedOptions, resolveQueueOptions } from './options/resolved-options';
export {
  afterTenantsOf,
  besideLatestOnly,
  emailHandlersChannel,
  eventDestination,
  handlerChannels,
  hasLaneInEveryRelease,
  handlerNameOf,
  handlerNameSql,
  handlersChannel,
  handlerTenantOf,
  hasHandlers,
  hasLanePerHandler,
  hasLatestOnlyKey,
  inboxDestination,
  inboxSenderOf,
  incomingOf,
  incomingOfSql,
  inKeysOfHandler,
  inTenantsOf,
  inTenantsOfHandler,
  isIncoming,
  isLatestOnly,
  isOfHandler,
  isTenantOfHandler,
  isHandlerChannelSql,
  plainKey,
  preparedOf,
  parseReactionType,
  type ReactionTrigger,
  reactionType,
  replacedByPrefix,
  wasReplaced,
  storedKey,
  priorities,
  priorityOf,
  shownTenantOf,
  storedLevel,
  storedTenant,
  storedTenantSql,
  scheduleDestination,
  scheduleDestinationSql,
} from './delivery/handler-rows';
export { shutdownHooksAdvice } from './process/shutdown-hooks';
export { type OutputMode, Outputs, setOutput } from './output/outputs';
export { isOutdated, replacedBySql } from './order/latest-only.sql';
export { inSubjectKeys, isSubjectKey, pendingInLane } from './order/subject-keys';
export {
  ChannelPauses,
  everyChannel,
  isPauseInForce,
  isHold,
  isOwnPause,
  isPaused,
  channelPaused,
  lanePaused,
  pausedAsCopy,
  pausedByOption,
} from './pause/channel-pauses';
export { maxRequestedPauseMs, minPauseMs } from './pause/learned-rate';
export { Pacer, usedRate } from './pause/pacer';
export { RateLearner } from './pause/rate-learner';
export type { LimitedGroups, RefusedRequest, RequestPace } from './pause/receiver-rate';
export type { Groups } from './pause/refused-groups';
export { ProbedPause, type Trouble } from './pause/probed-pause';
export { endHolds, inHeldHandler, laneHeld } from './pause/lane-holds.sql';
export { Loop } from './process/loop';
export { inOwnContext } from './process/own-context';
export { createFallbackScheduler, type Scheduler, schedulerClass } from './process/scheduler';
export { currentTraceparent } from './process/tracing';
export { checkDataSource, dataSourceClass, Queue } from './queue';
export { CommitWatch } from './wake-up/commit-watch';
export { type RecordedDelivery } from './record/delivery-inserter';
export { DeliveryRecorder, type DraftOf, type RecordedEvent } from './record/delivery-recorder';
export { refuseSecondEvent } from './record/second-event';
export { storableText, strictJson } from './record/strict-json';
export { asCause, type Cause, currentCause } from './story/cause';
export { digestOf } from './delivery/digest';
export { nameDeliveries, type NameKind, nameKinds, type Names, storedName } from './story/names';
export { callWithStory, storyCall, wholeEvent } from './story/story.sql';
export {
  type MessageSink,
  type MessageSource,
  messageSourceKey,
  messageSourceOf,
  type SourcedMessage,
  type SourceProblem,
} from './seam/message-source';
export {
  addressSubject,
  type EmailReceipt,
  copyDeferredKind,
  type EmailProgress,
  isAddressSubject,
  queuedEmailLabelSql,
  queuedEmailHandler,
  queuedEmailType,
} from './delivery/queued-emails';
export { jsonText, maxPayloadBytes } from './record/check-draft';
export { QueueSeam } from './seam/queue-seam';
export { RuntimeChannels } from './seam/runtime-channels';
export { RuntimeChannel, type RuntimeHandler } from './seam/runtime-channel';
export { committedEarlyKind } from './delivery/outcome';
export { TransactionalSends } from './transaction/transactional-sends';
export { AttemptAbortedError } from './send/attempt-in-flight';
export { retryAfterHeaderMs, retryAfterMs } from './settle/decide-settlement';
export type { ListenState } from './wake-up/listener';
export { WakeUps } from './wake-up/wake-ups';
export {
  attemptChannel,
  AttemptObserver,
  AttemptTally,
  type CountedOutcome,
  countedOutcomes,
  durationBounds,
  Durations,
  EndedAttempt,
  type EndedSend,
  type SendSubscriber,
} from './attempt/attempt-observer';
export type { DeliveredByHand } from './attempt/call-result';
export { DeliveryWorkers, type WorkerPulse } from './worker/delivery-workers';
export { queueProviders } from './providers';
export { purgeHook } from './channel/channel.decorator';
export { readWithClaim, type StartLimit, type Tuning, tuning } from './channel/tuning';
export { migrateSchema, schemaStatus, type SchemaStatus } from './deprecated';
export { LifecycleModule } from './worker/lifecycle.module';

keepNames(module.exports as object);
export { channelInWords, deliveriesInWords, durationText } from './delivery/in-words';
