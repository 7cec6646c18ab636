import { applyDecorators } from '@nestjs/common';
import { conditionNames, conditionTexts } from '../../../operations/src';
import { errorModel, type RequestBody } from './api-model';
import {
  ApiBody,
  ApiOkResponse,
  ApiOperation,
  ApiQuery,
  ApiResponse,
  type Schema,
  toSwaggerOptions,
} from '../../../pages/src';

/** A query parameter of a route, as the OpenAPI document describes it. */
interface QueryDescription {
  readonly name: string;
  readonly description?: string;
  readonly required?: boolean;
  /** Swagger UI sends this value unless the user deletes it, so a filter has its example in the description. */
  readonly example?: unknown;
  readonly enum?: readonly string[];
}

/** The query parameters that filter deliveries, for the OpenAPI document. */
export const conditionQueries: readonly QueryDescription[] = conditionNames.map((name) => {
  const { description, example, choices } = conditionTexts[name];
  return {
    name,
    description: example ? `${description}, such as \`${example}\`` : description,
    ...(choices && { enum: choices }),
  };
});

/** The query parameter that limits the length of a list, for the OpenAPI document. */
export const limitQuery: QueryDescription = { name: 'limit', example: 100, description: '1 to 1,000' };

/** The query parameters of cursor pagination, for the OpenAPI document. */
export const pageQueries: readonly QueryDescription[] = [
  limitQuery,
  { name: 'after', description: 'The `next` of the previous page' },
];

/** The request and the response of a route. */
interface RouteDescription {
  readonly returns: Schema;
  /** Every POST route needs a body, or else clients leave out the content type that `EntranceGuard` requires. */
  readonly body?: RequestBody;
  readonly queries?: readonly QueryDescription[];
}

/** Documents a route in OpenAPI. */
export function documented(summary: string, { returns, body, queries = [] }: RouteDescription): MethodDecorator {
  return applyDecorators(
    ApiOperation({ summary }),
    ApiOkResponse(toSwaggerOptions(returns)),
    ...(body ? [ApiBody({ ...toSwaggerOptions(body.schema), examples: { example: { value: body.example } } })] : []),
    ...queries.map((query) =>
      ApiQuery({ required: false, type: String, ...query, enum: query.enum && [...query.enum] }),
    ),
    ApiResponse({ status: 400, ...toSwaggerOptions(errorModel), description: 'An argument is invalid; see `path`.' }),
    ApiResponse({
      status: 403,
      description: 'The guards rejected the request, or its user is unknown.',
    }),
    ApiResponse({ status: 404, ...toSwaggerOptions(errorModel), description: 'There is no such delivery.' }),
    ApiResponse({ status: 409, ...toSwaggerOptions(errorModel), description: 'Not possible in this `status`.' }),
    ApiResponse({
      status: 503,
      ...toSwaggerOptions(errorModel),
      description: 'The database does not respond in time.',
    }),
  );
}
