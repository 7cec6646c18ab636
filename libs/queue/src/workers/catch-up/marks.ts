// A mark keeps a receiver's catch-ups in one process, because each would add a retry to every burst that a rate limit
// refuses. It is no lock: if two catch up anyway, each releases only what the other hasn't. After a crash, the mark
// runs out, and the next late success takes over. The first late success of a handler's tenant ignores the mark,
// because the other process doesn't know of it.
import { BoundedMap, secondMs } from '../../../../utils/src';
import type { CatchUpStore } from './catch-up-store';

/** How long a mark outlasts the next step of its catch-up. */
const marginMs = 10 * secondMs;
/** For how many receivers the process remembers its marks. */
const maxMarks = 10_000;

interface Receiver {
  readonly channel: string;
  readonly lane: string;
}

export const receiverKey = ({ channel, lane }: Receiver): string => `${channel} ${lane}`;

/**
 * Writes `delivery_receivers.catching_up_until`. While that mark lasts, the dashboard asks for no click, and late
 * successes in other processes begin a catch-up only for a further tenant.
 */
export class Marks {
  /** The `performance.now()` until which this process has marked each receiver. */
  private readonly markedUntil = new BoundedMap<string, number>(maxMarks);

  constructor(private readonly store: CatchUpStore) {}

  isOwn(receiver: Receiver): boolean {
    return this.endOf(receiver) > performance.now();
  }

  /** Renews the mark of a receiver, unless it lasts well beyond this `performance.now()`. */
  async renew(receiver: Receiver, time = performance.now()): Promise<void> {
    if (this.endOf(receiver) > time + marginMs / 2) return;
    const { channel, lane } = receiver;
    await this.store.marks.load({ channel, lane, forMs: time + marginMs - performance.now() });
    this.markedUntil.set(receiverKey(receiver), time + marginMs);
  }

  private endOf(receiver: Receiver): number {
    return this.markedUntil.get(receiverKey(receiver)) ?? -Infinity;
  }
}
