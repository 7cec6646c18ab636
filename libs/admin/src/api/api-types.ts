// The types from which `npm run build:openapi` writes the models of the admin API's OpenAPI document.
import type * as Operations from '../../../operations/src';
import type { DeliveryStatus } from '../../../queue/src';
import type { EmailRecipients } from '../email-recipients';
import type * as Bodies from './request-bodies';

/** A delivery as the JSON API shows it to one operator. */
export interface ShownDelivery extends Operations.DeliveryDetail {
  /** Whether you may see payloads and recipients. */
  readonly payloadShown: boolean;
  /** Only for a queued email that has not been sent, and only if you may see payloads. */
  readonly emailRecipients?: EmailRecipients;
}

/** The situation with the sentences that the dashboard shows for it. */
export interface ExplainedSituation extends Operations.Situation {
  /** The sentence at the top of the dashboard, with times in UTC. */
  readonly line: string;
  /** The start of `line`. */
  readonly headline: string;
  /** The rest of `line`. */
  readonly details: string;
}

export interface BegunReplay extends Operations.Replay {
  readonly warnings: readonly string[];
}

interface ErrorBody {
  readonly statusCode: number;
  /** A code such as `DELIVERIES_STATE`. */
  readonly code: string;
  readonly error?: string;
  readonly message: string;
  /** With 400: the invalid argument. */
  readonly path?: string;
  /** With 409: the status of the delivery. */
  readonly status?: DeliveryStatus;
  /** With 409: whether the delivery is in flight. */
  readonly inFlight?: boolean;
  /** With 404: whether clean-up has abandoned its key. */
  readonly abandoned?: boolean;
}

/**
 * The named models, whose names generated clients give to their types. A model replaces one of the application with the
 * same name, so add only what a route returns or accepts. Nested objects without a name are described in place.
 */
export interface Schemas {
  AttemptModel: Operations.AttemptView;
  AuditEventModel: Operations.AuditEvent;
  AuditPageModel: Operations.AuditPage;
  BacklogModel: Operations.Backlog;
  BegunReplayModel: BegunReplay;
  BlockerModel: Operations.BlockerView;
  BucketModel: Operations.ChartBucket;
  CancelledModel: Operations.CancelledDelivery;
  ChannelModel: Operations.ChannelState;
  ChartModel: Operations.Chart;
  CountModel: Operations.CappedCount & Partial<Operations.OperationPreview>;
  CountOfModel: NonNullable<Operations.Situation['receivers']>;
  DeliveryDetailModel: ShownDelivery;
  DeliveryGroupModel: NonNullable<Operations.OperationPreview['groups']>[number];
  DeliveryPageModel: Operations.DeliveryPage;
  DeliverySummaryModel: Operations.DeliverySummary;
  EmailRecipientsModel: EmailRecipients;
  ErrorModel: ErrorBody;
  EventModel: Operations.EventView;
  EventScheduleModel: Operations.EventScheduleView;
  EventSchedulePageModel: Operations.EventSchedulePage;
  EventScheduleTargetModel: Operations.EventScheduleTarget;
  ExtraRunModel: Operations.ExtraRun;
  ExtraTickModel: Operations.ExtraTick;
  FailedAttemptsModel: NonNullable<Operations.MessageDelivery['failedAttempts']>;
  FailureGroupModel: Operations.FailureGroup;
  GivenUpModel: Operations.GivenUp;
  HandlerModel: Operations.HandlerView;
  HitModel: Operations.SearchHit;
  LastHourModel: NonNullable<Operations.Situation['lastHour']>;
  MessageDeliveryModel: Operations.MessageDelivery;
  MessageViewModel: Operations.MessageView;
  OperationModel: Operations.Operation;
  OperationResultsModel: Operations.OperationResults;
  OutageModel: Operations.Outage;
  PauseModel: Operations.PauseView;
  PauseResultModel: Operations.PauseResult;
  ProblemModel: Operations.Situation;
  ProcessHandlerModel: Operations.ProcessView['handlers'][number];
  ProcessModel: Operations.ProcessView;
  ReceiverModel: Operations.ReceiverHealth;
  ReceiverNameModel: Operations.Receiver;
  ReplayModel: Operations.Replay;
  ReplayPreviewModel: Operations.ReplayPreview;
  ReplaySkipsModel: Operations.ReplaySkips;
  RetriedModel: Operations.RetriedDelivery;
  RetriesModel: NonNullable<Operations.Situation['retries']>[number];
  RunsModel: Operations.HandlerView['lastHour'][number];
  ScheduleModel: Operations.ScheduleView;
  SentNowModel: Operations.SentNow;
  SituationModel: ExplainedSituation;
  StoryEntryModel: Operations.StoryEntry;
  StoryModel: Operations.Story;
  UnsubscribedModel: Operations.Unsubscribed;

