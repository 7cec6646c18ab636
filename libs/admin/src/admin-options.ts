import type { CanActivate, ModuleMetadata, Type } from '@nestjs/common';
import { byDefault, flag, type Given, like, OptionPath, required, text } from '../../options/src';
import { DeliveriesOptionsError } from '../../queue/src';

/** Declares an option whose value is a callback that receives the HTTP request. */
const requestCallbackOption = <T>(name: string, example = '…') =>
  like<(request: any) => T | Promise<T>>(
    (value) => typeof value === 'function',
    'must be a function of the request',
    `Write ${name}: (request) => ${example}`,
  );

const isGuard = (guard: unknown): boolean =>
  typeof guard === 'function' || typeof (guard as Partial<CanActivate> | null)?.canActivate === 'function';

/** Valid values of the option `path`: plain URL segments separated by slashes. */
const pathPattern = /^\/?[A-Za-z0-9._~-]+(\/[A-Za-z0-9._~-]+)*\/?$/;

/** The schema of the option `admin`, which validates it and supplies defaults. */
export const adminOptions = {
  /** Nest guards that sign the user in on all routes: classes or instances, at least one. */
  guards: required(
    like<readonly (Type<CanActivate> | CanActivate)[]>(
      (guards) => Array.isArray(guards) && guards.length > 0 && guards.every(isGuard),
      'must be a list of at least one Nest guard',
      'Without one, anyone could cancel deliveries. Write guards: [YourAuthGuard]',
    ),
  ),
  /**
   * `(request) => boolean`, or a promise: whether the user may use the dashboard and the API. It runs after all guards,
   * on every route. Any answer but `true` gets 403.
   */
  isOperator: required(
    requestCallbackOption<boolean>(
      'isOperator',
      "request.user.role === 'admin', because guards may also admit your customers",
    ),
  ),
  /** Decorators for all routes, such as `[ApiBearerAuth()]` or those that your guards read. Default: none. */
  decorators: like<readonly ClassDecorator[]>(
    (decorators) => Array.isArray(decorators) && decorators.every((decorator) => typeof decorator === 'function'),
    'must be a list of decorators',
    'Write, for example, decorators: [Roles(Role.Admin)]',
  ),
  /**
   * Modules that export the providers injected by the guards. Not needed for global modules, nor for guards that your
   * own controllers use.
   */
  imports: like<NonNullable<ModuleMetadata['imports']>>(
    Array.isArray,
    'must be a list of modules',
    'Write imports: [YourAuthModule]',
  ),
  /**
   * Path of the dashboard, below the application's global prefix. The JSON API is at `<path>/api`. Default:
   * `'admin/deliveries'`, or `'admin/deliveries-<name>'`.
   */
  path: like<string>(
    (value) => typeof value === 'string' && pathPattern.test(value),
    'must be plain path segments separated by slashes',
    "Write, for example, path: 'admin/deliveries'",
  ),
  /**
   * `(request) => string`: the user's name, recorded with each change. Without a name, changes are rejected with 403.
   * Default: `email`, `username`, `name`, `id` or `sub` of `request.user`.
   */
  actor: requestCallbackOption<string>('actor'),
  /** `(request) => boolean`, or a promise: whether the user may see payloads, outputs and recipients. Default: no. */
  canSeePayload: requestCallbackOption<boolean>('canSeePayload'),
  /**
   * `(request) => boolean`, or a promise: whether the user may change anything. Others get pages without buttons.
   * Default: yes.
   */
  canAct: requestCallbackOption<boolean>('canAct'),
  /** A name such as `'staging'`, shown in the dashboard's header and in the title of each page. Default: none. */
  environment: text(
    /^[^\p{Cc}]{0,400}$/u,
    'must be one line of at most 400 characters',
    "Write, for example, environment: 'staging'",
  ),
  /** Whether to serve the JSON API. */
  api: byDefault(true, flag),
  /** Whether the JSON API is part of the application's OpenAPI document, which `@nestjs/swagger` creates. */
  openApi: byDefault(true, flag),
  /** Whether to serve the dashboard. */
  dashboard: byDefault(true, flag),
  /**
   * Whether the dashboard has a sign-in page, for guards that accept only `Authorization: Bearer`, which browsers don't
   * send. See [signing in](../guide/operating.md#with-the-admin-controller).
   */
  signInPage: byDefault(false, flag),
};

/**
 * Options of the admin routes: the JSON API and the dashboard. Without them, there are no routes.
 *
 * The functions receive the request of the application's platform, Express or Fastify.
 */
export interface AdminOptions extends Given<typeof adminOptions> {}

/** The admin options with defaults applied. */
export type ResolvedAdminOptions = Required<Omit<AdminOptions, 'actor' | 'environment'>> &
  Pick<AdminOptions, 'actor' | 'environment'>;

/** The injection token of the option `environment`. */
export const environmentToken = Symbol('nest-deliveries admin: environment');

/**
 * Validates the admin options and applies their defaults.
 *
 * @throws DeliveriesOptionsError for an unknown or invalid option
 */
export function resolveAdminOptions(given: AdminOptions, defaultPath: string): ResolvedAdminOptions {
  const optionPath = new OptionPath('DeliveriesModule: admin', DeliveriesOptionsError);
  const options = optionPath.read(adminOptions, given);
  return {
    ...options,
    decorators: options.decorators ?? [],
    imports: options.imports ?? [],
    path: (options.path ?? defaultPath).replaceAll(/^\/|\/$/g, ''),
    environment: options.environment?.trim() || undefined,
    canSeePayload: options.canSeePayload ?? (() => false),
    canAct: options.canAct ?? (() => true),
  };
}
