import { attemptOutcomes, deliveryStatuses, handlersChannel, pendingStates } from '../../../queue/src';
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
  type OperationPreview,
  type OperationResults,
  conditionTexts,
  type DeliveryDetail,
  type DeliveryPage,
  type DeliverySummary,
  errorCauses,
  type EventView,
  type GivenUp,
  isInstant,
  type MessageDelivery,
  type MessageView,
  type Operation,
  operationKinds,
  type Outage,
  type PauseResult,
  type PauseTarget,
  type PauseView,
  type Receiver,
  type ReceiverHealth,
  type RetriedDelivery,
  type SentNow,
  type Situation,
  situationKinds,
  type Story,
  type StoryEntry,
} from '../../../operations/src';
import {
  always,
  anyObject,
  described,
  flag,
  listOf,
  modelOf,
  number,
  oneOf,
  optional,
  orNull,
  text,
  time,
  uuid,
  type FieldsOf,
  type Schema,
} from '../../../pages/src';
import type { EmailRecipients } from '../email-recipients';

// The requests and responses of the JSON API in OpenAPI. The compiler checks that a model has the fields of its type.

/** The body of a request, and the example that Swagger UI offers. Without one, it would make up each optional field. */
export interface RequestBody {
  readonly schema: Schema;
  readonly example: object;
}

/** Arbitrary JSON that is hidden from users who may not see payloads. */
const hideableJson: Schema = {
  // Without `anyOf`, `@nestjs/swagger` would describe it as an object.
  anyOf: [{}],
  type: Object,
  description: 'Any JSON; null if hidden',
};

const deliverySummaryFields: FieldsOf<DeliverySummary> = {
  id: uuid,
  eventId: uuid,
  channel: text,
  destination: text,
  lane: orNull(text),
  orderingKey: orNull(text),
  status: oneOf(deliveryStatuses),
  state: always(orNull(oneOf(pendingStates))),
  /** Whether the delivery is being sent. It stays true after its worker has crashed, until another one claims it. */
  inFlight: flag,
  attempts: number,
  lastError: described(orNull(text), 'A status code or error code, never text from a receiver'),
  createdAt: time,
  dueAt: described(time, 'When a worker may claim it. The claim does not change this time'),
  /** When an operator last retried the delivery or restarted its age. Automatic retries don't set it. */
  retriedAt: orNull(time),
  /** When the delivery succeeded, failed or was cancelled; null while it is pending. */
  settledAt: orNull(time),
  deadline: orNull(time),
  startedAt: always(described(orNull(time), 'Of the running attempt, or the last run of a handler')),
  /** How long the delivery had been due at `startedAt`. */
  waitedMs: always(orNull(number)),
  /** How long the run that began at `startedAt` took; null while it lasts. */
  durationMs: always(orNull(number)),
  /** The host and process id of the worker of that run. */
  process: always({ ...orNull(text), example: 'worker-1:42' }),
  /** The kind of message, as its channel describes it, or else the type of its event. */
  title: always({ ...orNull(text), example: 'order.paid' }),
  label: optional(described(text, 'The group or template of a queued email')),
  /** What the delivery is about, such as the id of an order. */
  subject: always({ ...orNull(text), example: 'ord_123' }),
  customer: always(orNull(text)),
  receiverName: always(text),
  handler: always(orNull(text)),
  payload: optional({ ...hideableJson, description: 'Any JSON; only with `payloads=true`' }),
};

/** A delivery as lists show it, without its attempts. */
const deliverySummaryModel = modelOf<DeliverySummary>('DeliverySummaryModel', deliverySummaryFields);

const nextCursor = described(text, 'Pass it as `after` for the next page; missing on the last');

export const deliveryPageModel = modelOf<DeliveryPage>('DeliveryPageModel', {
  deliveries: listOf(deliverySummaryModel),
  next: optional(nextCursor),
  searchedTo: described(orNull(time), 'The search stopped at this time; the next page continues there'),
  asOf: described(time, 'Pass it to an operation to leave out later deliveries'),
});

