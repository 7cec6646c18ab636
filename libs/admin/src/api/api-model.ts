import type { Duration } from '../../../options/src';
import {
  type AttemptOutcome,
  attemptOutcomes,
  type DeliveryStatus,
  deliveryStatuses,
  handlersChannel,
  type PendingState,
  pendingStates,
} from '../../../queue/src';
import {
  type AttemptView,
  type AuditEvent,
  type AuditPage,
  type Backlog,
  type BlockerView,
  type CancelledDelivery,
  type CappedCount,
  type ChannelState,
  type Chart,
  type ChartBucket,
  conditionNames,
  type FailureGroup,
  type OperationResults,
  conditionTexts,
  type DeliveryConditions,
  type DeliveryDetail,
  type DeliveryPage,
  type DeliverySummary,
  type ErrorCause,
  errorCauses,
  type EventView,
  type GivenUp,
  isInstant,
  type MessageDelivery,
  type MessageField,
  type MessageView,
  type Operation,
  type OperationKind,
  operationKinds,
  type OperationStatus,
  type Outage,
  type PauseResult,
  type PauseTarget,
  type PauseView,
  type Receiver,
  type ReceiverHealth,
  type RetriedDelivery,
  type SearchHit,
  type SentNow,
  type Severity,
  type Situation,
  type SituationAction,
  type SituationKind,
  situationKinds,
  type Story,
  type StoryEntry,
} from '../../../operations/src';
import { ApiProperty } from '../../../pages/src';
import {
  dateTimeSchema,
  nullableDateTimeSchema,
  nullableStringSchema,
  optionalDateTimeSchema,
  optionalStringSchema,
} from './field-schemas';
import type { AllFields } from './all-fields';

// Requests and responses for the OpenAPI document. `implements` keeps them in sync with the types of the operations.

/** The OpenAPI schema of arbitrary JSON that is hidden from users who may not see payloads. */
const hideableJsonSchema = {
  // Without `anyOf`, `@nestjs/swagger` would describe it as an object.
  anyOf: [{}],
  description: 'Any JSON; null if hidden',
};

/** The OpenAPI schema of a choice or null. `nullable` alone doesn't add null to the choices. */
const nullableEnumSchema = (choices: readonly string[]): object => ({ enum: [...choices, null], nullable: true });

/** A delivery as lists show it, without its payload and attempts. */
export class DeliverySummaryModel implements AllFields<DeliverySummary, DeliverySummaryModel> {
  @ApiProperty({ type: String, format: 'uuid' }) id: string;
  @ApiProperty({ type: String, format: 'uuid' }) eventId: string;
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty({ type: String }) destination: string;
  @ApiProperty(nullableStringSchema) lane: string | null;
  @ApiProperty(nullableStringSchema) orderingKey: string | null;
  @ApiProperty({ enum: deliveryStatuses }) status: DeliveryStatus;
  @ApiProperty(nullableEnumSchema(pendingStates)) state?: PendingState | null;
  /** Whether the delivery is being sent. It stays true after its worker has crashed, until another one claims it. */
  @ApiProperty({ type: Boolean }) inFlight: boolean;
  @ApiProperty({ type: Number }) attempts: number;
  @ApiProperty({ ...nullableStringSchema, description: 'A status code or error code, never text from a receiver' })
  lastError: string | null;
  @ApiProperty(dateTimeSchema) createdAt: Date;
  @ApiProperty({ ...dateTimeSchema, description: 'When a worker may claim it. The claim does not change this time' })
  dueAt: Date;
  /** When an operator last retried the delivery or restarted its age. Automatic retries don't set it. */
  @ApiProperty(nullableDateTimeSchema) retriedAt: Date | null;
  /** When the delivery succeeded, failed or was cancelled; null while it is pending. */
  @ApiProperty(nullableDateTimeSchema) settledAt: Date | null;
  @ApiProperty(nullableDateTimeSchema) deadline: Date | null;
  @ApiProperty({ ...nullableDateTimeSchema, description: 'Of the running attempt, or the last run of a handler' })
  startedAt?: Date | null;
  /** How long the delivery had been due at `startedAt`. */
  @ApiProperty({ type: Number, nullable: true }) waitedMs?: number | null;
  /** How long the run that began at `startedAt` took; null while it lasts. */
  @ApiProperty({ type: Number, nullable: true }) durationMs?: number | null;
  /** The host and process id of the worker of that run. */
  @ApiProperty({ ...nullableStringSchema, example: 'worker-1:42' }) process?: string | null;
  /** The kind of message, as its channel describes it, or else the type of its event. */
  @ApiProperty({ ...nullableStringSchema, example: 'order.paid' }) title?: string | null;
  @ApiProperty({ type: String, required: false, description: 'The group or template of a queued email' })
  label?: string;
  /** What the delivery is about, such as the id of an order. */
  @ApiProperty({ ...nullableStringSchema, example: 'ord_123' }) subject?: string | null;
  @ApiProperty(nullableStringSchema) customer?: string | null;
  @ApiProperty({ type: String }) receiverName?: string;
}

