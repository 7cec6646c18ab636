import { Injectable, type Type } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { parseUuid } from '../../options/src';
import {
  CallerTransactions,
  type ChannelHandler,
  ChannelRegistry,
  type Delivery,
  type GuardedStatement,
  InvalidRequestError,
  notePurgeSql,
  onlyRow,
  OrderedPurgeError,
  outboxPrefix,
  OwnDatabase,
  handlerChannels,
  isIncoming,
  notePurge,
  purgeHook,
  Queue,
  setOutput,
  type SqlRunner,
  type Transaction,
  type Unsubscribed,
} from '../../queue/src';
import { type AuditFilter, type AuditPage, AuditTrail } from './reading/audit/audit';
import type { CappedCount, DeliveryDetail, DeliveryPage } from './core/views';
import { readActor, type DeliveryConditions } from './core/conditions';
import { recipientSpellings } from './core/recipients';
import { deleteChannelDeliveriesSql, forgetChannelSql } from './changing/immediate/delete-channel.sql';
import { type DeliveryFilter, DeliveryFinder } from './reading/list/delivery-finder';
import {
  type CancelledDelivery,
  OneDelivery,
  purge,
  purgeSql,
  type RetriedDelivery,
} from './changing/immediate/one-delivery';
import { Descriptions } from './reading/describe/descriptions';
import { type FailureFilter, type FailureGroup, Failures } from './reading/failures/failures';
import type { HandlerFilter, HandlerView } from './judging/handlers/handler';
import { HandlerTable } from './judging/handlers/handler-table';
import { Operations } from './changing/background/operations';
import type {
  BeginOptions,
  Operation,
  OperationFilter,
  OperationKind,
  OperationPreview,
} from './changing/background/operation';
import { ChannelList, type ChannelState } from './judging/overview/channel-list';
import { type Chart, type ChartOptions, Charts } from './judging/overview/chart';
import { ReceiverList } from './judging/overview/receiver-list';
import type { ReceiverFilter, ReceiverHealth, SendNowTarget, SentNow } from './judging/overview/receivers';
import { Search, type SearchHit, type SearchOptions } from './reading/search/search';
import { HandlerList, type ListedHandler } from './reading/processes/handler-list';
import type { ProcessView } from './reading/processes/process';
import { Processes } from './changing/immediate/processes';
import type { EventProgress } from './reading/progress/event-progress';
import { ProgressReader } from './reading/progress/progress-reader';
import type { Replay, ReplayOptions, ReplayPreview, ReplayRequest } from './changing/replay/replay';
import { Replays } from './changing/background/replays';
import type { ExtraRun, ScheduleView } from './reading/schedule/schedule';
import type {
  EventScheduleFilter,
  EventSchedulePage,
  EventScheduleTarget,
  ExtraTick,
} from './reading/schedule/event-schedule';
import { EventSchedules } from './changing/immediate/event-schedules';
import { Schedules } from './changing/immediate/schedules';
import { Stories } from './reading/story/stories';
import type { Story } from './reading/story/story';
import { SendNow } from './changing/immediate/send-now';
import { QueueState } from './judging/situation/queue-state';
import { Situations } from './judging/situation/situations';
import type { Situation } from './judging/situation/situation';
import { type PauseOptions, type PauseResult, Pauses } from './changing/immediate/pauses';
import type { PauseTarget, PauseView } from './reading/channels/pause-list';
import type { JobStatus, WaitOptions } from './reading/wait/job-status';
import { Waits } from './reading/wait/waits';
import { readDetail } from './reading/list/delivery-detail';

/** The number of deliveries that `deleteChannel` deletes per transaction. */
const deleteBatchSize = 1_000;

// `any`, because the type arguments are used both as input (`send`) and as output (`deliveries`). No other type accepts
// every channel.
type AnyChannel = ChannelHandler<any, any, any>;

/**
 * The operations for operators, used by the admin routes, the dashboard and the commands. Every retry and cancel is
 * recorded as an event with its actor, in the same transaction.
 */
