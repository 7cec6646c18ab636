import type { Replica, ShopEvent, Step } from './history';
import { type Fact, type HandlerName, handlerNames } from './shop';

/** The rows of each handler, in the order in which it wrote them. */
export type Tables = Record<HandlerName, Fact[]>;

/** The ids of the events about which the guide says something special. */
class Exceptions {
  /** Reminders that were moved or called off before their time. They are never sent. */
  readonly calledOff = new Set<number>();
  /** Reminders that were replaced after their time, but before a worker had caught up. They may not be sent. */
  readonly overtaken = new Set<number>();
  /** Refunds that waited while only version 1 ran. They may lose their place in the order. */
  readonly passedOver = new Set<number>();
  /** Events whose worker was killed. Handlers that aren't transactional may run twice. */
  readonly interrupted = new Set<number>();

  private replicas: Replica[] = [];
  private readonly waitingReminders = new Map<string, ShopEvent>();
  private waitingRefunds: number[] = [];
  private hour = 0;
  private isHanging = false;

  constructor(steps: readonly Step[]) {
    for (const step of steps) {
      this.follow(step);
      const version = Math.max(0, ...this.replicas.map((each) => each.version ?? 0));
      if (version === 1) for (const id of this.waitingRefunds) this.passedOver.add(id);
      if (step.do !== 'settle' || version === 0) continue;
      if (version === 2) this.waitingRefunds = [];
      for (const [key, { at }] of this.waitingReminders) if (at! < this.hour) this.waitingReminders.delete(key);
    }
  }

  private follow(step: Step): void {
    if (step.do === 'record') for (const event of step.events) this.note(event);
    if (step.do === 'pass') this.hour += step.hours;
    if (step.do === 'start') this.replicas.push(step.replica);
    if (step.do === 'stop') this.replicas = this.replicas.filter((each) => each !== step.replica);
    if (step.do === 'kill') this.replicas = this.replicas.filter(({ application }) => application === 'api');
    if (step.do === 'hang' || step.do === 'kill') this.isHanging = step.do === 'hang';
  }

  private note(event: ShopEvent): void {
    if (this.isHanging && event.type === 'paid') this.interrupted.add(event.id);
    if (event.type === 'refunded') this.waitingRefunds.push(event.id);
    if (event.type !== 'reminder_set') return;
    const earlier = this.waitingReminders.get(event.key);
    if (earlier) (earlier.at! > this.hour ? this.calledOff : this.overtaken).add(earlier.id);
    if (event.at === null) this.waitingReminders.delete(event.key);
    else this.waitingReminders.set(event.key, event);
  }
}

const sorted = (ids: number[]): number[] => ids.toSorted((a, b) => a - b);

/** Describes each difference that the guide doesn't allow. */
export function differences(steps: readonly Step[], steady: Tables, deployed: Tables): string[] {
  const { calledOff, overtaken, passedOver, interrupted } = new Exceptions(steps);
  /** What must be the same about the events of one key. */
  const essence: Record<HandlerName, (ids: number[]) => number[]> = {
    receipts: (ids) => sorted(ids.filter((id, nth) => !interrupted.has(id) || ids.indexOf(id) === nth)),
    points: sorted,
    ledger: (ids) => [...ids.filter((id) => !passedOver.has(id)), ...sorted(ids.filter((id) => passedOver.has(id)))],
    // The last one, and any that ran after a newer one.
    catalog: (ids) => ids.filter((id, nth) => nth === ids.length - 1 || id < (ids[nth - 1] ?? 0)),
    reminders: (ids) => ids.filter((id, nth) => !overtaken.has(id) || ids.indexOf(id) !== nth),
  };
  const found: string[] = [];
  for (const [setUp, { reminders }] of Object.entries({ steady, deployed })) {
    for (const { id } of reminders) {
      if (calledOff.has(id)) found.push(`${setUp}: reminder ${id} was called off in time, but sent`);
    }
  }
  for (const name of handlerNames) {
    for (const key of new Set([...steady[name], ...deployed[name]].map((row) => row.key))) {
      const [expected, actual] = [steady, deployed].map((tables) =>
        essence[name](tables[name].filter((row) => row.key === key).map(({ id }) => id)).join(', '),
      );
      if (expected !== actual) found.push(`${name}, key ${key}: [${actual}] instead of [${expected}]`);
    }
  }
  if (steady.ledger.length === 0) found.push('The handlers did not run');
  return found;
}
