import type { DeliveryStatus } from '../delivery/delivery';

const day = 86_400_000;

/** Retention of deliveries that clean-up never deletes. */
export const manual = 'manual';

/** The final statuses of a delivery. */
export const endings = ['succeeded', 'failed', 'cancelled'] as const satisfies readonly DeliveryStatus[];

type Ending = (typeof endings)[number];

/** How long ended deliveries are kept, in ms, by status. */
export type Retention = Readonly<Record<Ending, number | typeof manual>>;

/** How long audit events are kept, in ms. */
export const auditRetention = 400 * day;

/**
 * How long an ordering key must be unused before its row is deleted, in ms. If the key is used again, its ordinals
 * start at the clock. They stay unique unless the clock was set back by more than this.
 */
export const orderingIdleTime = day;

/** The deliveries of these handlers, or those of all others. */
type HandlerChoice = readonly [names: readonly string[], isAmong: boolean];

/** One step of a pass. It runs in batches. */
export type CleanUpStep = { readonly handlers?: HandlerChoice } & (
  | {
      readonly do: 'delete';
      readonly channel: string;
      readonly ending: Ending;
      /** In ms since it ended. */
      readonly after: number;
    }
  | {
      readonly do: 'abandon';
      readonly channel: string;
      /** In ms since the first delivery of the key failed. */
      readonly after: number;
    }
);

/** How long the deliveries of a channel are kept. */
export interface KeptChannel {
  readonly name: string;
  readonly retention: Retention;
  /** What applies to each handler instead, by its name. */
  readonly ofHandlers?: ReadonlyMap<string, Retention>;
}

/**
 * The clean-up steps for these channels. Deliveries of other channels are left alone. A failed delivery with an
 * ordering key is not simply deleted, because the deliveries behind it would then be sent out of order. Instead, its
 * key is abandoned.
 */
export function cleanUpSteps(channels: readonly KeptChannel[]): CleanUpStep[] {
  return channels.flatMap((kept) =>
    endings.flatMap((ending) =>
      periodsOf(kept, ending).flatMap(({ after, ...choice }): CleanUpStep[] => {
        if (after === manual) return [];
        const step = { channel: kept.name, after, ...choice };
        const deletion = { do: 'delete', ending, ...step } as const;
        return ending === 'failed' ? [deletion, { do: 'abandon', ...step }] : [deletion];
      }),
    ),
  );
}

/** One entry for each retention among the handlers of a channel. */
function periodsOf(
  { retention, ofHandlers }: KeptChannel,
  ending: Ending,
): { after: Retention[Ending]; handlers?: HandlerChoice }[] {
  const usual = retention[ending];
  const others = new Map<Retention[Ending], string[]>();
  for (const [name, { [ending]: after }] of ofHandlers ?? []) {
    if (after !== usual) others.set(after, [...(others.get(after) ?? []), name]);
  }
  if (others.size === 0) return [{ after: usual }];
  return [
    { after: usual, handlers: [[...others.values()].flat(), false] },
    ...[...others].map(([after, names]) => ({ after, handlers: [names, true] as const })),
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

/** A mutable {@link CleanUpReport}. */
export interface CleanUpTally {
  deleted: Record<Ending, number>;
  abandoned: { keys: number; cancelled: number };
  events: number;
  auditEvents: number;
  orderings: number;
}

export const emptyTally = (): CleanUpTally => ({
  deleted: { succeeded: 0, failed: 0, cancelled: 0 },
  abandoned: { keys: 0, cancelled: 0 },
  events: 0,
  auditEvents: 0,
  orderings: 0,
});

export function addTo(sum: CleanUpTally, { deleted, abandoned, events, auditEvents, orderings }: CleanUpTally): void {
  sum.deleted.succeeded += deleted.succeeded;
  sum.deleted.failed += deleted.failed;
  sum.deleted.cancelled += deleted.cancelled;
  sum.abandoned.keys += abandoned.keys;
  sum.abandoned.cancelled += abandoned.cancelled;
  sum.events += events;
  sum.auditEvents += auditEvents;
  sum.orderings += orderings;
}

/** The counts above zero as text, or an empty string. */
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
