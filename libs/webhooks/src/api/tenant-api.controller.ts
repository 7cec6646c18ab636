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
} from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { acceptEmptyDelete, ApiOperation } from '../../../pages/src';
import type { Catalog } from '../catalog/event-type';
import type { CatalogEntry } from '../catalog/read-catalog';
import type { CreatedEndpoint, EndpointSummary, WebhookEndpoint } from '../endpoint/endpoint-views';
import type { ShownSecrets } from '../endpoint/secrets';
import type { EndpointStatistics } from '../message/attempt-statistics';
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
import { Webhooks } from '../webhooks';
import type { ResolvedTenantApi } from './api-options';
import { csvFile } from './csv-file';
import { readRequestFields } from './read-request-fields';

/** The injection token of the JSON API's resolved options. */
export const tenantApiToken = Symbol('nest-deliveries webhooks api');

/** Sets a route's summary in the OpenAPI document. */
const summary = (text: string): MethodDecorator => ApiOperation({ summary: text });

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
  @summary('Lists the event types that endpoints can subscribe to')
  eventTypes(): readonly CatalogEntry[] {
    return this.webhooks.catalog;
  }

  @Get('endpoints')
  @summary('Lists the endpoints, sorted by id')
  async endpoints(@Req() request: unknown, @Query() query: unknown): Promise<WebhookPage<EndpointSummary>> {
    const { after } = readRequestFields(query, { after: 'text' });
    return (await this.tenantWebhooks(request)).endpoints(after);
  }

  @Post('endpoints')
  @summary('Registers an endpoint. The response contains its secret, which can’t be read again')
  async create(
    @Req() request: unknown,
    @Body() body: unknown,
    @IdempotencyKey() idempotencyKey?: string,
  ): Promise<CreatedEndpoint> {
    const fields = readRequestFields(body, { ...endpointSettingFields, id: 'any', secret: 'any', schemes: 'any' });
    return (await this.tenantWebhooks(request)).create({ ...fields, idempotencyKey } as never);
  }

  @Get('endpoints/:endpoint')
  @summary('Shows an endpoint with its condition and its attempts of the last 24 hours')
  async endpoint(@Req() request: unknown, @Param('endpoint') id: string): Promise<EndpointSummary> {
    return (await this.tenantWebhooks(request)).endpoint(id);
  }

  @Get('endpoints/:endpoint/statistics')
  @summary('Shows the success rate and the latency of an endpoint over a `period`: 1h, 24h, 7d or 30d')
  async statistics(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Query() query: unknown,
  ): Promise<EndpointStatistics> {
    return (await this.tenantWebhooks(request)).statistics(id, readRequestFields(query, { period: 'text' }) as never);
  }

  @Patch('endpoints/:endpoint')
  @summary('Changes the given settings of an endpoint')
  async update(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
  ): Promise<WebhookEndpoint> {
    return (await this.tenantWebhooks(request)).update(id, readRequestFields(body, endpointSettingFields));
  }

  @Delete('endpoints/:endpoint')
  @HttpCode(204)
  @summary('Removes an endpoint. Its waiting messages fail')
  async remove(@Req() request: unknown, @Param('endpoint') id: string): Promise<void> {
    await (await this.tenantWebhooks(request)).remove(id);
  }

  @Post('endpoints/:endpoint/enable')
  @HttpCode(204)
  @summary('Enables an endpoint')
  async enable(@Req() request: unknown, @Param('endpoint') id: string): Promise<void> {
    await (await this.tenantWebhooks(request)).enable(id);
  }

  @Post('endpoints/:endpoint/disable')
  @HttpCode(204)
  @summary('Disables an endpoint')
  async disable(@Req() request: unknown, @Param('endpoint') id: string): Promise<void> {
    await (await this.tenantWebhooks(request)).disable(id);
  }

  @Post('endpoints/:endpoint/rotate-secret')
  @HttpCode(200)
  @summary('Creates a new secret. The old one stays valid for `overlap`, one day by default')
  async rotate(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
    @IdempotencyKey() idempotencyKey?: string,
  ): Promise<ShownSecrets> {
    const options = readRequestFields(body, { overlap: 'any', replaces: 'text', secret: 'any' });
    return (await this.tenantWebhooks(request)).rotateSecret(id, { ...options, idempotencyKey });
  }

  @Post('endpoints/:endpoint/revoke-old-secrets')
  @HttpCode(204)
  @summary('Ends the overlap of rotations now: only the current secret signs')
  async revokeOldSecrets(@Req() request: unknown, @Param('endpoint') id: string): Promise<void> {
    await (await this.tenantWebhooks(request)).revokeOldSecrets(id);
  }

  @Post('endpoints/:endpoint/test')
  @HttpCode(200)
  @summary('Sends the example of an event type, by default of `webhook.test`')
  async test(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
    @IdempotencyKey() idempotencyKey?: string,
  ): Promise<{ readonly messageId: string }> {
    return (await this.tenantWebhooks(request)).sendTest(id, readRequestFields(body, { type: 'text' }).type, {
      idempotencyKey,
    });
  }

  @Get('endpoints/:endpoint/attempts')
  @summary('Lists the attempts of an endpoint, newest first')
  async attempts(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Query() query: unknown,
  ): Promise<WebhookPage<EndpointAttempt>> {
    return (await this.tenantWebhooks(request)).attempts(
      id,
      readRequestFields(query, { failed: 'flag', before: 'text' }),
    );
  }

  @Post('endpoints/:endpoint/recovery')
  @HttpCode(200)
  @summary('Sends all waiting and failed messages of an endpoint, in the background')
  async recover(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
    @IdempotencyKey() idempotencyKey?: string,
  ): Promise<Recovery> {
    const options = readRequestFields(body, { from: 'time', until: 'time', spreadOver: 'duration' });
    return (await this.tenantWebhooks(request)).recover(id, { ...options, idempotencyKey });
  }

  @Get('endpoints/:endpoint/recovery')
  @summary('Shows the progress or the result of that. `recovery` is null if there was none in the last day')
  async recovery(
    @Req() request: unknown,
    @Param('endpoint') id: string,
  ): Promise<{ readonly recovery: Recovery | null }> {
    return { recovery: (await (await this.tenantWebhooks(request)).recovery(id)) ?? null };
  }

  @Post('endpoints/:endpoint/failed/count')
  @HttpCode(200)
  @summary('Counts the failed messages of an endpoint')
  async countFailed(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
  ): Promise<FailedCount> {
    return (await this.tenantWebhooks(request)).countFailed(
      id,
      readRequestFields(body, { from: 'time', until: 'time' }),
    );
  }

  @Post('endpoints/:endpoint/failed/resend')
  @HttpCode(200)
  @summary('Sends the failed messages that were counted again')
  async resendFailed(
    @Req() request: unknown,
    @Param('endpoint') id: string,
    @Body() body: unknown,
  ): Promise<{ readonly count: number }> {
    const options = readRequestFields(body, { from: 'time', until: 'time', asOf: 'time', spreadOver: 'any' });
    return (await this.tenantWebhooks(request)).resendFailed(id, options as never);
  }

  @Get('endpoints/:endpoint/failed/resend')
  @summary('Shows how far the last resend of failed messages has come. `progress` is null if there was none')
  async resendProgress(
    @Req() request: unknown,
    @Param('endpoint') id: string,
  ): Promise<{ readonly progress: ResendProgress | null }> {
    return { progress: (await (await this.tenantWebhooks(request)).resendProgress(id)) ?? null };
  }

  @Get('messages')
  @summary('Lists messages, newest first')
  async messages(@Req() request: unknown, @Query() query: unknown): Promise<WebhookPage<MessageSummary>> {
    return (await this.tenantWebhooks(request)).messages(
      readRequestFields(query, { ...messageFilterFields, before: 'text' }) as never,
    );
  }

  @Get('messages.csv')
  @summary('Exports all messages that match the same filters as CSV')
  async exportMessages(@Req() request: unknown, @Query() query: unknown): Promise<StreamableFile> {
    return csvFile(
      await (await this.tenantWebhooks(request)).exportMessages(readRequestFields(query, messageFilterFields) as never),
    );
  }

  @Get('messages/:message')
  @summary('Shows a message with its attempts, and with its body as the first or the given `endpoint` gets it')
  async message(
    @Req() request: unknown,
    @Param('message') id: string,
    @Query() query: unknown,
  ): Promise<MessageDetail> {
    // This route ignores unknown query parameters, for backward compatibility.
    const { endpoint } = readRequestFields({ endpoint: Object(query).endpoint }, { endpoint: 'text' });
    return (await this.tenantWebhooks(request)).message(id, { endpoint });
  }

  @Post('messages/:message/endpoints/:endpoint/resend')
  @HttpCode(204)
  @summary('Sends a message to an endpoint again, with the same id')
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
  @summary('Gives up a message at an ordered endpoint, so that those behind it are sent')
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
    if (tenant) return this.webhooks.of(tenant, { limited: true });
    const message = 'This user has no webhooks.';
    throw new ForbiddenException({ statusCode: 403, code: 'NO_TENANT', error: 'Forbidden', message });
  }
}

/** The query parameters that filter the message list and its CSV export, with their types. */
const messageFilterFields = {
  search: 'text',
  endpoint: 'text',
  type: 'text',
  subject: 'text',
  state: 'text',
  from: 'time',
  until: 'time',
} as const;

/** The body fields that create or update an endpoint. `TenantWebhooks` validates their values. */
const endpointSettingFields = {
  url: 'any',
  eventTypes: 'any',
  description: 'any',
  metadata: 'any',
  headers: 'any',
  perSecond: 'any',
  ordered: 'any',
} as const;