@Injectable()
export class DeliveryOperations {
  private readonly purgeStatement: GuardedStatement;

  constructor(
    private readonly queue: Queue,
    private readonly database: OwnDatabase,
    private readonly channels: ChannelRegistry,
    private readonly oneDelivery: OneDelivery,
    private readonly finder: DeliveryFinder,
    private readonly failureGroups: Failures,
    private readonly backgroundOperations: Operations,
    private readonly channelList: ChannelList,
    private readonly charts: Charts,
    private readonly receiverList: ReceiverList,
    private readonly searchBox: Search,
    private readonly stories: Stories,
    private readonly nowSender: SendNow,
    private readonly pauseControl: Pauses,
    private readonly queueState: QueueState,
    private readonly situations: Situations,
    private readonly auditTrail: AuditTrail,
    private readonly transactions: CallerTransactions,
    private readonly descriptions: Descriptions,
    private readonly replayer: Replays,
    private readonly processList: Processes,
    private readonly scheduleList: Schedules,
    private readonly handlerTable: HandlerTable,
    private readonly waits: Waits,
    private readonly handlerList: HandlerList,
    private readonly progress: ProgressReader,
    private readonly eventScheduleList: EventSchedules,
  ) {
    const { schema } = queue;
    this.purgeStatement = purge(schema);
  }

  /**
   * Retries a failed delivery now. A cancelled one can be retried if it has no ordering key and its channel allows it.
   * The delivery keeps its id, history and deadline, but its `maxAge` restarts.
   *
   * @param options.restartAgeBehind also restart the `maxAge` of the deliveries that waited behind it in its ordering
   *   key
   * @throws DeliveryNotFoundError, DeliveryStateError, InvalidRequestError; RequestTimeoutError after ten seconds,
   *   except with `restartAgeBehind`
   */
  async retry(id: string, options: { actor: string; restartAgeBehind?: boolean }): Promise<RetriedDelivery> {
    return this.invalidateCacheAfter(this.oneDelivery.retry(await this.resolveDeliveryId(id), options));
  }

  /**
   * Cancels a pending or failed delivery. A running handler's signal aborts, and other attempts go on. The outcome is
   * dropped either way. A cancelled delivery with an ordering key can't be retried, because later ones may already have
   * been sent.
   *
   * @param options.restartAgeBehind also restart the `maxAge` of the deliveries that waited behind it in its ordering
   *   key
   * @throws DeliveryNotFoundError, DeliveryStateError, InvalidRequestError; RequestTimeoutError after ten seconds,
   *   except with `restartAgeBehind`
   */
  async cancel(id: string, options: { actor: string; restartAgeBehind?: boolean }): Promise<CancelledDelivery> {
    return this.invalidateCacheAfter(this.oneDelivery.cancel(await this.resolveDeliveryId(id), options));
  }

  /**
   * Returns a delivery with its payload, attempts, event and audit entries.
   *
   * @throws DeliveryNotFoundError
   */
  async show(id: string): Promise<DeliveryDetail> {
    return this.descriptions.detail(await readDetail(this.database, this.queue.schema, normalizeId(id)));
  }

  /**
   * Replaces the progress or the result of a running handler, for `waitFor` and `show`. The last value is stored before
   * the attempt's outcome, so you need not await this. A transactional handler's output is only stored with its
   * success. After a cancel, a takeover or the handler's end, it does nothing.
   *
   * @param delivery from the handler's second parameter
   * @param output up to 256 KiB of JSON. It is not encrypted, so leave out secrets
   * @throws InvalidRequestError for a value that is too large or no JSON, and for a message of the inbox. The earlier
   *   output stays
   */
  setOutput(delivery: Delivery, output: unknown): Promise<void> {
    return setOutput(delivery, output);
  }

