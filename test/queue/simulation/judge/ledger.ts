import { defaults, type LanePlan, type Plan } from '../plan';

/** A delivery as the scenario knows it. The judge never reads the library's tables or memory. */
export interface Job {
  readonly id: number;
  readonly lane: Lane;
  readonly key?: string;
  readonly dedupeKey?: string;
  readonly tenant?: string;
  readonly priority?: number;
  readonly account?: string;
  /** When the application began to record it. */
  readonly recordedAt: number;
  /** When the application saw the commit. A worker may start the job before that. */
  committedAt: number;
  dueAt: number;
  /**
   * `blocked`: it waits in `handlers.around`, which takes a slot. `replaced`: a newer job with its `latestOnly` key has
   * started. `ignored`: the recorder has reported it as a duplicate.
   */
  state: 'recording' | 'pending' | 'blocked' | 'running' | 'done' | 'replaced' | 'ignored';
  attempts: number;
  /** The earliest end of the backoff after its last attempt, if that has failed alone. */
  backoffEndsAt?: number | undefined;
  firstStartAt?: number;
  /** When its first successful attempt ended. */
  doneAt?: number;
  /** When an operator's cancel returned. */
  cancelledAt?: number;
  /** The process of its last attempt. */
  process?: Process;
  /** Its process has died, perhaps before it stored the outcome. */
  mayRepeat?: boolean;
  /** How often its process has died during an attempt, or before it stored the attempt's success. */
  crashes: number;
}

export interface Process {
  readonly name: string;
  /** The index of a worker; undefined for a web server. */
  readonly worker: number | undefined;
  isUp: boolean;
  /** The limits that `setConcurrency` has set, by handler. */
  readonly concurrency: Map<string, { readonly limit: number; readonly since: number }>;
}

export class Lane {
  /** The jobs that are committed and have not ended, in the order of their commits. */
  readonly open = new Set<Job>();
  readonly startTimes: number[] = [];
  readonly startTimesByTenant = new Map<string | undefined, number[]>();
  /** With `perSecondPerTenant`, the end of each tenant's last hold. */
  readonly tenantsHeldUntil = new Map<string | undefined, number>();
  lastEndAt = -Infinity;
  /** The end of its last hold or pause. */
  closedUntil = -Infinity;
  /** The time in which an operator's pause is certainly in force. */
  pause: { readonly from: number; readonly until: number } | undefined;

  constructor(
    readonly plan: LanePlan,
    /** The slots of its channel in each process. */
    readonly slots: number,
  ) {}

  get name(): string {
    return this.plan.name;
  }

  /** The time from which a tenant's rate and holds let its next job start. */
  nextTurnOf(tenant: string | undefined): number {
    const { perSecondPerTenant } = this.plan;
    if (perSecondPerTenant === undefined) return -Infinity;
    const lastStartAt = this.startTimesByTenant.get(tenant)?.at(-1) ?? -Infinity;
    return Math.max(lastStartAt + 1_100 / perSecondPerTenant, this.tenantsHeldUntil.get(tenant) ?? -Infinity);
  }

  get channel(): 'handlers' | 'webhooks' {
    return this.plan.customer ? 'webhooks' : 'handlers';
  }
}

/** What was recorded, what runs and what waits. The scenario writes it, and the rules read it. */
export class Ledger {
  readonly lanes: readonly Lane[];
  readonly jobs: Job[] = [];
  readonly processes: Process[] = [];
  /** The jobs that take a slot. Of a batch, only the first one does. */
  readonly active = new Set<Job>();
  /** After a crash, claims that the dead process never started are invisible to the judge until their leases expire. */
  recoveringUntil = -Infinity;
  runningDrains = 0;

  constructor(
    readonly plan: Plan,
    private readonly clock: { readonly now: number },
  ) {
    const slotsOf = ({ customer }: LanePlan): number =>
      customer ? (plan.endpointSlots ?? defaults.endpointSlots) : (plan.slots ?? defaults.slots);
    this.lanes = plan.lanes.map((lane) => new Lane(lane, slotsOf(lane)));
  }

  get now(): number {
    return this.clock.now;
  }

  get isRecovering(): boolean {
    return this.now < this.recoveringUntil;
  }

  lane(name: string): Lane {
    const lane = this.lanes.find((each) => each.name === name);
    if (!lane) {
      throw new Error(`The plan has no lane "${name}".`);
    }
    return lane;
  }

  /** Counts the jobs that take a slot and meet the condition. */
  countActive(condition: (job: Job) => boolean): number {
    return [...this.active].filter(condition).length;
  }

