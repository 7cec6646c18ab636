// A dozen customers, or two dozen in the long run, use webhooks for 35 simulated days, with the real modules,
// PostgreSQL and HTTP receivers on loopback. A model, written from the guide, says what must arrive where and when,
// which endpoints are enabled, what state each message has, and which one it waits for.
//
// For each customer with a difference, a failure prints the seed, the customer's last steps and the broken rule. The
// month goes on for the other customers. `MONTH_WITHOUT` leaves out actions whose differences hide others. The database
// role must be a superuser, to replace the clock.
//
// - `month.ts`: The calendar: whose turn it is, and which action they play.
// - `actions/`: What customers, receivers and the application do, each to the product and to the model. Add an
//   `Action`, or an `Operation`.
// - `model/`: The rules for a customer, an endpoint, and a message at an endpoint (`Copy`). Add a rule with `must`.
// - `comparisons.ts`: What the public API must show after each action. Add a `Comparison`.
// - `statements/`: What must be so for the first line, a label or a count to be true. Checked daily, and after every
//   fifth turn. Add the meaning of a new label or line.
// - `environment/`: The clock, the application, the receivers, and `Traffic`, which reports each request to the model.
//
// If product and model differ, the guide decides. Change the model only together with the guide.
//
// The clock stands still between steps, in PostgreSQL and in the process. Workers don't run: `Traffic` makes one
// attempt after another with their code, and attempts overlap only where an action holds back an answer. `Math.random`
// follows the seed, so a replay has the same delays. Only waits for a rate limit include real time, and can change the
// order of that endpoint's messages.
//
// Workers report the health of receivers by age, which also includes real time. Statements about it may therefore be
// off by two minutes.
//
// So the month doesn't cover how workers share their slots, timeouts, crashes during a request, or whether a rate limit
// is fully used.
//
// The variables `MONTH_SEED`, `MONTH_CUSTOMERS`, `MONTH_HISTORY` and `MONTH_WITHOUT` change a run.
import type { Action, Turn } from './actions/action';
import { addEndpoint, endpointActions } from './actions/endpoints';
import { operations } from './actions/operations';
import { orderActions } from './actions/order';
import { publishingActions, publishOne } from './actions/publishing';
import { receiverActions } from './actions/receivers';
import { resend, resendFailed, sendTest } from './actions/resending';
import { comparisons } from './comparisons';
import { Dice } from './dice';
import { Customer } from './model/customer';
import { Difference } from './model/difference';
import type { Endpoint } from './model/endpoint';
import { checkFirstLine } from './statements/first-line';
import { checkEndpoints } from './statements/labels';
import { day, hour, inWords, minute, second } from './time';
import { World } from './environment/world';

const actions: readonly Action[] = [
  ...endpointActions,
  ...publishingActions,
  ...receiverActions,
  ...orderActions,
  sendTest,
  resend,
  resendFailed,
];

/** Longer than messages are kept. */
const length = 35 * day;

/** Between two turns of a customer. People act in bursts, and then stay away for days. */
const pauses = [second, 10 * second, 2 * minute, 20 * minute, 4 * hour, day, 6 * day, 16 * day];

/** A customer in the calendar. */
interface Actor {
  readonly customer: Customer;
  readonly dice: Dice;
  /** Each leaves out some actions, so that the others meet more often. */
  readonly avoids: readonly Action[];
  endpoint?: Endpoint;
  nextTurnAt: number;
}

/** What a month came to. */
interface Summary {
  /** For each customer with a difference: what it is, and their last steps. */
  readonly differences: readonly string[];
  /** How often each action was played, and each state was reached. */
  readonly counts: ReadonlyMap<string, number>;
}

class Month {
  private readonly actors: Actor[] = [];
  private readonly counts = new Map<string, number>();
  /** The first of each kind. */
  private readonly falseLines = new Map<string, string>();
  private turns = 0;

  constructor(
    private readonly world: World,
    private readonly seed: number,
    private readonly customerCount: number,
  ) {}

  async live(): Promise<Summary> {
    const { clock, model, traffic } = this.world;
    for (let n = 0; n < this.customerCount; n += 1) this.signUp();
    for (let today = 1; today * day <= length; today += 1) {
      await this.playTurnsUntil(clock.start + today * day);
      for (const operation of operations.filter(({ days }) => days.includes(today))) {
        for (const customer of model.followed()) this.world.say(customer, `the application: ${operation.name}`);
        await operation.play(this.world);
        await traffic.sendDue();
        await this.compare(...model.customers);
      }
      await this.checkStatements(model.followed());
    }
    const differences = model.customers.filter(({ difference }) => difference).map((each) => this.report(each));
    return { differences: [...differences, ...this.falseLines.values()], counts: this.counts };
  }

  private signUp(): void {
    const { model, clock } = this.world;
    const customer = new Customer(`customer-${String(model.customers.length + 1).padStart(3, '0')}`);
    const dice = new Dice(`${this.seed} ${customer.name}`);
    const without = process.env.MONTH_WITHOUT?.split(',') ?? [];
    const avoids = actions.filter(
      (action) => (dice.chance(0.25) && action !== publishOne) || without.includes(action.name),
    );
    model.customers.push(customer);
    this.actors.push({ customer, dice, avoids, nextTurnAt: clock.now + dice.between(minute, 2 * day) });
  }

