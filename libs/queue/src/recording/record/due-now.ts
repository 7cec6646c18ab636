import type { ChannelRegistry } from '../../channels/registry/channel-registry';
import type { DueWork } from '../../core/delivery/due-work';
import { isDedupedUntilEnded } from '../../core/delivery/handler-rows';
import { claimPathOf } from '../../core/delivery/row';
import type { NewDelivery } from './plan';

/**
 * Lists the work for which the commit should wake workers. Deliveries with a `notBefore` wake none. A duplicate does so
 * only under `dedupeUntil: 'ended'`, where claims have passed its first delivery over until this commit.
 */
export const workDueNow = (deliveries: readonly NewDelivery[], channels: ChannelRegistry): DueWork[] =>
  deliveries
    .filter(
      ({ draft, recorded }) =>
        draft.notBefore === null && (recorded.state !== 'duplicate' || isDedupedUntilEnded(draft)),
    )
    .map(({ eventId, draft, recorded }) => {
      const { channel, orderingKey, lane, tenant } = draft;
      const handler = channels.get(channel)?.lanes?.get(lane)?.declared;
      // The event of a repeat doesn't list the first delivery, so only a scan finds it.
      const mayBeRepeat = recorded.state !== 'inserted' && isDedupedUntilEnded(draft);
      return {
        channel,
        path: claimPathOf(orderingKey, lane),
        count: 1,
        events: mayBeRepeat ? undefined : [eventId],
        handlers: handler && orderingKey === null && tenant === '' ? [lane] : undefined,
        lanes: handler && [lane],
        isForOthers: handler?.isOff || undefined,
      };
    });
