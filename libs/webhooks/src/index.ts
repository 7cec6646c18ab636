import { keepNames } from '../../options/src';

// Set up
export { WebhooksModule, type WebhooksAsyncOptions } from './webhooks.module';
export type { EndpointOptions, OutboxOptions, WebhooksOptions } from './webhooks.options';

// Sign and verify
export { WebhookSigningKey, type SignedMessage, WebhookSignature, type SignedHeaders } from './core/sign/signing-key';
export {
  StandardPrivateKey,
  StandardPublicKey,
  StandardSecret,
  type StandardSigner,
  type StandardVerifier,
  signStandard,
  verifyStandard,
  type StandardMessage,
} from './core/sign/standard';

// Send to your own destinations
export { WebhookOutboxes } from './outbox/webhook-outboxes';
export { WebhookOutbox, type FailedEvent, type Enqueued, type Dispatched } from './outbox/webhook-outbox';
export { WebhookConfig, type WebhookConfigOptions, WebhookDestination } from './outbox/webhook-config';
export type { WebhookScheme } from './core/send/post-webhook';

// Send to your customers' endpoints
export { Webhooks } from './endpoints/tenant/webhooks';
export {
  eventType,
  type Catalog,
  type EventType,
  type Message,
  type JsonSchema,
  type StandardSchema,
} from './endpoints/catalog/event-type';
export type { CatalogEntry } from './endpoints/catalog/read-catalog';
export type { TenantApiOptions } from './endpoints/api/api-options';
export type { OpenApiWebhooks } from './endpoints/catalog/open-api';
export type { Published } from './endpoints/publish/message-store';
export { TenantWebhooks } from './endpoints/tenant/tenant-webhooks';
export type {
  CreatedEndpoint,
  DisabledReason,
  EndpointChanges,
  EndpointSettings,
  EndpointSummary,
  NewEndpoint,
  WebhookEndpoint,
  Repeatable,
} from './endpoints/endpoint/endpoint-views';
export {
  webhookEndpointChanged,
  webhookEndpointCreated,
  webhookEndpointDisabled,
  webhookEndpointFailing,
  webhookEndpointRemoved,
  webhookMessageFailed,
} from './endpoints/endpoint/endpoint-events';
export type { EndpointCondition, EndpointLabel, RejectedType } from './endpoints/endpoint/condition';
export type { AttemptFigures, EndpointStatistics, StatisticsPeriod } from './endpoints/log/attempt-statistics';
export type { Recovery, RecoveryOptions } from './endpoints/tenant/recoveries';
export { csvFile } from './endpoints/api/csv-file';
export type { EndpointScheme, ShownSecrets } from './endpoints/endpoint/secrets';
export type {
  AttemptReason,
  EndpointAttempt,
  FailedCount,
  MessageAtEndpoint,
  MessageDetail,
  MessageFilter,
  MessageState,
  MessageSummary,
  RequestHeader,
  ResendProgress,
  ResponseText,
  TimeSpan,
  TlsProblem,
  WebhookAttempt,
  WebhookPage,
} from './endpoints/message/message-views';
export { EndpointDescriber } from './endpoints/operators/endpoint-describer';
export { EndpointChannel } from './endpoints/attempt/endpoint.channel';
export type { LegacyHeaders, LegacySignature } from './endpoints/attempt/endpoint-requests';
export type { WebhookFormat } from './endpoints/format/webhook-format';

// Receive
export { Received, VerifyWebhook } from './receiving/verify/verify-webhook';
export { WebhookReceivers } from './receiving/verify/webhook-receivers';
export { WebhookReceipts } from './receiving/verify/webhook-receipts';
export {
  WebhookVerifier,
  type ReceivedMessage,
  type WebhookVerifierOptions,
  type ReceivedScheme,
} from './receiving/verify/webhook-verifier';
export type {
  RoutedRequest,
  UnverifiedRequest,
  VerifiedRequest,
  VerifyRequest,
} from './receiving/verify/custom-scheme';
export { WebhookInbox, type StoredMessage } from './receiving/inbox/webhook-inbox';
export type { InboxMessage } from './receiving/inbox/inbox-message';
export { received, type ReceivedOptions } from './receiving/inbox/received';

// Store
export { WebhookKeyring, SealBrokenError, type Sealed, WebhookStorageKey } from './core/seal/keyring';
export { WebhookStorage, type StorageKeyUse } from './storage-keys/webhook-storage';

// Errors
export {
  WebhookAcknowledgementError,
  WebhookBusyError,
  WebhookCapacityError,
  WebhookClaimLostError,
  WebhookClockError,
  WebhookClosedError,
  WebhookConfigurationError,
  WebhookConflictError,
  WebhookError,
  WebhookInboxError,
  WebhookInputError,
  type WebhookInputReason,
  WebhookKeyError,
  WebhookLimitError,
  WebhookNotFoundError,
  WebhookSignatureError,
  WebhookStateError,
} from './core/errors';

keepNames(module.exports as object);
