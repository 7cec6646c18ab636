import type * as Pages from '../../pages/src';

/**
 * Makes a route of yours, such as a health check, run for every request, even behind a global `CacheInterceptor`. Its
 * result is sent as it is, without the envelope of an interceptor. The route's only parameter can be `@Req()`.
 */
export function Uncached(): MethodDecorator {
  // Loaded on demand, because many processes have no routes.
  const { OwnAnswer } = require('../../pages/src') as typeof Pages;
  return OwnAnswer();
}