  /**
   * Waits until a handler's delivery has succeeded, failed or was cancelled, in whichever process it runs. At the
   * timeout or a shutdown, it resolves with the status `pending`. It follows replacements by `latestOnly`, and after a
   * replay it reads the newest delivery.
   *
   * It keeps waiting while PostgreSQL doesn't answer. If it could read nothing until the timeout, the result's `id` and
   * `payload` throw.
   *
   * @param eventId what `emit` or `record` returned. Call this after their commit
   * @param handler the `name` in `@DeliveryHandler` or `@EmailHandler`
   * @throws DeliveryNotFoundError if no such delivery is stored; InvalidRequestError
   */
  waitFor<Output = unknown, Payload = unknown>(
    eventId: string,
    handler: string,
    options: WaitOptions,
  ): Promise<JobStatus<Output, Payload>> {
    return this.waits.waitFor(eventId, handler, options) as Promise<JobStatus<Output, Payload>>;
  }

  /**
   * Counts the deliveries of an event by status, and says whether they have all ended. It includes the events that the
   * named handlers have recorded for it, to any depth. A delivery that `latestOnly` has replaced counts as its
   * successor.
   *
   * @param eventId what `emit` or `record` returned, or `delivery.eventId`. Call this after their commit
   * @param names of handlers of any application, or of channels. Deliveries with other names are neither counted nor
   *   followed
   * @throws DeliveryNotFoundError if no such event is stored; InvalidRequestError for an unknown name, and for handlers
   *   of which none handles this event; RequestTimeoutError after 30 seconds
   */
  eventProgress<Name extends string>(eventId: string, names: Name | readonly Name[]): Promise<EventProgress<Name>> {
    return this.progress.readProgress(eventId, names);
  }

  /**
   * Lists deliveries, newest first: by the time they ended, and pending ones by their creation. If the list includes
   * more than 5,000 pending deliveries, it is ordered by id only. With `state: 'scheduled'`, the soonest come first.
   *
   * @throws InvalidRequestError
   */
  async list(filter: DeliveryFilter = {}): Promise<Required<DeliveryPage>> {
    const page = await this.finder.list(await this.normalize(filter));
    return { ...page, deliveries: await this.descriptions.summaries(page.deliveries) };
  }

  /**
   * Counts matching deliveries, for up to about a second.
   *
   * @throws InvalidRequestError
   */
  async count(conditions: DeliveryConditions = {}): Promise<CappedCount> {
    const { count, capped } = await this.finder.count(await this.normalize(conditions));
    return { count, capped };
  }

  /**
   * Groups the deliveries that have failed or are being retried by their last error and where it was thrown, the
   * largest group first.
   *
   * @throws InvalidRequestError
   */
  async failures(filter: FailureFilter = {}): Promise<FailureGroup[]> {
    return this.failureGroups.groups(await this.normalize(filter));
  }

  /**
   * Counts what an operation would change, to be confirmed.
   *
   * @throws InvalidRequestError
   */
  async preview(kind: OperationKind, conditions: DeliveryConditions): Promise<OperationPreview> {
    return this.backgroundOperations.preview(kind, await this.normalize(conditions));
  }

  /**
   * Begins to change all deliveries that match now, in the background. Any process continues it, and the audit trail
   * gets one entry.
   *
   * A `retry` or `send` tries one delivery per receiver at a time, and sends the rest once one succeeds. After a few
   * failures in a row, it leaves the rest as it is, and lists the receiver in `gaveUp`. A `cancel` starts after ten
   * seconds by default: until then, `stop` undoes it completely.
   *
   * @param conditions at least one condition, and none that is `undefined`. Cancelled deliveries are retried only if
   *   they are selected by status or id
   * @throws InvalidRequestError
   */
  async begin(kind: OperationKind, conditions: DeliveryConditions, options: BeginOptions): Promise<Operation> {
    return this.invalidateCacheAfter(this.backgroundOperations.begin(kind, await this.normalize(conditions), options));
  }

  /**
   * Stops an operation. What it has not changed yet stays as it is.
   *
   * @throws InvalidRequestError
   */
  stop(id: string, options: { readonly actor: string }): Promise<Operation> {
    return this.invalidateCacheAfter(this.backgroundOperations.stop(normalizeId(id), options));
  }