/** One finished attempt of a delivery, with its outcome and error. */
const attemptModel = modelOf<AttemptView>('AttemptModel', {
  number: number,
  startedAt: time,
  endedAt: time,
  outcome: oneOf(attemptOutcomes),
  error: text,
  errorClass: optional(text),
  statusCode: optional(number),
  place: optional(described(text, 'Where the error was thrown')),
  message: optional(described(text, 'If you may see payloads')),
  stack: optional(described(text, 'If you may see payloads')),
});

const eventFields: FieldsOf<EventView> = {
  id: uuid,
  type: text,
  payload: always(hideableJson),
  actor: orNull(text),
  occurredAt: time,
};

/** A recorded event: the one that caused a delivery, or an entry of the audit trail. */
const eventModel = modelOf<EventView>('EventModel', eventFields);

/** The earlier delivery with the same ordering key that a delivery waits for. */
const blockerModel = modelOf<BlockerView>('BlockerModel', {
  id: uuid,
  status: oneOf(deliveryStatuses),
  inFlight: flag,
  attempts: number,
  lastError: orNull(text),
  dueAt: time,
});

const receiverNameFields: FieldsOf<Receiver> = {
  channel: text,
  lane: orNull(text),
  name: text,
};

/** Identifies a receiver by channel and lane, and gives its display name. */
const receiverNameModel = modelOf<Receiver>('ReceiverNameModel', receiverNameFields);

/** The attempts before a delivery's success. */
const failedAttemptsModel = modelOf('FailedAttemptsModel', {
  count: number,
  lastError: orNull(text),
  sameError: described(flag, 'Whether all failed with that error'),
});

/** The state of a message's delivery to one receiver. */
const messageDeliveryModel = modelOf<MessageDelivery>('MessageDeliveryModel', {
  id: uuid,
  receiver: receiverNameModel,
  destination: orNull(text),
  status: oneOf(deliveryStatuses),
  inFlight: flag,
  attempts: orNull(number),
  lastError: orNull(text),
  nextAttemptAt: orNull(time),
  settledAt: orNull(time),
  isDeleted: described(flag, 'Whether clean-up has deleted it'),
  isLatest: described(flag, 'False if it was sent to this receiver again later'),
  scheduledFor: optional(time),
  replacedBy: optional(uuid),
  deliveryMs: optional(described(number, 'The time to its success, if that took a minute or a retry')),
  failedAttempts: optional(failedAttemptsModel),
});

/** A message with its deliveries to all receivers. */
const messageViewModel = modelOf<MessageView>('MessageViewModel', {
  channel: text,
  id: described(text, 'The id by which receivers know it'),
  title: orNull(text),
  label: optional(described(text, 'The group or template of a queued email')),
  subject: orNull(text),
  key: orNull(text),
  customer: orNull(text),
  createdAt: time,
  deliveries: listOf(messageDeliveryModel),
});

/** The recipients of a queued email, as they were passed to `sendMail`. */
const emailRecipientsModel = modelOf<EmailRecipients>('EmailRecipientsModel', {
  to: listOf(text),
  cc: listOf(text),
  bcc: listOf(text),
  envelope: listOf(text),
  problem: described(orNull(text), 'Why the recipients cannot be read'),
});

/** A delivery as the JSON API shows it to one operator. */
export type ShownDelivery = DeliveryDetail & {
  readonly payloadShown: boolean;
  readonly emailRecipients?: EmailRecipients;
};

