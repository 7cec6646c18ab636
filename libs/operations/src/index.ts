// What the libraries above this one use. Applications import from `nest-deliveries`.
import { keepNames } from '../../options/src';

export { type AuditEvent, type AuditFilter, type AuditPage } from './change/audit';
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
} from './background/operation';
export { ChannelList, type ChannelState } from './overview/channel-list';
export { type Chart, type ChartBucket, type ChartOptions, type Outage } from './overview/chart';
export { DeliveryOperations } from './delivery-operations';
export { emailEventTitle } from './describe/email-events';
export { explainEmailError } from './describe/email-errors';
export { EmailRecipientReader, type EmailRecipients } from './describe/email-recipients';
export type { MessageDelivery, MessageView } from './describe/messages';
export { type MessageField, searchLimit } from './find/message-search';
export { Doctor } from './doctor/doctor';
export type { Finding } from './doctor/finding';
export { type FailureFilter, type FailureGroup, Failures } from './failures/failures';
export { optionalDelay } from './background/delay';
export { groupsText } from './background/preview-text';
export { isFilteredError, wasFiltered, type WithOutcome } from './describe/filtered';
export { hasSucceeded, resultsText } from './background/results';
export { triedReceivers } from './overview/receivers';
export type { EventProgress } from './progress/event-progress';
export type { JobStatus, WaitOptions } from './wait/job-status';
export { withoutPayload } from './find/hide-payload';
export {
  conditionNames,
  conditionTexts,
  type DeliveryConditions,
  conditionKinds,
  isInstant,
  readConditions,
  isUuid,
  listStart,
  ofTenant,
  refuseUnknownKeys,
  selectsHandlers,
  selectedStates,
} from './find/conditions';
export type { Hindrance } from './find/hindrances.sql';
export type { CountedState, StateCounts } from './find/state-counts';
export { handlerOf } from './find/views';
export { read } from './find/read';
export { expiryWarning, type WaitingBehind } from './find/behind';
export { type DeliveryFilter, DeliveryFinder } from './find/delivery-finder';
export { asSkipped, type CancelledDelivery, type RetriedDelivery } from './change/one-delivery';
export { type PauseOptions, type PauseResult, type PauseTarget, type PauseView } from './change/pauses';
export type { ReceiverFilter, ReceiverHealth, SendNowTarget, SentNow } from './overview/receivers';
export { type SearchHit, type SearchOptions } from './find/search';
export type { HandlerFilter, HandlerSettings, HandlerView } from './handlers/handler';
export { activeFirst, problemsOfHandler } from './handlers/handler-health';
export { handledEventTypes, HandlerTable } from './handlers/handler-table';
export {
  eitherDayText,
  eventText,
  lastHourText,
  otherTriggerTexts,
  rateText,
  settingText,
  timingTexts,
} from './handlers/handler-text';
export { type DeliveryRow, Descriptions } from './describe/descriptions';
export { HandlerList, lacksLane, type ListedHandler } from './processes/handler-list';
export { type ProcessView, unsubscribedText, processWorkload } from './processes/process';
export type { Unsubscribed } from '../../queue/src';
export type { Replay, ReplayOptions, ReplayPreview, ReplayRequest, ReplaySkips } from './replay/replay';
export { eventsText, previewText, replayText, whyNoReplay } from './replay/replay-text';
export type { Story, StoryEntry } from './story/story';
export {
  countsLabel,
  statusCountLabels,
  truncatedStoryNotice,
  storyDeliveries,
  entryHeading,
  hitsOutsideStory,
  addsToSearchResults,
  recipientLabels,
  unlistedDeliveriesText,
} from './story/story-words';
export { causeOf, type ErrorCause, errorCauses, errorInWords, type Failure, readFailure } from '../../monitoring/src';
export { checksOmitted } from './situation/rules/finding';
export {
  databaseTrouble,
  explain,
  type Explanation,
  firstLine,
  type Line,
  pendingText,
  plainLine,
} from './situation/text/first-line';
export {
  type Backlog,
  type Receiver,
  type Severity,
  type Situation,
  type SituationAction,
  type SituationKind,
  situationKinds,
} from './situation/situation';
export type {
  AttemptView,
  BlockerView,
  CappedCount,
  DeliveryDetail,
  DeliveryPage,
  DeliverySummary,
  EventView,
} from './find/views';
export { ReceiverNames } from './situation/facts/receiver-names';
export { operationsProviders } from './providers';
export type {
  BulkCount,
  BulkOperation,
  BulkOptions,
  BulkReport,
  BulkRetryOptions,
  ChannelStats,
  ChannelThroughput,
  QueueStats,
  Throughput,
  ThroughputOptions,
} from './deprecated/types';
export { DeliveryDrainer, type DrainerOptions, type DrainerReport } from './delivery-drainer';

keepNames(module.exports as object);
export type { ExtraRun, ScheduleView } from './schedule/schedule';
