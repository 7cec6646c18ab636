import { Injectable } from '@nestjs/common';
import {
  ChannelList,
  DeliveryFinder,
  DeliveryOperations,
  Failures,
  read,
  type ReceiverHealth,
} from '../../../operations/src';
import { handlerChannels } from '../../../queue/src';
import type { Answer } from './answer';
import { HandlerPages } from './handler-pages';
import { failuresPage } from './pages/failure-view';
import { conditionsOf, receiverPage, receiversRead, receiverWindows } from './pages/receiver-page';
import { mostReceivers, receiversPage } from './pages/receivers-page';
import { recentOperations, SlowParts } from './page-data';
import type { View } from './view/view';

/** Maximum number of failure groups on the page "Failures". */
const mostGroups = 50;
/** Maximum number of failure groups on the page of a receiver. */
const mostOfReceiver = 10;

/** Collects the data of the pages about receivers. */
@Injectable()
export class ReceiverPages {
  constructor(
    private readonly operations: DeliveryOperations,
    private readonly finder: DeliveryFinder,
    private readonly groups: Failures,
    private readonly channels: ChannelList,
    private readonly handlerPages: HandlerPages,
  ) {}

  /** Renders the list of receivers, or that of handlers if there can be no other receivers. */
  async all(view: View, query: URLSearchParams): Promise<Answer> {
    const given = read.fields(query, { channel: 'text', failing: 'flag', limit: 'number' });
    const { channel, failing = false } = given;
    const limit = read.whole(given.limit ?? 100, 'limit', 1, mostReceivers);
    if (channel === undefined ? view.hasOnlyHandlers : handlerChannels.includes(channel)) {
      return this.handlerPages.all(view, new URLSearchParams());
    }
    const [receivers, situation] = await Promise.all([
      this.operations.receivers({ channel, failing, limit }),
      this.operations.situation(),
    ]);
    const page = receiversPage(view, { channel, isFailing: failing, limit, receivers, situation });
    return { page: new SlowParts().notedOn(page, situation) };
  }

  /** Renders the page that groups failed and retrying deliveries by error. */
  async failures(view: View, query: URLSearchParams): Promise<Answer> {
    const given = await this.channels.spelled(read.fields(query, { channel: 'text', lane: 'text' }));
    const [all, operations] = await Promise.all([
      this.groups.groups({ ...given, limit: mostGroups + 1, details: view.canSeePayload }, true),
      recentOperations(this.operations, view),
    ]);
    return {
      page: failuresPage(view, { groups: all.slice(0, mostGroups), hasMore: all.length > mostGroups, operations }),
    };
  }

  /** Renders the page of the receiver or channel that the query names. */
  async one(view: View, query: URLSearchParams): Promise<Answer> {
    const given = read.fields(query, { channel: 'text', lane: 'text', window: receiverWindows });
    const { channel = '', lane, window = '1d' } = given;
    const { receiver, others } =
      lane === undefined
        ? await this.channel(channel)
        : { receiver: await this.operations.receiver({ channel, lane }), others: [] };
    const isOfHandlers = handlerChannels.includes(receiver.channel);
    if (isOfHandlers && receiver.lane !== null) {
      return this.handlerPages.pageOf(view, { channel: receiver.channel, name: receiver.lane }, given.window);
    }
    const own = conditionsOf(receiver);
    const slow = new SlowParts();
    const [chart, situation, page, recent, failures, all] = await Promise.all([
      slow.unlessSlow('the charts', this.operations.chart({ window, ...own }), undefined),
      this.operations.situation(),
      slow.unlessSlow('the latest deliveries', this.operations.list({ ...own, limit: 10 }), undefined),
      slow.unlessSlow('running operations', recentOperations(this.operations, view), []),
      slow.unlessSlow(
        'the failures',
        this.operations.failures({ ...own, limit: mostOfReceiver, details: view.canSeePayload }),
        [],
      ),
      isOfHandlers ? slow.unlessSlow('the handlers', this.operations.handlers(), []) : [],
    ]);
    const operations = recent.filter(
      ({ conditions }) => conditions.channel === own.channel && (conditions.lane || undefined) === own.lane,
    );
    const latest = page?.deliveries ?? [];
    const hindrances = await this.finder.hindrancesOf(latest);
    const handlers = all.filter((each) => each.channel === receiver.channel);
    const facts = { receiver, others, chart, window, situation, latest, hindrances, operations, failures, handlers };
    return { page: slow.notedOn(receiverPage(view, facts), situation) };
  }

  /** Loads the health of a channel and its first receivers. The counts of a channel with lanes include all of them. */
  private async channel(channel: string): Promise<{ receiver: ReceiverHealth; others: readonly ReceiverHealth[] }> {
    const receiver = await this.operations.receiver({ channel });
    const [all, channels] = await Promise.all([
      this.operations.receivers({ channel: receiver.channel, limit: receiversRead }),
      this.operations.channelStates(),
    ]);
    const others = all.filter(({ lane }) => lane !== null);
    const whole = others.length > 0 && channels.find((each) => each.channel === receiver.channel);
    if (!whole) return { receiver, others };
    const { waiting, failed, oldestWaitingSince } = whole;
    return { receiver: { ...receiver, waiting, failed, oldestWaitingSince }, others };
  }
}
