// The fields of each request. Routes parse their input with these lists, and describe it in OpenAPI with them.
import { supportedSchemes } from '../endpoint/check-endpoint';
import { bucketsByPeriod } from '../log/attempt-statistics';
import { filterableStates } from '../log/message-log';

// `TenantWebhooks` validates the fields of the kind `any`.
export const endpointSettings = {
  url: 'any',
  eventTypes: 'any',
  description: 'any',
  metadata: 'any',
  headers: 'any',
  perSecond: 'any',
  ordered: 'any',
} as const;
export const newEndpoint = { ...endpointSettings, id: 'any', secret: 'any', schemes: 'any' } as const;
export const endpointPage = { after: 'text' } as const;
export const statistics = { period: 'text' } as const;
export const rotation = { overlap: 'any', replaces: 'text', secret: 'any' } as const;
export const testMessage = { type: 'text' } as const;
export const attemptPage = { failed: 'flag', before: 'text' } as const;
export const timeSpan = { from: 'time', until: 'time' } as const;
export const recovery = { ...timeSpan, createdFrom: 'time', createdUntil: 'time', spreadOver: 'duration' } as const;
export const resendFailed = { ...timeSpan, asOf: 'time', spreadOver: 'any' } as const;
export const messageFilter = {
  search: 'text',
  endpoint: 'text',
  type: 'text',
  subject: 'text',
  state: 'text',
  ...timeSpan,
} as const;
export const messagePage = { ...messageFilter, before: 'text' } as const;
export const message = { endpoint: 'text' } as const;

interface Schema {
  readonly description: string;
  readonly [keyword: string]: unknown;
}

const text = (description: string): Schema => ({ type: 'string', description });
const time = (description: string): Schema => ({ ...text(description), format: 'date-time' });

/** The OpenAPI schema of each field. */
export const fieldSchemas: Readonly<Record<string, Schema>> = {
  url: text('A public HTTPS URL'),
  eventTypes: {
    oneOf: [
      { type: 'array', items: { type: 'string' } },
      { type: 'string', enum: ['*'] },
    ],
    description: 'Names, and patterns such as `order.*`. A new endpoint gets all events by default',
  },
  description: { ...text('A label of at most 200 characters'), nullable: true },
  metadata: { type: 'object', additionalProperties: { type: 'string' }, description: 'Your own data' },
  headers: {
    type: 'object',
    additionalProperties: { oneOf: [{ type: 'string' }, { type: 'boolean', enum: [true] }] },
    description: 'Sent with each request. A change replaces all headers, and `true` keeps the value of one',
  },
  perSecond: { type: 'number', nullable: true, description: 'The most requests per second, from 0.1 to 1,000' },
  ordered: { type: 'boolean', description: 'Sends messages with the same subject one at a time' },
  id: { ...text('Default: generated'), format: 'uuid' },
  secret: text('A secret that the receiver already knows. Default: generated'),
  schemes: { type: 'array', items: { type: 'string', enum: supportedSchemes }, description: 'How requests are signed' },
  after: text('The `next` of the previous page'),
  before: text('The `next` of the previous page'),
  period: { ...text('Default: `24h`'), enum: Object.keys(bucketsByPeriod) },
  overlap: text('A duration such as `1h`, at most 30 days'),
  replaces: text(
    'The `secretId` of the endpoint. If it has changed, the request is refused, unless `overlap` is 0 and that secret still signs',
  ),
  type: text('An event type'),
  failed: { type: 'boolean', description: 'Lists only failed attempts' },
  from: time('The start of the period'),
  until: time('The end of the period, which is exclusive'),
  createdFrom: time('Selects the messages that were published at this time or later'),
  createdUntil: time('Selects the messages that were published before this time'),
  asOf: time('The `asOf` of the count'),
  spreadOver: text('Spreads the requests over a duration such as `10m`'),
  search: text('A subject, a key, a message id or an event type'),
  endpoint: text('The id of an endpoint'),
  subject: text('What the message is about, such as the id of an order'),
  state: { ...text('The state at any endpoint, or at `endpoint`'), enum: filterableStates },
};
