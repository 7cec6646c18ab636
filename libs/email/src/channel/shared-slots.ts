/** The part of a transport's slots that one channel occupies. */
export interface ChannelSlots {
  readonly inUse: number;
  /** How many of those are taken by emails that have outlasted the time limit of their attempt. */
  readonly overdueCount: number;
  /** Takes a slot for the next waiting email that fits, and returns whether there was one. */
  admitNext(): boolean;
}

/**
 * The send slots of one transport, which its channels share. The last free slot is kept for the channels that have
 * none, so that stalled announcements can't delay a recovery link.
 */
export class SharedSlots {
  /** The slots of each channel that has sent through the transport. */
  readonly members: ChannelSlots[] = [];
  /** The answers that didn't arrive within `answerTimeout`. The transport may still have those emails. */
  readonly missingAnswers = new Set<Promise<unknown>>();

  /** @param channelCount how many channels may send through the transport */
  constructor(
    readonly capacity: number,
    private readonly channelCount = 1,
  ) {}

  /** Whether a channel may take a further slot, if each channel occupies as many as `countOf` returns. */
  hasRoomFor(member: ChannelSlots, countOf: (member: ChannelSlots) => number): boolean {
    const counts = this.members.map(countOf).filter((count) => count > 0);
    // One slot always remains, to find out if the transport works again.
    const usable = Math.max(1, this.capacity - this.missingAnswers.size);
    const free = usable - counts.reduce((sum, count) => sum + count, 0);
    const hasIdleChannel = counts.length < Math.max(this.channelCount, this.members.length);
    return free > (countOf(member) > 0 && hasIdleChannel ? 1 : 0);
  }

  /** Gives the free slots to waiting emails, each to the channel that occupies the fewest. */
  admitWaiters(): void {
    for (;;) {
      const admitted = this.members.toSorted((a, b) => a.inUse - b.inUse).find((member) => member.admitNext());
      if (!admitted) return;
      // Channels that occupy equally many take turns.
      this.members.splice(this.members.indexOf(admitted), 1);
      this.members.push(admitted);
    }
  }
}
