import { applyDecorators } from '@nestjs/common';
import { conditionNames, conditionTexts } from '../../../operations/src';
import { ApiBody, ApiOkResponse, ApiOperation, ApiQuery, ApiResponse } from '../../../pages/src';
import { type ModelName, modelOf } from './swagger-models';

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
  /** The name of a model, in brackets for a list. */
  readonly returns: ModelName | [ModelName];
  /** Every POST route needs a body, or else clients leave out the content type that `EntranceGuard` requires. */
  readonly body?: ModelName;
  /** The body that Swagger UI offers, instead of making up each optional field. Default: `{}`. */
  readonly example?: object;
  readonly queries?: readonly QueryDescription[];
}

/** Documents a route in OpenAPI. */
export function documented(summary: string, route: RouteDescription): MethodDecorator {
  const { returns, body, example = {}, queries = [] } = route;
  const errorModel = modelOf('ErrorModel');
  return applyDecorators(
    ApiOperation({ summary }),
    ApiOkResponse({ type: Array.isArray(returns) ? [modelOf(returns[0])] : modelOf(returns) }),
    ...(body ? [ApiBody({ type: modelOf(body), examples: { example: { value: example } } })] : []),
    ...queries.map((query) =>
      ApiQuery({ required: false, type: String, ...query, enum: query.enum && [...query.enum] }),
    ),
    ApiResponse({ status: 400, type: errorModel, description: 'An argument is invalid; see `path`.' }),
    ApiResponse({
      status: 403,
      description: 'The guards or `isOperator` rejected the request, or its user is unknown.',
    }),
    ApiResponse({ status: 404, type: errorModel, description: 'There is no such delivery.' }),
    ApiResponse({ status: 409, type: errorModel, description: 'Not possible in this `status`.' }),
    ApiResponse({
      status: 503,
      type: errorModel,
      description: 'The database does not respond in time.',
    }),
  );
}