  BeginBody: Bodies.BeginBody;
  ConditionsModel: Bodies.ConditionsBody;
  NoArgumentsBody: object;
  PauseBody: Bodies.PauseBody;
  ReplayBody: Bodies.ReplayBody;
  ResumeBody: Operations.PauseTarget;
  RetryBody: Bodies.RetryBody;
  RunNowBody: Bodies.RunNowBody;
  SendNowBody: Bodies.SendNowBody;
  UnsubscribeBody: Bodies.UnsubscribeBody;
}

/** The strings that are UUIDs. */
export type UuidFields = [
  Pick<Operations.BlockerView, 'id'>,
  Pick<Operations.AuditEvent, 'deliveryId'>,
  Pick<Operations.DeliveryDetail, 'id' | 'eventId' | 'dedupeKeyTakenBy'>,
  Pick<Operations.EventView, 'id'>,
  Pick<Operations.ExtraRun, 'deliveryId'>,
  Pick<Operations.FailureGroup, 'deliveryId'>,
  Pick<Operations.MessageDelivery, 'id' | 'replacedBy'>,
  Pick<Operations.Operation, 'id'>,
  Pick<Operations.ProcessView, 'id'>,
  Pick<Operations.Replay, 'id'>,
  Pick<Operations.ReplayRequest, 'eventId'>,
  Pick<Operations.SentNow, 'id'>,
  Pick<Bodies.SendNowBody, 'id'>,
];

/** The fields that every response has, although their types allow `undefined`. */
export type AlwaysPresentFields = [
  Pick<Operations.DeliveryDetail, 'payload' | 'recipient' | 'content' | 'message' | 'output'>,
  Pick<Operations.EventView, 'payload'>,
  Pick<Operations.DeliverySummary, 'state' | 'startedAt' | 'waitedMs' | 'durationMs' | 'process'>,
  Pick<Operations.DeliverySummary, 'title' | 'subject' | 'customer' | 'receiverName' | 'handler'>,
  Pick<Operations.FailureGroup, 'handler'>,
  Pick<Operations.ReceiverHealth, 'cause'>,
  Pick<Operations.Situation, 'harm' | 'handler' | 'cause' | 'title' | 'averageMs' | 'place'>,
  Pick<Operations.Situation, 'stuck' | 'blocked' | 'running' | 'failures'>,
];

/** The objects whose fields, and the strings whose values, the document doesn't promise. */
export type UndescribedFields = [
  Pick<Operations.DeliveryDetail, 'body'>,
  Pick<Operations.FailureGroup, 'conditions'>,
  Pick<Operations.HandlerView, 'settings'>,
  Pick<Operations.Operation, 'conditions'>,
  Pick<Extract<Operations.SearchHit, { conditions: object }>, 'conditions'>,
  Pick<Operations.Situation, 'statement' | 'messages' | 'actions'>,
  Pick<Operations.StoryEntry, 'counts' | 'repeats'>,
];
