import { Controller, ForbiddenException, Get, HttpCode, Inject, Post, Req } from '@nestjs/common';
import {
  type DeliveryConditions,
  DeliveryOperations,
  explain,
  firstLine,
  optionalFlag,
  plainLine,
  refuseUnknownKeys,
  withoutPayload,
  type AuditPage,
  type CancelledDelivery,
  type CappedCount,
  type ChannelState,
  type Chart,
  type DeliveryPage,
  type EventSchedulePage,
  type EventScheduleTarget,
  type ExtraRun,
  type ExtraTick,
  type FailureGroup,
  type HandlerView,
  type Operation,
  type PauseResult,
  type PauseView,
  type ProcessView,
  type ReceiverHealth,
  type Replay,
  type ReplayPreview,
  type RetriedDelivery,
  type ScheduleView,
  type SearchHit,
  type SentNow,
  type Story,
  type Unsubscribed,
} from '../../../operations/src';
import type { RouteRequest } from '../../../pages/src';
import { handlersChannel } from '../../../queue/src';
import { Operators, requireRightToFilter } from '../operators';
import type { BegunReplay, ExplainedSituation, ShownDelivery } from './api-types';
import { conditionQueries, documented, limitQuery, pageQueries } from './documented';
import { readBody, readOperation, readQuery } from './read-request';
import { EmailRecipientReader } from '../email-recipients';

/** The JSON API for operators. The logic is in `DeliveryOperations`. `admin-parts.ts` adds the guards. */
@Controller()
export class DeliveriesAdminController {
  constructor(
    @Inject(DeliveryOperations) private readonly operations: DeliveryOperations,
    @Inject(Operators) private readonly operators: Operators,
    @Inject(EmailRecipientReader) private readonly emailRecipients: EmailRecipientReader,
  ) {}

  @Get('deliveries')
  @documented('Lists matching deliveries, newest first, or by id if they include more than 5,000 pending ones', {
    returns: 'DeliveryPageModel',
    queries: [
      ...conditionQueries,
      ...pageQueries,
      { name: 'payloads', enum: ['true', 'false'], description: 'Adds the payloads, if you may see them' },
    ],
  })
  async list(@Req() request: RouteRequest): Promise<DeliveryPage> {
    const filter = await this.requireAllowedConditions(readQuery(request.query), request);
    await this.requireAllowedPayloads(filter, request);
    return this.operations.list(filter);
  }

  @Get('count')
  @documented('Counts matching deliveries; with `operation`, those that it would change', {
    returns: 'CountModel',
    queries: [...conditionQueries, { name: 'operation', enum: ['retry', 'send', 'cancel'] }],
  })
  async count(@Req() request: RouteRequest): Promise<CappedCount> {
    const { operation, ...conditions } = await this.requireAllowedConditions(readQuery(request.query), request);
    return operation === undefined ? this.operations.count(conditions) : this.operations.preview(operation, conditions);
  }

  @Get('failures')
  @documented('Groups what has failed or is being retried by error and place; messages only if you may see payloads', {
    returns: ['FailureGroupModel'],
    queries: [{ name: 'channel' }, { name: 'lane' }, limitQuery],
  })
  async failures(@Req() request: RouteRequest): Promise<FailureGroup[]> {
    const filter = requireKnownKeys(readQuery(request.query), ['channel', 'lane', 'limit']);
    return this.operations.failures({ ...filter, details: await this.operators.canSeePayload(request) });
  }

  @Get('deliveries/:id')
  @documented('Shows a delivery with its attempts, event, history, and what it waits for', {
    returns: 'DeliveryDetailModel',
  })
  async show(@Req() request: RouteRequest<'id'>): Promise<ShownDelivery> {
    const payloadShown = await this.operators.canSeePayload(request);
    const delivery = await this.operations.show(request.params.id);
    if (!payloadShown) return { ...withoutPayload(delivery), payloadShown };
    const emailRecipients = await this.emailRecipients.read(delivery);
    return { ...delivery, payloadShown, ...(emailRecipients && { emailRecipients }) };
  }

  @Post('deliveries/:id/retry')
  @HttpCode(200)
  @documented('Retries a failed delivery', { returns: 'RetriedModel', body: 'RetryBody' })
  async retry(@Req() request: RouteRequest<'id'>): Promise<RetriedDelivery> {
    const { restartAgeBehind } = requireKnownKeys(readBody(request.body), ['restartAgeBehind']);
    const actor = await this.operators.requireActor(request);
    return this.operations.retry(
      request.params.id,
      restartAgeBehind === undefined ? { actor } : { actor, restartAgeBehind },
    );
  }

