import { Injectable } from '@nestjs/common';
import {
  ChannelList,
  DeliveryFinder,
  DeliveryOperations,
  Failures,
  read,
  type ReceiverHealth,
  ReceiverList,
  ReceiverNames,
} from '../../../operations/src';
import { handlerChannels, type ReceiverState } from '../../../queue/src';
import type { DashboardResponse } from './answer';
import { HandlerPages } from './handler-pages';
import { failuresPage } from './pages/failure-view';
import { receiverOrChannelConditions, receiverPage, maxLoadedReceivers, receiverWindows } from './pages/receiver-page';
import { maxListedReceivers, receiversPage } from './pages/receivers-page';
import { SlowParts } from './page-data';
import { RecentOperations } from './recent-operations';
import type { View } from './view/view';

/** Maximum number of failure groups on the page "Failures". */
const maxFailureGroups = 50;
/** Maximum number of failure groups on the page of a receiver. */
const maxReceiverFailureGroups = 10;

/** Collects the data of the pages about receivers. */
@Injectable()
export class ReceiverPages {
  constructor(
    private readonly operations: DeliveryOperations,
    private readonly finder: DeliveryFinder,
    private readonly groups: Failures,
    private readonly channels: ChannelList,
    private readonly receivers: ReceiverList,
    private readonly handlerPages: HandlerPages,
    private readonly names: ReceiverNames,
    private readonly recent: RecentOperations,
  ) {}

  /** Renders the list of receivers, or that of handlers if there can be no other receivers. */
  async list(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const fields = read.fields(query, { channel: 'text', failing: 'flag', limit: 'number' });
    const { channel, failing = false } = fields;
    const limit = read.wholeNumber(fields.limit ?? 100, 'limit', 1, maxListedReceivers);
    if (channel === undefined ? view.hasOnlyHandlers : handlerChannels.includes(channel)) {
      return this.handlerPages.list(view, new URLSearchParams());
    }
    const situation = await this.operations.situation();
    const receivers = await this.receivers.listUrgentFirst({ channel, failing, limit }, situation);
    const page = receiversPage(view, { channel, isFailing: failing, limit, receivers, situation });
    return { page: new SlowParts().addTimeoutWarning(page, situation) };
  }

  /** Renders the page that groups failed and retrying deliveries by error. */
  async failures(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const fields = await this.channels.correctSpelling(read.fields(query, { channel: 'text', lane: 'text' }));
    const [all, operations] = await Promise.all([
      this.groups.groups({ ...fields, limit: maxFailureGroups + 1, details: view.canSeePayload }, true),
      this.recent.of(view, fields),
    ]);
    const { channel, lane } = fields;
    const receiver = channel !== undefined && lane !== undefined && { channel, lane };
    const scope = receiver ? (await this.names.of([receiver])).named(receiver).name : channel;
    return {
      page: failuresPage(view, {
        groups: all.slice(0, maxFailureGroups),
        scope,
        hasMore: all.length > maxFailureGroups,
        operations,
      }),
    };
  }

  /** Renders the page of the receiver or channel that the query names. */
  async show(view: View, query: URLSearchParams): Promise<DashboardResponse> {
    const fields = read.fields(query, { channel: 'text', lane: 'text', window: receiverWindows });
    const { channel = '', lane, window = '1d' } = fields;
    const { receiver, others } =
      lane === undefined
        ? await this.loadChannel(channel)
        : { receiver: await this.operations.receiver({ channel, lane }), others: [] };
    const isOfHandlers = handlerChannels.includes(receiver.channel);
    if (isOfHandlers && receiver.lane !== null) {
      return this.handlerPages.renderHandler(view, { channel: receiver.channel, name: receiver.lane }, fields.window);
    }
    const selection = receiverOrChannelConditions(receiver);
    const slow = new SlowParts();
    const [chart, situation, page, operations, failures, all, state] = await Promise.all([
      slow.fallBackOnTimeout('the charts', this.operations.chart({ window, ...selection }), undefined),
      this.operations.situation(),
      slow.fallBackOnTimeout('the latest deliveries', this.operations.list({ ...selection, limit: 10 }), undefined),
      slow.fallBackOnTimeout('running operations', this.recent.of(view, selection), []),
      slow.fallBackOnTimeout(
        'the failures',
        this.operations.failures({ ...selection, limit: maxReceiverFailureGroups, details: view.canSeePayload }),
        [],
      ),
      isOfHandlers ? slow.fallBackOnTimeout('the handlers', this.operations.handlers(), []) : [],
      this.names.readState(receiver),
    ]);
    const latest = page?.deliveries ?? [];
    const hindrances = await this.finder.readHindrances(latest);
    const handlers = all.filter((each) => each.channel === receiver.channel);
    const facts = {
      receiver: withState(receiver, state),
      state,
      others,
      chart,
      window,
      situation,
      latest,
      hindrances,
      operations,
      failures,
      handlers,
    };
    return { page: slow.addTimeoutWarning(receiverPage(view, facts), situation) };
  }

  /** Loads the health of a channel and its first receivers. The counts of a channel with lanes include all of them. */
  private async loadChannel(channel: string): Promise<{ receiver: ReceiverHealth; others: readonly ReceiverHealth[] }> {
    const receiver = await this.operations.receiver({ channel });
    const [situation, channels] = await Promise.all([this.operations.situation(), this.operations.channelStates()]);
    const all = await this.receivers.listUrgentFirst(
      { channel: receiver.channel, limit: maxLoadedReceivers },
      situation,
    );
    const others = all.filter(({ lane }) => lane !== null);
    const channelState = others.length > 0 && channels.find((each) => each.channel === receiver.channel);
    if (!channelState) return { receiver, others };
    const { waiting, failed, oldestWaitingSince } = channelState;
    return { receiver: { ...receiver, waiting, failed, oldestWaitingSince }, others };
  }
}

/** Corrects a receiver's health, which comes from its last attempt, if it has been enabled or disabled since. */
function withState(receiver: ReceiverHealth, state: ReceiverState | undefined): ReceiverHealth {
  if (state === undefined) return receiver;
  if (state !== 'enabled') return { ...receiver, cause: 'disabled' };
  return receiver.cause === 'disabled' ? { ...receiver, cause: null, failingSince: null } : receiver;
}
