import {
  Body,
  Controller,
  Delete,
  ForbiddenException,
  Get,
  Headers,
  HttpCode,
  Inject,
  type OnModuleInit,
  Param,
  Patch,
  Post,
  Query,
  Req,
  type StreamableFile,
  UseInterceptors,
} from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { acceptEmptyDelete, requestUserName } from '../../../../pages/src';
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
import { asDownload, DownloadInterceptor } from './download.interceptor';
import { readRequestFields } from './read-request-fields';
import * as fields from './request-fields';

/** The injection token of the JSON API's resolved options. */
export const tenantApiToken = Symbol('nest-deliveries webhooks api');

/** Injects the request's `Idempotency-Key` header. */
const IdempotencyKey = (): ParameterDecorator => Headers('idempotency-key');

/**
 * The routes of the JSON API for tenants, which delegate to `TenantWebhooks`. `api-parts.ts` adds the path and the
 * guards.
 */
@Controller()
export class TenantApiController implements OnModuleInit {
  constructor(
    @Inject(Webhooks) private readonly webhooks: Webhooks<Catalog>,
    @Inject(tenantApiToken) private readonly options: ResolvedTenantApi,
    @Inject(HttpAdapterHost) private readonly host: HttpAdapterHost,
  ) {}

  /** Lets clients remove an endpoint with a DELETE request that has a JSON content type but no body. */
  onModuleInit(): void {
    acceptEmptyDelete(this.host, `/${this.options.path}/endpoints/:endpoint`);
  }

  @Get('event-types')
  @documented('Lists the event types that endpoints can subscribe to', { returns: 'eventTypes' })
  eventTypes(): readonly CatalogEntry[] {
    return this.webhooks.catalog;
  }

  @Get('endpoints')
  @documented('Lists the endpoints, sorted by id', { query: fields.endpointPage, returns: 'endpointPage' })
  async endpoints(@Req() request: unknown, @Query() query: unknown): Promise<WebhookPage<EndpointSummary>> {
    const { after } = readRequestFields(query, fields.endpointPage);
    return (await this.tenantWebhooks(request)).endpoints(after);
  }

  @Post('endpoints')
  @documented('Registers an endpoint. The response contains its secret, which can’t be read again', {
    body: fields.newEndpoint,
    required: ['url'],
    example: { url: 'https://customer.example/webhooks' },
    returns: 'createdEndpoint',
    idempotent: true,
  })
  async create(
    @Req() request: unknown,
    @Body() body: unknown,
    @IdempotencyKey() idempotencyKey?: string,
  ): Promise<CreatedEndpoint> {
    const settings = readRequestFields(body, fields.newEndpoint);
    return (await this.tenantWebhooks(request)).create({ ...settings, idempotencyKey } as never);
  }

  @Get('endpoints/:endpoint')
  @documented('Shows an endpoint with its condition and its attempts of the last 24 hours', {
    returns: 'endpointSummary',
  })
  async endpoint(@Req() request: unknown, @Param('endpoint') id: string): Promise<EndpointSummary> {
    return (await this.tenantWebhooks(request)).endpoint(id);
  }

  @Get('endpoints/:endpoint/statistics')
  @documented('Shows the success rate and the latency of an endpoint over a `period`: 1h, 24h, 7d or 30d', {
    query: fields.statistics,
    returns: 'statistics',
  })
  async statistics(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Query() query: unknown,
  ): Promise<EndpointStatistics> {
    return (await this.tenantWebhooks(request)).statistics(id, readRequestFields(query, fields.statistics) as never);
  }

  @Patch('endpoints/:endpoint')
  @documented('Changes the given settings of an endpoint', {
    body: fields.endpointSettings,
    example: { description: 'Production' },
    returns: 'endpoint',
  })
  async update(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
  ): Promise<WebhookEndpoint> {
    return (await this.tenantWebhooks(request)).update(id, readRequestFields(body, fields.endpointSettings));
  }

  @Delete('endpoints/:endpoint')
  @HttpCode(204)
  @documented('Removes an endpoint. Its waiting messages fail', { returns: 'nothing' })
  async remove(@Req() request: unknown, @Param('endpoint') id: string): Promise<void> {
    await (await this.tenantWebhooks(request)).remove(id);
  }

  @Post('endpoints/:endpoint/enable')
  @HttpCode(204)
  @documented('Enables an endpoint', { body: {}, returns: 'nothing' })
  async enable(@Req() request: unknown, @Param('endpoint') id: string): Promise<void> {
    await (await this.tenantWebhooks(request)).enable(id);
  }

  @Post('endpoints/:endpoint/disable')
  @HttpCode(204)
  @documented('Disables an endpoint', { body: {}, returns: 'nothing' })
  async disable(@Req() request: unknown, @Param('endpoint') id: string): Promise<void> {
    await (await this.tenantWebhooks(request)).disable(id);
  }

  @Post('endpoints/:endpoint/rotate-secret')
  @HttpCode(200)
  @documented('Creates a new secret. The old one stays valid for `overlap`, one day by default', {
    body: fields.rotation,
    idempotent: true,
    returns: 'secrets',
  })
  async rotate(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
    @IdempotencyKey() idempotencyKey?: string,
  ): Promise<ShownSecrets> {
    const options = readRequestFields(body, fields.rotation);
    return (await this.tenantWebhooks(request)).rotateSecret(id, { ...options, idempotencyKey });
  }

  @Post('endpoints/:endpoint/revoke-old-secrets')
  @HttpCode(204)
  @documented('Ends the overlap of rotations now: only the current secret signs', { body: {}, returns: 'nothing' })
  async revokeOldSecrets(@Req() request: unknown, @Param('endpoint') id: string): Promise<void> {
    await (await this.tenantWebhooks(request)).revokeOldSecrets(id);
  }

