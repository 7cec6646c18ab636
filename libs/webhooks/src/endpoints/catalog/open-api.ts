import type { CatalogEntry } from './read-catalog';

/** The part of an OpenAPI 3.1 document that describes webhooks. Merge it into the document of your API. */
export interface OpenApiWebhooks {
  readonly webhooks: Readonly<Record<string, object>>;
}

/** How the default format sends the example of an event type. */
export interface ExampleRequest {
  /** Undefined if the format sends the usual envelope, and null if it fails for the example. */
  readonly body: string | null | undefined;
  readonly contentType: string;
  /**
   * The names of the format's headers, except `Content-Type` and `User-Agent`. Undefined if requests have our
   * signature.
   */
  readonly headerNames: readonly string[] | undefined;
}

const standardHeaders = ['webhook-id', 'webhook-timestamp', 'webhook-signature'];

/** Describes each event type as OpenAPI 3.1 does: as a request that your customers receive. */
export const buildOpenApiWebhooks = (
  catalog: readonly CatalogEntry[],
  exampleRequest: (type: string) => ExampleRequest | undefined,
): OpenApiWebhooks => ({
  webhooks: Object.fromEntries(
    catalog.map((entry) => [entry.type, { post: buildOperation(entry, exampleRequest(entry.type)) }]),
  ),
});

/**
 * Builds the OpenAPI operation that describes the request for one event type.
 *
 * @param request undefined without a default format
 */
function buildOperation(entry: CatalogEntry, request: ExampleRequest | undefined): object {
  const { type, description, deprecated } = entry;
  const formatHeaders = request?.headerNames;
  const contentType = request?.contentType ?? 'application/json';
  return {
    operationId: type,
    summary: description,
    ...(deprecated && { deprecated }),
    parameters: (formatHeaders ?? standardHeaders).map((name) => ({
      name,
      in: 'header',
      // A format may leave a header out, such as the signature for an endpoint without a secret.
      ...(!formatHeaders && { required: true }),
      schema: { type: 'string' },
    })),
    requestBody: {
      required: true,
      content: { [contentType]: request?.body === undefined ? envelopeMedia(entry) : formatMedia(request.body) },
    },
    responses: {
      '2XX': { description: 'The message was accepted.' },
      '410': { description: 'The endpoint is gone, and gets no further messages.' },
      default: { description: 'The message is sent again.' },
    },
  };
}

/** Builds the OpenAPI media type, with schema and example, of an event in the standard envelope. */
const envelopeMedia = ({ type, example, schema = {} }: CatalogEntry): object => ({
  schema: {
    type: 'object',
    required: ['type', 'timestamp', 'data'],
    properties: {
      type: { const: type },
      timestamp: { type: 'string', format: 'date-time' },
      test: { const: true, description: 'Only in test messages, whose data is an example.' },
      data: schema,
    },
  },
  example: { type, timestamp: '2026-01-31T12:00:00.000Z', data: example },
});

/**
 * Builds the OpenAPI media type of a body that a format renders. It has no schema, because the catalogue only describes
 * `data`.
 *
 * @param body null if there is no example
 */
function formatMedia(body: string | null): object {
  if (body === null) return {};
  try {
    return { example: JSON.parse(body) };
  } catch {
    return { example: body };
  }
}