  /**
   * Makes the deliveries of a `cancel` pending again, except those with an ordering key: later ones of the key may have
   * been sent. Scheduled ones keep their time.
   *
   * @throws InvalidRequestError
   */
  restore(id: string, options: { readonly actor: string }): Promise<Operation> {
    return this.invalidateCacheAfter(this.backgroundOperations.restore(normalizeId(id), options));
  }

  /**
   * Returns a background operation with its progress.
   *
   * @throws InvalidRequestError if no operation has this id
   */
  operation(id: string): Promise<Operation> {
    return this.backgroundOperations.getById(normalizeId(id));
  }

  /**
   * Lists background operations, newest first.
   *
   * @throws InvalidRequestError
   */
  async operationList(filter: OperationFilter = {}): Promise<Operation[]> {
    return this.backgroundOperations.list(await this.normalize(filter));
  }

  /**
   * Counts the events that `replay` would give to a handler.
   *
   * @throws InvalidRequestError, as `replay` does
   */
  previewReplay(request: ReplayRequest): Promise<ReplayPreview> {
    return this.replayer.preview(request);
  }

  /**
   * Begins to give stored events to a handler of any application, oldest first, in the background. Without `again`, the
   * handler only gets events that it never got. Purged events are always left out.
   *
   * @returns the replay, with the warnings of its preview
   * @throws InvalidRequestError for an unknown handler, one with `latestOnly` or of the inbox, and a period or subject
   *   without events
   */
  replay(request: ReplayRequest, options: ReplayOptions): Promise<Replay & Pick<ReplayPreview, 'warnings'>> {
    return this.invalidateCacheAfter(this.replayer.begin(request, options));
  }

  /**
   * Returns a replay with its progress.
   *
   * @throws InvalidRequestError if there is no such replay
   */
  replayProgress(id: string): Promise<Replay> {
    return this.replayer.getById(normalizeId(id));
  }

  /**
   * Lists the running replays, followed by the newest ended ones.
   *
   * @param filter.limit 1 to 1,000. Default: 20
   * @throws InvalidRequestError
   */
  replays(filter: { readonly handler?: string; readonly limit?: number } = {}): Promise<Replay[]> {
    return this.replayer.list(filter);
  }

  /**
   * Stops a replay. The deliveries that it has queued still run.
   *
   * @throws InvalidRequestError
   */
  stopReplay(id: string, options: { readonly actor: string }): Promise<Replay> {
    return this.replayer.stop(normalizeId(id), options);
  }

  /**
   * The handlers of all applications with their settings, deliveries and recent runs. Those in trouble come first.
   *
   * @throws InvalidRequestError
   */
  handlers(filter: HandlerFilter = {}): Promise<HandlerView[]> {
    return this.handlerTable.list(filter);
  }

  /** The processes that have reported in the last day, live ones first, at most 1,000. */
  processes(): Promise<ProcessView[]> {
    return this.processList.list();
  }

  /**
   * Ends the subscriptions of a handler that was removed, and cancels the events that have piled up for it. Event types
   * to which a live process subscribes are kept.
   *
   * @throws InvalidRequestError if the handler is unknown, or nothing can be ended
   */
  unsubscribe(handler: string, options: { readonly actor: string }): Promise<Unsubscribed> {
    return this.invalidateCacheAfter(this.processList.unsubscribe(handler, options));
  }

  /** Lists the schedules of all applications by handler, with their last and next tick. Omits removed handlers. */
  schedules(): Promise<ScheduleView[]> {
    return this.scheduleList.list();
  }

  /**
   * Records an extra tick for a scheduled handler, with the current time as `at`. It doesn't wait for the run, and the
   * schedule stays as it is.
   *
   * @param options.channel only needed if a `@DeliveryHandler` and an `@EmailHandler` share the name
   * @throws InvalidRequestError if no such handler has a schedule
   */
  runNow(handler: string, options: { readonly actor: string; readonly channel?: string }): Promise<ExtraRun> {
    return this.invalidateCacheAfter(this.scheduleList.runNow(handler, options));
  }