  private async playTurnsUntil(end: number): Promise<void> {
    const { clock, traffic } = this.world;
    for (;;) {
      const active = this.actors.filter(({ customer }) => !customer.forgotten && !customer.difference);
      const [actor] = active.toSorted((a, b) => a.nextTurnAt - b.nextTurnAt);
      await traffic.passTo(Math.min(end, actor?.nextTurnAt ?? end));
      if (!actor || actor.nextTurnAt > end) return;
      const { customer, dice } = actor;
      if (customer.difference) continue;
      this.world.jitter = dice.fraction();
      if (!actor.endpoint || actor.endpoint.removed || dice.chance(0.25)) {
        actor.endpoint = dice.pick(customer.endpoints);
      }
      await this.playOneOf(actor, actions);
      actor.nextTurnAt = clock.now + dice.pick(pauses) * (0.5 + dice.fraction());
      if (customer.forgotten) this.signUp();
      else if (++this.turns % 5 === 0) await this.checkStatements([customer]);
    }
  }

  private async playOneOf(actor: Actor, choices: readonly Action[]): Promise<void> {
    const { world } = this;
    const { customer, dice, endpoint, avoids } = actor;
    const turn: Turn = {
      world,
      dice,
      customer,
      own: world.app.webhooks.of(customer.name),
      endpoint: endpoint!,
      say: (line) => world.say(customer, line),
      playOneOf: (others) => this.playOneOf(actor, others),
    };
    const action = endpoint
      ? dice.weighted(choices, (each) => (avoids.includes(each) ? 0 : each.weight(turn)))
      : addEndpoint;
    if (!action) return;
    this.count(action.name);
    await world.clock.tick();
    await this.attributeErrors(customer, () => action.play(turn));
    await world.traffic.sendDue();
    await this.compare(customer);
  }

  private async compare(...customers: Customer[]): Promise<void> {
    const { world } = this;
    for (const customer of customers.filter(({ difference }) => !difference)) {
      const own = world.app.webhooks.of(customer.name);
      await this.attributeErrors(customer, async () => {
        for (const comparison of comparisons) await comparison(customer, own, world);
      });
      for (const { disabled } of customer.endpoints) if (disabled) this.count(`disabled: ${disabled}`);
      for (const { state } of customer.copies()) this.count(`state: ${state}`);
      for (const { waitsFor } of customer.copies()) if (waitsFor) this.count('waits for another');
      for (const { deleted } of customer.messages) if (deleted === 'must') this.count('cleaned up');
    }
  }

  /** Compares what portal and dashboard say. */
  private async checkStatements(customers: readonly Customer[]): Promise<void> {
    const { app, model, clock, traffic } = this.world;
    await traffic.poll();
    const dashboard = await app.freshOperations();
    for (const customer of customers.filter(({ forgotten, difference }) => !forgotten && !difference)) {
      await this.attributeErrors(customer, async () => {
        const labels = await checkEndpoints(customer, app.webhooks.of(customer.name), dashboard, clock.now);
        for (const label of labels) this.count(`label: ${label}`);
      });
    }
    // The first line is about all customers, so the model must know all of them.
    if (model.followed().length < model.customers.length) return;
    for (const { kind, difference } of await checkFirstLine(model, dashboard, clock.now)) {
      this.count(`line: ${kind}`);
      if (difference && !this.falseLines.has(kind)) {
        this.falseLines.set(kind, `Seed ${this.seed}, ${inWords(clock.now - clock.start)}: ${difference}`);
      }
    }
  }

  /** The model expects no call to throw, unless an action says so. */
  private async attributeErrors(customer: Customer, work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      const { message, stack } = error as Error;
      this.world.differs(
        customer,
        error instanceof Difference ? message : (stack ?? message).split('\n', 4).join('\n'),
      );
    }
  }

  private count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  private report({ name, history, difference }: Customer): string {
    const steps = history.slice(-Number(process.env.MONTH_HISTORY ?? 15)).map((line) => `    ${line}`);
    return [`Seed ${this.seed}, ${name}:`, ...steps, `  ✕ ${difference}`].join('\n');
  }
}

/**
 * Lives through one month.
 *
 * @returns how often each action was played, and each state was seen
 * @throws Error with the differences between product and model, and how to repeat the month
 */
export async function liveMonth(seed: number, customers: number): Promise<Summary['counts']> {
  const replay = `To repeat it: MONTH_SEED=${seed} MONTH_CUSTOMERS=${customers} npx jest test/webhooks/endpoints/month/month.slow.spec`;
  const { differences, counts } = await World.run((world) => new Month(world, seed, customers).live()).catch(
    (cause: unknown) => {
      throw new Error(`The month of seed ${seed} could not go on. ${replay}`, { cause });
    },
  );
  if (differences.length > 0) throw new Error(`${differences.join('\n\n')}\n\n${replay}`);
  return counts;
}
