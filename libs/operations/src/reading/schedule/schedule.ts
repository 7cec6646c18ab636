/** The schedule of a handler. */
export interface ScheduleView {
  readonly channel: string;
  readonly handler: string;
  readonly expression: string;
  readonly timeZone: string;
  /** The planned time of the last recorded tick; null before the first. `runNow` doesn't change it. */
  readonly lastAt: Date | null;
  /**
   * The time of the next tick. It is in the past while the handler is paused or no worker runs it, and meaningless
   * while the schedule is `off`.
   */
  readonly nextAt: Date;
  readonly paused: boolean;
  /** Set if the schedule is switched off in all processes. */
  readonly off?: true;
  /** The planned time of a tick that was missed by more than `maxAge`, and so didn't run. Set until a run succeeds. */
  readonly skippedAt?: Date;
}

/** Result of `runNow`. */
export interface ExtraRun {
  readonly channel: string;
  readonly handler: string;
  readonly deliveryId: string;
  /** Why the delivery has to wait: the handler is paused, or no worker runs it. */
  readonly warning?: string;
}