/** A delivery with its payload, attempts, event and history. */
export const deliveryDetailModel = modelOf<ShownDelivery>('DeliveryDetailModel', {
  ...deliverySummaryFields,
  payloadShown: described(flag, 'Whether you may see payloads and recipients'),
  payload: always(hideableJson),
  recipient: always(hideableJson),
  /** Only for a queued email that has not been sent, and only if the user may see payloads. */
  emailRecipients: optional(emailRecipientsModel),
  /** The last value that the delivery's handler passed to `setOutput`. */
  output: always(hideableJson),
  priority: optional(described(number, 'From 1 (first) to 10, if its handler has that option')),
  dedupeUntil: optional(described(oneOf(['ended']), 'Set while it has a dedupe key that is free once it has ended')),
  dedupeKeyTakenBy: optional(
    described(uuid, 'The newer delivery that has its dedupe key, so that it can’t be retried'),
  ),
  crashes: number,
  leaseExpiresAt: orNull(time),
  /** All attempts except successful sends, oldest first. */
  attemptRows: listOf(attemptModel),
  event: orNull(eventModel),
  /** The audit events of what operators did to the delivery, oldest first. */
  operations: listOf(eventModel),
  blockedBy: orNull(blockerModel),
  /** What is sent, if the channel shows that instead of the payload, such as the body of a webhook. */
  content: always(hideableJson),
  body: optional(described(orNull(anyObject), 'The exact body: `text`, and its `encoding`, `utf8` or `base64`')),
  message: always(orNull(messageViewModel)),
});

/** The deliveries of one handler, or of one channel without handlers, that an operation would change. */
const deliveryGroupModel = modelOf('DeliveryGroupModel', {
  channel: text,
  handler: orNull(text),
  count: number,
});

/** The number of deliveries that match a request's conditions. */
export const countModel = modelOf<CappedCount & Partial<OperationPreview>>('CountModel', {
  count: number,
  capped: described(flag, 'Whether counting took too long: there are more than `count`'),
  asOf: optional(described(time, 'With `operation`: pass it to the operation to exclude later deliveries')),
  groups: optional(described(listOf(deliveryGroupModel), 'With `operation`: by handler and channel')),
  ordered: optional(described(number, 'With `operation`: how many a cancel could not restore')),
  expiringBehind: optional(described(number, 'Later ones that expire without `restartAgeBehind`')),
  uncheckedBehind: optional(described(number, 'Later ones whose `maxAge` is unknown to this process')),
  warning: optional(described(text, 'With `operation`: a name in the conditions is unknown')),
});

/** The response to retrying a failed delivery. */
export const retriedModel = modelOf<RetriedDelivery>('RetriedModel', {
  dueAt: time,
  /** How many deliveries behind it in its ordering key had their age restarted. */
  restartedBehind: number,
});

/** The response to cancelling a delivery, with the state that it had before. */
export const cancelledModel = modelOf<CancelledDelivery>('CancelledModel', {
  /** The delivery's status before it was cancelled. */
  was: oneOf(deliveryStatuses),
  wasInFlight: flag,
  restartedBehind: optional(described(number, 'With `restartAgeBehind`')),
});

const pauseFields: FieldsOf<PauseView> = {
  channel: text,
  lane: orNull(text),
  reason: text,
  actor: orNull(text),
  since: time,
  until: orNull(time),
};

/** A current pause of a channel or of one of its lanes. */
export const pauseModel = modelOf<PauseView>('PauseModel', pauseFields);

/** The response to pausing a channel or a receiver. */
export const pauseResultModel = modelOf<PauseResult>('PauseResultModel', {
  ...pauseFields,
  receiverName: optional(text),
  warning: optional(described(text, 'No such receiver is known')),
});

/** The due deliveries of a channel, with a forecast of when they will have been sent. */
const backlogModel = modelOf<Backlog>('BacklogModel', {
  due: number,
  perMinute: described(orNull(number), 'Change per minute; null if it is not known yet'),
  goneAt: described(orNull(time), 'When it will be gone; null while it grows'),
});

