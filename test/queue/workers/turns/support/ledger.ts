/** A delivery, and its place among the queues. Each name is unique in its level. */
export interface Job {
  readonly n: number;
  /** A handler, or the tenant of a channel. */
  readonly group: string;
  /** The tenant of a handler, or the lane of a channel. */
  readonly member: string;
  readonly key: string | undefined;
  /** What holds and pauses apply to. */
  readonly lane: string;
  /** It is recorded for an hour later. */
  readonly isDelayed?: boolean;
}

export interface Violation {
  /**
   * `queue`: later deliveries of its queue have passed it. `priority`: less urgent ones have. Otherwise the level at
   * which it got no turn.
   */
  readonly of: 'queue' | 'priority' | Level;
  readonly name: string;
  readonly count: number;
  readonly limit: number;
  /** What has last happened to its first delivery. */
  readonly after: string;
}

const levels = ['group', 'member', 'key'] as const;
type Level = (typeof levels)[number];

const parentOf = (job: Job, level: Level): string =>
  `${level} in ${{ group: '', member: job.group, key: job.member }[level]}`;

interface Entry {
  readonly job: Job;
  state: 'later' | 'due' | 'running';
  /** The number of the moment at which it became due. */
  dueAt: number;
  passed: number;
  outranked: number;
  after: string;
}

/**
 * Counts how often each waiting delivery is overtaken, and compares that with the bound in
 * `docs/reference/guarantees.md`. It checks at every start, so it also finds what never starts.
 */
export class Ledger {
  readonly violations: Violation[] = [];
  /** The lanes that are held or paused. */
  readonly closed = new Set<string>();
  /** The unfinished ones, in the order in which they were recorded. */
  private readonly entries = new Map<number, Entry>();
  private moment = 0;
  /** By level and name: the turns of its siblings since its own. */
  private waited = new Map<string, number>();
  private readonly mostSiblings = new Map<string, number>();
  /** Deliveries that may get the slot of the previous one of their key, which is the same turn. */
  private readonly chained = new Set<number>();

  /**
   * @param isLimited whether the lane of a job has a limit of its own
   * @param priorityOf a job whose member stands for a priority
   */
  constructor(
    private readonly size: { readonly processes: number; readonly slots: number },
    private readonly isLimited: (job: Job) => boolean,
    private readonly priorityOf: (job: Job) => number | undefined,
  ) {}

  /** Call before the commit, because a job can start before its recorder has the reply. */
  recording(jobs: readonly Job[]): void {
    for (const job of jobs) {
      this.entries.set(job.n, { job, state: 'later', dueAt: Infinity, passed: 0, outranked: 0, after: 'its commit' });
    }
  }

  /** These jobs became due at the same time. */
  due(numbers: readonly number[]): void {
    this.moment += 1;
    for (const entry of numbers.map((n) => this.entries.get(n))) {
      if (entry?.state === 'later') Object.assign(entry, { state: 'due', dueAt: this.moment, passed: 0, outranked: 0 });
    }
  }

  /** Names the cause in later violations. */
  note(after: string, which: (job: Job) => boolean): void {
    for (const entry of this.entries.values()) if (which(entry.job)) entry.after = after;
  }

  /** A new process begins its rounds at the first names. */
  coldStart(): void {
    this.waited.clear();
  }

  started({ n }: Job): void {
    const entry = this.entries.get(n)!;
    entry.state = 'running';
    const waiting = this.waiting();
    const { processes, slots } = this.size;
    for (const other of waiting) {
      if (other.job.key === undefined && other.job.member === entry.job.member && other.dueAt < entry.dueAt) {
        this.check('queue', other, (other.passed += 1), 2 * slots * processes);
      }
      if ((this.priorityOf(other.job) ?? Infinity) < (this.priorityOf(entry.job) ?? 0)) {
        this.check('priority', other, (other.outranked += 1), 2 * slots * processes);
      }
    }
    const isTurn = !this.chained.delete(n);
    const waited = new Map<string, number>();
    for (const level of levels) {
      const firsts = new Map(waiting.toReversed().map((each) => [each.job[level], each]));
      const parent = parentOf(entry.job, level);
      const siblings = [...firsts.values()].filter(({ job }) => parentOf(job, level) === parent).length;
      const most = Math.max(this.mostSiblings.get(parent) ?? 0, siblings + Number(!firsts.has(entry.job[level])));
      this.mostSiblings.set(parent, most);
      for (const [name, first] of firsts) {
        if (name === undefined || name === entry.job[level] || this.isExempt(first.job, level)) continue;
        const isPassed = isTurn && parentOf(first.job, level) === parent;
        const count = (this.waited.get(`${level} ${name}`) ?? 0) + Number(isPassed);
        waited.set(`${level} ${name}`, count);
        // A turn of a key starts one delivery, and a turn of the others one for each slot at most.
        if (isPassed) this.check(level, first, count, 3 * most * processes * (level === 'key' ? 1 : slots));
      }
    }
    this.waited = waited;
  }

  succeeded({ n, key }: Job): void {
    this.entries.delete(n);
    const next = [...this.entries.values()].find(({ job }) => key !== undefined && job.key === key);
    if (next) this.chained.add(next.job.n);
  }

  /** It is gone without having had a turn. */
  cancelled({ n }: Job): void {
    this.entries.delete(n);
  }

  /** It waits for a retry. */
  failed({ n }: Job): void {
    Object.assign(this.entries.get(n)!, { state: 'later', dueAt: Infinity });
  }

  /** It keeps its place. */
  interrupted({ n }: Job): void {
    Object.assign(this.entries.get(n)!, { state: 'due', after: 'a shutdown' });
  }

  /** The jobs that could start now. */
  waiting(): Entry[] {
    const keys = new Set<string | undefined>();
    return [...this.entries.values()].filter(({ job, state }) => {
      const isHead = job.key === undefined || !keys.has(job.key);
      keys.add(job.key);
      return isHead && state === 'due' && !this.closed.has(job.lane);
    });
  }

  /** A limit applies to a lane, so it says nothing about the turns within it. Priorities take no turns. */
  private isExempt(job: Job, level: Level): boolean {
    if (level === 'member' && this.priorityOf(job) !== undefined) return true;
    return this.isLimited(job) && (level === 'group' || job[level] === job.lane);
  }

  private check(of: Violation['of'], { job, after }: Entry, count: number, limit: number): void {
    const name = of === 'queue' || of === 'priority' ? `job ${job.n}` : job[of]!;
    if (count === limit + 1) this.violations.push({ of, name, count, limit, after });
  }
}