  /**
   * Lists the schedules of `recorder.schedule` page by page, in the order of their event types and keys.
   *
   * @throws InvalidRequestError
   */
  eventSchedules(filter: EventScheduleFilter = {}): Promise<EventSchedulePage> {
    return this.eventScheduleList.list(filter);
  }

  /**
   * Asks for an extra tick of a schedule of `recorder.schedule`, with the current time as `at`. A worker records it
   * after its next poll, and the schedule stays as it is.
   *
   * @throws InvalidRequestError if there is no such schedule
   */
  runEventSchedule(target: EventScheduleTarget, options: { readonly actor: string }): Promise<ExtraTick> {
    return this.invalidateCacheAfter(this.eventScheduleList.runNow(target, options));
  }

  /**
   * Removes a schedule of `recorder.schedule`, with an audit entry. Applications use `recorder.unschedule`.
   *
   * @throws InvalidRequestError if there is no such schedule
   */
  removeEventSchedule(target: EventScheduleTarget, options: { readonly actor: string }): Promise<EventScheduleTarget> {
    return this.invalidateCacheAfter(this.eventScheduleList.remove(target, options));
  }

  /**
   * Sends a waiting delivery now, or the next one of a receiver, to find out whether it answers again. Its attempts,
   * age and backoff stay, and a hold of its lane doesn't apply to it. Waits up to three seconds for the outcome.
   *
   * @throws DeliveryNotFoundError, DeliveryStateError, InvalidRequestError
   */
  async sendNow(target: SendNowTarget, options: { readonly actor: string }): Promise<SentNow> {
    const { id } = Object(target) as { id?: string };
    const one = id === undefined ? target : { ...target, id: await this.resolveDeliveryId(id) };
    return this.invalidateCacheAfter(this.nowSender.send(await this.normalize(one), options));
  }

  /**
   * Lists receivers with their health, failing ones first. The data is at most ten seconds old.
   *
   * @throws InvalidRequestError
   */
  async receivers(filter: ReceiverFilter = {}): Promise<ReceiverHealth[]> {
    return this.receiverList.list(await this.normalize(filter));
  }

  /**
   * Returns the health of one receiver. The channel `email.handlers` without a lane sums up all email handlers.
   *
   * @throws InvalidRequestError
   */
  async receiver(target: PauseTarget): Promise<ReceiverHealth> {
    return this.receiverList.one(await this.normalize(target));
  }

  /**
   * Exact counts of attempts over time, with the outages of receivers.
   *
   * @throws InvalidRequestError
   */
  async chart(options: ChartOptions = {}): Promise<Chart> {
    return this.charts.read(await this.normalize(options));
  }

  /**
   * Finds messages by id, subject, key, event type or customer, each with all of its deliveries. Also finds receivers,
   * ordering keys and failed destinations that begin with the text, and values of recipients. Exact matches come
   * first.
   *
   * @throws InvalidRequestError
   */
  search(text: string, options: SearchOptions = {}): Promise<SearchHit[]> {
    return this.searchBox.find(text, options);
  }

  /**
   * What happened to a subject in all channels, with what led to it and what followed. Also takes a sender's id, an
   * ordering key, the account of an email, or the id of an event or a delivery.
   *
   * @param options.after the `next` of the previous result
   * @throws InvalidRequestError
   */
  story(text: string, options: { readonly after?: string } = {}): Promise<Story> {
    return this.stories.find(text, options);
  }

  /** The channels of this application and all others that have deliveries, by name. */
  channelStates(): Promise<ChannelState[]> {
    return this.channelList.read();
  }

  /** Judges the queue's health, and returns its problems with the worst first. Doesn't throw if PostgreSQL is down. */
  situation(): Promise<Situation> {
    return this.situations.now();
  }

