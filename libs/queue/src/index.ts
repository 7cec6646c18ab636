// What other libraries use of the queue, from its lowest layer up. Applications import from `nest-deliveries`.
import { keepNames } from '../../options/src';

// Deliveries, their outcomes, and how they are stored
export { type BuiltInEvent, builtInEventKey, type BuiltInEventSource } from './core/delivery/built-in-event';
export { runningSince } from './core/delivery/claim-token';
export { isCrashCounted, minCrashesToSendAlone } from './core/delivery/crashes';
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
export { digestOf } from './core/delivery/digest';
export {
  afterTenantsOf,
  besideLatestOnly,
  emailHandlersChannel,
  eventDestination,
  dedupeDigests,
  dedupeKeyTakenBySql,
  isDedupedUntilEndedSql,
  handlerChannels,
  handlerNameOf,
  handlerNameSql,
  handlersChannel,
  handlerTenantOf,
  hasHandlers,
  hasLatestOnlyKey,
  inboxDestination,
  inboxSenderOf,
  incomingOf,
  incomingOfSql,
  inKeysOfHandler,
  inLatestOnlyKeys,
  inTenantsOf,
  inTenantsOfHandler,
  isHandlerChannelSql,
  isIncoming,
  isLatestOnly,
  isReplacedTick,
  isReplacedTickSql,
  isOfHandler,
  isTenantOfHandler,
  parseReactionType,
  plainKey,
  preparedOf,
  priorities,
  priorityOf,
  type ReactionTrigger,
  reactionType,
  replacedByPrefix,
  scheduleDestination,
  scheduleDestinationSql,
  shownTenantOf,
  storedDedupeKey,
  storedKey,
  storedLevel,
  storedTenant,
  storedTenantSql,
  wasReplaced,
} from './core/delivery/handler-rows';
export { channelInWords, deliveriesInWords, durationText } from './core/delivery/in-words';
export { lastRun } from './core/delivery/last-run';
export {
  cancelled,
  committedEarlyKind,
  copyDeferredKind,
  failed,
  isOutcome,
  kindOfThrown,
  kindPattern,
  type Outcome,
  postponed,
  readOutcome,
  retry,
  type RetryAfter,
  shutdownKind,
  skipped,
  succeeded,
  unnamedKind,
  timeoutKind,
  copyLostReason,
  isSkipReason,
} from './core/delivery/outcome';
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
  lastErrorPlaceSql,
  lastFailureSql,
  pendingIndexes,
  type PendingState,
  pendingStates,
  stateSql,
} from './core/delivery/states.sql';

// What is stored for emails and webhooks
export {
  addressSubject,
  emailExpiredReason,
  isAddressSubject,
  type QueuedEmailAccess,
  queuedEmailHandler,
  queuedEmailLabelSql,
  queuedEmailType,
  type RecipientLists,
} from './core/built-in-channels/email-rows';
export { outboxPrefix, webhookErrors, webhooksChannel } from './core/built-in-channels/webhook-rows';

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
} from './core/errors';
export { LoggedError } from './core/thrown/logged-error';
export { framesOf, frameText } from './core/thrown/stack-frames';
export { causesOf, classNameOf, isError, propertyOf } from './core/thrown/thrown';

// Options
export type { AroundHandler, RequestOfHandler } from './core/options/around-handler';
export type { ChannelSettings, LaneSettings, RetentionSettings, RetrySettings } from './core/options/channel-settings';
export { markCommandProcess } from './core/options/command-process';
export { parseDatabaseUrl } from './core/options/connection-rule';
export { handlerLimits, otherHandlers, type OverridesByName } from './core/options/handler-overrides';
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

// Cron expressions and time zones
export { cronExample, parseSchedule, parseZone, type Refuse, zoneExample } from './core/calendar/parse';
export { Schedule } from './core/calendar/schedule';
export { TimeZone } from './core/calendar/time-zone';

// Loops, async context and tracing
export { getAsyncValue, withAsyncValue } from './core/process/async-values';
export { Loop } from './core/process/loop';
export { inOwnContext } from './core/process/own-context';
export { createFallbackScheduler, type Scheduler, schedulerClass } from './core/process/scheduler';
export { shutdownHooksAdvice } from './core/process/shutdown-hooks';
export { currentTraceparent, nameHandlerInSpan } from './core/process/tracing';

