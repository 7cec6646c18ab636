// The schemas are inline, because a named one could replace a model of the application that has the same name.
import { applyDecorators } from '@nestjs/common';
import type { FieldKinds } from '../../../../options/src';
import { ApiBody, ApiHeader, ApiOperation, ApiQuery, ApiResponse } from '../../../../pages/src';
import { fieldSchemas } from './request-fields';
import { schemas as responseSchemas } from './schemas.generated';

/** The kinds of response to a request that succeeds. */
type ResponseName = keyof typeof responseSchemas | 'csv' | 'nothing';

/** The body of a `WebhookError`. No field is required, because the application's guards may respond differently. */
const errorSchema = {
  type: 'object',
  properties: {
    statusCode: { type: 'number' },
    code: { type: 'string' },
    message: { type: 'string' },
    field: { type: 'string', description: 'The invalid field' },
  },
} as const;

/** The request and the response of a route. */
interface RouteDescription {
  readonly query?: FieldKinds;
  /** Every POST route needs a body, or else clients leave out the content type that `EntranceGuard` requires. */
  readonly body?: FieldKinds;
  /** The fields that the body must have. */
  readonly required?: string[];
  /** The body that Swagger UI offers. Default: `{}`. */
  readonly example?: object;
  /** Whether the route reads the header `Idempotency-Key`. */
  readonly idempotent?: boolean;
  readonly returns: ResponseName;
}

/** Documents a route in OpenAPI. */
export function documented(summary: string, route: RouteDescription): MethodDecorator {
  const { query = {}, body, required, example = {}, idempotent, returns } = route;
  const decorators: MethodDecorator[] = [
    ApiOperation({ summary }),
    ...Object.keys(query).map(documentedQuery),
    documentedResponse(returns),
    ApiResponse({ status: '4XX', schema: errorSchema, description: 'The request was refused.' }),
  ];
  if (body) {
    const properties = Object.fromEntries(Object.keys(body).map((name) => [name, { ...fieldSchemas[name] }]));
    decorators.push(ApiBody({ schema: { type: 'object', properties, ...(required && { required }), example } }));
  }
  if (idempotent) {
    const description = 'Requests with the same key act as one';
    decorators.push(ApiHeader({ name: 'idempotency-key', required: false, description }));
  }
  return applyDecorators(...decorators);
}

function documentedQuery(name: string): MethodDecorator {
  const { description, ...schema } = fieldSchemas[name]!;
  return ApiQuery({ name, required: false, description, schema });
}

function documentedResponse(name: ResponseName): MethodDecorator {
  if (name === 'nothing') return ApiResponse({ status: 204 });
  if (name === 'csv') return ApiResponse({ status: 200, content: { 'text/csv': { schema: { type: 'string' } } } });
  const schema: object = responseSchemas[name];
  return ApiResponse({ status: name === 'createdEndpoint' ? 201 : 200, schema });
}
