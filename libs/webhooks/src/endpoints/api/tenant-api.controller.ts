import {
  Controller,
  Delete,
  ForbiddenException,
  Get,
  HttpCode,
  Inject,
  Patch,
  Post,
  Req,
  type StreamableFile,
} from '@nestjs/common';
import { requestHeader, requestUserName, type RouteRequest } from '../../../../pages/src';
import type { Catalog } from '../catalog/event-type';
import type { CatalogEntry } from '../catalog/read-catalog';
import type { CreatedEndpoint, EndpointSummary, WebhookEndpoint } from '../endpoint/endpoint-views';
import type { ShownSecrets } from '../endpoint/secrets';
import type { EndpointStatistics } from '../log/attempt-statistics';
import type {
  EndpointAttempt,
  FailedCount,
  MessageDetail,
  MessageSummary,
  ResendProgress,
  WebhookPage,
} from '../message/message-views';
import type { Recovery } from '../tenant/recoveries';
import type { TenantWebhooks } from '../tenant/tenant-webhooks';
import { Webhooks } from '../tenant/webhooks';
import type { ResolvedTenantApi } from './api-options';
import { csvFile } from './csv-file';
import { documented } from './documented';
import { readRequestFields } from './read-request-fields';
import * as fields from './request-fields';

/** The injection token of the JSON API's resolved options. */
export const tenantApiToken = Symbol('nest-deliveries webhooks api');

const idempotencyKeyOf = (request: RouteRequest): string | undefined => requestHeader(request, 'idempotency-key');

/**
 * The routes of the JSON API for tenants, which delegate to `TenantWebhooks`. `api-parts.ts` adds the path and the
 * guards.
 */
@Controller()
export class TenantApiController {
  constructor(
    @Inject(Webhooks) private readonly webhooks: Webhooks<Catalog>,
    @Inject(tenantApiToken) private readonly options: ResolvedTenantApi,
  ) {}

  @Get('event-types')
  @documented('Lists the event types that endpoints can subscribe to', { returns: 'eventTypes' })
  eventTypes(): readonly CatalogEntry[] {
    return this.webhooks.catalog;
  }

  @Get('endpoints')
  @documented('Lists the endpoints, sorted by id', { query: fields.endpointPage, returns: 'endpointPage' })
  async endpoints(@Req() request: RouteRequest): Promise<WebhookPage<EndpointSummary>> {
    const { after } = readRequestFields(request.query, fields.endpointPage);
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.endpoints(after);
  }

  @Post('endpoints')
  @documented('Registers an endpoint. The response contains its secret, which can’t be read again', {
    body: fields.newEndpoint,
    required: ['url'],
    example: { url: 'https://customer.example/webhooks' },
    returns: 'createdEndpoint',
    idempotent: true,
  })
  async create(@Req() request: RouteRequest): Promise<CreatedEndpoint> {
    const settings = readRequestFields(request.body, fields.newEndpoint);
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.create({ ...settings, idempotencyKey: idempotencyKeyOf(request) } as never);
  }

  @Get('endpoints/:endpoint')
  @documented('Shows an endpoint with its condition and its attempts of the last 24 hours', {
    returns: 'endpointSummary',
  })
  async endpoint(@Req() request: RouteRequest<'endpoint'>): Promise<EndpointSummary> {
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.endpoint(request.params.endpoint);
  }

  @Get('endpoints/:endpoint/statistics')
  @documented('Shows the success rate and the latency of an endpoint over a `period`: 1h, 24h, 7d or 30d', {
    query: fields.statistics,
    returns: 'statistics',
  })
  async statistics(@Req() request: RouteRequest<'endpoint'>): Promise<EndpointStatistics> {
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.statistics(request.params.endpoint, readRequestFields(request.query, fields.statistics) as never);
  }

  @Patch('endpoints/:endpoint')
  @documented('Changes the given settings of an endpoint', {
    body: fields.endpointSettings,
    example: { description: 'Production' },
    returns: 'endpoint',
  })
  async update(@Req() request: RouteRequest<'endpoint'>): Promise<WebhookEndpoint> {
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.update(request.params.endpoint, readRequestFields(request.body, fields.endpointSettings));
  }

