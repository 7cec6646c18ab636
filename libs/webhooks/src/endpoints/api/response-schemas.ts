// The OpenAPI schema of each response. The compiler checks that a schema has exactly the fields of its type.
import {
  choiceOf,
  type FieldsOf,
  flag,
  listOf,
  number,
  objectOf,
  optional,
  orNull,
  type Schema,
  text,
  time,
} from '../../../../pages/src';
import type { CatalogEntry } from '../catalog/read-catalog';
import { supportedSchemes } from '../endpoint/check-endpoint';
import type { EndpointCondition, EndpointLabel, RejectedType } from '../endpoint/condition';
import type { CreatedEndpoint, DisabledReason, EndpointSummary, WebhookEndpoint } from '../endpoint/endpoint-views';
import type { ShownSecrets } from '../endpoint/secrets';
import type { AttemptFigures, EndpointStatistics } from '../log/attempt-statistics';
import type {
  AttemptReason,
  EndpointAttempt,
  FailedCount,
  MessageAtEndpoint,
  MessageDetail,
  MessageState,
  MessageSummary,
  RequestHeader,
  ResendProgress,
  ResponseText,
  TlsProblem,
  WebhookAttempt,
  WebhookPage,
} from '../message/message-views';
import type { Recovery } from '../tenant/recoveries';

const pageOf = (item: Schema): Schema =>
  objectOf<WebhookPage<unknown>>({
    items: listOf(item),
    next: optional({ ...text, description: 'The cursor of the next page; missing on the last' }),
  });

const eventType = objectOf<CatalogEntry>({
  type: text,
  description: text,
  example: optional({ description: 'An example of `data`: any JSON' }),
  exampleBody: optional(orNull(text)),
  schema: optional({ type: 'object', additionalProperties: true, description: 'The JSON Schema of `data`' }),
  deprecated: flag,
});

const attemptFields: FieldsOf<WebhookAttempt> = {
  at: time,
  duration: optional({ ...number, description: 'In milliseconds' }),
  status: optional({ ...number, description: 'The HTTP status of the response' }),
  reason: choiceOf<AttemptReason>({
    answered: true,
    no_answer: true,
    not_connected: true,
    certificate: true,
    closed: true,
    disabled: true,
    interrupted: true,
  }),
  accepted: flag,
  manual: flag,
  tls: optional(
    choiceOf<TlsProblem>({
      expired: true,
      not_yet_valid: true,
      self_signed: true,
      wrong_name: true,
      incomplete_chain: true,
      untrusted: true,
      plain_http: true,
      handshake: true,
      other: true,
    }),
  ),
  location: optional({ ...text, description: 'The `Location` of a redirect' }),
  response: optional(objectOf<ResponseText>({ text, truncated: flag })),
  requestHeaders: optional(listOf(objectOf<RequestHeader>({ name: text, value: optional(text) }))),
};
const attempt = objectOf<WebhookAttempt>(attemptFields);
const endpointAttempt = objectOf<EndpointAttempt>({
  ...attemptFields,
  messageId: text,
  type: optional(text),
  subject: optional(text),
});

const endpointFields: FieldsOf<WebhookEndpoint> = {
  id: text,
  url: optional({ ...text, description: "Missing if it can't be decrypted" }),
  description: optional(text),
  metadata: { type: 'object', additionalProperties: text },
  eventTypes: { oneOf: [listOf(text), { ...text, enum: ['*'] }] },
  headerNames: listOf(text),
  perSecond: optional(number),
  ordered: optional(flag),
  schemes: listOf({ ...text, enum: [...supportedSchemes] }),
  format: optional(text),
  secretId: optional(text),
  oldSecretsExpireAt: optional(time),
  status: choiceOf<WebhookEndpoint['status']>({ enabled: true, disabled: true }),
  disabledReason: optional(choiceOf<DisabledReason>({ manual: true, gone: true, failing: true })),
  disabledAt: optional(time),
  failingSince: optional(time),
  disablesAt: optional(time),
  createdAt: time,
};
const endpoint = objectOf<WebhookEndpoint>(endpointFields);

