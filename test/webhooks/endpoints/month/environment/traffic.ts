import { type DeliveredByHand, DeliveryOperations, DeliveryWorkers } from 'nest-deliveries';
import { EndpointChannel } from 'nest-deliveries/webhooks';
import { setTimeout as delay } from 'node:timers/promises';
import { OperationRunner } from '../../../../../libs/operations/src/changing/background/operation-runner';
import { until } from '../../../../support/until';
import type { Answer } from '../model/answers';
import type { Attempt, Decision } from '../model/copy';
import { inWords, patience } from '../time';
import type { Arrival, Receiver } from './receiver';
import type { World } from './world';

type Sending = Promise<DeliveredByHand | undefined>;

/** More attempts than this at one time mean that sending never ends. */
const mostAtOnce = 2_000;

interface Outlook {
  readonly isDue: boolean;
  readonly next: number | null;
}

/** Whether something may be due, and when that can change next. It saves claims that find nothing. */
const outlookSql = `
SELECT EXISTS (SELECT FROM deliveries.deliveries WHERE status = 'pending' AND due_at <= $1 AND asleep IS NOT TRUE) AS "isDue",
       ceil(extract(epoch FROM min(moment)) * 1000)::float8 AS next
  FROM (SELECT due_at AS moment FROM deliveries.deliveries WHERE status = 'pending'
        UNION ALL
        SELECT unnest(ARRAY[turn_at, held_until]) FROM deliveries.delivery_lanes l
         WHERE EXISTS (SELECT FROM deliveries.deliveries d WHERE d.lane = l.lane AND status = 'pending' AND due_at <= $1)) AS moments
 WHERE moment > $1`;

const decisionOf = (settlement: DeliveredByHand['settlement']): Decision => ({
  gaveUp: settlement?.status === 'failed',
  isDueAgain: settlement?.status === 'pending' && settlement.dueIn === 0,
});

/** Sends what is due, one attempt after another, and tells the model what the receivers saw. */
export class Traffic {
  private onArrival: ((arrival: Arrival) => void) | undefined;
  private gate: { receiver: Receiver; open?: (answer: Answer) => Promise<void> } | undefined;

  constructor(private readonly world: World) {}

  readonly arrive = (arrival: Arrival): void => {
    if (this.onArrival) return this.onArrival(arrival);
    this.world.differs(arrival.receiver.owner, 'One attempt made a second request.');
    arrival.respond({ status: 204 });
  };

  /** Lets time pass. It stops whenever the product has something to do, and whenever the model expects it to. */
  async passTo(end: number): Promise<void> {
    const { clock, model } = this.world;
    let outlook = await this.outlook();
    while (clock.now < end) {
      const next = Math.min(outlook.next ?? Infinity, model.nextDeadline());
      await clock.moveTo(Math.min(end, next));
      if (next <= end) outlook = await this.sendDue();
    }
  }

  /** Sends everything that is due, and checks that nothing is left that should have been sent by now. */
  async sendDue(): Promise<Outlook> {
    const { world } = this;
    const outlook = await this.sendAll();
    for (const customer of world.model.followed()) {
      world.check(customer, () => customer.checkNothingIsLate(world.clock.now));
    }
    return outlook;
  }

  /** Claims once even if nothing is due, as workers do. Otherwise lanes on hold would look as if no worker ran. */
  async poll(): Promise<void> {
    await this.sendOne();
    await this.sendDue();
  }

  /** Keeps sending during a call that waits for the outcome of an attempt. */
  async during<T>(call: Promise<T>): Promise<T> {
    const ended = call.then(
      () => true,
      () => true,
    );
    while (!(await Promise.race([ended, delay(10, false)]))) await this.sendAll();
    return call;
  }

