/** Identifies a schedule of `recorder.schedule`. */
export interface EventScheduleTarget {
  /** The type of its event, such as `report_due`. */
  readonly event: string;
  readonly key: string;
}

/** A schedule of `recorder.schedule`. It has either `cron` and `timeZone`, or `every`. */
export interface EventScheduleView extends EventScheduleTarget {
  readonly cron: string | null;
  readonly timeZone: string | null;
  /** The time between two ticks, such as `15m`. */
  readonly every: string | null;
  /** The planned time of the last recorded tick; null before the first. An extra tick doesn't change it. */
  readonly lastAt: Date | null;
  /** The time of the next tick. It is in the past while no process records the tick. */
  readonly nextAt: Date;
  /** The planned time of a tick that was missed by more than `maxAge`. Set until the next one is recorded. */
  readonly skippedAt?: Date;
  /** Why its event can't be recorded. Set until a retry succeeds. */
  readonly error?: string;
  /** The payload of its ticks, without `at`. Only with `payloads: true`. */
  readonly payload?: unknown;
}

/** Selects the schedules of `eventSchedules`. */
export interface EventScheduleFilter {
  /** The type of their event. */
  readonly event?: string | undefined;
  /** Their exact key. */
  readonly key?: string | number | undefined;
  /** Adds the payloads. */
  readonly payloads?: boolean | undefined;
  /** Page size, 1 to 1,000. Default: 100. */
  readonly limit?: number | undefined;
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
}

/** A page of schedules, in the order of their event types and keys. */
export interface EventSchedulePage {
  readonly schedules: readonly EventScheduleView[];
  /** The `after` of the next page; undefined on the last one. */
  readonly next: string | undefined;
}

/** The result of `runEventSchedule`. */
export interface ExtraTick extends EventScheduleTarget {
  /** Why the tick has to wait: no live process runs a handler of the event. */
  readonly warning?: string;
}
