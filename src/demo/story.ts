import { partnerNames, type Arrival, type PartnerName } from '../shop/partner-servers';
import { create, post } from './api';
import { gate } from './gate';
import type { ReplicaProcess } from './replica-process';
import { lease, type Stage, type StoredDelivery } from './stage';

/** The number of customers who sign up at once while several partners have trouble. */
const crowd = 150;

/** A request that a partner answered. The sender may not have got the answer. */
export interface Answered extends Arrival {
  readonly status: number;
}

/** Everything that was recorded by the end of the demo. */
export interface Facts {
  /** Customers whose transaction committed. */
  readonly committed: readonly string[];
  readonly rolledBack: readonly string[];
  readonly deliveries: readonly StoredDelivery[];
  readonly answered: readonly Answered[];
  /** Addresses of customers, and those of the emails that arrived. */
  readonly addresses: readonly string[];
  readonly emailed: readonly string[];
  /** Outcomes that the frozen replica could not store, because another one had taken over. */
  readonly leaseLost: number;
}

/** Runs the parts of the demo in order. */
export class Story {
  private readonly committed: string[] = [];
  private readonly rolledBack: string[] = [];
  private readonly addresses: string[] = [];
  private readonly answered: Answered[] = [];
  private leaseLost = 0;

  constructor(
    private readonly stage: Stage,
    private readonly say: (text: string) => void,
  ) {
    stage.receivers.partners.onAnswer((arrival, status) => void this.answered.push({ ...arrival, status }));
  }

  async tell(): Promise<Facts> {
    const { partners, mailbox } = this.stage.receivers;
    await this.commitAndRollBack();
    await this.killWhileSending();
    const last = await this.freezePastLease();
    this.say(
      `4. ${crowd} customers sign up in one transaction. Globex fails every fourth time, Stark asks for pauses, and Hooli has answered 503 ` +
        'all the time. Now Hooli is back.',
    );
    // On PGlite or a slow machine, the messages don't reach Stark's rate limit.
    partners.behave('Stark', () => {
      partners.behave('Stark', undefined);
      return { status: 429, headers: { 'retry-after': '2' } };
    });
    const handles = Array.from({ length: crowd }, (_, index) => `customer-${index + 1}`);
    await create(`${last.address}/accounts/import`, { handles });
    this.committed.push(...handles);
    await this.stage.notified('Acme', handles);
    partners.setDown('Hooli', false);
    await this.stage.quiet();
    return {
      committed: this.committed,
      rolledBack: this.rolledBack,
      deliveries: await this.stage.deliveries(),
      answered: this.answered,
      addresses: this.addresses,
      // All of them, because the email of a killed or frozen worker can arrive twice.
      emailed: (await mailbox.latest(mailbox.received)).map(({ to }) => to),
      leaseLost: this.leaseLost,
    };
  }

  private async commitAndRollBack(): Promise<void> {
    this.say(
      `1. mia and noah sign up: ${partnerNames.join(', ')} are notified. Then two imports fail halfway, because a name is taken. zoe and ` +
        'finn had been saved with their messages, and all of it is rolled back.',
    );
    const a = await this.stage.start('A');
    await this.stage.registerPartners();
    for (const handle of ['mia', 'noah']) await this.signUp(a, handle);
    for (const handles of [
      ['zoe', 'mia'],
      ['finn', 'noah'],
    ]) {
      const { status } = await post(`${a.address}/accounts/import`, { handles });
      if (status !== 409) throw new Error(`An import with a taken name should return 409, but returned ${status}.`);
      this.rolledBack.push(handles[0]!);
    }
    await this.stage.notified('Acme', ['mia', 'noah']);
    await a.terminate();
  }

  private async killWhileSending(): Promise<void> {
    this.say(
      '2. ivy signs up. Acme has received the complete request when the worker is killed, so nobody stores the answer. Another worker ' +
        `takes over after ${lease / 1_000} s.`,
    );
    const b = await this.stage.start('B');
    const killed = this.duringRequestTo('Acme', 'ivy', () => b.kill());
    await this.signUp(b, 'ivy');
    await killed;
    const c = await this.stage.start('C');
    await this.stage.notified('Acme', ['ivy']);
    await c.terminate();
  }

  private async freezePastLease(): Promise<ReplicaProcess> {
    this.say(
      '3. leo signs up. This time the worker is frozen, like a suspended machine, until another one has taken over. Its late result ' +
        'is discarded.',
    );
    const d = await this.stage.start('D');
    const takenOver = gate();
    const frozen = gate();
    const answered = this.duringRequestTo('Acme', 'leo', async () => {
      d.freeze();
      frozen.open();
      await takenOver.passed;
    });
    await this.signUp(d, 'leo');
    await frozen.passed;
    const e = await this.stage.start('E');
    await this.stage.notified('Acme', ['leo']);
    takenOver.open();
    await answered;
    d.thaw();
    this.leaseLost = await d.leaseLost();
    await d.terminate();
    return e;
  }

  /** Runs an action after the partner has received the first request about an account, and before it answers. */
  private duringRequestTo(partner: PartnerName, handle: string, action: () => Promise<void>): Promise<void> {
    const done = gate();
    const { partners } = this.stage.receivers;
    partners.behave(partner, async ({ body }) => {
      if (body['handle'] !== handle) return { status: 200 };
      partners.behave(partner, undefined);
      await action();
      setImmediate(() => done.open());
      return { status: 200 };
    });
    return done.passed;
  }

  private async signUp({ address }: ReplicaProcess, handle: string): Promise<void> {
    const email = `${handle}@customers.example`;
    await create(`${address}/accounts`, { handle, email });
    this.committed.push(handle);
    this.addresses.push(email);
  }
}