/** The OpenAPI schema of the cursor that leads to the next page of a list. */
const nextCursorSchema = {
  type: String,
  required: false,
  description: 'Pass it as `after` for the next page; missing on the last',
} as const;

export class DeliveryPageModel implements AllFields<DeliveryPage, DeliveryPageModel> {
  @ApiProperty({ type: [DeliverySummaryModel] }) deliveries: readonly DeliverySummaryModel[];
  @ApiProperty(nextCursorSchema) next: string | undefined;
  @ApiProperty({
    ...nullableDateTimeSchema,
    description: 'The search stopped at this time; the next page continues there',
  })
  searchedTo: Date | null;
  @ApiProperty({ ...dateTimeSchema, description: 'Pass it to an operation to leave out later deliveries' }) asOf: Date;
}

/** One finished attempt of a delivery, with its outcome and error. */
export class AttemptModel implements AllFields<AttemptView, AttemptModel> {
  @ApiProperty({ type: Number }) number: number;
  @ApiProperty(dateTimeSchema) startedAt: Date;
  @ApiProperty(dateTimeSchema) endedAt: Date;
  @ApiProperty({ enum: attemptOutcomes }) outcome: AttemptOutcome;
  @ApiProperty({ type: String }) error: string;
  @ApiProperty({ type: String, required: false }) errorClass?: string;
  @ApiProperty({ type: Number, required: false }) statusCode?: number;
  @ApiProperty({ type: String, required: false, description: 'Where the error was thrown' }) place?: string;
  @ApiProperty({ type: String, required: false, description: 'If you may see payloads' }) message?: string;
  @ApiProperty({ type: String, required: false, description: 'If you may see payloads' }) stack?: string;
}

/** A recorded event: the one that caused a delivery, or an entry of the audit trail. */
export class EventModel implements AllFields<EventView, EventModel> {
  @ApiProperty({ type: String, format: 'uuid' }) id: string;
  @ApiProperty({ type: String }) type: string;
  @ApiProperty(hideableJsonSchema) payload: unknown;
  @ApiProperty(nullableStringSchema) actor: string | null;
  @ApiProperty(dateTimeSchema) occurredAt: Date;
}

/** The earlier delivery with the same ordering key that a delivery waits for. */
export class BlockerModel implements AllFields<BlockerView, BlockerModel> {
  @ApiProperty({ type: String, format: 'uuid' }) id: string;
  @ApiProperty({ enum: deliveryStatuses }) status: DeliveryStatus;
  @ApiProperty({ type: Boolean }) inFlight: boolean;
  @ApiProperty({ type: Number }) attempts: number;
  @ApiProperty(nullableStringSchema) lastError: string | null;
  @ApiProperty(dateTimeSchema) dueAt: Date;
}

/** Identifies a receiver by channel and lane, and gives its display name. */
export class ReceiverNameModel implements AllFields<Receiver, ReceiverNameModel> {
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty(nullableStringSchema) lane: string | null;
  @ApiProperty({ type: String }) name: string;
}

/** The attempts before a delivery's success. */
class FailedAttemptsModel {
  @ApiProperty({ type: Number }) count: number;
  @ApiProperty(nullableStringSchema) lastError: string | null;
  @ApiProperty({ type: Boolean, description: 'Whether all failed with that error' }) sameError: boolean;
}

/** The state of a message's delivery to one receiver. */
export class MessageDeliveryModel implements AllFields<MessageDelivery, MessageDeliveryModel> {
  @ApiProperty({ type: String, format: 'uuid' }) id: string;
  @ApiProperty({ type: ReceiverNameModel }) receiver: ReceiverNameModel;
  @ApiProperty(nullableStringSchema) destination: string | null;
  @ApiProperty({ enum: deliveryStatuses }) status: DeliveryStatus;
  @ApiProperty({ type: Boolean }) inFlight: boolean;
  @ApiProperty({ type: Number, nullable: true }) attempts: number | null;
  @ApiProperty(nullableStringSchema) lastError: string | null;
  @ApiProperty(nullableDateTimeSchema) nextAttemptAt: Date | null;
  @ApiProperty(nullableDateTimeSchema) settledAt: Date | null;
  @ApiProperty({ type: Boolean, description: 'Whether clean-up has deleted it' }) isDeleted: boolean;
  @ApiProperty({ type: Boolean, description: 'False if it was sent to this receiver again later' }) isLatest: boolean;
  @ApiProperty({ type: String, format: 'date-time', required: false }) scheduledFor?: Date;
  @ApiProperty({ type: String, format: 'uuid', required: false }) replacedBy?: string;
  @ApiProperty({
    type: Number,
    required: false,
    description: 'The time to its success, if that took a minute or a retry',
  })
  deliveryMs?: number;
  @ApiProperty({ type: FailedAttemptsModel, required: false }) failedAttempts?: FailedAttemptsModel;
}