/** The state of a channel: its pauses, counts of deliveries and backlog. */
export const channelModel = modelOf<ChannelState>('ChannelModel', {
  channel: text,
  /** Whether this process has the channel. Deliveries of other channels wait for a process that has them. */
  known: flag,
  pauses: listOf(pauseModel),
  pausedLanes: number,
  delivered: described(number, 'In the last hour'),
  /** The number of waiting messages, without those scheduled for later. */
  waiting: number,
  scheduled: number,
  oldestWaitingSince: orNull(time),
  failed: number,
  failedAtDisabled: optional(described(number, 'Those of `failed` whose receiver is disabled or removed')),
  /** The trend of the due deliveries, and when they will be done. Null if none is due. */
  backlog: orNull(backlogModel),
});

/** The health of a receiver, with counts of its waiting and failed deliveries. */
export const receiverModel = modelOf<ReceiverHealth>('ReceiverModel', {
  ...receiverNameFields,
  failingSince: orNull(time),
  cause: always(orNull(oneOf(errorCauses))),
  lastError: orNull(text),
  /** Whether all failures of the current outage had the same error. */
  sameError: flag,
  refuses: described(flag, 'Whether its messages fail immediately instead of being retried'),
  lastSuccessAt: orNull(time),
  lastFailureAt: orNull(time),
  /** The number of waiting messages, without those scheduled for later. */
  waiting: number,
  failed: number,
  oldestWaitingSince: orNull(time),
  nextAttemptAt: orNull(time),
  pauses: listOf(pauseModel),
});

/** A part of a total, such as 3 failing receivers of 20. */
const countOfModel = modelOf('CountOfModel', {
  count: number,
  /** The total of which `count` is a part. */
  of: number,
});

/** The deliveries that succeeded in the last hour. */
const lastHourModel = modelOf('LastHourModel', {
  delivered: number,
  medianDeliveryMs: described(orNull(number), 'The median time to deliver, with retries and backoff'),
});

/** The deliveries of one channel that are being retried. */
const retriesModel = modelOf('RetriesModel', {
  channel: text,
  receiver: orNull(receiverNameModel),
  count: number,
  capped: described(flag, 'Whether there may be more'),
  error: described(text, 'The most frequent error'),
  sameError: flag,
});

const problemFields = {
  kind: oneOf(situationKinds),
  severity: oneOf(['critical', 'warning', 'note', 'ok']),
  harm: always(described(orNull(oneOf(['lost', 'late', 'at_risk'])), "To the application's own work")),
  handler: always(orNull(text)),
  channel: orNull(text),
  receiver: orNull(receiverNameModel),
  since: orNull(time),
  /** When the outage, pause or backlog ends. For `receiver_rejects`, it is the time of the last success. */
  until: orNull(time),
  error: orNull(text),
  /** Whether all errors since the problem began were the same. */
  sameError: flag,
  waiting: number,
  failed: number,
  nextAttemptAt: orNull(time),
  firstExpiryAt: described(orNull(time), 'When the first message expires, if that happens within an hour'),
  isSafe: described(flag, 'Whether no waiting message expires within an hour'),
  receivers: orNull(countOfModel),
  backlog: orNull(backlogModel),
  lastHour: orNull(lastHourModel),
  expired: optional(described(number, 'How many emails expired unsent in the last 24 hours')),
  retries: optional(described(listOf(retriesModel), 'What is being retried while the kind is `fine`')),
  cause: always(orNull(oneOf(errorCauses))),
  title: always(described(orNull(text), 'The kind of message that a receiver rejects')),
  averageMs: always(described(orNull(number), 'Of the attempts of a receiver that is behind')),
  stuck: always(described(number, 'Deliveries that keep failing')),
  blocked: always(described(number, 'Deliveries that wait behind the stuck ones')),
  running: always(described(number, 'Running deliveries, if it is about a long attempt')),
  failures: always(described(number, 'Failed attempts of a receiver that is down')),
  place: always(described(orNull(text), 'Where a handler throws the error')),
  pausedBy: orNull(text),
  /** What is wrong, as a sentence, where the other fields don't tell. */
  problem: orNull(text),
  advice: orNull(text),
  statement: optional(described(anyObject, 'The problem as a `headline` and its `details`')),
  messages: described(orNull(anyObject), 'Conditions that select its messages'),
  actions: listOf(text),
  isOver: optional(described(flag, 'Set for a warning about something that has ended')),
  isOnly: described(flag, 'Whether there is no other problem'),
  /** When the state of the queue was read, by the database's clock. */
  at: time,
};

