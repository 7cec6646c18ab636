import { Injectable, type Type } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import type { ChannelHandler } from '../../channels/registry/channel.decorator';
import { ChannelRegistry } from '../../channels/registry/channel-registry';
import type { DeliveryDraft, DraftQuery } from '../../core/delivery/delivery';
import type { CallerTransaction } from '../../database/transaction/caller-transaction';
import { CommitWatch } from '../../database/wake-up/commit-watch';
import { EventWriter } from './event-writer';
import { checkAndNameDraft, describeQuery, newDelivery } from './new-delivery';
import type { NewDelivery, PlannedEvent, RecordedDelivery } from './plan';
import { PlanWriter, type WriteOptions } from './plan-writer';
import { QueryInserter } from './query-inserter';
import { RecordSize } from './record-size';

/** Creates the event that `enqueue` records, since its caller has none. */
const newEnqueuedEvent = (channel: string): PlannedEvent => ({
  id: uuidv7(),
  type: 'delivery_enqueued',
  payload: JSON.stringify({ channel }),
  actor: null,
});

/** Records deliveries that the caller has drafted for one channel, in a transaction that has been entered. */
@Injectable()
export class Enqueuer {
  constructor(
    private readonly channels: ChannelRegistry,
    private readonly writer: EventWriter,
    private readonly planWriter: PlanWriter,
    private readonly queries: QueryInserter,
    private readonly commits: CommitWatch,
  ) {}

  /** Records a delivery for each draft. */
  async enqueueDrafts(
    tx: CallerTransaction,
    channelClass: Type<ChannelHandler>,
    drafts: readonly DeliveryDraft[],
  ): Promise<RecordedDelivery[]> {
    const { name, instance } = this.channels.of(channelClass);
    const event = newEnqueuedEvent(name);
    const size = new RecordSize();
    const slices = this.writer.newSliceCounter();
    const deliveries: NewDelivery[] = [];
    // The caller may change its list during a break.
    for (const given of drafts.slice()) {
      const { draft, names } = checkAndNameDraft(name, instance, given);
      deliveries.push(newDelivery(event.id, { draft: size.addDraft(draft), names }));
      const pause = slices.add(1);
      if (pause) await pause;
    }
    await this.write(tx, event, deliveries, { skipIdleEvent: true });
    return deliveries.map(({ recorded }) => recorded);
  }

  /** Records the deliveries that a query produces, and returns their number. */
  async enqueueQuery(tx: CallerTransaction, channelClass: Type<ChannelHandler>, query: DraftQuery): Promise<number> {
    const { name, instance } = this.channels.of(channelClass);
    const event = newEnqueuedEvent(name);
    const queries = [{ eventId: event.id, ...describeQuery(name, instance, query) }];
    const { due, queried } = await this.planWriter.writeInSteps(tx, { events: [event], deliveries: [[]], queries });
    this.commits.note(tx, due);
    const count = queried!.get(event.id)!;
    if (count === 0) await this.queries.deleteRecorded(tx, [event.id]);
    return count;
  }

  /** Records one delivery for a channel that was opened at run time. No batch defers it. */
  async enqueueAtOnce(tx: CallerTransaction, channel: string, draft: DeliveryDraft): Promise<RecordedDelivery> {
    const event = newEnqueuedEvent(channel);
    const delivery = newDelivery(event.id, checkAndNameDraft(channel, null, draft));
    await this.write(tx, event, [delivery], { skipIdleEvent: true, atOnce: true });
    return delivery.recorded;
  }

  private async write(
    tx: CallerTransaction,
    event: PlannedEvent,
    deliveries: NewDelivery[],
    options: WriteOptions,
  ): Promise<void> {
    const plan = { events: [event], deliveries: [deliveries], queries: [] };
    const { due } = await this.planWriter.writeInSteps(tx, plan, options);
    this.commits.note(tx, due);
  }
}
