import { partnerNames, type PartnerRequest, type PartnerName } from '../shop/partner-servers';
import { create, post } from './api';
import { gate } from './gate';
import type { ReplicaProcess } from './replica-process';
import { leaseMs, type DemoEnvironment, type StoredDelivery } from './demo-environment';

/** The number of customers who sign up at once while several partners have trouble. */
const bulkImportSize = 150;

/** A request that a partner answered. The sender may not have got the answer. */
export interface Answered extends PartnerRequest {
  readonly status: number;
}

/** Everything that was recorded by the end of the demo. */
export interface Facts {
  /** The handles of the customers whose transaction committed. */
  readonly committed: readonly string[];
  readonly rolledBack: readonly string[];
  readonly deliveries: readonly StoredDelivery[];
  readonly answered: readonly Answered[];
  /** The email addresses of the customers who signed up with one. */
  readonly addresses: readonly string[];
  /** The recipient of each email that arrived. */
  readonly emailed: readonly string[];
  /** The number of outcomes that the frozen replica could not store, because another one had taken over. */
  readonly leaseLost: number;
}

/** Runs the parts of the demo in order. */
export class Story {
  private readonly committed: string[] = [];
  private readonly rolledBack: string[] = [];
  private readonly addresses: string[] = [];
  private readonly answered: Answered[] = [];
  private readonly emailed: string[] = [];
  private leaseLost = 0;

  constructor(
    private readonly environment: DemoEnvironment,
    private readonly print: (text: string) => void,
  ) {
    environment.receivers.partners.onAnswer((arrival, status) => void this.answered.push({ ...arrival, status }));
    environment.receivers.mail.onMail((to) => void this.emailed.push(to));
  }

  async run(): Promise<Facts> {
    await this.commitAndRollBack();
    await this.killWhileSending();
    const replica = await this.freezePastLease();
    await this.importWhilePartnersFail(replica);
    const deliveries = await this.environment.deliveries();
    return {
      committed: this.committed,
      rolledBack: this.rolledBack,
      deliveries,
      answered: this.answered,
      addresses: this.addresses,
      emailed: this.emailed,
      leaseLost: this.leaseLost,
    };
  }

  private async commitAndRollBack(): Promise<void> {
    this.print(
      `1. mia and noah sign up: ${partnerNames.join(', ')} are notified. Then two imports fail halfway, because a name is taken. zoe and ` +
        'finn had been saved with their messages, and all of it is rolled back.',
    );
    const replica = await this.environment.startReplica('A');
    await this.environment.registerPartners();
    for (const handle of ['mia', 'noah']) await this.signUp(replica, handle);
    const failingImports = [
      { newHandle: 'zoe', takenHandle: 'mia' },
      { newHandle: 'finn', takenHandle: 'noah' },
    ];
    for (const { newHandle, takenHandle } of failingImports) {
      const { status } = await post(`${replica.address}/accounts/import`, { handles: [newHandle, takenHandle] });
      if (status !== 409) throw new Error(`An import with a taken name should return 409, but returned ${status}.`);
      this.rolledBack.push(newHandle);
    }
    await this.environment.waitUntilNotified('Acme', ['mia', 'noah']);
    await replica.terminate();
  }

  private async killWhileSending(): Promise<void> {
    this.print(
      '2. ivy signs up. Acme has received the complete request when the worker is killed, so nobody stores the answer. Another worker ' +
        `takes over after ${leaseMs / 1_000} s.`,
    );
    const original = await this.environment.startReplica('B');
    const killed = this.runDuringRequest('Acme', 'ivy', () => original.kill());
    await this.signUp(original, 'ivy');
    await killed;
    const successor = await this.environment.startReplica('C');
    await this.environment.waitUntilNotified('Acme', ['ivy']);
    await successor.terminate();
  }

  /**
   * Freezes a replica during a request until its lease has expired.
   *
   * @returns the replica that took over, which keeps running
   */
  private async freezePastLease(): Promise<ReplicaProcess> {
    this.print(
      '3. leo signs up. This time the worker is frozen, like a suspended machine, until another one has taken over. Its late result ' +
        'is discarded.',
    );
    const original = await this.environment.startReplica('D');
    const takenOver = gate();
    const frozen = gate();
    const answered = this.runDuringRequest('Acme', 'leo', async () => {
      original.freeze();
      frozen.open();
      await takenOver.passed;
    });
    await this.signUp(original, 'leo');
    await frozen.passed;
    const successor = await this.environment.startReplica('E');
    await this.environment.waitUntilNotified('Acme', ['leo']);
    takenOver.open();
    await answered;
    original.thaw();
    this.leaseLost = await original.waitForLostLeases();
    await original.terminate();
    return successor;
  }

  private async importWhilePartnersFail(replica: ReplicaProcess): Promise<void> {
    const { partners } = this.environment.receivers;
    this.print(
      `4. ${bulkImportSize} customers sign up in one transaction. Globex fails every fourth time, Stark asks for pauses, and Hooli has answered 503 ` +
        'all the time. Now Hooli is back.',
    );
    // Force one 429, because on PGlite or a slow machine, the messages don't reach Stark's rate limit.
    partners.setBehaviour('Stark', () => {
      partners.setBehaviour('Stark', undefined);
      return { status: 429, headers: { 'retry-after': '2' } };
    });
    const handles = Array.from({ length: bulkImportSize }, (_, index) => `customer-${index + 1}`);
    await create(`${replica.address}/accounts/import`, { handles });
    this.committed.push(...handles);
    await this.environment.waitUntilNotified('Acme', handles);
    partners.setDown('Hooli', false);
    await this.environment.waitUntilIdle();
  }

  /** Runs an action after the partner has received the first request about an account, and before it answers. */
  private runDuringRequest(partner: PartnerName, handle: string, action: () => Promise<void>): Promise<void> {
    const done = gate();
    const { partners } = this.environment.receivers;
    partners.setBehaviour(partner, async ({ body }) => {
      if (body['handle'] !== handle) return { status: 200 };
      partners.setBehaviour(partner, undefined);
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
