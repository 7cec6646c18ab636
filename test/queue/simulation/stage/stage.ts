import type { INestApplicationContext } from '@nestjs/common';
import type { Handling } from 'nest-deliveries';
import type { Network } from '../driver/network';
import { outside, type Owner, world } from '../driver/world';
import { Judge } from '../judge/judge';
import { type Job, Ledger, type Process } from '../judge/ledger';
import { rules } from '../judge/rules';
import { defaults, type Plan } from '../plan';
import type { Start } from '../report';
import { type Answer, type ApplicationSettings, startApplication } from './application';
import type { SingleCall } from './cancel-job';

/** How long the platform takes to replace a process. */
const replacementMs = 1_000;
/** The library adds some time to each delay, and needs some to store it. */
const delaySlackMs = 200;
/** After a lease has expired, the next poll finds its job within this time. */
const pollSlackMs = 1_500;
/** How long a handler with `batchSize` rests after two failures in a row. */
const batchRestMs = 1_000;
const expectedLogs = /on purpose|enableShutdownHooks|data source with the default name/;

export interface RunningProcess extends Process, Owner {
  app: INestApplicationContext;
}

/** What the attempts of one job do. */
export interface Script {
  readonly takesMs: number;
  /** The first attempts follow this list, and all later ones succeed. */
  readonly mishaps: readonly ('kill' | 'postpone' | 'hold' | 'throw')[];
}

export type StageSettings = Pick<ApplicationSettings, 'database' | 'moduleOptions' | 'handlerOptions'>;

/** The processes of one run, and the code of their jobs. */
export class Stage {
  readonly ledger: Ledger;
  readonly judge: Judge;
  readonly scripts = new Map<Job, Script>();
  /** The running calls that a step may cancel. */
  readonly singleCalls = new Map<Job, SingleCall>();
  readonly starts: Start[] = [];
  readonly logs: string[] = [];
  /** When the traffic began. */
  beganAt = 0;
  private hasLostProcess = false;
  private readonly processes: RunningProcess[] = [];
  /** By process and account: the end of the line for its mutex. */
  private readonly mutexes = new Map<string, Promise<unknown>>();
  /** By lane and window. */
  private readonly quotaCalls = new Map<string, number>();

  constructor(
    readonly plan: Plan,
    private readonly network: Network,
    private readonly settings: StageSettings,
  ) {
    this.ledger = new Ledger(plan, world);
    this.judge = new Judge(this.ledger, rules);
  }

  /** The web servers, or else the workers that are up. */
  get recorders(): RunningProcess[] {
    const up = this.processes.filter(({ isUp }) => isUp);
    const webServers = up.filter(({ worker }) => worker === undefined);
    return webServers.length > 0 ? webServers : up;
  }

  findWorker(index: number): RunningProcess | undefined {
    return this.processes.find(({ isUp, worker }) => isUp && worker === index);
  }

  /** @param worker the index of a worker; undefined for a web server */
  async start(worker: number | undefined): Promise<void> {
    const name = `${worker === undefined ? 'web' : 'worker'}-${this.processes.length}`;
    const process = { name, worker, startedAt: world.now, isUp: false, concurrency: new Map() } as RunningProcess;
    this.processes.push(process);
    this.ledger.processes.push(process);
    process.app = await world.runIn(process, () =>
      startApplication({
        ...this.settings,
        plan: this.plan,
        server: this.network.server,
        worker,
        runJob: (...call) => this.runJob(...call),
        endsWithoutCall: (id) => this.endsWithoutCall(id),
        around: (id, run) => this.runWithMutex(id, run),
        log: (line) => void (expectedLogs.test(line) || this.logs.push(`${Math.round(world.now)} ${name}: ${line}`)),
      }),
    );
    process.isUp = true;
  }

  async crash(process: RunningProcess): Promise<void> {
    if (process.isDead) {
      return;
    }
    world.note(`${process.name} crashes`);
    this.network.kill(process);
    this.noteLoss(process);
    await this.replace(process);
  }

  async restart(process: RunningProcess): Promise<void> {
    await this.stop(process);
    await this.replace(process);
  }

  async stop(process: RunningProcess): Promise<void> {
    process.isUp = false;
    await world.runIn(process, () => process.app.close());
    this.network.kill(process);
    // The shutdown has given up on the jobs that outlasted its grace period.
    if (this.ledger.countActive((job) => job.process === process) > 0) {
      this.noteLoss(process);
    }
  }

