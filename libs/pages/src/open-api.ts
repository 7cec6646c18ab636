import type * as Swagger from '@nestjs/swagger';
import { continueWithoutPackage } from '../../options/src';

/** A schema of OpenAPI 3.0, as `npm run build:openapi` writes it. */
export interface Schema {
  /** The name of a model. */
  readonly $ref?: string;
  readonly type?: string;
  readonly format?: string;
  readonly description?: string;
  readonly nullable?: boolean;
  readonly enum?: readonly (string | null)[];
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema;
  readonly required?: readonly string[];
}

type Decorators = Pick<
  typeof Swagger,
  | 'ApiBody'
  | 'ApiExcludeController'
  | 'ApiHeader'
  | 'ApiOkResponse'
  | 'ApiOperation'
  | 'ApiParam'
  | 'ApiProperty'
  | 'ApiQuery'
  | 'ApiResponse'
  | 'ApiTags'
>;

/** Replaces a decorator factory of `@nestjs/swagger` if that package is not installed. */
const noopDecorator = () => (): void => undefined;

/** The decorators of `@nestjs/swagger`, or no-ops if it is not installed. */
function loadDecorators(): Decorators {
  try {
    // Not a static import, because the package is optional.
    return require('@nestjs/swagger') as typeof Swagger;
  } catch (error) {
    continueWithoutPackage('@nestjs/swagger', error);
    const names = [
      'Body',
      'ExcludeController',
      'Header',
      'OkResponse',
      'Operation',
      'Param',
      'Property',
      'Query',
      'Response',
      'Tags',
    ];
    return Object.fromEntries(names.map((name) => [`Api${name}`, noopDecorator])) as unknown as Decorators;
  }
}

export const {
  ApiBody,
  ApiExcludeController,
  ApiHeader,
  ApiOkResponse,
  ApiOperation,
  ApiParam,
  ApiProperty,
  ApiQuery,
  ApiResponse,
  ApiTags,
} = loadDecorators();