/** A problem other than the worst one. */
const problemModel = modelOf<Situation>('ProblemModel', {
  ...problemFields,
  further: described(listOf(anyObject), 'Always empty'),
});

/** The situation with the sentences that the dashboard shows for it. */
export type ExplainedSituation = Situation & Readonly<Record<'line' | 'headline' | 'details', string>>;

/** The overall health of the queue: the worst problem, with its text and all other problems. */
export const situationModel = modelOf<ExplainedSituation>('SituationModel', {
  ...problemFields,
  line: described(text, 'The sentence at the top of the dashboard, with times in UTC'),
  headline: described(text, 'The start of `line`'),
  details: described(text, 'The rest of `line`'),
  further: described(listOf(problemModel), 'The other problems, worst first'),
});

/** The counts of attempts in one time interval of a chart. */
const bucketModel = modelOf<ChartBucket>('BucketModel', {
  from: time,
  until: time,
  succeeded: number,
  /** The number of attempts that failed and are repeated. */
  retried: number,
  /** The number of deliveries that failed and are not retried. */
  failed: number,
  averageMs: optional(described(number, 'Average duration of an attempt, with `channel`')),
  waiting: optional(described(number, 'Waiting deliveries at the last count, if there was one')),
  medianWaitMs: optional(
    described(orNull(number), 'Half of the successes ended this soon after they were due. Null: over 1 h'),
  ),
  p95WaitMs: optional(described(orNull(number), 'The 95th percentile of the same time')),
  medianDeliveryMs: optional(
    described(
      orNull(number),
      'Half of the successes came this soon after their creation or scheduled time. Null: over 7 days',
    ),
  ),
  p95DeliveryMs: optional(described(orNull(number), 'The 95th percentile of the same time')),
});

/** A period in which a receiver was failing. */
const outageModel = modelOf<Outage>('OutageModel', {
  ...receiverNameFields,
  from: time,
  until: orNull(time),
  error: orNull(text),
  /** The number of messages that failed during the outage, and were not retried or cancelled since. */
  failed: number,
});

/** Counts of attempts over time, and the outages of receivers in that time. */
export const chartModel = modelOf<Chart>('ChartModel', {
  from: time,
  until: time,
  bucketMs: number,
  buckets: listOf(bucketModel),
  outages: listOf(outageModel),
});

/** One result of a search, such as a message, a receiver or a customer. */
export const hitModel = modelOf('HitModel', {
  kind: oneOf(['delivery', 'message', 'event', 'receiver', 'ordering_key', 'customer', 'destination']),
  id: optional(described(text, 'Of a delivery')),
  receiver: optional(receiverNameModel),
  value: optional(text),
  conditions: optional(described(anyObject, 'Selects the deliveries')),
  message: optional(messageViewModel),
  /** The field of the message in which the searched text was found. */
  matched: optional(oneOf(['id', 'subject', 'key', 'title', 'customer'])),
  isExact: optional(described(flag, 'Of a receiver')),
  more: optional(described(flag, 'The list of this kind was cut here')),
  next: optional(described(text, 'Pass it as `after` for older messages')),
});