// The module's own connections, and the checks of the server
export { BatchLoader } from './database/connections/batch-loader';
export { citusObstacle, warnOfCitus } from './database/connections/citus-check';
export { wakeUpTimeMsOf } from './database/connections/connect-timeout';
export { codeOf, isMissingRight, isOutage, isUnreachable } from './database/connections/connection-errors';
export { guardHostConnections } from './database/connections/error-listeners';
export { refusalOf } from './database/connections/connection-refusals';
export { queryParameters, resolveWithPg } from './database/connections/connection-url';
export { isBeingRestored, isCopy, isSubscribed, readSystemIdentifier } from './database/connections/copies.sql';
export { GuardedFunction } from './database/connections/guarded-function';
export { guardedCall, GuardedStatement, isOpen } from './database/connections/guarded-statement';
export { passwordProblemOf } from './database/connections/missing-password';
export {
  NamedSql,
  orderValues,
  placeholders,
  type Sql,
  type SqlQuery,
  type SqlRunner,
  type SqlValues,
  toQuery,
  type ValuesOf,
} from './database/connections/named-sql';
export { type CurrentObstacle, type Obstacle, obstacleInWords, Obstacles } from './database/connections/obstacles';
export { onlyRow } from './database/connections/only-row';
export { OwnDatabase } from './database/connections/own-database';
export { QueueSchema } from './database/connections/schema';
export { grantsScript } from './database/rights/grants-script';
export { missingGrants } from './database/rights/missing-grants';
export {
  neededFunctions,
  neededRights,
  ownerOnlyTables,
  type Part,
  partNames,
  partOf,
} from './database/rights/needed-rights';
export { rateLimitRights } from './database/rights/required-rights';
export {
  checkServer,
  encodingObstacle,
  readOnlyObstacle,
  readServer,
  refusedSettings,
  type ServerProperties,
} from './database/connections/server-check';
export { shortageOf } from './database/connections/shortages';
export { tlsProblemOf } from './database/connections/tls-errors';
export { WorkerDatabase } from './database/connections/worker-database';
export { Queue } from './database/queue';
export { checkDataSource, dataSourceClass } from './database/find-data-source';

// The application's clients and transactions
export type { TransactionHandle } from './database/clients/adapter';
export type { Isolation } from './database/clients/application-pool';
export { isPoolTimeoutError } from './database/clients/errors';
export { openTransaction } from './database/clients/registry';
export { followTransactions } from './database/clients/typeorm/data-source';
export type { CallbackTransaction } from './database/transaction/callback-transaction';
export { CallerTransaction, type Transaction } from './database/transaction/caller-transaction';
export { CallerTransactions } from './database/transaction/caller-transactions';
export { callIn, type FunctionCall } from './database/transaction/entry-statements';
export type { BorrowedConnections } from './database/transaction/borrowed-connections';
export { callSite, describeCallers } from './database/transaction/call-sites';

// Wake-ups
export { CommitWatch } from './database/wake-up/commit-watch';
export { WakeUps } from './database/wake-up/wake-ups';

// The channels, handlers and applications that exist
export { findMismatches, mayReadProcesses, type Mismatch, readMismatches } from './channels/applications/mismatches';
export { type EnvironmentName, environmentNames } from './database/environment';
export { ProcessReports } from './channels/applications/process-reports';
export type {
  ChannelDescriber,
  FoundMessage,
  MessageDescription,
  MessageQuery,
  ReceiverState,
} from './channels/registry/channel-describer';
export { type Channel, ChannelRegistry } from './channels/registry/channel-registry';
export {
  type ChannelHandler,
  channelIn,
  channelOptionsOf,
  DeliveryChannel,
  type DeliveryChannelOptions,
  type Drafts,
  purgeHook,
} from './channels/registry/channel.decorator';
export { type DeclaredLane, describeSettingSource, laneSettingNames } from './channels/registry/declared-lanes';
export { isCreated } from './channels/registry/early-events';
export {
  type HandlerTiming,
  KnownHandlers,
  type LocalHandler,
  type LocalSource,
  type StoredHandler,
} from './channels/registry/known-handlers';
export { slowFromMs, waitsForLongerWork } from './channels/registry/reserved-capacity';
export { type HandlerRules, type StartLimit, type Tuning, tuning } from './channels/registry/tuning';
export { declareEventType } from './channels/registry/unwanted-events';

// Ordering keys, pauses and rate limits
export { isOutdated, replacedBySql } from './channels/order/latest-only.sql';
export { inSubjectKeys, isAgeless, isSubjectKey, pendingInLane } from './channels/order/subject-keys';
export { ChannelPauses } from './channels/pause/channel-pauses';
export {
  everyChannel,
  isHold,
  isOwnPause,
  isPaused,
  isPauseInForce,
  lanePaused,
  pausedAsCopy,
  pausedByOption,
} from './channels/pause/pauses.sql';
export { endHolds } from './channels/pause/lane-holds.sql';
export { inHeldHandler, laneHeld } from './channels/pause/lane-row.sql';
export { ProbedPause, type Trouble } from './channels/pause/probed-pause';
export { maxRequestedPauseMs, minPauseMs } from './channels/rates/learned-rate';
export { paceKeys, paceKeySql, type TenantAction, tenantActions } from './channels/rates/pace-keys';
export { Pacer, usedRate } from './channels/rates/pacer';
export { RateLearner } from './channels/rates/rate-learner';
export type { LimitedGroups, RefusedRequest, RequestPace } from './channels/rates/receiver-rate';
export type { Groups } from './channels/rates/refused-groups';

