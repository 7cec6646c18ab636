// The queue's exports for the libraries that build on it. Applications import from `nest-deliveries`.
import { keepNames } from '../../options/src';

export {
  abandonedSql,
  cancelLocked,
  lockedColumns,
  lockByIds,
  restartAgeBehindSql,
  retryLocked,
  retryRefusal,
  sendLocked,
  skippedError,
} from './upkeep/change/change.sql';
export {
  findMismatches,
  mayReadProcesses,
  type Mismatch,
  readMismatches,
  oldWorkersHint,
} from './channels/applications/mismatches';
export { ProcessReports } from './channels/applications/process-reports';
export {
  type HandlerTiming,
  KnownHandlers,
  type LocalHandler,
  type LocalSource,
  type StoredHandler,
} from './channels/registry/known-handlers';
export { onlyRow } from './database/connections/only-row';
export { outboxPrefix, webhookErrors, webhooksChannel } from './core/delivery/webhook-rows';
export { eraseRepeatsSql, eraseSql, notePurge, notePurgeSql } from './upkeep/clean-up/purge.sql';
export { Schedule } from './core/calendar/schedule';
export {
  hasSchedule,
  hasScheduleOff,
  isSchedulePaused,
  recordTicksSql,
  runsSchedule,
  tickType,
} from './upkeep/schedule/schedule.sql';
export { Ticker } from './upkeep/schedule/ticker';
export { TimeZone } from './core/calendar/time-zone';
export { unsubscribe, type Unsubscribed } from './upkeep/incoming/unsubscribe';
export { LaneControl } from './upkeep/change/lane-control';
export { hurrySql } from './upkeep/change/send-now.sql';
export type {
  ChannelDescriber,
  FoundMessage,
  MessageDescription,
  MessageQuery,
} from './channels/registry/channel-describer';
export { type Channel, ChannelRegistry } from './channels/registry/channel-registry';
export { isCreated } from './channels/registry/early-events';
export { declareEventType } from './channels/registry/unwanted-events';
export {
  type ChannelHandler,
  channelIn,
  channelOptionsOf,
  DeliveryChannel,
  type DeliveryChannelOptions,
  type Drafts,
} from './channels/registry/channel.decorator';
export { type DeclaredLane, laneSettingNames, describeSettingSource } from './channels/registry/declared-lanes';
export { forgetEmailEvents } from './upkeep/clean-up/forget-emails.sql';
export { callSite, describeCallers } from './database/transaction/misuse-warnings';
export { purgeMark } from './upkeep/clean-up/clean-up.sql';
export { type CleanUpBatch, DeliveryCleaner } from './upkeep/clean-up/delivery-cleaner';
export { type CleanUpReport, cleanUpInWords } from './upkeep/clean-up/retention';
export type { Isolation } from './database/clients/application-pool';
export { BatchLoader } from './database/connections/batch-loader';
export type { CallbackTransaction } from './database/transaction/callback-transaction';
export {
  CallerTransaction,
  CallerTransactions,
  callIn,
  type FunctionCall,
  type Transaction,
} from './database/transaction/caller-transaction';
export type { HeldConnections } from './database/transaction/held-connections';
export { codeOf, guardHostConnections, isOutage, isUnreachable } from './database/connections/connection-errors';
export { shortageOf } from './database/connections/shortages';
export { GuardedFunction } from './database/connections/guarded-function';
export { connectionOptionsOf } from './database/connections/connection-options';
export { guardedCall, GuardedStatement, isOpen } from './database/connections/guarded-statement';
export { type CurrentObstacle, obstacleInWords, type Obstacle, Obstacles } from './database/connections/obstacles';
export type { OpenTransaction, TransactionHandle } from './database/clients/adapter';
export { followTransactions } from './database/clients/typeorm/data-source';
export { isPoolTimeoutError } from './database/clients/errors';
export { openTransaction } from './database/clients/registry';
export { citusObstacle, warnOfCitus } from './database/connections/citus-check';
export {
  NamedSql,
  orderValues,
  type Sql,
  type SqlQuery,
  type SqlRunner,
  type SqlValues,
  toQuery,
  type ValuesOf,
} from './database/connections/named-sql';
export { OwnDatabase } from './database/connections/own-database';
export { awaitsItsTime, dueLatestOnlySql, readyInKey } from './workers/claim/ready.sql';
export { copyObstacles } from './workers/claim/copy-check';
export { wakeUpTimeMsOf } from './database/connections/connect-timeout';
export { refusalOf } from './database/connections/connection-refusals';
export { queryParameters, resolveWithPg } from './database/connections/connection-url';
export { isBeingRestored, isCopy, isSubscribed, readSystemIdentifier } from './database/connections/copies.sql';
export {
  checkServer,
  encodingObstacle,
  readOnlyObstacle,
  readServer,
  refusedSettings,
  type ServerProperties,
} from './database/connections/server-check';
export { passwordProblemOf } from './database/connections/missing-password';
export { tlsProblemOf } from './database/connections/tls-errors';
export { QueueSchema } from './database/connections/schema';
export { WorkerDatabase } from './database/connections/worker-database';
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
} from './core/delivery/delivery';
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
} from './core/delivery/outcome';
export { libraryVersion } from './core/process/application';
export { getAsyncValue, withAsyncValue } from './core/process/async-values';
export { slowFromMs, waitsForLongerWork } from './channels/registry/reserved-capacity';
export {
  isByWorker,
  keepPlaceOf,
  lendPlaceIfUnused,
  type LentPlace,
  type PlaceInQueue,
  placeInQueue,
  slotOf,
} from './workers/send/own-waits';
export {
  abortOfOpenAttempt,
  deliveriesOfCall,
  endOfAttempt,
  isProbe,
  noteReceipt,
  noteThrown,
  prolong,
} from './workers/send/running-attempt';
export { detailsOf, withDetails } from './workers/send/outcome-details';
export { framesOf, frameText } from './core/thrown/stack-frames';
export { markUnansweredSql } from './upkeep/change/late-answers.sql';
export { nameHandlerInSpan } from './core/process/tracing';
export { LoggedError } from './core/thrown/logged-error';
export { adviceForThrownOutcome } from './workers/send/thrown-outcome';
export { adviceForJobOption, warnOfJobOptions } from './recording/record/job-options';
export { causesOf, classNameOf, isError, propertyOf } from './core/thrown/thrown';
export type { AroundHandler } from './core/options/around-handler';
export { runningSince } from './core/delivery/claim-token';
export { lastRun } from './core/delivery/last-run';
export { byId, unfinished, unleased } from './core/delivery/row';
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
} from './core/delivery/states.sql';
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
} from './core/errors';
export { handlerLimits, otherHandlers, type OverridesByName } from './core/options/handler-overrides';
export type { ChannelSettings, LaneSettings, RetentionSettings, RetrySettings } from './core/options/channel-settings';
export { markCommandProcess } from './core/options/command-process';
export { parseDatabaseUrl } from './core/options/connection-rule';
export { adminPathToken, deliveriesToken, moduleNameToken } from './core/options/module-name';
export {
  checkEarlyOptions,
  type HealthSettings,
  type LogAttempts,
  type MetricsOptions,
  moduleOptionPath,
  placeOptions,
  queueOptions,
} from './core/options/queue-options';
export { type ResolvedOptions, resolveQueueOptions } from './core/options/resolved-options';
export {
  afterTenantsOf,
  besideLatestOnly,
  emailHandlersChannel,
  eventDestination,
  firstWinsDigest,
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
  inLatestOnlyKeys,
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
  storedDedupeKey,
  storedKey,
  priorities,
  priorityOf,
  shownTenantOf,
  storedLevel,
  storedTenant,
  storedTenantSql,
  scheduleDestination,
  scheduleDestinationSql,
} from './core/delivery/handler-rows';
export { shutdownHooksAdvice } from './core/process/shutdown-hooks';
export { type OutputMode, Outputs, setOutput } from './workers/output/outputs';
export { isOutdated, replacedBySql } from './channels/order/latest-only.sql';
export { inSubjectKeys, isAgeless, isSubjectKey, pendingInLane } from './channels/order/subject-keys';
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
} from './channels/pause/channel-pauses';
export { maxRequestedPauseMs, minPauseMs } from './channels/rates/learned-rate';
export { paceKeys, paceKeySql, type TenantAction, tenantActions } from './channels/rates/pace-keys';
export { Pacer, usedRate } from './channels/rates/pacer';
export { RateLearner } from './channels/rates/rate-learner';
export type { LimitedGroups, RefusedRequest, RequestPace } from './channels/rates/receiver-rate';
export type { Groups } from './channels/rates/refused-groups';
export { ProbedPause, type Trouble } from './channels/pause/probed-pause';
export { endHolds, inHeldHandler, laneHeld } from './channels/pause/lane-holds.sql';
export { Loop } from './core/process/loop';
export { inOwnContext } from './core/process/own-context';
export { createFallbackScheduler, type Scheduler, schedulerClass } from './core/process/scheduler';
export { currentTraceparent } from './core/process/tracing';
export { checkDataSource, dataSourceClass, Queue } from './database/queue';
export { CommitWatch } from './database/wake-up/commit-watch';
export { type RecordedDelivery } from './recording/record/delivery-inserter';
export { DeliveryRecorder, type DraftOf, type RecordedEvent } from './recording/record/delivery-recorder';
export { refuseSecondEvent } from './recording/record/second-event';
export { storableText, strictJson } from './recording/record/strict-json';
export type { BuiltInEvents } from './recording/reactions/built-in-events';
export { type BuiltInEvent, builtInEventKey, type BuiltInEventSource } from './core/delivery/built-in-event';
export { asCause, type Cause, currentCause } from './recording/story/cause';
export { digestOf } from './core/delivery/digest';
export { nameDeliveries, type NameKind, nameKinds, type Names, storedName } from './recording/story/names';
export { callWithStory, storyCall, wholeEvent } from './recording/story/story.sql';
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
  type RecipientLists,
} from './core/delivery/queued-emails';
export { jsonText, maxPayloadBytes, optionalSubject } from './recording/record/check-draft';
export { QueueSeam } from './seam/queue-seam';
export { RuntimeChannels } from './seam/runtime-channels';
export { RuntimeChannel, type RuntimeHandler } from './seam/runtime-channel';
export { committedEarlyKind } from './core/delivery/outcome';
export { TransactionalSends } from './workers/send/transactional-sends';
export { AttemptAbortedError } from './workers/send/attempt-in-flight';
export { retryAfterHeaderMs, retryAfterMs } from './workers/settle/decide-settlement';
export type { ListenState } from './database/wake-up/listener';
export { WakeUps } from './database/wake-up/wake-ups';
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
} from './workers/attempt/attempt-observer';
export type { DeliveredByHand } from './workers/attempt/call-result';
export { maxBriefHoldMs } from './workers/attempt/claim-returns';
export { awaitsRandomBackoff } from './workers/catch-up/catch-up.sql';
export { CatchUps } from './workers/catch-up/catch-ups';
export type { EndedOutage } from './workers/catch-up/outage-retries';
export { DeliveryWorkers, type WorkerPulse } from './workers/worker/delivery-workers';
export { queueProviders } from './providers';
export { purgeHook } from './channels/registry/channel.decorator';
export { type LoneHandler, readWithClaim, type StartLimit, type Tuning, tuning } from './channels/registry/tuning';
export { migrateSchema, schemaStatus, type SchemaStatus } from './seam/deprecated';
export { DeliveriesLifecycleModule } from './workers/worker/lifecycle.module';

keepNames(module.exports as object);
export { channelInWords, deliveriesInWords, durationText } from './core/delivery/in-words';
