// The longest `retention.events` applies to all events, because any application can add a handler and replay any type.
import { dayMs } from '../../../../utils/src';
import { type Ending, endings, manual, type Retention } from '../../core/options/retention';

/** How long audit events are kept, in ms. */
export const auditRetentionMs = 400 * dayMs;

/**
 * How long an ordering key must be unused before its row is deleted, in ms. If the key is used again, its ordinals
 * start at the clock. They stay unique unless the clock was set back by more than this.
 */
export const orderingKeyIdleMs = dayMs;

/** Limits a clean-up step to the deliveries of the named handlers, or to those of all others if `isAmong` is false. */
type HandlerChoice = readonly [names: readonly string[], isAmong: boolean];

/**
 * One step of a clean-up pass, which runs in batches: deleting a channel's deliveries with one status, or abandoning
 * its ordering keys that old failures block.
 */
export type CleanUpStep = { readonly handlers?: HandlerChoice } & (
  | {
      readonly do: 'delete';
      readonly channel: string;
      readonly ending: Ending;
      /** How long after its end a delivery is deleted, in ms. */
      readonly after: number;
    }
  | {
      readonly do: 'abandon';
      readonly channel: string;
      /** How long after the failure of its first delivery a key is abandoned, in ms. */
      readonly after: number;
    }
);

/** A channel's name, and how long its ended deliveries are kept. */
export interface ChannelRetention {
  readonly name: string;
  readonly retention: Retention;
  /** The retention that applies to individual handlers instead, by their names. */
  readonly retentionByHandler?: ReadonlyMap<string, Retention>;
}

/**
 * The clean-up steps for these channels. Deliveries of other channels are left alone. A failed delivery with an
 * ordering key is not simply deleted, because the deliveries behind it would then be sent out of order. Instead, its
 * key is abandoned.
 */
export function cleanUpSteps(channels: readonly ChannelRetention[]): CleanUpStep[] {
  return channels.flatMap((kept) =>
    endings.flatMap((ending) =>
      groupHandlersByRetention(kept, ending).flatMap(({ after, ...choice }): CleanUpStep[] => {
        if (after === manual) return [];
        const step = { channel: kept.name, after, ...choice };
        const deletion = { do: 'delete', ending, ...step } as const;
        return ending === 'failed' ? [deletion, { do: 'abandon', ...step }] : [deletion];
      }),
    ),
  );
}

/** Groups a channel's handlers by how long they keep deliveries with this status. Returns one entry per retention. */
function groupHandlersByRetention(
  { retention, retentionByHandler }: ChannelRetention,
  ending: Ending,
): { after: Retention[Ending]; handlers?: HandlerChoice }[] {
  const channelTime = retention[ending];
  const handlersByOtherTime = new Map<Retention[Ending], string[]>();
  for (const [name, handlerRetention] of retentionByHandler ?? []) {
    const time = handlerRetention[ending];
    if (time === channelTime) continue;
    const names = handlersByOtherTime.get(time) ?? [];
    handlersByOtherTime.set(time, [...names, name]);
  }
  if (handlersByOtherTime.size === 0) return [{ after: channelTime }];

  const exceptions = [...handlersByOtherTime.values()].flat();
  return [
    { after: channelTime, handlers: [exceptions, false] },
    ...[...handlersByOtherTime].map(([after, names]) => ({ after, handlers: [names, true] as const })),
  ];
}

/** The result of a clean-up pass. */
export interface CleanUpReport {
  /** Deleted deliveries by status. Failures that blocked an ordering key are counted under `abandoned`. */
  readonly deleted: Readonly<Record<Ending, number>>;
  /** Abandoned keys, and the deliveries cancelled with them. The failed delivery of each key was deleted. */
  readonly abandoned: { readonly keys: number; readonly cancelled: number };
  /** Deleted events that no longer had deliveries. */
  readonly events: number;
  readonly auditEvents: number;
  /** Deleted rows of unused ordering keys. */
  readonly orderings: number;
  /** False if the pass ended early because another process was cleaning up or this one was shutting down. */
  readonly complete: boolean;
}

/** The running counts of what clean-up has deleted, from which it makes a {@link CleanUpReport}. */
export interface CleanUpTally {
  deleted: Record<Ending, number>;
  abandoned: { keys: number; cancelled: number };
  events: number;
  auditEvents: number;
  orderings: number;
}

/** Returns clean-up counts that are all zero. */
export const emptyTally = (): CleanUpTally => ({
  deleted: { succeeded: 0, failed: 0, cancelled: 0 },
  abandoned: { keys: 0, cancelled: 0 },
  events: 0,
  auditEvents: 0,
  orderings: 0,
});

/** Adds the counts of a clean-up pass to `sum`, in place. */
export function addToTally(
  sum: CleanUpTally,
  { deleted, abandoned, events, auditEvents, orderings }: CleanUpTally,
): void {
  sum.deleted.succeeded += deleted.succeeded;
  sum.deleted.failed += deleted.failed;
  sum.deleted.cancelled += deleted.cancelled;
  sum.abandoned.keys += abandoned.keys;
  sum.abandoned.cancelled += abandoned.cancelled;
  sum.events += events;
  sum.auditEvents += auditEvents;
  sum.orderings += orderings;
}

/** Formats the counts of a clean-up pass for the log. It leaves out zeros, so the text may be empty. */
export function cleanUpInWords({ deleted, abandoned, events, auditEvents, orderings }: CleanUpTally): string {
  const counts: [number, string][] = [
    [deleted.succeeded, 'succeeded deliveries deleted'],
    [deleted.failed, 'failed deliveries deleted'],
    [deleted.cancelled, 'cancelled deliveries deleted'],
    [abandoned.keys, 'keys abandoned'],
    [abandoned.cancelled, 'deliveries cancelled with them'],
    [events, 'events deleted'],
    [auditEvents, 'audit events deleted'],
    [orderings, 'rows of idle keys deleted'],
  ];
  return counts
    .filter(([count]) => count > 0)
    .map(([count, what]) => `${count} ${what}`)
    .join(', ');
}