  /** The paused channels and lanes, by name, at most 1,000. */
  pauses(): Promise<readonly PauseView[]> {
    return this.pauseControl.all();
  }

  /**
   * Pauses a channel or one of its lanes in all processes. Deliveries in flight are completed, but no more are claimed.
   * A new pause replaces the operator's previous one.
   *
   * @param options.until when it resumes automatically; alternatively, `for` sets the duration. Default: until it is
   *   resumed.
   * @throws InvalidRequestError
   */
  async pause(target: PauseTarget, options: PauseOptions): Promise<PauseResult> {
    return this.invalidateCacheAfter(this.pauseControl.pause(await this.normalize(target), options));
  }

  /**
   * Removes all pauses of a channel or one of its lanes, regardless of their reason.
   *
   * @returns the removed pauses; empty if it was not paused
   * @throws InvalidRequestError
   */
  async resume(target: PauseTarget, options: { actor: string }): Promise<readonly PauseView[]> {
    return this.invalidateCacheAfter(this.pauseControl.resume(await this.normalize(target), options));
  }

  /**
   * Lists what operators and clean-up did, newest first.
   *
   * @throws InvalidRequestError
   */
  async audit(filter: AuditFilter = {}): Promise<AuditPage> {
    return this.auditTrail.page(await this.normalize(filter));
  }

  /**
   * Deletes a person's deliveries of a channel, in any status, in the caller's transaction. If one of them has an
   * ordering key, nothing is deleted. Those that a subscribed handler has yet to take over are deleted when it does,
   * and are not counted. If they are cancelled before that, as by `unsubscribe`, they stay until their retention ends.
   *
   * @param tx what your database client hands you inside a transaction
   * @param channel its class, or its name, such as `'handlers'`
   * @param options.recipient deletes deliveries whose recipient contains this value, for example `{ accountId: 42 }`. A
   *   number also matches its text, and the other way round
   * @returns the number of deleted deliveries
   * @throws TransactionRequiredError, UnknownChannelError, InvalidRequestError, OrderedPurgeError; the transaction
   *   stays usable
   */
  purge<C extends AnyChannel>(
    tx: Transaction,
    channel: Type<C> | string,
    options: { recipient: unknown },
  ): Promise<number> {
    return this.transactions.join(tx, async (joined) => {
      const { name, instance } = this.resolvePurgeChannel(channel);
      const spellings = recipientSpellings((Object(options) as { recipient?: unknown }).recipient);
      // An array literal quotes its elements as JSON does.
      const recipients = `{${spellings.map((json) => JSON.stringify(json)).join()}}`;
      const values = { token: joined.token, channel: name, recipients };
      await this.transactions.batches.beforePurge(joined, name);
      let erasedByChannel = 0;
      for (const json of spellings) erasedByChannel += (await instance?.[purgeHook]?.(joined, JSON.parse(json))) ?? 0;
      if (handlerChannels.includes(name)) await joined.query(notePurge(this.queue.schema), notePurgeSql.values(values));
      const rows = await joined.query<{ erased: number; ordered: number }>(
        this.purgeStatement,
        purgeSql.values(values),
      );
      const { erased, ordered } = onlyRow(rows);
      if (ordered > 0) throw new OrderedPurgeError(name, ordered);
      return erasedByChannel + erased;
    });
  }

  /**
   * Resolves the channel of a purge. A handler channel need not be registered here, because its handlers may all be in
   * other applications.
   *
   * @throws UnknownChannelError
   */
  private resolvePurgeChannel(channel: Type | string): { readonly name: string; readonly instance?: AnyChannel } {
    if (typeof channel !== 'string') return this.channels.of(channel);
    return handlerChannels.includes(channel) && !this.channels.get(channel)
      ? { name: channel }
      : this.channels.getDeclared(channel);
  }