/** A message with its deliveries to all receivers. */
export class MessageViewModel implements AllFields<MessageView, MessageViewModel> {
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty({ type: String, description: 'The id by which receivers know it' }) id: string;
  @ApiProperty(nullableStringSchema) title: string | null;
  @ApiProperty({ type: String, required: false, description: 'The group or template of a queued email' })
  label?: string;
  @ApiProperty(nullableStringSchema) subject: string | null;
  @ApiProperty(nullableStringSchema) key: string | null;
  @ApiProperty(nullableStringSchema) customer: string | null;
  @ApiProperty(dateTimeSchema) createdAt: Date;
  @ApiProperty({ type: [MessageDeliveryModel] }) deliveries: readonly MessageDeliveryModel[];
}

/** The recipients of a queued email, as they were passed to `sendMail`. */
class EmailRecipientsModel {
  @ApiProperty({ type: [String] }) to: readonly string[];
  @ApiProperty({ type: [String] }) cc: readonly string[];
  @ApiProperty({ type: [String] }) bcc: readonly string[];
  @ApiProperty({ type: [String] }) envelope: readonly string[];
  @ApiProperty({ ...nullableStringSchema, description: 'Why the recipients cannot be read' }) problem: string | null;
}

/** A delivery with its payload, attempts, event and history. */
export class DeliveryDetailModel
  extends DeliverySummaryModel
  implements AllFields<DeliveryDetail, DeliveryDetailModel>
{
  @ApiProperty({ type: Boolean, description: 'Whether you may see payloads and recipients' }) payloadShown: boolean;
  @ApiProperty(hideableJsonSchema) payload: unknown;
  @ApiProperty(hideableJsonSchema) recipient: unknown;
  /** Only for a queued email that has not been sent, and only if the user may see payloads. */
  @ApiProperty({ type: EmailRecipientsModel, required: false }) emailRecipients?: EmailRecipientsModel;
  /** The last value that the delivery's handler passed to `setOutput`. */
  @ApiProperty(hideableJsonSchema) output?: unknown;
  @ApiProperty({ type: Number, required: false, description: 'From 1 (first) to 10, if its handler has that option' })
  priority?: number;
  @ApiProperty({ type: Number }) crashes: number;
  @ApiProperty(nullableDateTimeSchema) leaseExpiresAt: Date | null;
  /** All attempts except successful sends, oldest first. */
  @ApiProperty({ type: [AttemptModel] }) attemptRows: readonly AttemptModel[];
  @ApiProperty({ type: EventModel, nullable: true }) event: EventModel | null;
  /** The audit events of what operators did to the delivery, oldest first. */
  @ApiProperty({ type: [EventModel] }) operations: readonly EventModel[];
  @ApiProperty({ type: BlockerModel, nullable: true }) blockedBy: BlockerModel | null;
  /** What is sent, if the channel shows that instead of the payload, such as the body of a webhook. */
  @ApiProperty(hideableJsonSchema) content?: unknown;
  @ApiProperty({
    type: Object,
    required: false,
    nullable: true,
    description: 'The exact body: `text`, and its `encoding`, `utf8` or `base64`',
  })
  body?: DeliveryDetail['body'];
  @ApiProperty({ type: MessageViewModel, nullable: true }) message?: MessageViewModel | null;
}

/** The deliveries of one handler, or of one channel without handlers, that an operation would change. */
class DeliveryGroupModel {
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty(nullableStringSchema) handler: string | null;
  @ApiProperty({ type: Number }) count: number;
}

/** The number of deliveries that match a request's conditions. */
export class CountModel implements AllFields<CappedCount, CountModel> {
  @ApiProperty({ type: Number }) count: number;
  @ApiProperty({ type: Boolean, description: 'Whether counting took too long: there are more than `count`' })
  capped: boolean;
  @ApiProperty({
    ...dateTimeSchema,
    required: false,
    description: 'With `operation`: pass it to the operation to exclude later deliveries',
  })
  asOf?: Date;
  @ApiProperty({ type: [DeliveryGroupModel], required: false, description: 'With `operation`: by handler and channel' })
  groups?: readonly DeliveryGroupModel[];
  @ApiProperty({ type: Number, required: false, description: 'With `operation`: how many a cancel could not restore' })
  ordered?: number;
  @ApiProperty({ type: Number, required: false, description: 'Later ones that expire without `restartAgeBehind`' })
  expiringBehind?: number;
  @ApiProperty({ type: Number, required: false, description: 'Later ones whose `maxAge` is unknown to this process' })
  uncheckedBehind?: number;
  @ApiProperty({ type: String, required: false, description: 'With `operation`: a name in the conditions is unknown' })
  warning?: string;
}

/** The response to retrying a failed delivery. */
export class RetriedModel implements AllFields<RetriedDelivery, RetriedModel> {
  @ApiProperty(dateTimeSchema) dueAt: Date;
  /** How many deliveries behind it in its ordering key had their age restarted. */
  @ApiProperty({ type: Number }) restartedBehind: number;
}

