/** A receiver: a lane, or everything that a channel sends without a lane. */
export interface Receiver {
  readonly channel: string;
  /** Null for what the channel sends without a lane. */
  readonly lane: string | null;
  /** The display name that the channel's `receiverNames` gives it; otherwise the lane, or the channel. */
  readonly name: string;
}

/** Identifies a receiver. */
export type ReceiverKey = Pick<Receiver, 'channel' | 'lane'>;
