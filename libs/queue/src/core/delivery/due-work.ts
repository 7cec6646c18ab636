import type { ClaimPath } from './row';

/** Describes deliveries of one channel and claim path that became due together, so that a wake-up can announce them. */
export interface DueWork {
  readonly channel: string;
  readonly path: ClaimPath;
  readonly count: number;
  /** The events that they were just recorded for, if all are known. A worker can then claim them without a scan. */
  readonly events?: readonly string[] | undefined;
  /**
   * The handlers that the deliveries are for, if none has an ordering key or a tenant. A worker can then tell whether
   * it has free slots for them.
   */
  readonly handlers?: readonly string[] | undefined;
  /** The handlers that the deliveries are for, even with ordering keys or tenants. */
  readonly lanes?: readonly string[] | undefined;
  /** Set if the deliveries are for handlers that this process doesn't run, so its free slots don't count. */
  readonly isForOthers?: true | undefined;
}

/**
 * The maximum number of event ids in a wake-up. With more, it lists none, since a scan costs little more than their
 * look-ups.
 */
const maxListedEvents = 50;
/** The maximum number of handlers in a wake-up, so that long names leave space for the events in a notification. */
const maxListedHandlers = 10;

/** Collects due work for wake-ups, and merges the entries that have the same channel and claim path. */
export class DueWorkSum {
  /** The merged entries, by channel, claim path and whether they are for other processes. */
  private readonly work = new Map<string, DueWork>();

  /** Merges these entries into the collected work. */
  add(due: readonly DueWork[]): this {
    for (const entry of due) {
      const key = `${entry.channel} ${entry.path}${entry.isForOthers ? ' others' : ''}`;
      const existing = this.work.get(key);
      this.work.set(key, existing ? mergeDueWork(existing, entry) : entry);
    }
    return this;
  }

  get isEmpty(): boolean {
    return this.work.size === 0;
  }

  /** Whether any of the collected work is claimed on this path. */
  includes(path: ClaimPath): boolean {
    return [...this.work.values()].some((entry) => entry.path === path);
  }

  /** Returns the collected work, and empties the collection. */
  take(): DueWork[] {
    const all = [...this.work.values()];
    this.work.clear();
    return all;
  }
}

/** Merges two entries of due work for the same channel and claim path. */
const mergeDueWork = (first: DueWork, second: DueWork): DueWork => ({
  ...second,
  count: first.count + second.count,
  events: boundedUnion(first.events, second.events, maxListedEvents),
  handlers: boundedUnion(first.handlers, second.handlers, maxListedHandlers),
  lanes: boundedUnion(first.lanes, second.lanes, maxListedHandlers),
});

/** Unites two lists of names. Returns undefined, for unknown, if either is unknown or the result would be too long. */
function boundedUnion(first: DueWork['events'], second: DueWork['events'], maxLength: number): string[] | undefined {
  const both = first && second && [...new Set([...first, ...second])];
  return both && both.length <= maxLength ? both : undefined;
}