  @Post('deliveries/:id/cancel')
  @HttpCode(200)
  @documented('Cancels a pending or failed delivery', { returns: 'CancelledModel', body: 'RetryBody' })
  async cancel(@Req() request: RouteRequest<'id'>): Promise<CancelledDelivery> {
    const options = requireKnownKeys(readBody(request.body), ['restartAgeBehind']);
    return this.operations.cancel(request.params.id, { ...options, actor: await this.operators.requireActor(request) });
  }

  @Post('send-now')
  @HttpCode(200)
  @documented('Sends a waiting delivery, or the next one of a receiver, and waits up to 3 seconds for the outcome', {
    returns: 'SentNowModel',
    body: 'SendNowBody',
    example: { channel: handlersChannel, lane: 'send-receipt' },
  })
  async sendNow(@Req() request: RouteRequest): Promise<SentNow> {
    return this.operations.sendNow(readBody(request.body) as never, {
      actor: await this.operators.requireActor(request),
    });
  }

  @Get('operations')
  @documented('Lists operations on many deliveries, newest first', {
    returns: ['OperationModel'],
    queries: [{ name: 'active', enum: ['true', 'false'] }, { name: 'deliveryId' }, limitQuery],
  })
  operationList(@Req() request: RouteRequest): Promise<Operation[]> {
    return this.operations.operationList(readQuery(request.query));
  }

  @Post('operations')
  @HttpCode(200)
  @documented('Begins to retry, send or cancel all matching deliveries in the background', {
    returns: 'OperationModel',
    body: 'BeginBody',
    example: { kind: 'retry', conditions: { handler: 'send-receipt', newerThan: '1h' } },
  })
  async begin(@Req() request: RouteRequest): Promise<Operation> {
    const { conditions, options } = readOperation(request.body);
    await this.requireAllowedConditions(conditions, request);
    const { kind, ...timing } = requireKnownKeys(options as Record<string, unknown>, [
      'kind',
      'over',
      'startIn',
      'asOf',
      'restartAgeBehind',
    ]);
    return this.operations.begin(kind as never, conditions, {
      ...timing,
      actor: await this.operators.requireActor(request),
    });
  }

  @Get('operations/:id')
  @documented('Shows the progress of an operation', { returns: 'OperationModel' })
  operation(@Req() request: RouteRequest<'id'>): Promise<Operation> {
    return this.operations.operation(request.params.id);
  }

  @Post('operations/:id/stop')
  @HttpCode(200)
  @documented('Stops an operation; the rest stays as it is', {
    returns: 'OperationModel',
    body: 'NoArgumentsBody',
  })
  async stop(@Req() request: RouteRequest<'id'>): Promise<Operation> {
    requireKnownKeys(readBody(request.body), []);
    return this.operations.stop(request.params.id, { actor: await this.operators.requireActor(request) });
  }

  @Post('operations/:id/restore')
  @HttpCode(200)
  @documented('Brings the deliveries of a `cancel` back', {
    returns: 'OperationModel',
    body: 'NoArgumentsBody',
  })
  async restore(@Req() request: RouteRequest<'id'>): Promise<Operation> {
    requireKnownKeys(readBody(request.body), []);
    return this.operations.restore(request.params.id, { actor: await this.operators.requireActor(request) });
  }

  @Get('replays/preview')
  @documented('Counts the stored events that a replay would give to a handler', {
    returns: 'ReplayPreviewModel',
    queries: [
      { name: 'handler', required: true, example: 'send-receipt' },
      ...['channel', 'from', 'until', 'subject', 'eventId'].map((name) => ({ name })),
      { name: 'again', enum: ['true', 'false'] },
    ],
  })
  previewReplay(@Req() request: RouteRequest): Promise<ReplayPreview> {
    return this.operations.previewReplay(readQuery(request.query) as never);
  }

  @Post('replays')
  @HttpCode(200)
  @documented('Begins to give stored events to a handler', {
    returns: 'BegunReplayModel',
    body: 'ReplayBody',
    example: { handler: 'send-receipt', subject: 'ord_123', again: true },
  })
  async replay(@Req() request: RouteRequest): Promise<BegunReplay> {
    const { over, ...events } = readBody(request.body);
    return this.operations.replay(events as never, { over, actor: await this.operators.requireActor(request) });
  }

  @Get('replays')
  @documented('Lists replays: those that run, then the newest', {
    returns: ['ReplayModel'],
    queries: [{ name: 'handler' }, limitQuery],
  })
  replays(@Req() request: RouteRequest): Promise<Replay[]> {
    return this.operations.replays(readQuery(request.query));
  }

  @Get('replays/:id')
  @documented('Shows the progress of a replay', { returns: 'ReplayModel' })
  replayProgress(@Req() request: RouteRequest<'id'>): Promise<Replay> {
    return this.operations.replayProgress(request.params.id);
  }