/** The response to cancelling a delivery, with the state that it had before. */
export class CancelledModel implements AllFields<CancelledDelivery, CancelledModel> {
  /** The delivery's status before it was cancelled. */
  @ApiProperty({ enum: deliveryStatuses }) was: DeliveryStatus;
  @ApiProperty({ type: Boolean }) wasInFlight: boolean;
  @ApiProperty({ type: Number, required: false, description: 'With `restartAgeBehind`' }) restartedBehind?: number;
}

/** A current pause of a channel or of one of its lanes. */
export class PauseModel implements AllFields<PauseView, PauseModel> {
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty(nullableStringSchema) lane: string | null;
  @ApiProperty({ type: String }) reason: string;
  @ApiProperty(nullableStringSchema) actor: string | null;
  @ApiProperty(dateTimeSchema) since: Date;
  @ApiProperty(nullableDateTimeSchema) until: Date | null;
}

/** The response to pausing a channel or a receiver. */
export class PauseResultModel extends PauseModel implements AllFields<PauseResult, PauseResultModel> {
  @ApiProperty({ type: String, required: false }) receiverName?: string;
  @ApiProperty({ type: String, required: false, description: 'No such receiver is known' }) warning?: string;
}

/** The due deliveries of a channel, with a forecast of when they will have been sent. */
export class BacklogModel implements AllFields<Backlog, BacklogModel> {
  @ApiProperty({ type: Number }) due: number;
  @ApiProperty({ type: Number, nullable: true, description: 'Change per minute; null if it is not known yet' })
  perMinute: number | null;
  @ApiProperty({ ...nullableDateTimeSchema, description: 'When it will be gone; null while it grows' })
  goneAt: Date | null;
}

/** The state of a channel: its pauses, counts of deliveries and backlog. */
export class ChannelModel implements AllFields<ChannelState, ChannelModel> {
  @ApiProperty({ type: String }) channel: string;
  /** Whether this process has the channel. Deliveries of other channels wait for a process that has them. */
  @ApiProperty({ type: Boolean }) known: boolean;
  @ApiProperty({ type: [PauseModel] }) pauses: readonly PauseModel[];
  @ApiProperty({ type: Number }) pausedLanes: number;
  @ApiProperty({ type: Number, description: 'In the last hour' }) delivered: number;
  /** The number of waiting messages, without those scheduled for later. */
  @ApiProperty({ type: Number }) waiting: number;
  @ApiProperty({ type: Number }) scheduled: number;
  @ApiProperty(nullableDateTimeSchema) oldestWaitingSince: Date | null;
  @ApiProperty({ type: Number }) failed: number;
  @ApiProperty({
    type: Number,
    required: false,
    description: 'Those of `failed` whose receiver is disabled or removed',
  })
  failedAtDisabled?: number;
  /** The trend of the due deliveries, and when they will be done. Null if none is due. */
  @ApiProperty({ type: BacklogModel, nullable: true }) backlog: BacklogModel | null;
}

/** The health of a receiver, with counts of its waiting and failed deliveries. */
export class ReceiverModel extends ReceiverNameModel implements AllFields<ReceiverHealth, ReceiverModel> {
  @ApiProperty(nullableDateTimeSchema) failingSince: Date | null;
  @ApiProperty(nullableEnumSchema(errorCauses)) cause?: ErrorCause | null;
  @ApiProperty(nullableStringSchema) lastError: string | null;
  /** Whether all failures of the current outage had the same error. */
  @ApiProperty({ type: Boolean }) sameError: boolean;
  @ApiProperty({ type: Boolean, description: 'Whether its messages fail immediately instead of being retried' })
  refuses: boolean;
  @ApiProperty(nullableDateTimeSchema) lastSuccessAt: Date | null;
  @ApiProperty(nullableDateTimeSchema) lastFailureAt: Date | null;
  /** The number of waiting messages, without those scheduled for later. */
  @ApiProperty({ type: Number }) waiting: number;
  @ApiProperty({ type: Number }) failed: number;
  @ApiProperty(nullableDateTimeSchema) oldestWaitingSince: Date | null;
  @ApiProperty(nullableDateTimeSchema) nextAttemptAt: Date | null;
  @ApiProperty({ type: [PauseModel] }) pauses: readonly PauseModel[];
}

/** A part of a total, such as 3 failing receivers of 20. */
class CountOfModel {
  @ApiProperty({ type: Number }) count: number;
  /** The total of which `count` is a part. */
  @ApiProperty({ type: Number }) of: number;
}

/** The deliveries that succeeded in the last hour. */
class LastHourModel {
  @ApiProperty({ type: Number }) delivered: number;
  @ApiProperty({ type: Number, nullable: true, description: 'The median time to deliver, with retries and backoff' })
  medianDeliveryMs: number | null;
}

/** The deliveries of one channel that are being retried. */
class RetriesModel {
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty({ type: ReceiverNameModel, nullable: true }) receiver: ReceiverNameModel | null;
  @ApiProperty({ type: Number }) count: number;
  @ApiProperty({ type: Boolean, description: 'Whether there may be more' }) capped: boolean;
  @ApiProperty({ type: String, description: 'The most frequent error' }) error: string;
  @ApiProperty({ type: Boolean }) sameError: boolean;
}

