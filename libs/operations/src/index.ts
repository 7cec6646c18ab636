// What the libraries above this one use. Applications import from `nest-deliveries`.
//
// This library imports no channel. It knows only the prefix of webhook outboxes, which it neither searches nor deletes,
// and the errors in `error-cause`, the one table that reads a failure, also for webhooks and the portal. Channels
// describe and find their messages through `forOperators`. `npx nest-deliveries` registers the hook of webhooks itself,
// and reads `revivesCancelled` from a table that workers write at startup.
import { keepNames } from '../../options/src';

export { type AuditEvent, type AuditFilter, type AuditPage } from './reading/audit/audit';
export {
  type BeginOptions,
  type GivenUp,
  type Operation,
  type OperationFilter,
  type OperationKind,
  type OperationResults,
  operationKinds,
  type OperationPreview,
  type OperationStatus,
} from './changing/background/operation';
export { ChannelList, type ChannelState } from './judging/overview/channel-list';
export {
  type BacklogPoint,
  type Chart,
  type ChartBucket,
  type ChartOptions,
  Charts,
  maxListedOutages,
  type Outage,
} from './judging/overview/chart';
export { ReceiverList } from './judging/overview/receiver-list';
export { DatabaseClock } from './core/database-clock';
export { outageFailureConditions } from './core/outage-failures';
export { type RecentOutage, RecentOutages } from './judging/overview/recent-outages';
export { deliveryTimeBounds } from '../../monitoring/src';
export { DeliveryOperations } from './delivery-operations';
export { emailEventTitle } from './built-in-channels/reading/email-events';
export { explainEmailError } from './built-in-channels/reading/email-errors';
export type { MessageDelivery, MessageView } from './core/messages';
export { type MessageField, searchLimit } from './reading/search/message-search';
export { Doctor } from './judging/doctor/doctor';
export type { Finding } from './judging/doctor/finding';
export { type FailureFilter, type FailureGroup, Failures } from './reading/failures/failures';
export { optionalDelay } from './changing/background/delay';
export { groupsText } from './changing/background/preview-text';
export { isFilteredError, wasFiltered, type WithOutcome } from './reading/describe/filtered';
export { hasSucceeded, resultsText } from './changing/background/results';
export {
  triedReceivers,
  type ReceiverFilter,
  type ReceiverHealth,
  type SendNowTarget,
  type SentNow,
} from './judging/overview/receivers';
export type { EventProgress } from './reading/progress/event-progress';
export type { JobStatus, WaitOptions } from './reading/wait/job-status';
export { withoutPayload } from './core/hide-payload';
export {
  conditionNames,
  type ConditionSql,
  conditionTexts,
  type DeliveryConditions,
  conditionKinds,
  isInstant,
  noPlace,
  readActor,
  readConditions,
  isUuid,
  listStart,
  matchesSql,
  ofTenant,
  optionalFlag,
  refuseUnknownKeys,
  selectsHandlers,
  selectedStates,
} from './core/conditions';
export type { Hindrance } from './reading/list/hindrances.sql';
export type { CountedState, StateCounts } from './reading/list/state-counts';
export {
  handlerOf,
  type AttemptView,
  type BlockerView,
  type CappedCount,
  type DeliveryDetail,
  type DeliveryPage,
  type DeliverySummary,
  type EventView,
} from './core/views';
export { read } from './core/read';
export { expiryWarning, type WaitingBehind } from './reading/list/behind';
export { type DeliveryFilter, DeliveryFinder } from './reading/list/delivery-finder';
export { asSkipped, type CancelledDelivery, type RetriedDelivery } from './changing/immediate/one-delivery';
export type { PauseOptions, PauseResult } from './changing/immediate/pauses';
export type { PauseTarget, PauseView } from './reading/channels/pause-list';
export { type SearchHit, type SearchOptions } from './reading/search/search';
export type { HandlerFilter, HandlerSettings, HandlerView } from './judging/handlers/handler';
export { activeFirst, problemsOfHandler } from './judging/handlers/handler-health';
export { handledEventTypes, HandlerTable } from './judging/handlers/handler-table';
export {
  eitherDayText,
  eventText,
  lastHourText,
  otherTriggerTexts,
  rateText,
  settingText,
  timingTexts,
} from './judging/handlers/handler-text';
export { type DeliveryRow, Descriptions } from './reading/describe/descriptions';
export { readEnvironment, setEnvironment } from './changing/immediate/environment';
export { Processes } from './changing/immediate/processes';
export { HandlerList, type ListedHandler } from './reading/processes/handler-list';
export { type ProcessView, unsubscribedText, processWorkload } from './reading/processes/process';
export type { Unsubscribed } from '../../queue/src';
export type { Replay, ReplayOptions, ReplayPreview, ReplayRequest, ReplaySkips } from './changing/replay/replay';
export { eventsText, previewText, replayText, whyNoReplay } from './changing/replay/replay-text';
export { distinctivePart, findSimilarNames } from './reading/search/similar-names';
export { StoredSpellings } from './reading/search/stored-spellings';
export type { Story, StoryEntry } from './reading/story/story';
export {
  countsLabel,
  progressLabel,
  statusCountLabels,
  truncatedStoryNotice,
  storyDeliveries,
  entryHeading,
  hitsOutsideStory,
  matchedNameText,
  otherSubjects,
  addsToSearchResults,
  recipientLabels,
  repeatLabel,
  unlistedDeliveriesText,
} from './reading/story/story-words';
export { failedAttemptsText, successDetails } from './reading/story/success-words';
export { causeOf, type ErrorCause, errorCauses, errorInWords, type Failure, readFailure } from '../../monitoring/src';
export { checksOmitted } from './judging/situation/rules/finding';
export {
  databaseTrouble,
  explain,
  type Explanation,
  firstLine,
  type Line,
  pendingText,
  plainLine,
} from './judging/situation/text/first-line';
export {
  type Backlog,
  type Severity,
  type Situation,
  type SituationAction,
  type SituationKind,
  situationKinds,
} from './judging/situation/situation';
export type { Receiver } from './core/receiver';
export { ReceiverFinder } from './reading/describe/receiver-finder';
export { ReceiverNames } from './reading/describe/receiver-names';
export { operationsProviders } from './providers';
export { DeliveryDrainer, type DrainerOptions, type DrainerReport } from './delivery-drainer';

keepNames(module.exports as object);
export type {
  EventScheduleFilter,
  EventSchedulePage,
  EventScheduleTarget,
  EventScheduleView,
  ExtraTick,
} from './reading/schedule/event-schedule';
export type { ExtraRun, ScheduleView } from './reading/schedule/schedule';