  @Delete('endpoints/:endpoint')
  @HttpCode(204)
  @documented('Removes an endpoint. Its waiting messages fail', { returns: 'nothing' })
  async remove(@Req() request: RouteRequest<'endpoint'>): Promise<void> {
    const webhooks = await this.tenantWebhooks(request);
    await webhooks.remove(request.params.endpoint);
  }

  @Post('endpoints/:endpoint/enable')
  @HttpCode(204)
  @documented('Enables an endpoint', { body: {}, returns: 'nothing' })
  async enable(@Req() request: RouteRequest<'endpoint'>): Promise<void> {
    const webhooks = await this.tenantWebhooks(request);
    await webhooks.enable(request.params.endpoint);
  }

  @Post('endpoints/:endpoint/disable')
  @HttpCode(204)
  @documented('Disables an endpoint', { body: {}, returns: 'nothing' })
  async disable(@Req() request: RouteRequest<'endpoint'>): Promise<void> {
    const webhooks = await this.tenantWebhooks(request);
    await webhooks.disable(request.params.endpoint);
  }

  @Post('endpoints/:endpoint/rotate-secret')
  @HttpCode(200)
  @documented('Creates a new secret. The old one stays valid for `overlap`, one day by default', {
    body: fields.rotation,
    idempotent: true,
    returns: 'secrets',
  })
  async rotate(@Req() request: RouteRequest<'endpoint'>): Promise<ShownSecrets> {
    const options = readRequestFields(request.body, fields.rotation);
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.rotateSecret(request.params.endpoint, { ...options, idempotencyKey: idempotencyKeyOf(request) });
  }

  @Post('endpoints/:endpoint/revoke-old-secrets')
  @HttpCode(204)
  @documented('Ends the overlap of rotations now: only the current secret signs', { body: {}, returns: 'nothing' })
  async revokeOldSecrets(@Req() request: RouteRequest<'endpoint'>): Promise<void> {
    const webhooks = await this.tenantWebhooks(request);
    await webhooks.revokeOldSecrets(request.params.endpoint);
  }

  @Post('endpoints/:endpoint/test')
  @HttpCode(200)
  @documented('Sends the example of an event type, by default of `webhook.test`', {
    body: fields.testMessage,
    idempotent: true,
    returns: 'testMessage',
  })
  async test(@Req() request: RouteRequest<'endpoint'>): Promise<{ readonly messageId: string }> {
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.sendTest(request.params.endpoint, readRequestFields(request.body, fields.testMessage).type, {
      idempotencyKey: idempotencyKeyOf(request),
    });
  }

  @Get('endpoints/:endpoint/attempts')
  @documented('Lists the attempts of an endpoint, newest first', { query: fields.attemptPage, returns: 'attemptPage' })
  async attempts(@Req() request: RouteRequest<'endpoint'>): Promise<WebhookPage<EndpointAttempt>> {
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.attempts(request.params.endpoint, readRequestFields(request.query, fields.attemptPage));
  }

  @Post('endpoints/:endpoint/recovery')
  @HttpCode(200)
  @documented('Sends all waiting and failed messages of an endpoint, in the background', {
    body: fields.recovery,
    idempotent: true,
    returns: 'recovery',
  })
  async recover(@Req() request: RouteRequest<'endpoint'>): Promise<Recovery> {
    const options = readRequestFields(request.body, fields.recovery);
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.recover(request.params.endpoint, { ...options, idempotencyKey: idempotencyKeyOf(request) });
  }

  @Get('endpoints/:endpoint/recovery')
  @documented('Shows the progress or the result of that. `recovery` is null if there was none in the last day', {
    returns: 'lastRecovery',
  })
  async recovery(@Req() request: RouteRequest<'endpoint'>): Promise<{ readonly recovery: Recovery | null }> {
    const webhooks = await this.tenantWebhooks(request);
    return { recovery: (await webhooks.recovery(request.params.endpoint)) ?? null };
  }