/** A problem that the health checks found, with its severity, its extent and the actions that may solve it. */
class ProblemFields {
  @ApiProperty({ enum: [...situationKinds] }) kind: SituationKind;
  @ApiProperty({ enum: ['critical', 'warning', 'note', 'ok'] }) severity: Severity;
  @ApiProperty({ ...nullableEnumSchema(['lost', 'late', 'at_risk']), description: "To the application's own work" })
  harm?: 'lost' | 'late' | 'at_risk' | null;
  @ApiProperty(nullableStringSchema) handler?: string | null;
  @ApiProperty(nullableStringSchema) channel: string | null;
  @ApiProperty({ type: ReceiverNameModel, nullable: true }) receiver: ReceiverNameModel | null;
  @ApiProperty(nullableDateTimeSchema) since: Date | null;
  /** When the outage, pause or backlog ends. For `receiver_rejects`, it is the time of the last success. */
  @ApiProperty(nullableDateTimeSchema) until: Date | null;
  @ApiProperty(nullableStringSchema) error: string | null;
  /** Whether all errors since the problem began were the same. */
  @ApiProperty({ type: Boolean }) sameError: boolean;
  @ApiProperty({ type: Number }) waiting: number;
  @ApiProperty({ type: Number }) failed: number;
  @ApiProperty(nullableDateTimeSchema) nextAttemptAt: Date | null;
  @ApiProperty({
    ...nullableDateTimeSchema,
    description: 'When the first message expires, if that happens within an hour',
  })
  firstExpiryAt: Date | null;
  @ApiProperty({ type: Boolean, description: 'Whether no waiting message expires within an hour' }) isSafe: boolean;
  @ApiProperty({ type: CountOfModel, nullable: true }) receivers: CountOfModel | null;
  @ApiProperty({ type: BacklogModel, nullable: true }) backlog: BacklogModel | null;
  @ApiProperty({ type: LastHourModel, nullable: true }) lastHour: LastHourModel | null;
  @ApiProperty({ type: [RetriesModel], required: false, description: 'What is being retried while the kind is `fine`' })
  retries?: readonly RetriesModel[];
  @ApiProperty(nullableEnumSchema(errorCauses)) cause?: ErrorCause | null;
  @ApiProperty({ ...nullableStringSchema, description: 'The kind of message that a receiver rejects' }) title?:
    | string
    | null;
  @ApiProperty({ type: Number, nullable: true, description: 'Of the attempts of a receiver that is behind' })
  averageMs?: number | null;
  @ApiProperty({ type: Number, description: 'Deliveries that keep failing' }) stuck?: number;
  @ApiProperty({ type: Number, description: 'Deliveries that wait behind the stuck ones' }) blocked?: number;
  @ApiProperty({ type: Number, description: 'Running deliveries, if it is about a long attempt' }) running?: number;
  @ApiProperty({ type: Number, description: 'Failed attempts of a receiver that is down' }) failures?: number;
  @ApiProperty({ ...nullableStringSchema, description: 'Where a handler throws the error' }) place?: string | null;
  @ApiProperty(nullableStringSchema) pausedBy: string | null;
  /** What is wrong, as a sentence, where the other fields don't tell. */
  @ApiProperty(nullableStringSchema) problem: string | null;
  @ApiProperty(nullableStringSchema) advice: string | null;
  @ApiProperty({ type: Object, nullable: true, description: 'Conditions that select its messages' })
  messages: DeliveryConditions | null;
  @ApiProperty({ type: [String] }) actions: readonly SituationAction[];
  @ApiProperty({ type: Boolean, required: false, description: 'Set for a warning about something that has ended' })
  isOver?: boolean;
  @ApiProperty({ type: Boolean, description: 'Whether there is no other problem' }) isOnly: boolean;
  /** When the state of the queue was read, by the database's clock. */
  @ApiProperty(dateTimeSchema) at: Date;
}

/** A problem other than the worst one. */
export class ProblemModel extends ProblemFields implements AllFields<Situation, ProblemModel> {
  @ApiProperty({ type: [Object], description: 'Always empty' }) further: readonly Situation[];
}

/** The overall health of the queue: the worst problem, with its text and all other problems. */
export class SituationModel extends ProblemFields implements AllFields<Situation, SituationModel> {
  @ApiProperty({ type: String, description: 'The sentence at the top of the dashboard, with times in UTC' })
  line: string;
  @ApiProperty({ type: String, description: 'The start of `line`' }) headline: string;
  @ApiProperty({ type: String, description: 'The rest of `line`' }) details: string;
  @ApiProperty({ type: [ProblemModel], description: 'The other problems, worst first' }) further: readonly Situation[];
}

const waitSchema = { type: Number, required: false, nullable: true } as const;