const condition = objectOf<EndpointCondition>({
  label: choiceOf<EndpointLabel>({
    disabled: true,
    failing: true,
    rejecting: true,
    blocked: true,
    behind: true,
    working: true,
    unconfirmed: true,
    nothing_sent: true,
  }),
  since: optional(time),
  lastFailure: optional(attempt),
  rejected: listOf(objectOf<RejectedType>({ type: text, status: number, messages: number, since: time })),
  waiting: number,
  blocked: optional(number),
  delayedBy: optional(
    choiceOf<NonNullable<EndpointCondition['delayedBy']>>({ answers: true, rate_limit: true, sender: true }),
  ),
  throttling: optional(flag),
  failed: number,
  capped: flag,
});

const endpointSummary = objectOf<EndpointSummary>({
  ...endpointFields,
  recent: objectOf<EndpointSummary['recent']>({ accepted: number, failed: number, capped: flag }),
  lastAttempt: optional(attempt),
  condition,
});

const secrets = objectOf<ShownSecrets>({
  secret: optional({ ...text, description: 'Verifies the signatures of `standard` or of a format' }),
  publicKey: optional({ ...text, description: 'Verifies the signatures of `ed25519`' }),
  keyId: optional({ ...text, description: 'The key id of `rullst-v1`' }),
  signingKey: optional({ ...text, description: 'Verifies the signatures of `rullst-v1`' }),
});

const figureFields: FieldsOf<AttemptFigures> = {
  accepted: number,
  failed: number,
  successRate: optional({ ...number, description: 'From 0 to 1' }),
  medianMs: optional(number),
  p95Ms: optional(number),
};
const statistics = objectOf<EndpointStatistics>({
  ...figureFields,
  from: time,
  until: time,
  stepMs: number,
  capped: flag,
  buckets: listOf(objectOf<EndpointStatistics['buckets'][number]>({ ...figureFields, at: time })),
});

const progressState = choiceOf<Recovery['state']>({
  sending: true,
  done: true,
  stopped: true,
});
const recovery = objectOf<Recovery>({
  state: progressState,
  count: number,
  accepted: number,
  failed: number,
  left: number,
  skipped: number,
  lastFailure: optional(
    objectOf<NonNullable<Recovery['lastFailure']>>({
      reason: attemptFields.reason,
      status: attemptFields.status,
      tls: attemptFields.tls,
    }),
  ),
  startedAt: time,
  endedAt: optional(time),
});
const resendProgress = objectOf<ResendProgress>({
  state: progressState,
  count: number,
  left: number,
  lastStatus: optional(number),
  startedAt: time,
  endedAt: optional(time),
});

const atEndpointFields: FieldsOf<MessageAtEndpoint> = {
  endpointId: text,
  state: choiceOf<MessageState>({ waiting: true, accepted: true, failed: true, not_sent: true }),
  nextAttemptAt: optional(time),
  blocks: optional(number),
  waitsFor: optional(text),
  skipped: optional(flag),
  filtered: optional(flag),
  unsubscribed: optional(flag),
};
const messageFields: FieldsOf<MessageSummary> = {
  id: text,
  type: text,
  subject: optional(text),
  key: optional(text),
  createdAt: time,
  endpoints: listOf(objectOf<MessageAtEndpoint>(atEndpointFields)),
  notSentToRemoved: optional(listOf(text)),
};
const message = objectOf<MessageDetail>({
  ...messageFields,
  body: optional({ ...text, description: 'The exact text that is sent' }),
  endpoints: listOf(objectOf<MessageDetail['endpoints'][number]>({ ...atEndpointFields, attempts: listOf(attempt) })),
});

/** The schemas of the JSON responses, by the name that a route gives as `returns`. */
export const responseSchemas = {
  eventTypes: listOf(eventType),
  endpointPage: pageOf(endpointSummary),
  createdEndpoint: objectOf<CreatedEndpoint>({ endpoint, secrets, existed: flag }),
  endpointSummary,
  endpoint,
  statistics,
  secrets,
  testMessage: objectOf<{ messageId: string }>({ messageId: text }),
  attemptPage: pageOf(endpointAttempt),
  recovery,
  lastRecovery: objectOf<{ recovery: Recovery | null }>({ recovery: orNull(recovery) }),
  failedCount: objectOf<FailedCount>({ count: number, capped: flag, asOf: time }),
  resentCount: objectOf<{ count: number }>({ count: number }),
  lastResend: objectOf<{ progress: ResendProgress | null }>({ progress: orNull(resendProgress) }),
  messagePage: pageOf(objectOf<MessageSummary>(messageFields)),
  message,
} as const;
