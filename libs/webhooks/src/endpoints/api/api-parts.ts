import { Controller, type ModuleMetadata, UseGuards, VERSION_NEUTRAL } from '@nestjs/common';
import {
  ApiTags,
  BearerEntranceGuard,
  decorateRoutes,
  type ConfiguredGuards,
  HostGuards,
  hostGuardsToken,
  injectsReflector,
} from '../../../../pages/src';
import { WebhookConfigurationError } from '../../core/errors';
import type { ResolvedTenantApi } from './api-options';
import { TenantApiController, tenantApiToken } from './tenant-api.controller';

/**
 * Returns the controller, providers and imports that add the JSON API to the module. Each call creates a controller
 * class, because applications in the same process can have different guards and paths.
 *
 * @throws WebhookConfigurationError if a guard injects `Reflector` and `decorators` is missing
 */
export function tenantApiMetadata(
  options: ResolvedTenantApi,
): Required<Pick<ModuleMetadata, 'imports' | 'controllers' | 'providers'>> {
  const { guards, decorators, imports = [], path } = options;
  if (decorators === undefined && guards.some(injectsReflector)) {
    throw new WebhookConfigurationError(
      'WebhooksModule: api.decorators is required, since a guard injects Reflector, and a guard that finds no decorators may allow everyone. ' +
        'Pass the decorators of your own routes, such as decorators: [Roles(Role.Owner)], or decorators: [] if your guards need none.',
    );
  }
  class WebhooksController extends TenantApiController {}
  for (const decorate of [
    ApiTags('webhooks'),
    Controller({ path, version: VERSION_NEUTRAL }),
    UseGuards(BearerEntranceGuard, HostGuards),
  ]) {
    decorate(WebhooksController);
  }
  decorateRoutes(WebhooksController, decorators ?? []);
  const hostGuards: ConfiguredGuards = {
    guards,
    refuse: (advice, cause) => new WebhookConfigurationError(`WebhooksModule: api: ${advice}`, cause),
  };
  return {
    imports,
    controllers: [WebhooksController],
    providers: [
      { provide: tenantApiToken, useValue: options },
      { provide: hostGuardsToken, useValue: hostGuards },
    ],
  };
}
