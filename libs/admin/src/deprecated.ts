import { Body, Get, HttpCode, Param, Post, Query, Req, Res } from '@nestjs/common';
import {
  type BulkReport,
  type DeliveryConditions,
  type DeliveryOperations,
  type QueueStats,
  refuseUnknownKeys,
  type Throughput,
} from '../../operations/src';
import { ApiProperty, type IncomingRequest, GetPage } from '../../pages/src';
import { ConditionsModel } from './api/api-model';
import { documented, type RouteDescription } from './api/documented';
import { readOperation, readQuery } from './api/read-request';
import type { DashboardResponder } from './dashboard/dashboard-responder';
import { messageHref, withQuery } from './dashboard/view/links';
import { type Operators, requireRightToFilter } from './operators';

/** Marks a route as deprecated in the OpenAPI document, and names its replacement. */
const replacedBy = (route: string, request: Pick<RouteDescription, 'body' | 'queries'> = {}): MethodDecorator =>
  documented(`Use ${route}`, { ...request, type: Object, deprecated: true });

class BulkChangeBody {
  static readonly example: object = { conditions: { handler: 'send-receipt', status: 'failed' } };

  @ApiProperty({ type: ConditionsModel }) conditions: DeliveryConditions;
  @ApiProperty({ type: String, format: 'date-time', required: false }) asOf?: Date;
  @ApiProperty({ type: Number, required: false }) limit?: number;
  @ApiProperty({ type: String, required: false }) after?: string;
  @ApiProperty({ type: String, required: false, description: 'Only for a retry' }) spreadOver?: string;
  @ApiProperty({ type: Boolean, required: false, description: 'Only for a retry' }) restartAgeBehind?: boolean;
}

/** The routes of the JSON API that only programs written for 0.1.0 need. */
export abstract class DeprecatedApiRoutes {
  protected abstract readonly operations: DeliveryOperations;
  /** Identifies the operator behind a request, and says whether they may see payloads. */
  protected abstract readonly operators: Operators;

  /** @deprecated Use `GET channels`. */
  @Get('stats')
  @replacedBy('GET channels')
  stats(@Query() query: unknown): Promise<QueueStats> {
    refuseUnknownKeys(readQuery(query), []);
    return this.operations.stats();
  }

  /** @deprecated Use `GET chart`. */
  @Get('throughput')
  @replacedBy('GET chart', { queries: [{ name: 'window', example: '1h' }, { name: 'bucket' }] })
  throughput(@Query() query: unknown): Promise<Throughput> {
    return this.operations.throughput(readQuery(query));
  }

  /** @deprecated Use `POST operations`. */
  @Post('retry')
  @HttpCode(200)
  @replacedBy('POST operations', { body: BulkChangeBody })
  async retryMatching(@Body() body: unknown, @Req() request: unknown): Promise<BulkReport> {
    return this.operations.retryMatching(...(await this.readBulk(body, request)));
  }

  /** @deprecated Use `POST operations`. */
  @Post('cancel')
  @HttpCode(200)
  @replacedBy('POST operations', { body: BulkChangeBody })
  async cancelMatching(@Body() body: unknown, @Req() request: unknown): Promise<BulkReport> {
    return this.operations.cancelMatching(...(await this.readBulk(body, request)));
  }

  /** Reads the arguments of a deprecated bulk route. The actor is the request's user; the body can't name another. */
  private async readBulk(body: unknown, request: unknown): Promise<[DeliveryConditions, { actor: string }]> {
    const { conditions, options } = readOperation(body);
    refuseUnknownKeys(options, ['asOf', 'limit', 'after', 'spreadOver', 'restartAgeBehind']);
    requireRightToFilter(conditions, await this.operators.canSeePayload(request));
    return [conditions, { ...options, actor: await this.operators.requireActor(request) }];
  }
}

/** Redirects from the dashboard's addresses in 0.1.0, which bookmarks and alerts may still have. */
export abstract class DeprecatedPages {
  /** Sends the HTTP response for a dashboard page. */
  protected abstract readonly responder: DashboardResponder;

  @GetPage('overview')
  overview(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.redirect(request, response, ({ window }) =>
      withQuery('now', window ? { window: window === '6h' || window === '24h' ? '1d' : window } : {}),
    );
  }

  @GetPage('deliveries')
  list(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.redirect(request, response, listHref);
  }

  @GetPage('deliveries/bulk')
  confirmBulk(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.redirect(request, response, listHref);
  }

  @GetPage('deliveries/:id')
  detail(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.redirect(request, response, () => messageHref(id));
  }

  @GetPage('deliveries/:id/cancel')
  confirmCancel(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.redirect(request, response, () => messageHref(id));
  }

  @GetPage('audit')
  audit(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.redirect(request, response, (query) => withQuery('log', query));
  }

  @GetPage('pause')
  confirmPause(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.redirect(request, response, (query) => withQuery('receiver', query));
  }

  /** Redirects a URL of 0.1.0 to the current page that `buildHref` derives from its query. */
  private redirect(
    request: IncomingRequest,
    response: unknown,
    buildHref: (query: Record<string, string>) => string,
  ): Promise<void> {
    return this.responder.sendPage(request, response, (_view, query) => {
      // Only `id` could be repeated.
      const entries = [...query.keys()].map((key) => [key, query.getAll(key).join(',')] as const);
      return { goTo: buildHref(Object.fromEntries(entries.filter(([, value]) => value !== ''))) };
    });
  }
}

/**
 * The query parameters of 0.1.0 that the current list doesn't have: the cursor, the operation to confirm, and the
 * notice after one.
 */
const obsoleteListParameters = ['after', 'operation', 'done', 'changed', 'busy'];

/** Translates the query of a list in 0.1.0 to the URL of the current list of deliveries. */
function listHref(query: Record<string, string>): string {
  const entries = Object.entries(query)
    .filter(([key]) => !obsoleteListParameters.includes(key))
    .map(
      ([key, value]) => [key === 'id' ? 'ids' : key, key.startsWith('created') ? withUtcZone(value) : value] as const,
    );
  return withQuery('messages', Object.fromEntries(entries));
}

/** Marks a date or time without a zone as UTC, which it was in 0.1.0. */
const withUtcZone = (time: string): string =>
  time.endsWith('Z') ? time : `${time}${time.includes('T') ? '' : 'T00:00'}Z`;