/** The counts of attempts in one time interval of a chart. */
export class BucketModel implements AllFields<ChartBucket, BucketModel> {
  @ApiProperty(dateTimeSchema) from: Date;
  @ApiProperty(dateTimeSchema) until: Date;
  @ApiProperty({ type: Number }) succeeded: number;
  /** The number of attempts that failed and are repeated. */
  @ApiProperty({ type: Number }) retried: number;
  /** The number of deliveries that failed and are not retried. */
  @ApiProperty({ type: Number }) failed: number;
  @ApiProperty({ type: Number, required: false, description: 'Average duration of an attempt, with `channel`' })
  averageMs?: number;
  @ApiProperty({ type: Number, required: false, description: 'Waiting deliveries at the last count, if there was one' })
  waiting?: number;
  @ApiProperty({
    ...waitSchema,
    description: 'Half of the successes ended this soon after they were due. Null: over 1 h',
  })
  medianWaitMs?: number | null;
  @ApiProperty({ ...waitSchema, description: 'The 95th percentile of the same time' }) p95WaitMs?: number | null;
  @ApiProperty({
    ...waitSchema,
    description: 'Half of the successes came this soon after their creation or scheduled time. Null: over 7 days',
  })
  medianDeliveryMs?: number | null;
  @ApiProperty({ ...waitSchema, description: 'The 95th percentile of the same time' }) p95DeliveryMs?: number | null;
}

/** A period in which a receiver was failing. */
export class OutageModel extends ReceiverNameModel implements AllFields<Outage, OutageModel> {
  @ApiProperty(dateTimeSchema) from: Date;
  @ApiProperty(nullableDateTimeSchema) until: Date | null;
  @ApiProperty(nullableStringSchema) error: string | null;
  /** The number of messages that failed during the outage, and were not retried or cancelled since. */
  @ApiProperty({ type: Number }) failed: number;
}

/** Counts of attempts over time, and the outages of receivers in that time. */
export class ChartModel implements AllFields<Chart, ChartModel> {
  @ApiProperty(dateTimeSchema) from: Date;
  @ApiProperty(dateTimeSchema) until: Date;
  @ApiProperty({ type: Number }) bucketMs: number;
  @ApiProperty({ type: [BucketModel] }) buckets: readonly BucketModel[];
  @ApiProperty({ type: [OutageModel] }) outages: readonly OutageModel[];
}

/** One result of a search, such as a message, a receiver or a customer. */
export class HitModel {
  @ApiProperty({ enum: ['delivery', 'message', 'event', 'receiver', 'ordering_key', 'customer', 'destination'] })
  kind: SearchHit['kind'];
  @ApiProperty({ type: String, required: false, description: 'Of a delivery' }) id?: string;
  @ApiProperty({ type: ReceiverNameModel, required: false }) receiver?: ReceiverNameModel;
  @ApiProperty({ type: String, required: false }) value?: string;
  @ApiProperty({ type: Object, required: false, description: 'Selects the deliveries' })
  conditions?: DeliveryConditions;
  @ApiProperty({ type: MessageViewModel, required: false }) message?: MessageViewModel;
  /** The field of the message in which the searched text was found. */
  @ApiProperty({ enum: ['id', 'subject', 'key', 'title', 'customer'], required: false }) matched?: MessageField;
  @ApiProperty({ type: Boolean, required: false, description: 'Of a receiver' }) isExact?: boolean;
  @ApiProperty({ type: Boolean, required: false, description: 'The list of this kind was cut here' }) more?: true;
  @ApiProperty({ type: String, required: false, description: 'Pass it as `after` for older messages' }) next?: string;
}

/** One event or message in the timeline of a subject, with its deliveries. */
export class StoryEntryModel implements AllFields<StoryEntry, StoryEntryModel> {
  @ApiProperty({ enum: ['received', 'recorded', 'published', 'enqueued'] }) kind: StoryEntry['kind'];
  @ApiProperty({ type: String, description: 'Of the event, or of the published message' }) id: string;
  @ApiProperty(dateTimeSchema) at: Date;
  @ApiProperty(nullableStringSchema) title: string | null;
  @ApiProperty({ type: String, required: false, description: 'The group or template of a queued email' })
  label?: string;
  @ApiProperty(nullableStringSchema) subject: string | null;
  @ApiProperty({ ...nullableStringSchema, description: "The sender's id, or the idempotency key" }) key: string | null;
  /** The name of the inbox sender from which the message was received. */
  @ApiProperty(nullableStringSchema) sender: string | null;
  @ApiProperty({ ...nullableStringSchema, description: 'The delivery whose handler recorded it' }) causedBy:
    | string
    | null;
  @ApiProperty({ type: [MessageDeliveryModel] }) deliveries: readonly MessageDeliveryModel[];
  @ApiProperty({ type: Number, description: 'Further deliveries that are not listed' }) omitted: number;
  @ApiProperty({
    type: Object,
    required: false,
    description: 'If some are not listed: what the condition eventId selects, by status',
    example: { pending: 1900, succeeded: 100, failed: 0, cancelled: 0 },
  })
  counts?: StoryEntry['counts'];
  @ApiProperty({ type: Number, description: 'Deliveries that are no longer kept' }) deleted: number;
  @ApiProperty({
    type: [Object],
    required: false,
    description: 'The handlers or channels whose dedupe key the event has repeated',
    example: [{ name: 'export', firstDeliveryId: '019ca884-5c40-7000-8000-3f1c2a9d7b10' }],
  })
  repeats?: StoryEntry['repeats'];
}

