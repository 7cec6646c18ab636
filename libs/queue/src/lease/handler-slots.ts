import type { Claim } from '../delivery/row';

/** What this folder needs of the workers that run handlers in this process. */
export interface HandlerSlots {
  /** In ms. */
  readonly lease: number;
  /** Whether earlier work comes first. */
  isBehind(): boolean;
  /** How many more deliveries of a handler may start without a scan. */
  roomFor(handler: string): number;
  /** For how long a claim has been on its way, in ms, or 0. */
  claimingFor(): number;
  /**
   * Calls `work` in a later turn of the event loop, while no claim is on its way. Claims that are asked for later wait
   * for it.
   */
  betweenClaims(work: () => void): void;
  /** Only {@link betweenClaims}, and if there is {@link roomFor} it. */
  start(claim: Claim): void;
  /** Sets the function to call when a slot has become free. */
  onFree(listener: () => void): void;
  giveBack(claims: readonly Claim[]): Promise<void>;
}