/** One event or message in the timeline of a subject, with its deliveries. */
const storyEntryModel = modelOf<StoryEntry>('StoryEntryModel', {
  kind: oneOf(['received', 'recorded', 'published', 'enqueued']),
  id: described(text, 'Of the event, or of the published message'),
  at: time,
  title: orNull(text),
  label: optional(described(text, 'The group or template of a queued email')),
  subject: orNull(text),
  key: described(orNull(text), "The sender's id, or the idempotency key"),
  /** The name of the inbox sender from which the message was received. */
  sender: orNull(text),
  causedBy: described(orNull(text), 'The delivery whose handler recorded it'),
  deliveries: listOf(messageDeliveryModel),
  omitted: described(number, 'Further deliveries that are not listed'),
  counts: optional({
    ...anyObject,
    description: 'If some are not listed: what the condition eventId selects, by status',
    example: { pending: 1900, succeeded: 100, failed: 0, cancelled: 0 },
  }),
  deleted: described(number, 'Deliveries that are no longer kept'),
  repeats: optional({
    ...listOf(anyObject),
    description: 'The handlers or channels whose dedupe key the event has repeated',
    example: [{ name: 'export', firstDeliveryId: '019ca884-5c40-7000-8000-3f1c2a9d7b10' }],
  }),
});

/** The timeline of a subject, such as an order, across all channels. */
export const storyModel = modelOf<Story>('StoryModel', {
  /** The text that was searched for, such as the id of an order. */
  text: text,
  entries: described(listOf(storyEntryModel), 'Oldest first'),
  next: described(orNull(text), 'Pass it as `after` for older entries'),
  isCut: described(flag, 'It is too large to list all of it'),
});

/** The outcome of the immediate attempt that an operator asked for. */
export const sentNowModel = modelOf<SentNow>('SentNowModel', {
  id: orNull(uuid),
  outcome: oneOf(['succeeded', 'failed', 'waiting', 'nothing']),
  error: orNull(text),
  nextAttemptAt: orNull(time),
});

/** A receiver that a bulk operation stopped sending to, because it kept failing. */
const givenUpModel = modelOf<GivenUp>('GivenUpModel', {
  ...receiverNameFields,
  error: orNull(text),
  tried: number,
  left: described(number, 'Left as they were'),
  advice: optional(described(text, 'How to go on with those')),
});

/** Failed and retrying deliveries of one receiver that share an error and the source location that threw it. */
export const failureGroupModel = modelOf<FailureGroup>('FailureGroupModel', {
  handler: always(orNull(text)),
  receiver: receiverNameModel,
  error: text,
  /** Where in the code the error was thrown. */
  place: orNull(text),
  errorClass: orNull(text),
  retrying: number,
  failed: number,
  capped: described(flag, 'Whether the group may be larger'),
  deliveryId: described(uuid, 'The one with the newest attempt'),
  lastAt: orNull(time),
  statusCode: optional(described(number, 'Of the newest attempt')),
  message: optional(text),
  stack: optional(text),
  conditions: described(anyObject, 'Selects the group in lists and operations'),
});

/** The outcomes of the deliveries that a bulk operation retried or sent. */
const operationResultsModel = modelOf<OperationResults>('OperationResultsModel', {
  succeeded: number,
  failed: described(number, 'Failed again'),
  waiting: number,
  capped: described(flag, 'Whether only 2,000 were counted'),
});

/** A bulk operation that retries, sends, cancels or restores deliveries in the background, with its progress. */
export const operationModel = modelOf<Operation>('OperationModel', {
  id: uuid,
  kind: oneOf(operationKinds),
  conditions: anyObject,
  actor: text,
  status: oneOf(['starting', 'trying', 'running', 'done', 'stopped']),
  /** The number of deliveries that matched when the operation began. */
  expected: number,
  ordered: described(number, 'Of a cancel: those with an ordering key, which can’t be restored'),
  /** The number of deliveries that the operation has changed so far. */
  done: number,
  skipped: described(number, 'Changed in the meantime, and left as they are'),
  startedAt: time,
  /** When the operation is planned to end; while it is `starting`, when it begins. */
  endsAt: time,
  endedAt: orNull(time),
  stoppedBy: orNull(text),
  gaveUp: described(listOf(givenUpModel), 'Receivers that kept failing'),
  canRestore: flag,
  results: optional(described(operationResultsModel, 'Of a retry or send that has ended')),
  warning: optional(described(text, 'When it begins: a name in the conditions is unknown')),
});