  /** How many jobs of a lane a process may run at once. */
  concurrencyOf(lane: Lane, process: Process): number {
    if (process.worker !== undefined && lane.plan.offIn?.includes(process.worker)) {
      return 0;
    }
    const byDefault = lane.plan.jobsPerCall ? 1 : lane.slots;
    return process.concurrency.get(lane.name)?.limit ?? lane.plan.concurrency ?? byDefault;
  }

  /** The workers that are up and run this lane. */
  workersOf(lane: Lane): Process[] {
    return this.processes.filter(
      (each) => each.isUp && each.worker !== undefined && this.concurrencyOf(lane, each) > 0,
    );
  }

  /** The due jobs of a lane that wait for neither their key nor their tenant's rate. No bound applies to suspects. */
  waiting(lane: Lane): Job[] {
    const heads = new Map<string | Job, Job>();
    for (const job of lane.open) {
      const queue = job.key ?? job;
      const head = heads.get(queue);
      if (!head || this.active.has(job) || (lane.plan.latestOnly && !this.active.has(head))) {
        heads.set(queue, job);
      }
    }
    return [...heads.values()].filter(
      (job) =>
        job.state === 'pending' && Math.max(job.dueAt, lane.nextTurnOf(job.tenant)) <= this.now && !isSuspect(job),
    );
  }

  committed(job: Job, isDuplicate: boolean): void {
    job.committedAt = this.now;
    if (isDuplicate) {
      job.state = 'ignored';
    } else if (job.state === 'recording') {
      job.state = 'pending';
      job.dueAt = this.now;
      job.lane.open.add(job);
    }
  }

  blocked(job: Job, process: Process): void {
    countLostSuccess(job);
    job.state = 'blocked';
    job.process = process;
    job.lane.open.add(job);
    this.active.add(job);
  }

  started(job: Job, process: Process): void {
    const { lane } = job;
    this.blocked(job, process);
    job.state = 'running';
    job.attempts += 1;
    job.firstStartAt ??= this.now;
    lane.startTimes.push(this.now);
    lane.startTimesByTenant.set(job.tenant, [...(lane.startTimesByTenant.get(job.tenant) ?? []), this.now]);
    if (lane.plan.latestOnly && job.key !== undefined) {
      for (const other of lane.open) {
        if (other.key === job.key && other.state === 'pending' && isRecordedBefore(other, job)) {
          other.state = 'replaced';
          lane.open.delete(other);
        }
      }
    }
  }

  /** The job runs in the call of another one, so no limit counts it. */
  joined(job: Job, process: Process): void {
    countLostSuccess(job);
    job.state = 'running';
    job.process = process;
    job.attempts += 1;
    job.firstStartAt ??= this.now;
    job.lane.open.add(job);
  }

  /** @param dueInMs when the job runs again, unless it is done */
  ended(job: Job, dueInMs?: number): void {
    this.active.delete(job);
    job.backoffEndsAt = undefined;
    job.lane.lastEndAt = this.now;
    if (dueInMs === undefined || job.cancelledAt !== undefined) {
      job.state = 'done';
      job.doneAt ??= this.now;
      job.lane.open.delete(job);
    } else {
      job.state = 'pending';
      job.dueAt = this.now + dueInMs;
    }
  }

  /**
   * The process has died, or has stopped.
   *
   * @param recoveryMs how long its claims may still be leased
   */
  lost(process: Process, recoveryMs: number): void {
    process.isUp = false;
    this.recoveringUntil = Math.max(this.recoveringUntil, this.now + recoveryMs);
    for (const job of this.jobs.filter((each) => each.process === process)) {
      job.mayRepeat = true;
      if (this.active.has(job) || job.state === 'running') {
        job.crashes += 1;
        this.ended(job, recoveryMs);
      }
    }
  }
}

/** Counts a crash for a job that runs again after its success, because its process died before it stored that. */
function countLostSuccess(job: Job): void {
  if (job.state === 'done' && job.mayRepeat) {
    job.crashes += 1;
  }
}

/** Whether the first job was certainly recorded before the second. Of two overlapping transactions, either may be first. */
export function isRecordedBefore(first: Job, second: Job): boolean {
  const isSameBatch = first.recordedAt === second.recordedAt && first.committedAt === second.committedAt;
  return isSameBatch ? first.id < second.id : first.committedAt < second.recordedAt;
}

/** After three crashes, a job only runs while its process runs nothing else. */
export const isSuspect = (job: Job): boolean => job.crashes >= 3 && job.state !== 'done';

/** The queue of a job, as in "Fair shares" in docs/reference/guarantees.md. */
export const queueOf = (job: Job): string => job.key ?? `${job.tenant ?? ''} ${job.priority ?? ''}`.trim();