  @Post('endpoints/:endpoint/failed/count')
  @HttpCode(200)
  @documented('Counts the failed messages of an endpoint', { body: fields.timeSpan, returns: 'failedCount' })
  async countFailed(@Req() request: RouteRequest<'endpoint'>): Promise<FailedCount> {
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.countFailed(request.params.endpoint, readRequestFields(request.body, fields.timeSpan));
  }

  @Post('endpoints/:endpoint/failed/resend')
  @HttpCode(200)
  @documented('Sends the failed messages that were counted again', {
    body: fields.resendFailed,
    required: ['asOf'],
    example: { asOf: '2026-03-01T08:30:00Z' },
    returns: 'resentCount',
  })
  async resendFailed(@Req() request: RouteRequest<'endpoint'>): Promise<{ readonly count: number }> {
    const options = readRequestFields(request.body, fields.resendFailed);
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.resendFailed(request.params.endpoint, options as never);
  }

  @Get('endpoints/:endpoint/failed/resend')
  @documented('Shows how far the last resend of failed messages has come. `progress` is null if there was none', {
    returns: 'lastResend',
  })
  async resendProgress(
    @Req() request: RouteRequest<'endpoint'>,
  ): Promise<{ readonly progress: ResendProgress | null }> {
    const webhooks = await this.tenantWebhooks(request);
    return { progress: (await webhooks.resendProgress(request.params.endpoint)) ?? null };
  }

  @Get('messages')
  @documented('Lists messages, newest first', { query: fields.messagePage, returns: 'messagePage' })
  async messages(@Req() request: RouteRequest): Promise<WebhookPage<MessageSummary>> {
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.messages(readRequestFields(request.query, fields.messagePage) as never);
  }

  @Get('messages.csv')
  @documented('Exports all messages that match the same filters as CSV', {
    query: fields.messageFilter,
    returns: 'csv',
  })
  async exportMessages(@Req() request: RouteRequest): Promise<StreamableFile> {
    const webhooks = await this.tenantWebhooks(request);
    const chunks = await webhooks.exportMessages(readRequestFields(request.query, fields.messageFilter) as never);
    return csvFile(chunks);
  }

  @Get('messages/:message')
  @documented('Shows a message with its attempts, and with its body as the first or the given `endpoint` gets it', {
    query: fields.message,
    returns: 'message',
  })
  async message(@Req() request: RouteRequest<'message'>): Promise<MessageDetail> {
    const { endpoint } = readRequestFields(request.query, fields.message);
    const webhooks = await this.tenantWebhooks(request);
    return webhooks.message(request.params.message, { endpoint });
  }

  @Post('messages/:message/endpoints/:endpoint/resend')
  @HttpCode(204)
  @documented('Sends a message to an endpoint again, with the same id', {
    body: {},
    idempotent: true,
    returns: 'nothing',
  })
  async resend(@Req() request: RouteRequest<'message' | 'endpoint'>): Promise<void> {
    const webhooks = await this.tenantWebhooks(request);
    await webhooks.resend(request.params.message, request.params.endpoint, {
      idempotencyKey: idempotencyKeyOf(request),
    });
  }

  @Post('messages/:message/endpoints/:endpoint/skip')
  @HttpCode(204)
  @documented('Gives up a message at an ordered endpoint, so that those behind it are sent', {
    body: {},
    returns: 'nothing',
  })
  async skip(@Req() request: RouteRequest<'message' | 'endpoint'>): Promise<void> {
    const webhooks = await this.tenantWebhooks(request);
    await webhooks.skip(request.params.message, request.params.endpoint);
  }

  /**
   * Returns the rate-limited `TenantWebhooks` of the request's user.
   *
   * @throws ForbiddenException if the user has no tenant
   */
  private async tenantWebhooks(request: unknown): Promise<TenantWebhooks> {
    const tenant = await this.options.tenantOf(request);
    if (tenant) return this.webhooks.of(tenant, { limited: true, via: 'api', actor: requestUserName(request) });
    const message = 'This user has no webhooks.';
    throw new ForbiddenException({ statusCode: 403, code: 'NO_TENANT', error: 'Forbidden', message });
  }
}