// Recording
export type { BuiltInEvents } from './recording/reactions/built-in-events';
export { eraseOwnedEvents } from './recording/reactions/owned-events';
export { insertIncomingSql } from './core/delivery/incoming.sql';
export { jsonText, maxPayloadBytes, optionalSubjects } from './recording/record/check-draft';
export type { RecordedDelivery, RecordedEvent } from './recording/record/plan';
export { DeliveryRecorder, type DraftOf } from './recording/record/delivery-recorder';
export { adviceForJobOption, jobOptionError } from './recording/record/job-options';
export { refuseSurplusArgument } from './recording/record/surplus-argument';
export { applyClassRules } from './recording/record/instances/class-rules';
export { getterNamesOf, hasToJson } from './recording/record/instances/reflection';
export { storableText, strictJson } from './recording/record/strict-json';
export { withGetters } from './recording/record/instances/with-getters';
export type { RowKey, RowKind } from './recording/rows/row-kind';
export { asCause, currentCause } from './recording/story/cause';
export { nameDeliveries, type Names, storedName } from './recording/story/names';
export { callWithStory, isOfWholeEventSql, storyCall, wholeEvent } from './recording/story/story.sql';

// Operators' changes, clean-up, subscriptions and schedules
export {
  abandonedSql,
  cancelLocked,
  lockByIds,
  lockedColumns,
  restartAgeBehindSql,
  retryLocked,
  retryRefusal,
  sendLocked,
  skippedError,
} from './upkeep/change/change.sql';
export { LaneControl } from './upkeep/change/lane-control';
export { hurrySql } from './upkeep/change/send-now.sql';
export { emptyEventsSql, purgeMark } from './upkeep/clean-up/events.sql';
export { type CleanUpBatch, DeliveryCleaner } from './upkeep/clean-up/delivery-cleaner';
export { eraseRepeatsSql, eraseSql, notePurge, notePurgeSql } from './upkeep/clean-up/purge.sql';
export { cleanUpInWords, type CleanUpReport } from './upkeep/clean-up/tally';
export { unsubscribe, type Unsubscribed } from './upkeep/incoming/unsubscribe';
export {
  hasSchedule,
  hasScheduleOff,
  isSchedulePaused,
  recordTicksSql,
  runsSchedule,
  tickType,
} from './upkeep/schedule/schedule.sql';
export { intervalText, readEventScheduleId } from './recording/record/schedules/read-schedule';
export type { ScheduledEvent, ScheduleOptions } from './recording/record/schedules/schedule-options';
export { Ticker } from './upkeep/schedule/ticker';

// A running attempt
export { type OutputMode, Outputs, setOutput } from './workers/output/outputs';
export { AttemptAbortedError } from './workers/send/attempt-in-flight';
export { detailsOf, withDetails } from './workers/send/outcome-details';
export { isByWorker, keepPlaceOf, slotOf } from './workers/send/own-waits';
export { lendPlaceIfUnused, type LentPlace } from './workers/send/lent-place';
export { type PlaceInQueue, placeInQueue } from './workers/send/place-in-queue';
export {
  deliveriesOfCall,
  endOfAttempt,
  isPastExpiry,
  isProbe,
  noteReceipt,
  noteThrown,
  prolong,
  readWithClaim,
  storedNumberOf,
} from './workers/send/running-attempt';
export { noteLostCopy } from './workers/send/lost-copy';
export { adviceForThrownOutcome } from './workers/send/thrown-outcome';
export { TransactionalSends } from './workers/send/transactional-sends';

// Workers
export { AttemptObserver, type EndedSend, type SendSubscriber } from './workers/attempt/attempt-observer';
export { AttemptTally, type CountedOutcome, countedOutcomes } from './workers/attempt/attempt-tally';
export { attemptChannel, EndedAttempt } from './workers/attempt/ended-attempt';
export { durationBounds, Durations } from './workers/attempt/durations';
export { deliveryTimeStartMs } from './workers/attempt/delivery-time';
export type { DeliveredByHand } from './workers/attempt/finished-delivery';
export { maxBriefHoldMs } from './workers/attempt/claim-returns';
export { awaitsRandomBackoff } from './workers/catch-up/earliest-retry.sql';
export { CatchUps } from './workers/catch-up/catch-ups';
export type { EndedOutage } from './workers/catch-up/outage-catch-up';
export { copyObstacles } from './workers/claim/copy-check';
export { awaitsItsTime, dueLatestOnlySql, readyInKey } from './workers/claim/ready.sql';
export { retryAfterHeaderMs, retryAfterMs } from './workers/settle/retry-after';
export { DeliveryWorkers, type WorkerPulse } from './workers/worker/delivery-workers';
export { DeliveriesLifecycleModule } from './workers/worker/lifecycle.module';

// The seam and the providers
export { queueProviders } from './providers';
export {
  type MessageSink,
  type MessageSource,
  messageSourceKey,
  messageSourceOf,
  type SourcedMessage,
  type SourceProblem,
} from './seam/message-source';
export { QueueSeam } from './seam/queue-seam';
export { RuntimeChannel, type RuntimeHandler } from './seam/runtime-channel';

keepNames(module.exports as object);
