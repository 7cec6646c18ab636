import { createHash } from 'node:crypto';
import { addedInVersion2, type EventType, type Fact, type Version } from './shop';

export type ShopEvent = Fact & { readonly type: EventType };

/** One start of an application. Workers subscribe. */
export interface Replica {
  readonly id: number;
  readonly application: 'api' | 'worker';
  /** Of its handlers; null if it has none. */
  readonly version: Version | null;
}

/** `by` is the id of an API. `settle` waits until nothing is due that a running replica can handle. */
export type Step =
  | { readonly do: 'record'; readonly by: number; readonly events: readonly ShopEvent[] }
  | { readonly do: 'purge'; readonly by: number; readonly person: string }
  | { readonly do: 'pass'; readonly hours: number }
  | { readonly do: 'start' | 'stop'; readonly replica: Replica }
  | { readonly do: 'unsubscribe' | 'cleanUp'; readonly by: number }
  | { readonly do: 'settle' | 'hang' | 'kill' };

export const deployments = [
  'downtime',
  'rollingRestart',
  'kill',
  'upgrade',
  'rollback',
  'moveToApi',
  'moveToWorker',
] as const;
type Deployment = (typeof deployments)[number];

/** Business events and deployments that follow from a seed. The deployments keep to the guide. */
export class History {
  readonly steps: Step[] = [];
  readonly deployments: Deployment[] = [];
  private replicas: Replica[] = [];
  private version: Version = 1;
  private types: EventType[] = ['paid', 'listed', 'reminder_set', 'reminder_set'];
  private hour = 0;
  private lastId = 0;
  private draws = 0;

  constructor(private readonly seed: number) {
    this.start('worker', 1);
    this.start('api', null);
    for (let count = 0; count < 5; count += 1) {
      this.trade();
      this.meanwhile();
      this.deploy(this.oneOf(this.possible()));
    }
    if (this.isRolledBack) this.deploy('upgrade');
    this.pass(4);
    this.steps.push({ do: 'settle' });
  }

  private get isRolledBack(): boolean {
    return this.version === 1 && this.types.includes('hidden');
  }

  private possible(): Deployment[] {
    if (this.running('worker').length === 0) return ['moveToWorker'];
    const change = this.version === 1 ? 'upgrade' : 'rollback';
    const always = ['downtime', 'downtime', 'rollingRestart', 'kill', change, change, change] as const;
    // After a rollback, unsubscribe would cancel the events that only version 2 handles.
    return this.isRolledBack ? [...always] : [...always, 'moveToApi', 'moveToApi'];
  }

  private deploy(deployment: Deployment): void {
    this.deployments.push(deployment);
    this[deployment]();
  }

  private downtime(): void {
    this.stop(this.running('worker'));
    this.pileUp();
    this.start('worker', this.version);
  }

  private rollingRestart(): void {
    this.roll('worker', this.version);
  }

  private kill(): void {
    this.steps.push({ do: 'settle' }, { do: 'hang' });
    this.record(this.types.map((type) => this.event(type)));
    this.steps.push({ do: 'kill' });
    this.replicas = this.running('api');
    this.trade();
    this.pass(1);
    this.start('worker', this.version);
  }

  private upgrade(): void {
    if (!this.isRolledBack) this.types.push(...addedInVersion2);
    this.roll('worker', (this.version = 2));
  }

  private rollback(): void {
    this.roll('worker', (this.version = 1));
    this.trade();
  }

  private moveToApi(): void {
    const isWorkerDown = this.below(2) === 0;
    if (isWorkerDown) {
      this.stop(this.running('worker'));
      this.pileUp();
      this.stop(this.running('api'));
      this.start('api', this.version);
    } else {
      this.roll('api', this.version);
      this.stop(this.running('worker'));
    }
    this.steps.push({ do: 'unsubscribe', by: this.api() });
  }

  private moveToWorker(): void {
    this.start('worker', this.version);
    this.roll('api', null);
  }

  private roll(application: Replica['application'], version: Version | null): void {
    const old = this.running(application);
    this.start(application, version);
    this.trade();
    this.stop(old);
  }

  private start(application: Replica['application'], version: Version | null): void {
    const replica = { id: (this.lastId += 1), application, version };
    this.replicas.push(replica);
    this.steps.push({ do: 'start', replica });
  }

  private stop(replicas: readonly Replica[]): void {
    this.replicas = this.replicas.filter((each) => !replicas.includes(each));
    for (const replica of replicas) this.steps.push({ do: 'stop', replica });
  }

  /** Business goes on without handlers, behind more reminders than a worker prepares at once. Those are never due. */
  private pileUp(): void {
    const distant = (): ShopEvent => ({ ...this.event('reminder_set'), key: `distant ${this.lastId}`, at: 1_000 });
    this.record(Array.from({ length: 100 + this.below(200) }, distant));
    this.trade();
    this.meanwhile();
    this.pass(1 + this.below(3));
  }

  private trade(): void {
    for (let left = 2 + this.below(2); left > 0; left -= 1) {
      this.record(Array.from({ length: 1 + this.below(5) }, () => this.event(this.oneOf(this.types))));
    }
  }

  private meanwhile(): void {
    if (this.below(3) === 0) this.pass(1);
    if (this.below(8) === 0) this.steps.push({ do: 'cleanUp', by: this.api() });
    // A purge doesn't stop a running attempt.
    if (this.below(3) === 0) this.steps.push({ do: 'settle' }, { do: 'purge', by: this.api(), person: this.person() });
  }

  private pass(hours: number): void {
    this.hour += hours;
    this.steps.push({ do: 'settle' }, { do: 'pass', hours });
  }

  private record(events: readonly ShopEvent[]): void {
    this.steps.push({ do: 'record', by: this.api(), events });
  }

  private event(type: EventType): ShopEvent {
    // Keys go out of use, so that later events don't cover up a wrong state.
    const key = String(this.deployments.length + this.below(3));
    const event = { type, id: (this.lastId += 1), key, person: this.person() };
    if (type !== 'reminder_set') return event;
    // Half an hour keeps the real duration of the test from deciding what is due.
    return { ...event, at: this.below(3) === 0 ? null : this.hour + this.below(2) + 0.5 };
  }

  private person(): string {
    return `person ${this.below(8)}`;
  }

  private api(): number {
    return this.oneOf(this.running('api')).id;
  }

  private running(application: Replica['application']): Replica[] {
    return this.replicas.filter((each) => each.application === application);
  }

  private oneOf<T>(choices: readonly T[]): T {
    return choices[this.below(choices.length)]!;
  }

  private below(limit: number): number {
    this.draws += 1;
    return createHash('sha256').update(`${this.seed} ${this.draws}`).digest().readUInt32BE() % limit;
  }
}

/** The same business in one application that has all handlers and never stops. */
export function withoutDeployments(steps: readonly Step[]): Step[] {
  const business = steps.flatMap((step): Step[] => {
    if (step.do === 'record' || step.do === 'purge') return [{ ...step, by: 0 }];
    if (step.do === 'pass') return [step, { do: 'settle' }];
    return step.do === 'settle' ? [step] : [];
  });
  return [{ do: 'start', replica: { id: 0, application: 'api', version: 2 } }, ...business];
}
