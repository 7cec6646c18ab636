import type * as Swagger from '@nestjs/swagger';
import { continueWithoutPackage } from '../../options/src';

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