/** The timeline of a subject, such as an order, across all channels. */
export class StoryModel implements AllFields<Story, StoryModel> {
  /** The text that was searched for, such as the id of an order. */
  @ApiProperty({ type: String }) text: string;
  @ApiProperty({ type: [StoryEntryModel], description: 'Oldest first' }) entries: readonly StoryEntryModel[];
  @ApiProperty({ ...nullableStringSchema, description: 'Pass it as `after` for older entries' }) next: string | null;
  @ApiProperty({ type: Boolean, description: 'It is too large to list all of it' }) isCut: boolean;
}

/** The outcome of the immediate attempt that an operator asked for. */
export class SentNowModel implements AllFields<SentNow, SentNowModel> {
  @ApiProperty({ ...nullableStringSchema, format: 'uuid' }) id: string | null;
  @ApiProperty({ enum: ['succeeded', 'failed', 'waiting', 'nothing'] }) outcome: SentNow['outcome'];
  @ApiProperty(nullableStringSchema) error: string | null;
  @ApiProperty(nullableDateTimeSchema) nextAttemptAt: Date | null;
}

/** A receiver that a bulk operation stopped sending to, because it kept failing. */
export class GivenUpModel extends ReceiverNameModel implements AllFields<GivenUp, GivenUpModel> {
  @ApiProperty(nullableStringSchema) error: string | null;
  @ApiProperty({ type: Number }) tried: number;
  @ApiProperty({ type: Number, description: 'Left as they were' }) left: number;
  @ApiProperty({ type: String, required: false, description: 'How to go on with those' }) advice?: string;
}

/** Failed and retrying deliveries of one receiver that share an error and the source location that threw it. */
export class FailureGroupModel implements AllFields<FailureGroup, FailureGroupModel> {
  @ApiProperty(nullableStringSchema) handler?: string | null;
  @ApiProperty({ type: ReceiverNameModel }) receiver: ReceiverNameModel;
  @ApiProperty({ type: String }) error: string;
  /** Where in the code the error was thrown. */
  @ApiProperty(nullableStringSchema) place: string | null;
  @ApiProperty(nullableStringSchema) errorClass: string | null;
  @ApiProperty({ type: Number }) retrying: number;
  @ApiProperty({ type: Number }) failed: number;
  @ApiProperty({ type: Boolean, description: 'Whether the group may be larger' }) capped: boolean;
  @ApiProperty({ type: String, format: 'uuid', description: 'The one with the newest attempt' }) deliveryId: string;
  @ApiProperty(nullableDateTimeSchema) lastAt: Date | null;
  @ApiProperty({ type: Number, required: false, description: 'Of the newest attempt' }) statusCode?: number;
  @ApiProperty({ type: String, required: false }) message?: string;
  @ApiProperty({ type: String, required: false }) stack?: string;
  @ApiProperty({ type: Object, description: 'Selects the group in lists and operations' })
  conditions: DeliveryConditions;
}

/** The outcomes of the deliveries that a bulk operation retried or sent. */
export class OperationResultsModel implements AllFields<OperationResults, OperationResultsModel> {
  @ApiProperty({ type: Number }) succeeded: number;
  @ApiProperty({ type: Number, description: 'Failed again' }) failed: number;
  @ApiProperty({ type: Number }) waiting: number;
  @ApiProperty({ type: Boolean, description: 'Whether only 2,000 were counted' }) capped: boolean;
}

/** A bulk operation that retries, sends, cancels or restores deliveries in the background, with its progress. */
export class OperationModel implements AllFields<Operation, OperationModel> {
  @ApiProperty({ type: String, format: 'uuid' }) id: string;
  @ApiProperty({ enum: [...operationKinds] }) kind: OperationKind;
  @ApiProperty({ type: Object }) conditions: DeliveryConditions;
  @ApiProperty({ type: String }) actor: string;
  @ApiProperty({ enum: ['starting', 'trying', 'running', 'done', 'stopped'] }) status: OperationStatus;
  /** The number of deliveries that matched when the operation began. */
  @ApiProperty({ type: Number }) expected: number;
  @ApiProperty({ type: Number, description: 'Of a cancel: those with an ordering key, which can’t be restored' })
  ordered: number;
  /** The number of deliveries that the operation has changed so far. */
  @ApiProperty({ type: Number }) done: number;
  @ApiProperty({ type: Number, description: 'Changed in the meantime, and left as they are' }) skipped: number;
  @ApiProperty(dateTimeSchema) startedAt: Date;
  /** When the operation is planned to end; while it is `starting`, when it begins. */
  @ApiProperty(dateTimeSchema) endsAt: Date;
  @ApiProperty(nullableDateTimeSchema) endedAt: Date | null;
  @ApiProperty(nullableStringSchema) stoppedBy: string | null;
  @ApiProperty({ type: [GivenUpModel], description: 'Receivers that kept failing' })
  gaveUp: readonly GivenUpModel[];
  @ApiProperty({ type: Boolean }) canRestore: boolean;
  @ApiProperty({ type: OperationResultsModel, required: false, description: 'Of a retry or send that has ended' })
  results?: OperationResultsModel;
  @ApiProperty({ type: String, required: false, description: 'When it begins: a name in the conditions is unknown' })
  warning?: string;
}

