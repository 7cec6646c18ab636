import {
  Controller,
  Inject,
  Injectable,
  type ModuleMetadata,
  type OnModuleInit,
  UseGuards,
  VERSION_NEUTRAL,
} from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import {
  acceptEmptyDelete,
  ApiTags,
  BearerEntranceGuard,
  decorateRoutes,
  type ConfiguredGuards,
  HostGuards,
  hostGuardsToken,
} from '../../../../pages/src';
import { WebhookConfigurationError } from '../../core/errors';
import type { ResolvedTenantApi } from './api-options';
import { TenantApiController, tenantApiToken } from './tenant-api.controller';

/**
 * Lets clients remove an endpoint with a DELETE request that has a JSON content type but no body. The controller can't
 * do that, because Nest calls none of its hooks if a global guard or interceptor is request-scoped.
 */
@Injectable()
class EmptyDeletes implements OnModuleInit {
  constructor(
    @Inject(HttpAdapterHost) private readonly host: HttpAdapterHost,
    @Inject(tenantApiToken) private readonly options: ResolvedTenantApi,
  ) {}

  onModuleInit(): void {
    acceptEmptyDelete(this.host, `/${this.options.path}/endpoints/:endpoint`);
  }
}

/**
 * Returns the controller, providers and imports that add the JSON API to the module. Each call creates a controller
 * class, because applications in the same process can have different guards and paths.
 */
export function tenantApiMetadata(
  options: ResolvedTenantApi,
): Required<Pick<ModuleMetadata, 'imports' | 'controllers' | 'providers'>> {
  const { guards, decorators, imports = [], path } = options;
  class WebhooksController extends TenantApiController {}
  for (const decorate of [
    ApiTags('webhooks'),
    Controller({ path, version: VERSION_NEUTRAL }),
    UseGuards(BearerEntranceGuard, HostGuards),
  ]) {
    decorate(WebhooksController);
  }
  decorateRoutes(WebhooksController, decorators ?? [], { isRepeatable: true });
  const hostGuards: ConfiguredGuards = {
    guards,
    decorators,
    refuse: (advice, cause) => new WebhookConfigurationError(`WebhooksModule: api: ${advice}`, cause),
  };
  return {
    imports,
    controllers: [WebhooksController],
    providers: [
      { provide: tenantApiToken, useValue: options },
      { provide: hostGuardsToken, useValue: hostGuards },
      EmptyDeletes,
    ],
  };
}