  @Post('replays/:id/stop')
  @HttpCode(200)
  @documented('Stops a replay; events that are already queued still run', {
    returns: 'ReplayModel',
    body: 'NoArgumentsBody',
  })
  async stopReplay(@Req() request: RouteRequest<'id'>): Promise<Replay> {
    requireKnownKeys(readBody(request.body), []);
    return this.operations.stopReplay(request.params.id, { actor: await this.operators.requireActor(request) });
  }

  @Get('handlers')
  @documented('Lists all handlers with their settings, deliveries and recent runs', {
    returns: ['HandlerModel'],
    queries: [{ name: 'event', description: 'Only those that run on this event type' }],
  })
  handlers(@Req() request: RouteRequest): Promise<HandlerView[]> {
    return this.operations.handlers(readQuery(request.query));
  }

  @Get('processes')
  @documented('Lists the processes of the last day, with what each runs and records', {
    returns: ['ProcessModel'],
  })
  processes(@Req() request: RouteRequest): Promise<ProcessView[]> {
    requireKnownKeys(readQuery(request.query), []);
    return this.operations.processes();
  }

  @Post('unsubscribe')
  @HttpCode(200)
  @documented('Ends the subscriptions of a removed handler', {
    returns: 'UnsubscribedModel',
    body: 'UnsubscribeBody',
    example: { handler: 'send-receipt' },
  })
  async unsubscribe(@Req() request: RouteRequest): Promise<Unsubscribed> {
    const { handler } = requireKnownKeys(readBody(request.body), ['handler']);
    return this.operations.unsubscribe(handler as never, { actor: await this.operators.requireActor(request) });
  }

  @Get('schedules')
  @documented('Lists the scheduled handlers, with their last and next tick', { returns: ['ScheduleModel'] })
  schedules(@Req() request: RouteRequest): Promise<ScheduleView[]> {
    requireKnownKeys(readQuery(request.query), []);
    return this.operations.schedules();
  }

  @Post('run-now')
  @HttpCode(200)
  @documented('Queues an extra run of a scheduled handler', {
    returns: 'ExtraRunModel',
    body: 'RunNowBody',
    example: { handler: 'daily-report' },
  })
  async runNow(@Req() request: RouteRequest): Promise<ExtraRun> {
    const { handler, channel } = requireKnownKeys(readBody(request.body), ['handler', 'channel']);
    return this.operations.runNow(handler as never, { actor: await this.operators.requireActor(request), channel });
  }

  @Get('event-schedules')
  @documented('Lists the schedules that the application has made at run time', {
    returns: 'EventSchedulePageModel',
    queries: [
      { name: 'event', description: 'The type of their event' },
      { name: 'key' },
      ...pageQueries,
      { name: 'payloads', enum: ['true', 'false'], description: 'Adds the payloads, if you may see them' },
    ],
  })
  async eventSchedules(@Req() request: RouteRequest): Promise<EventSchedulePage> {
    const filter = readQuery(request.query);
    await this.requireAllowedPayloads(filter, request);
    return this.operations.eventSchedules(filter);
  }

  @Post('run-schedule')
  @HttpCode(200)
  @documented('Asks for an extra tick of a schedule from `event-schedules`', {
    returns: 'ExtraTickModel',
    body: 'EventScheduleTargetModel',
    example: { event: 'report_due', key: '42' },
  })
  async runSchedule(@Req() request: RouteRequest): Promise<ExtraTick> {
    const actor = await this.operators.requireActor(request);
    return this.operations.runEventSchedule(readBody(request.body) as never, { actor });
  }

  @Post('unschedule')
  @HttpCode(200)
  @documented('Removes a schedule from `event-schedules`', {
    returns: 'EventScheduleTargetModel',
    body: 'EventScheduleTargetModel',
    example: { event: 'report_due', key: '42' },
  })
  async unschedule(@Req() request: RouteRequest): Promise<EventScheduleTarget> {
    const actor = await this.operators.requireActor(request);
    return this.operations.removeEventSchedule(readBody(request.body) as never, { actor });
  }

  @Get('situation')
  @documented('The worst problem, with all others, or that there is none', { returns: 'SituationModel' })
  async situation(@Req() request: RouteRequest): Promise<ExplainedSituation> {
    requireKnownKeys(readQuery(request.query), []);
    const situation = await this.operations.situation();
    const { headline, details } = explain(situation);
    return {
      ...situation,
      line: plainLine(firstLine(situation)),
      headline: plainLine(headline),
      details: plainLine(details),
    };
  }

  @Get('channels')
  @documented('The state of each channel', { returns: ['ChannelModel'] })
  channels(@Req() request: RouteRequest): Promise<ChannelState[]> {
    requireKnownKeys(readQuery(request.query), []);
    return this.operations.channelStates();
  }