const auditEventModel = modelOf<AuditEvent>('AuditEventModel', {
  ...eventFields,
  deliveryId: orNull(uuid),
});

export const auditPageModel = modelOf<AuditPage>('AuditPageModel', {
  events: listOf(auditEventModel),
  next: optional(nextCursor),
});

/** The body of an error response of the JSON API. */
export const errorModel = modelOf('ErrorModel', {
  statusCode: number,
  code: { ...text, example: 'DELIVERIES_STATE' },
  error: optional({ ...text, example: 'Conflict' }),
  message: text,
  path: optional(described(text, '400: the invalid argument')),
  status: optional(described(oneOf(deliveryStatuses), '409: the status of the delivery')),
  inFlight: optional(described(flag, '409: whether the delivery is in flight')),
  abandoned: optional(described(flag, '404: clean-up abandoned its key')),
});

function describeCondition(name: (typeof conditionNames)[number]): Schema {
  const { description, example, choices } = conditionTexts[name];
  const type = choices ? oneOf(choices) : isInstant(name) ? time : text;
  return { ...type, description, ...(example && { example }) };
}

/** The conditions that select deliveries. */
const conditionsModel = modelOf('ConditionsModel', {
  ids: optional(listOf(text)),
  ...Object.fromEntries(
    conditionNames.filter((name) => name !== 'ids').map((name) => [name, optional(describeCondition(name))]),
  ),
});

/** The body of a change that has no arguments. */
export const noArgumentsBody: RequestBody = {
  schema: modelOf('NoArgumentsBody', {}),
  example: {},
};

/** The body of a retry or a cancel. A model named `CancelBody` could replace one of the application. */
export const retryBody: RequestBody = {
  schema: modelOf('RetryBody', {
    restartAgeBehind: optional(described(flag, 'Also restart the age of the deliveries behind it')),
  }),
  example: {},
};

/** The request body that begins a bulk operation. */
export const beginBody: RequestBody = {
  schema: modelOf('BeginBody', {
    kind: oneOf(['retry', 'send', 'cancel']),
    conditions: described(conditionsModel, 'At least one'),
    over: optional({ ...text, description: 'Spreads it evenly over this time', example: '10m' }),
    startIn: optional({
      ...text,
      description: 'Time in which it can be undone. Default: 10s for a cancel',
      example: '10s',
    }),
    /** The time at which the deliveries were counted, as the count returned it. */
    asOf: optional(described(time, 'The `asOf` of the count')),
    restartAgeBehind: optional(flag),
  }),
  example: { kind: 'retry', conditions: { handler: 'send-receipt', newerThan: '1h' } },
};

/** The request to send one delivery now, which is chosen by its id or by its receiver. */
export const sendNowBody: RequestBody = {
  schema: modelOf('SendNowBody', {
    id: optional(described(uuid, 'A delivery; or give a receiver')),
    channel: optional(text),
    lane: optional(text),
  }),
  example: { channel: handlersChannel, lane: 'send-receipt' },
};

const resumeFields: FieldsOf<PauseTarget> = {
  channel: described(text, '`*`: all channels'),
  lane: optional(described(text, 'Default: the whole channel')),
};

export const resumeBody: RequestBody = {
  schema: modelOf<PauseTarget>('ResumeBody', resumeFields),
  example: { channel: handlersChannel, lane: 'send-receipt' },
};

export const pauseBody: RequestBody = {
  schema: modelOf('PauseBody', {
    ...resumeFields,
    until: optional(described(time, 'Default: until it is resumed')),
    for: optional({ ...text, description: 'Duration, instead of `until`', example: '1h' }),
  }),
  example: { ...resumeBody.example, for: '1h' },
};
