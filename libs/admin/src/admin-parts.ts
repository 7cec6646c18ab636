import { Controller, UseGuards, VERSION_NEUTRAL, type ModuleMetadata, type Provider, type Type } from '@nestjs/common';
import { adminPathToken, DeliveriesOptionsError } from '../../queue/src';
import { environmentToken, resolveAdminOptions, type AdminOptions, type ResolvedAdminOptions } from './admin-options';
import { DeliveriesAdminController } from './api/admin.controller';
import { toHttpException } from './api/http-errors';
import { DashboardActions } from './dashboard/dashboard-actions';
import { DashboardPages } from './dashboard/dashboard-pages';
import { DashboardResponder } from './dashboard/dashboard-responder';
import { HandlerPages } from './dashboard/handler-pages';
import { RecentOperations } from './dashboard/recent-operations';
import { StaleForms } from './dashboard/stale-forms';
import { ReceiverPages } from './dashboard/receiver-pages';
import { dashboardController } from './dashboard/dashboard.controller';
import { signInModule } from './dashboard/sign-in';
import {
  ApiExcludeController,
  ApiTags,
  decorateRoutes,
  EntranceGuard,
  type ConfiguredGuards,
  HostGuards,
  hostGuardsToken,
  SiteRoutes,
} from '../../pages/src';
import { EmailRecipientReader } from './email-recipients';
import { OperatorGuard } from './operator.guard';
import { Operators } from './operators';

/** What the admin routes add to `DeliveriesModule`. */
export interface AdminParts extends Pick<ModuleMetadata, 'imports' | 'controllers' | 'providers'> {
  /** The provider that knows where the dashboard is served. Undefined without a dashboard. */
  readonly dashboardRoutes?: typeof SiteRoutes | undefined;
}

/**
 * Creates the imports, controllers and providers that add the admin routes to `DeliveriesModule`.
 *
 * @param module the module's name, if it has one. Several modules of an application can have admin routes.
 * @throws DeliveriesOptionsError for an unknown or invalid option
 */
export function adminParts(options: AdminOptions, module: string | undefined): AdminParts {
  const resolved = resolveAdminOptions(options, `admin/${openApiTag(module)}`);
  const dashboard = resolved.dashboard ? dashboardController(resolved) : undefined;
  const controllers = [
    ...(resolved.api ? [createApiController(resolved, module)] : []),
    ...(dashboard ? [dashboard] : []),
  ];
  if (dashboard) decorateRoutes(dashboard, withOperatorGuard(resolved.decorators));
  const signIn = dashboard && resolved.signInPage ? [signInModule(dashboard, resolved.environment)] : [];
  return {
    imports: [...resolved.imports, ...signIn],
    controllers,
    dashboardRoutes: dashboard && SiteRoutes,
    providers: [
      EmailRecipientReader,
      { provide: Operators, useValue: new Operators(resolved) },
      { provide: adminPathToken, useValue: resolved.path },
      {
        provide: hostGuardsToken,
        useValue: {
          guards: resolved.guards,
          decorators: resolved.decorators,
          refuse: (advice, cause) => new DeliveriesOptionsError(`DeliveriesModule: admin: ${advice}`, cause),
        } satisfies ConfiguredGuards,
      },
      ...(dashboard ? dashboardProviders(dashboard, resolved) : []),
    ],
  };
}

/** Appends the check of `isOperator`. It comes last, because the application's decorators may add guards. */
const withOperatorGuard = (decorators: readonly ClassDecorator[]): ClassDecorator[] => [
  ...decorators,
  UseGuards(OperatorGuard),
];

function dashboardProviders(controller: Type, { path, environment }: ResolvedAdminOptions): Provider[] {
  const site = { name: 'dashboard', logContext: 'Deliveries', path, firstPage: 'now', controllers: [controller] };
  return [
    DashboardPages,
    RecentOperations,
    StaleForms,
    ReceiverPages,
    HandlerPages,
    DashboardActions,
    DashboardResponder,
    SiteRoutes.providerFor(site),
    { provide: environmentToken, useValue: environment },
  ];
}

/** Creates the JSON API's controller. Each module needs a new class, because its guards and path can differ. */
function createApiController({ path, openApi, decorators }: ResolvedAdminOptions, module: string | undefined): Type {
  class GuardedAdminController extends DeliveriesAdminController {}
  // The name is part of the operation ids, which must be unique in an OpenAPI document.
  const name = ['DeliveriesAdminController', ...(module === undefined ? [] : [module])].join('_');
  Object.defineProperty(GuardedAdminController, 'name', { value: name });
  for (const decorate of [
    openApi ? ApiTags(openApiTag(module)) : ApiExcludeController(),
    // Available under every API version of the application.
    Controller({ path: `${path}/api`, version: VERSION_NEUTRAL }),
    UseGuards(EntranceGuard, HostGuards),
  ]) {
    decorate(GuardedAdminController);
  }
  decorateRoutes(GuardedAdminController, withOperatorGuard(decorators), { convertError: toHttpException });
  return GuardedAdminController;
}

/** The OpenAPI tag of a module's admin routes, which is also the last segment of their default path. */
const openApiTag = (module: string | undefined): string =>
  module === undefined ? 'deliveries' : `deliveries-${module}`;
