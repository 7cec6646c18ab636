import { Client } from 'pg';
import { createTestDatabase, type TestDatabase } from '../../../../support/test-database';
import type { Behaviour } from '../model/answers';
import type { Customer } from '../model/customer';
import { Difference } from '../model/difference';
import { Model } from '../model/model';
import { inWords } from '../time';
import { Application } from './application';
import { Clock } from './clock';
import { Receiver } from './receiver';
import { Traffic } from './traffic';

const realRandom = Math.random;

/** Everything that one month runs on, and the record of what happened. */
export class World {
  readonly clock: Clock;
  readonly app: Application;
  /** The connection of the application's own transactions. */
  readonly client: Client;
  readonly model = new Model();
  readonly traffic = new Traffic(this);
  /** What `Math.random` returns. The product uses it to vary the delays of retries, which a replay must repeat. */
  jitter = 0.5;
  private readonly receivers = new Map<string, Receiver>();

  private constructor(readonly database: TestDatabase) {
    this.clock = new Clock(database);
    this.app = new Application(database.url);
    this.client = new Client({ connectionString: database.url });
  }

  static async run<T>(work: (world: World) => Promise<T>): Promise<T> {
    const world = new World(await createTestDatabase({ empty: true }));
    try {
      await world.clock.install();
      await world.client.connect();
      await world.startApplication();
      return await work(world);
    } finally {
      for (const receiver of world.receivers.values()) receiver.close();
      await world.client.end();
      await world.stopApplication().finally(() => world.clock.uninstall());
      await world.database.drop();
    }
  }

  async startApplication(): Promise<void> {
    await this.app.start();
    Math.random = () => this.jitter;
  }

  stopApplication(): Promise<void> {
    // Nest makes the ids of modules with it.
    Math.random = realRandom;
    return this.app.stop();
  }

  async newReceiver(owner: Customer, behaviour: Behaviour): Promise<Receiver> {
    const receiver = new Receiver(owner, behaviour, this.traffic.arrive);
    await receiver.start();
    this.receivers.set(receiver.url, receiver);
    return receiver;
  }

  receiverAt(url: string): Receiver {
    return this.receivers.get(url)!;
  }

  /** Adds a line to a customer's history. */
  say(customer: Customer, line: string): void {
    if (customer.difference) return;
    customer.history.push(`${inWords(this.clock.now - this.clock.start)}  ${line}`);
  }

  /** After a difference, the model can't tell what is right for this customer. The month goes on for the others. */
  differs(customer: Customer, what: string): void {
    customer.difference ??= `${inWords(this.clock.now - this.clock.start)}  ${what}`;
  }

  /** Applies a rule of the model, and notes if it is broken. */
  check<T>(customer: Customer, rule: () => T): T | undefined {
    try {
      return customer.difference ? undefined : rule();
    } catch (error) {
      if (!(error instanceof Difference)) throw error;
      this.differs(customer, error.message);
      return undefined;
    }
  }
}
