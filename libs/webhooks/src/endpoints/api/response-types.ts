// The types from which `npm run build:openapi` writes the response schemas of the webhook API's OpenAPI document.
import type { CatalogEntry } from '../catalog/read-catalog';
import type { CreatedEndpoint, EndpointSummary, WebhookEndpoint } from '../endpoint/endpoint-views';
import type { ShownSecrets } from '../endpoint/secrets';
import type { EndpointStatistics } from '../log/attempt-statistics';
import type {
  EndpointAttempt,
  FailedCount,
  MessageDetail,
  MessageSummary,
  ResendProgress,
  WebhookPage,
} from '../message/message-views';
import type { Recovery } from '../tenant/recoveries';

/** The JSON responses, by the name that a route gives as `returns`. */
export interface Schemas {
  eventTypes: readonly CatalogEntry[];
  endpointPage: WebhookPage<EndpointSummary>;
  createdEndpoint: CreatedEndpoint;
  endpointSummary: EndpointSummary;
  endpoint: WebhookEndpoint;
  statistics: EndpointStatistics;
  secrets: ShownSecrets;
  testMessage: { messageId: string };
  attemptPage: WebhookPage<EndpointAttempt>;
  recovery: Recovery;
  lastRecovery: { recovery: Recovery | null };
  failedCount: FailedCount;
  resentCount: { count: number };
  lastResend: { progress: ResendProgress | null };
  messagePage: WebhookPage<MessageSummary>;
  message: MessageDetail;
}