  @Post('endpoints/:endpoint/test')
  @HttpCode(200)
  @documented('Sends the example of an event type, by default of `webhook.test`', {
    body: fields.testMessage,
    idempotent: true,
    returns: 'testMessage',
  })
  async test(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
    @IdempotencyKey() idempotencyKey?: string,
  ): Promise<{ readonly messageId: string }> {
    return (await this.tenantWebhooks(request)).sendTest(id, readRequestFields(body, fields.testMessage).type, {
      idempotencyKey,
    });
  }

  @Get('endpoints/:endpoint/attempts')
  @documented('Lists the attempts of an endpoint, newest first', { query: fields.attemptPage, returns: 'attemptPage' })
  async attempts(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Query() query: unknown,
  ): Promise<WebhookPage<EndpointAttempt>> {
    return (await this.tenantWebhooks(request)).attempts(id, readRequestFields(query, fields.attemptPage));
  }

  @Post('endpoints/:endpoint/recovery')
  @HttpCode(200)
  @documented('Sends all waiting and failed messages of an endpoint, in the background', {
    body: fields.recovery,
    idempotent: true,
    returns: 'recovery',
  })
  async recover(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
    @IdempotencyKey() idempotencyKey?: string,
  ): Promise<Recovery> {
    const options = readRequestFields(body, fields.recovery);
    return (await this.tenantWebhooks(request)).recover(id, { ...options, idempotencyKey });
  }

  @Get('endpoints/:endpoint/recovery')
  @documented('Shows the progress or the result of that. `recovery` is null if there was none in the last day', {
    returns: 'lastRecovery',
  })
  async recovery(
    @Req() request: unknown,
    @Param('endpoint') id: string,
  ): Promise<{ readonly recovery: Recovery | null }> {
    return { recovery: (await (await this.tenantWebhooks(request)).recovery(id)) ?? null };
  }

  @Post('endpoints/:endpoint/failed/count')
  @HttpCode(200)
  @documented('Counts the failed messages of an endpoint', { body: fields.timeSpan, returns: 'failedCount' })
  async countFailed(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
  ): Promise<FailedCount> {
    return (await this.tenantWebhooks(request)).countFailed(id, readRequestFields(body, fields.timeSpan));
  }

  @Post('endpoints/:endpoint/failed/resend')
  @HttpCode(200)
  @documented('Sends the failed messages that were counted again', {
    body: fields.resendFailed,
    required: ['asOf'],
    example: { asOf: '2026-03-01T08:30:00Z' },
    returns: 'resentCount',
  })
  async resendFailed(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
  ): Promise<{ readonly count: number }> {
    const options = readRequestFields(body, fields.resendFailed);
    return (await this.tenantWebhooks(request)).resendFailed(id, options as never);
  }

  @Get('endpoints/:endpoint/failed/resend')
  @documented('Shows how far the last resend of failed messages has come. `progress` is null if there was none', {
    returns: 'lastResend',
  })
  async resendProgress(
    @Req() request: unknown,
    @Param('endpoint') id: string,
  ): Promise<{ readonly progress: ResendProgress | null }> {
    return { progress: (await (await this.tenantWebhooks(request)).resendProgress(id)) ?? null };
  }

  @Get('messages')
  @documented('Lists messages, newest first', { query: fields.messagePage, returns: 'messagePage' })
  async messages(@Req() request: unknown, @Query() query: unknown): Promise<WebhookPage<MessageSummary>> {
    return (await this.tenantWebhooks(request)).messages(readRequestFields(query, fields.messagePage) as never);
  }

  @Get('messages.csv')
  @UseInterceptors(DownloadInterceptor)
  @documented('Exports all messages that match the same filters as CSV', {
    query: fields.messageFilter,
    returns: 'csv',
  })
  async exportMessages(@Req() request: object, @Query() query: unknown): Promise<StreamableFile> {
    const webhooks = await this.tenantWebhooks(request);
    const chunks = await webhooks.exportMessages(readRequestFields(query, fields.messageFilter) as never);
    return asDownload(request, csvFile(chunks));
  }

  @Get('messages/:message')
  @documented('Shows a message with its attempts, and with its body as the first or the given `endpoint` gets it', {
    query: fields.message,
    returns: 'message',
  })
  async message(
    @Req() request: unknown,
    @Param('message') id: string,
    @Query() query: unknown,
  ): Promise<MessageDetail> {
    // This route ignores unknown query parameters, for backward compatibility.
    const { endpoint } = readRequestFields({ endpoint: Object(query).endpoint }, fields.message);
    return (await this.tenantWebhooks(request)).message(id, { endpoint });
  }

  @Post('messages/:message/endpoints/:endpoint/resend')
  @HttpCode(204)
  @documented('Sends a message to an endpoint again, with the same id', {
    body: {},
    idempotent: true,
    returns: 'nothing',
  })
  async resend(
    @Req() request: unknown,
    @Param('message') message: string,
    @Param('endpoint') endpoint: string,
    @IdempotencyKey() idempotencyKey?: string,
  ): Promise<void> {
    await (await this.tenantWebhooks(request)).resend(message, endpoint, { idempotencyKey });
  }

  @Post('messages/:message/endpoints/:endpoint/skip')
  @HttpCode(204)
  @documented('Gives up a message at an ordered endpoint, so that those behind it are sent', {
    body: {},
    returns: 'nothing',
  })
  async skip(
    @Req() request: unknown,
    @Param('message') message: string,
    @Param('endpoint') endpoint: string,
  ): Promise<void> {
    await (await this.tenantWebhooks(request)).skip(message, endpoint);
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