  /**
   * Deletes all deliveries of a channel whose class was removed, in transactions of 1,000. Clean-up never deletes them.
   *
   * @returns the number of deleted deliveries
   * @throws InvalidRequestError for a channel of this application or of a webhook outbox
   */
  async deleteChannel(channel: string, options: { actor: string }): Promise<number> {
    const actor = readActor(options);
    ({ channel } = await this.normalize({ channel }));
    if (typeof channel !== 'string' || channel === '') throw new InvalidRequestError('channel', 'must name a channel');
    if (isIncoming(channel)) {
      throw new InvalidRequestError('channel', 'must not hold what waits for handlers: use unsubscribe or cancel');
    }
    // An outbox opens its channel at run time, so that channel may only look removed.
    if (channel.startsWith(outboxPrefix)) {
      throw new InvalidRequestError('channel', 'must not be that of a webhook outbox: use its purgeTerminal()');
    }
    if (this.channels.all().some(({ name }) => name === channel)) {
      throw new InvalidRequestError(
        'channel',
        'must be one that this application no longer has: remove its class first',
      );
    }
    const change: SqlRunner = (sql, values) => this.database.transaction((run) => run(sql, values));
    let deleted = 0;
    for (;;) {
      const { count } = onlyRow(
        await change<{ count: number }>(deleteChannelDeliveriesSql(this.queue.schema), [channel, deleteBatchSize]),
      );
      deleted += count;
      if (count < deleteBatchSize) break;
    }
    if (deleted > 0) await change(forgetChannelSql, { channel, actor, auditEventId: uuidv7(), deletedCount: deleted });
    this.queueState.forget();
    return deleted;
  }

  /** Drops the cached state of the queue once a change has ended, even if it failed. */
  private invalidateCacheAfter<T>(change: Promise<T>): Promise<T> {
    return change.finally(() => this.queueState.forget());
  }

  /**
   * Returns all channels and handlers that an operator can name. Unlike `channelStates` and `handlers`, it counts
   * nothing, so it also answers during an incident.
   *
   * @internal
   */
  async knownNames(): Promise<{ channels: string[]; handlers: ListedHandler[] }> {
    const [names, pauses, handlers] = await Promise.all([
      this.channelList.names(),
      this.pauseControl.all(),
      this.handlerList.all(),
    ]);
    return { channels: [...new Set([...names, ...pauses.map(({ channel }) => channel)])], handlers };
  }

  /**
   * Resolves an id, which may be a message's `msg_…`, to the id of one delivery. A message shares its UUID with its
   * first delivery. A message with several deliveries is refused, because changing only the first would look like a
   * change to the whole message.
   */
  private async resolveDeliveryId(id: string): Promise<string> {
    if (parseUuid(id) === undefined || !/msg_/i.test(id)) return normalizeId(id);
    const latest = (await this.show(id)).message?.deliveries.filter(({ isLatest }) => isLatest) ?? [];
    if (latest.length <= 1) return latest[0]?.id ?? normalizeId(id);
    const listed = latest.slice(0, 5).map((delivery) => delivery.id);
    const rule = `must be that of one delivery; this message has ${latest.length}, such as ${listed.join(', ')}`;
    throw new InvalidRequestError('id', rule);
  }

  /**
   * Normalises the channel and the ids in an argument to their stored spelling. Invalid values stay as they are, and
   * are refused later.
   */
  private normalize<T>(argument: T): Promise<T> {
    const { id, deliveryId, eventId, ids } = Object(argument) as Record<string, unknown>;
    const found = {
      ...(id !== undefined && { id: normalizeId(id) }),
      ...(deliveryId !== undefined && { deliveryId: normalizeId(deliveryId) }),
      ...(eventId !== undefined && { eventId: normalizeId(eventId) }),
      ...(Array.isArray(ids) && { ids: ids.map(normalizeId) }),
    };
    return this.channelList.correctSpelling(Object.keys(found).length === 0 ? argument : { ...argument, ...found });
  }
}

/** Extracts the UUID from an id as a user pasted it. Returns any other value unchanged. */
const normalizeId = <T>(id: T): T | string => parseUuid(id) ?? id;
