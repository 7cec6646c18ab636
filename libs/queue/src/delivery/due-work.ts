import type { ClaimPath } from './row';

/** Deliveries that became due together. */
export interface DueWork {
  readonly channel: string;
  readonly path: ClaimPath;
  readonly count: number;
  /** The events that they were just recorded for, if all are known. A worker can then claim them without a scan. */
  readonly events?: readonly string[] | undefined;
  /**
   * The handlers that they are for, if none has an ordering key or a tenant. A worker can then tell whether it has room
   * for them.
   */
  readonly handlers?: readonly string[] | undefined;
  /** The handlers that they are for, also with ordering keys and tenants. Processes of 1.3.0 and older don't send it. */
  readonly lanes?: readonly string[] | undefined;
  /** They are for handlers that this process has off, so its free slots don't count. */
  readonly isForOthers?: true | undefined;
}

/** More events are not listed, since a scan costs little more than their look-ups. */
const mostEvents = 50;
/** More handlers are not listed, so that long names leave room for the events in a notification. */
const mostHandlers = 10;

/** Work that adds up by channel and path. */
export class DueWorkSum {
  private readonly work = new Map<string, DueWork>();

  add(due: readonly DueWork[]): this {
    for (const each of due) {
      const key = `${each.channel} ${each.path}${each.isForOthers ? ' others' : ''}`;
      const before = this.work.get(key);
      this.work.set(key, before ? sumOf(before, each) : each);
    }
    return this;
  }

  get isEmpty(): boolean {
    return this.work.size === 0;
  }

  includes(path: ClaimPath): boolean {
    return [...this.work.values()].some((each) => each.path === path);
  }

  /** Returns the sums, and starts again. */
  take(): DueWork[] {
    const all = [...this.work.values()];
    this.work.clear();
    return all;
  }
}

const sumOf = (first: DueWork, second: DueWork): DueWork => ({
  ...second,
  count: first.count + second.count,
  events: union(first.events, second.events, mostEvents),
  handlers: union(first.handlers, second.handlers, mostHandlers),
  lanes: union(first.lanes, second.lanes, mostHandlers),
});

function union(first: DueWork['events'], second: DueWork['events'], most: number): string[] | undefined {
  const both = first && second && [...new Set([...first, ...second])];
  return both && both.length <= most ? both : undefined;
}
