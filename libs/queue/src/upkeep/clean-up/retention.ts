// Turns the retention of each channel and handler into the steps of a clean-up pass.
import { type Ending, endings, manual, type Retention } from '../../core/options/retention';

/** Limits a clean-up step to some handlers. Its fields are the values of the parameters in `handlerFilterSql`. */
interface HandlerChoice {
  readonly handlerNames: readonly string[];
  /** True for the deliveries of the named handlers, and false for those of all others. */
  readonly isAmong: boolean;
}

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
      readonly retentionMs: number;
    }
  | {
      readonly do: 'abandon';
      readonly channel: string;
      /** How long after the failure of its first delivery a key is abandoned, in ms. */
      readonly retentionMs: number;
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
      groupHandlersByRetention(kept, ending).flatMap(({ retentionMs, ...choice }): CleanUpStep[] => {
        if (retentionMs === manual) return [];
        const step = { channel: kept.name, retentionMs, ...choice };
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
): { retentionMs: Retention[Ending]; handlers?: HandlerChoice }[] {
  const channelTime = retention[ending];
  const handlersByOtherTime = new Map<Retention[Ending], string[]>();
  for (const [name, handlerRetention] of retentionByHandler ?? []) {
    const time = handlerRetention[ending];
    if (time === channelTime) continue;
    const names = handlersByOtherTime.get(time) ?? [];
    handlersByOtherTime.set(time, [...names, name]);
  }
  if (handlersByOtherTime.size === 0) return [{ retentionMs: channelTime }];

  const exceptions = [...handlersByOtherTime.values()].flat();
  return [
    { retentionMs: channelTime, handlers: { handlerNames: exceptions, isAmong: false } },
    ...[...handlersByOtherTime].map(([retentionMs, handlerNames]) => ({
      retentionMs,
      handlers: { handlerNames, isAmong: true },
    })),
  ];
}
