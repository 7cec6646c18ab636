import type { CanActivate, ModuleMetadata, Type } from '@nestjs/common';
import { byDefault, type Given, like, required, type Resolved, text } from '../../../../options/src';

const isGuard = (guard: unknown): boolean =>
  typeof guard === 'function' || typeof (guard as Partial<CanActivate> | null)?.canActivate === 'function';

/** Options of the JSON API for tenants. */
export const tenantApi = {
  /** The guards of your application's own routes: classes or instances, at least one. */
  guards: required(
    like<readonly (Type<CanActivate> | CanActivate)[]>(
      (guards) => Array.isArray(guards) && guards.length > 0 && guards.every(isGuard),
      'must be a list of at least one Nest guard',
      'Without one, anyone could read messages. Write guards: [YourGuard]',
    ),
  ),
  /** `(request) => string`, or a promise: the tenant of the request's user. A request without one gets a 403. */
  tenantOf: required(
    like<(request: any) => string | number | bigint | undefined | Promise<string | number | bigint | undefined>>(
      (value) => typeof value === 'function',
      'must be a function of the request',
      'Write tenantOf: (request) => request.user.accountId',
    ),
  ),
  /**
   * Decorators that your guards read, such as `[Roles(Role.Owner)]`. Required if one of `guards` or a global guard
   * injects `Reflector`.
   */
  decorators: like<readonly ClassDecorator[]>(
    (decorators) => Array.isArray(decorators) && decorators.every((decorator) => typeof decorator === 'function'),
    'must be a list of decorators',
    'Write, for example, decorators: [Roles(Role.Owner)]',
  ),
  /** Modules that export the providers injected by the guards. Not needed for global modules. */
  imports: like<NonNullable<ModuleMetadata['imports']>>(
    Array.isArray,
    'must be a list of modules',
    'Write imports: [YourAuthModule]',
  ),
  /** Path of the routes, below the application's global prefix. */
  path: byDefault(
    'api/webhooks',
    text(
      /^[A-Za-z0-9._~-]+(\/[A-Za-z0-9._~-]+)*$/,
      'must be plain path segments separated by slashes',
      "Write, for example, path: 'api/webhooks'",
    ),
  ),
};

/** The option `api` of `WebhooksModule`, which serves the JSON API for tenants. */
export interface TenantApiOptions extends Given<typeof tenantApi> {}
/** The options of the JSON API for tenants, with defaults applied. */
export interface ResolvedTenantApi extends Resolved<typeof tenantApi> {}