export class AuditEventModel extends EventModel implements AllFields<AuditEvent, AuditEventModel> {
  @ApiProperty({ ...nullableStringSchema, format: 'uuid' }) deliveryId: string | null;
}

export class AuditPageModel implements AllFields<AuditPage, AuditPageModel> {
  @ApiProperty({ type: [AuditEventModel] }) events: readonly AuditEventModel[];
  @ApiProperty(nextCursorSchema) next: string | undefined;
}

/** The body of an error response of the JSON API. */
export class ErrorModel {
  @ApiProperty({ type: Number }) statusCode: number;
  @ApiProperty({ type: String, example: 'DELIVERIES_STATE' }) code: string;
  @ApiProperty({ type: String, required: false, example: 'Conflict' }) error?: string;
  @ApiProperty({ type: String }) message: string;
  @ApiProperty({ type: String, required: false, description: '400: the invalid argument' }) path?: string;
  @ApiProperty({ enum: deliveryStatuses, required: false, description: '409: the status of the delivery' })
  status?: DeliveryStatus;
  @ApiProperty({ type: Boolean, required: false, description: '409: whether the delivery is in flight' })
  inFlight?: boolean;
  @ApiProperty({ type: Boolean, required: false, description: '404: clean-up abandoned its key' }) abandoned?: boolean;
}

/** The conditions that select deliveries. The loop below adds those that have a single value. */
class ConditionsModel {
  @ApiProperty({ type: [String], required: false }) ids?: readonly string[];
}

for (const name of conditionNames) {
  if (name === 'ids') continue;
  const { description, example, choices } = conditionTexts[name];
  const type = choices ? { enum: [...choices] } : isInstant(name) ? dateTimeSchema : { type: String };
  ApiProperty({ ...type, required: false, description, ...(example && { example }) })(ConditionsModel.prototype, name);
}

/** The body of a change that has no arguments. */
// oxlint-disable-next-line typescript/no-extraneous-class -- Swagger's models are classes.
export class NoArgumentsBody {
  static readonly example: object = {};
}

/** The body of a retry or a cancel. A model named `CancelBody` could replace one of the application. */
export class RetryBody {
  static readonly example: object = {};

  @ApiProperty({ type: Boolean, required: false, description: 'Also restart the age of the deliveries behind it' })
  restartAgeBehind?: boolean;
}

/** The request body that begins a bulk operation. */
export class BeginBody {
  static readonly example: object = { kind: 'retry', conditions: { handler: 'send-receipt', newerThan: '1h' } };

  @ApiProperty({ enum: ['retry', 'send', 'cancel'] }) kind: OperationKind;
  @ApiProperty({ type: ConditionsModel, description: 'At least one' }) conditions: DeliveryConditions;
  @ApiProperty({ ...optionalStringSchema, example: '10m', description: 'Spreads it evenly over this time' })
  over?: Duration;
  @ApiProperty({
    ...optionalStringSchema,
    example: '10s',
    description: 'Time in which it can be undone. Default: 10s for a cancel',
  })
  startIn?: Duration;
  /** The time at which the deliveries were counted, as the count returned it. */
  @ApiProperty({ ...optionalDateTimeSchema, description: 'The `asOf` of the count' }) asOf?: Date;
  @ApiProperty({ type: Boolean, required: false }) restartAgeBehind?: boolean;
}

/** The request to send one delivery now, which is chosen by its id or by its receiver. */
export class SendNowBody {
  static readonly example: object = { channel: handlersChannel, lane: 'send-receipt' };

  @ApiProperty({ ...optionalStringSchema, format: 'uuid', description: 'A delivery; or give a receiver' }) id?: string;
  @ApiProperty(optionalStringSchema) channel?: string;
  @ApiProperty(optionalStringSchema) lane?: string;
}

export class ResumeBody implements PauseTarget {
  static readonly example: object = { channel: handlersChannel, lane: 'send-receipt' };

  @ApiProperty({ type: String, description: '`*`: all channels' }) channel: string;
  @ApiProperty({ ...optionalStringSchema, description: 'Default: the whole channel' }) lane?: string;
}

export class PauseBody extends ResumeBody {
  static override readonly example: object = { ...ResumeBody.example, for: '1h' };

  @ApiProperty({ ...optionalDateTimeSchema, description: 'Default: until it is resumed' }) until?: Date;
  @ApiProperty({ ...optionalStringSchema, example: '1h', description: 'Duration, instead of `until`' }) for?: Duration;
}