  @Get('receivers')
  @documented('Lists receivers, those that fail first', {
    returns: ['ReceiverModel'],
    queries: [{ name: 'channel' }, { name: 'failing', enum: ['true', 'false'] }, limitQuery],
  })
  receivers(@Req() request: RouteRequest): Promise<ReceiverHealth[]> {
    return this.operations.receivers(readQuery(request.query));
  }

  @Get('story')
  @documented('Shows the timeline of a subject in all channels, with what led to it and what followed', {
    returns: 'StoryModel',
    queries: [{ name: 'text', required: true, example: 'ord_123' }, { name: 'after' }],
  })
  async story(@Req() request: RouteRequest): Promise<Story> {
    const { text, ...options } = requireKnownKeys(readQuery(request.query) as Record<string, unknown>, [
      'text',
      'after',
    ]);
    return this.operations.story(text as string, options);
  }

  @Get('search')
  @documented(
    'Finds messages by id, subject, key, event type or customer, and receivers by name; recipients only if you may see payloads',
    {
      returns: ['HitModel'],
      queries: [{ name: 'text', required: true, example: 'ord_123' }, { name: 'customer' }, { name: 'after' }],
    },
  )
  async search(@Req() request: RouteRequest): Promise<SearchHit[]> {
    const { text, ...options } = requireKnownKeys(readQuery(request.query) as Record<string, unknown>, [
      'text',
      'customer',
      'after',
    ]);
    return this.operations.search(text as string, {
      ...options,
      recipients: await this.operators.canSeePayload(request),
    });
  }

  @Get('chart')
  @documented('Counts of attempts over time, and outages of receivers', {
    returns: 'ChartModel',
    queries: [{ name: 'window', example: '1h', description: '10m to 7d' }, { name: 'channel' }, { name: 'lane' }],
  })
  chart(@Req() request: RouteRequest): Promise<Chart> {
    return this.operations.chart(readQuery(request.query));
  }

  @Get('pauses')
  @documented('Lists current pauses', { returns: ['PauseModel'] })
  async pauses(@Req() request: RouteRequest): Promise<PauseView[]> {
    requireKnownKeys(readQuery(request.query), []);
    return [...(await this.operations.pauses())];
  }

  @Post('pause')
  @HttpCode(200)
  @documented('Pauses a channel or one of its lanes', {
    returns: 'PauseResultModel',
    body: 'PauseBody',
    example: { channel: handlersChannel, lane: 'send-receipt', for: '1h' },
  })
  async pause(@Req() request: RouteRequest): Promise<PauseResult> {
    const { until, for: length, ...target } = readBody(request.body);
    const actor = await this.operators.requireActor(request);
    return this.operations.pause(target as never, { actor, until, for: length });
  }

  @Post('resume')
  @HttpCode(200)
  @documented('Ends all pauses of a channel or lane', {
    returns: ['PauseModel'],
    body: 'ResumeBody',
    example: { channel: handlersChannel, lane: 'send-receipt' },
  })
  async resume(@Req() request: RouteRequest): Promise<PauseView[]> {
    const actor = await this.operators.requireActor(request);
    return [...(await this.operations.resume(readBody(request.body) as never, { actor }))];
  }

  @Get('audit')
  @documented('The audit trail of operators and clean-up, newest first', {
    returns: 'AuditPageModel',
    queries: [
      { name: 'deliveryId' },
      { name: 'actor' },
      { name: 'type', description: 'Such as `delivery_retried`' },
      ...pageQueries,
    ],
  })
  audit(@Req() request: RouteRequest): Promise<AuditPage> {
    return this.operations.audit(readQuery(request.query));
  }

  /** @throws ForbiddenException if the filter asks for payloads that the user may not see */
  private async requireAllowedPayloads({ payloads }: { payloads?: unknown }, request: RouteRequest): Promise<void> {
    if (optionalFlag(payloads, 'payloads') && !(await this.operators.canSeePayload(request))) {
      throw new ForbiddenException('You may not see payloads. Leave out `payloads`.');
    }
  }

  /**
   * Returns the conditions if the user may filter by them.
   *
   * @throws ForbiddenException if they name a customer and the user may not see recipients
   */
  private async requireAllowedConditions<T extends DeliveryConditions>(conditions: T, request: unknown): Promise<T> {
    requireRightToFilter(conditions, await this.operators.canSeePayload(request));
    return conditions;
  }
}

/**
 * Returns the fields of a request unchanged.
 *
 * @throws InvalidRequestError if a field is not one of `keys`
 */
function requireKnownKeys<T extends object>(given: T, keys: readonly string[]): T {
  refuseUnknownKeys(given, keys);
  return given;
}