  /** Lets background operations and attempts take turns until the operations have ended. */
  async finishOperations(): Promise<void> {
    const { clock, app, database } = this.world;
    const nextTurn = async (): Promise<number> => {
      const [row] = await database.query<{ at: string | null }>(
        'SELECT ceil(extract(epoch FROM min(next_at)) * 1000) AS at FROM deliveries.delivery_operations WHERE ended_at IS NULL',
      );
      return Number(row!.at ?? Infinity);
    };
    for (let turns = 0; turns < mostAtOnce; turns += 1) {
      app.module.get(OperationRunner).wake();
      await until('the operation has had its turn', async () => (await nextTurn()) > clock.now, patience);
      const next = await nextTurn();
      // The clock must not reach the next turn between two attempts, or the two would race.
      await clock.before(next, () => this.sendAll());
      if (next === Infinity) return;
      await clock.moveTo(next);
    }
    const active = await app.module.get(DeliveryOperations).operationList({ active: true });
    throw new Error(`An operation doesn't end: ${JSON.stringify(active)}`);
  }

  /**
   * Sends what is due, and holds back the answer to the first request that this receiver gets.
   *
   * @returns the function that answers, if there was a request
   */
  async sendDueAndHold(receiver: Receiver): Promise<((answer: Answer) => Promise<void>) | undefined> {
    const gate = (this.gate = { receiver } as NonNullable<Traffic['gate']>);
    await this.sendDue();
    this.gate = undefined;
    return gate.open;
  }

  private async outlook(): Promise<Outlook> {
    const { database, clock } = this.world;
    const [row] = await database.query<Outlook>(outlookSql, [new Date(clock.now)]);
    return row!;
  }

  private async sendAll(): Promise<Outlook> {
    for (let sent = 0; sent < mostAtOnce; sent += 1) {
      const outlook = await this.outlook();
      if (outlook.isDue && (await this.sendOne())) continue;
      if (sent > 0) await this.world.app.reportReceivers();
      return outlook;
    }
    throw new Error(`${mostAtOnce} attempts at once, and no end.`);
  }

  /** @returns whether something was due */
  private async sendOne(): Promise<boolean> {
    const { world, gate } = this;
    const arriving = new Promise<Arrival>((resolve) => (this.onArrival = resolve));
    const sending = world.app.module.get(DeliveryWorkers).sendDue(EndpointChannel);
    const first = await Promise.race([arriving, sending]);
    this.onArrival = undefined;
    if (!first) return false;
    if ('delivery' in first) {
      this.noteNoRequest(first);
      return true;
    }
    const { receiver, headers, body } = first;
    const { owner } = receiver;
    const attempt = world.check(owner, () => owner.received({ url: receiver.url, headers, body }, world.clock.now));
    const answer = (given: Answer): Promise<void> => this.answer(first, sending, attempt, given);
    if (gate?.receiver === receiver && !gate.open) {
      world.say(owner, `${attempt?.copy.name} waits for its answer`);
      gate.open = (given) => answer(given).then(() => world.app.reportReceivers());
    } else await answer(receiver.behaviour.answer(JSON.parse(body).type, world.clock.now));
    return true;
  }

  private async answer(
    arrival: Arrival,
    sending: Sending,
    attempt: Attempt | undefined,
    answer: Answer,
  ): Promise<void> {
    const { world } = this;
    const { owner } = arrival.receiver;
    arrival.respond(answer);
    const { settlement } = (await sending)!;
    if (attempt) {
      const { copy } = attempt;
      copy.answered(attempt, answer, world.clock.now, decisionOf(settlement));
      const next = copy.state === 'waiting' ? `, due in ${inWords(copy.earliest - world.clock.now)} or later` : '';
      world.say(owner, `${copy.name}: ${[answer.status, answer.header ?? []].flat().join(' ')}; ${copy.state}${next}`);
    }
    await world.clock.tick();
  }

  private noteNoRequest({ delivery, settlement }: DeliveredByHand): void {
    const { world } = this;
    const customer = world.model.customers.find(({ name }) => name === delivery.tenant)!;
    const why = settlement?.attempt?.error ?? 'postponed';
    world.check(customer, () => {
      const copy = customer.copyOf(`msg_${Object(delivery.payload).message.replaceAll('-', '')}`, delivery.lane!);
      if (settlement) world.say(customer, `${copy.name} is not sent (${why})`);
      const { now } = world.clock;
      if (why !== 'timeout:connect') return copy.passedOver(now, !settlement);
      // Connecting has three seconds of real time, which a stalled machine can exceed. That is a failed attempt like any other.
      copy.answered(copy.requested(now), { status: 'cut' }, now, decisionOf(settlement));
    });
  }
}