  /**
   * The body of every handler and receiver. A batch takes as long as its first job, and has the first mishap among its
   * jobs. That ends the whole call if it is the first job's, or if the handler is transactional.
   */
  async runJob(id: number, otherIds: readonly number[] = [], handling?: Handling): Promise<Answer> {
    const process = world.current as RunningProcess;
    const job = this.ledger.jobs[id]!;
    const others = otherIds.map((otherId) => this.ledger.jobs[otherId]!);
    const jobs = [job, ...others];
    const { lane } = job;
    const script = this.scripts.get(job)!;
    const culprit = jobs.find((each) => this.nextMishapOf(each)) ?? job;
    const mishap = this.nextMishapOf(culprit);
    this.noteStart(job, others, process);
    world.note(`${process.name} starts job ${jobs.map((each) => each.id).join()} of ${lane.name} ${mishap ?? ''}`);
    if (mishap === 'kill') {
      world.schedule(world.now + 5, outside, () => void this.crash(process));
      return new Promise(() => undefined);
    }
    const refusedUntil = this.callApi(job);
    if (script.takesMs > 0) {
      await new Promise<void>((stop) => {
        if (handling && others.length === 0) this.singleCalls.set(job, { handling, stop });
        void world.sleep(mishap === 'postpone' ? Math.min(script.takesMs, 20) : script.takesMs).then(stop);
      });
      this.singleCalls.delete(job);
    }

    if (refusedUntil === undefined && !mishap) {
      jobs.forEach((each) => this.ledger.ended(each));
      return { kind: 'succeed' };
    }
    const kind = refusedUntil === undefined ? mishap! : 'refuse';
    const holdMs =
      refusedUntil === undefined ? lane.plan.holdMs : Math.ceil((refusedUntil - world.now) / 1_000) * 1_000;
    const holdsLane = kind === 'hold' || kind === 'refuse';
    const forMs = holdsLane ? Math.max(1_000, holdMs ?? defaults.retryMs) : defaults.retryMs;
    const isFailure = kind === 'throw' || kind === 'refuse';
    const endsAll = culprit === job || kind === 'refuse' || lane.plan.transactional;
    for (const each of jobs) {
      const runsAgain = endsAll || each === culprit;
      this.ledger.ended(each, runsAgain ? Math.max(forMs, defaults.retryMs) * 1.1 + delaySlackMs : undefined);
    }
    // A delay of the list can be a tenth shorter.
    if (isFailure && others.length === 0) job.backoffEndsAt = world.now + defaults.retryMs * 0.9;
    const mayRest = isFailure && lane.plan.jobsPerCall !== undefined;
    if (holdsLane && lane.plan.perSecondPerTenant) {
      lane.tenantsHeldUntil.set(job.tenant, Math.max(lane.nextTurnOf(job.tenant), world.now + forMs + delaySlackMs));
    } else if (holdsLane || mayRest) {
      lane.closedUntil = Math.max(lane.closedUntil, world.now + (holdsLane ? forMs : batchRestMs) + delaySlackMs);
    }
    return { kind, forMs, ...(!endsAll && { onlyJob: culprit.id }) };
  }

  /** Tells the ledger how long the claims of a dead process may last. A lease after a first crash can be longer. */
  private noteLoss(process: RunningProcess): void {
    this.ledger.lost(process, (this.hasLostProcess ? 1.5 : 1) * defaults.leaseMs + pollSlackMs);
    this.hasLostProcess = true;
  }

  private nextMishapOf(job: Job): Script['mishaps'][number] | undefined {
    const isDown = world.now - this.beganAt < (job.lane.plan.downUntilMs ?? -Infinity);
    return isDown ? 'throw' : this.scripts.get(job)!.mishaps[job.attempts];
  }

  /** Tells the judge, the ledger and the report that a call starts. */
  private noteStart(first: Job, others: readonly Job[], process: RunningProcess): void {
    this.judge.beforeStart(first, process);
    if (others.length > 0) {
      this.judge.beforeBatch(first, others);
    }
    this.ledger.started(first, process);
    others.forEach((other) => this.ledger.joined(other, process));
    const atMs = world.now - this.beganAt;
    for (const { id, lane, tenant } of [first, ...others]) {
      this.starts.push({ atMs, job: id, lane: lane.name, tenant, worker: process.worker });
    }
  }

  /** See `withoutCall` in `plan.ts`. */
  private endsWithoutCall(id: number): boolean {
    const process = world.current as RunningProcess;
    const job = this.ledger.jobs[id]!;
    const { withoutCall } = job.lane.plan;
    if (!withoutCall || id % 3 === 0 || job.attempts > 0) {
      return false;
    }
    this.judge.beforeStart(job, process);
    this.ledger.started(job, process);
    world.note(`${process.name} ends job ${id} of ${job.lane.name} without a call`);
    this.ledger.ended(job, withoutCall === 'formatError' ? defaults.retryMs * 1.1 + delaySlackMs : undefined);
    return true;
  }

  /** @returns until when the lane's API refuses calls, if it refuses this one */
  private callApi({ lane }: Job): number | undefined {
    const { quota } = lane.plan;
    if (!quota) {
      return undefined;
    }
    const window = Math.floor((world.now - this.beganAt) / quota.windowMs);
    const calls = (this.quotaCalls.get(`${lane.name} ${window}`) ?? 0) + 1;
    this.quotaCalls.set(`${lane.name} ${window}`, calls);
    return calls > (quota.calls[window] ?? Infinity) ? this.beganAt + (window + 1) * quota.windowMs : undefined;
  }

  private async runWithMutex(id: number, run: () => Promise<unknown>): Promise<unknown> {
    const process = world.current as RunningProcess;
    const job = this.ledger.jobs[id]!;
    const mutex = `${process.name} ${job.account ?? id}`;
    this.ledger.blocked(job, process);
    const result = (this.mutexes.get(mutex) ?? Promise.resolve()).then(run);
    this.mutexes.set(
      mutex,
      result.catch(() => undefined),
    );
    try {
      return await result;
    } finally {
      // The attempt has ended without a call of the handler, for example by its timeout.
      if (job.state === 'blocked') {
        this.ledger.ended(job, defaults.retryMs + delaySlackMs);
      }
    }
  }

  private async replace(process: RunningProcess): Promise<void> {
    await world.sleep(replacementMs);
    await this.start(process.worker);
  }
}
