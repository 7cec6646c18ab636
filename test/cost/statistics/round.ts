import type { INestApplication } from '@nestjs/common';
import { type DeliveryEvent, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { DataSource, type EntityManager } from 'typeorm';
import type { TestDatabase } from '../../support/test-database';
import { until } from '../../support/until';
import type { eventTypes, Order } from './shop';
import { type UnrelatedRows, uuidAt } from './unrelated-rows';

/** The length of each list that a round records, and so the size of its batches, purges and bulk actions. */
export const listLength = 6;

/** What the rounds of one test file share. */
export interface Stage {
  readonly app: INestApplication;
  readonly database: TestDatabase;
  /** The URL at which the receiver answers with this status. */
  urlFor(status: number): string;
  addRows(rows: UnrelatedRows): Promise<void>;
  /** The id of an endpoint of the tenant `large`. */
  readonly largeEndpoint: string;
}

let rounds = 0;

/** One pass through the public API. It has its own orders, person and tenant, which are named after `name`. */
export class Round {
  readonly number = (rounds += 1);
  readonly name = `round-${this.number}`;
  readonly person = `person-${this.name}`;
  readonly beganAt = new Date();
  readonly recorder: DeliveryRecorder;
  readonly operations: DeliveryOperations;
  readonly webhooks: Webhooks<typeof eventTypes>;
  /** The id of the last order's event. */
  eventId = '';
  /** The ids of the tenant's endpoints. */
  readonly endpoints = { working: '', failing: '' };

  /** @param repetitions how often frequent calls are made. PostgreSQL may keep a generic plan from the sixth call on */
  constructor(
    readonly stage: Stage,
    private readonly repetitions: number,
  ) {
    this.recorder = stage.app.get(DeliveryRecorder);
    this.operations = stage.app.get(DeliveryOperations);
    this.webhooks = stage.app.get(Webhooks);
  }

  /** The round's own, small tenant. */
  get tenant() {
    return this.webhooks.of(this.name);
  }

  /** Repeats a frequent call, each time with a new id and in its own transaction. */
  async repeat(call: (id: string, tx: EntityManager) => Promise<unknown>): Promise<void> {
    for (let n = 0; n < this.repetitions; n++) await this.inTransaction((tx) => call(`${this.name}-${n}`, tx));
  }

  inTransaction<T>(work: (tx: EntityManager) => Promise<T>): Promise<T> {
    return this.stage.app.get(DataSource).transaction(work);
  }

  listOf<T>(make: (id: string, n: number) => T): T[] {
    return Array.from({ length: listLength }, (_, n) => make(`${this.name}-listed-${n}`, n));
  }

  eventsOf(event: (order: Order) => DeliveryEvent): DeliveryEvent[] {
    return this.listOf((id) => event({ id, person: this.person }));
  }

  /** Finds the ids of the round's own deliveries that match a condition in SQL. */
  async idsOf(condition: string): Promise<string[]> {
    const firstId = uuidAt(`timestamptz '${this.beganAt.toISOString()}' - interval '1 ms'`, `''`);
    const rows = await this.stage.database.query<{ id: string }>(
      `WITH own AS MATERIALIZED (SELECT * FROM deliveries.deliveries WHERE id > ${firstId}) SELECT id FROM own WHERE ${condition} ORDER BY id`,
    );
    return rows.map(({ id }) => id);
  }

  /** Waits until the round has nothing left to send, apart from what is parked or due much later. */
  async sent(): Promise<void> {
    const isLeft = `status = 'pending' AND NOT parked AND due_at < now() + interval '5 min'`;
    await until('all is sent', async () => (await this.idsOf(isLeft)).length === 0, 120_000);
  }

  /** Waits until all bulk actions and replays have ended, and their deliveries are sent. */
  async ended(): Promise<void> {
    const running = ['delivery_operations', 'delivery_replays'].map(
      (table) => `SELECT FROM deliveries.${table} WHERE ended_at IS NULL`,
    );
    await until(
      'all operations have ended',
      async () => (await this.stage.database.query(running.join(' UNION ALL '))).length === 0,
      120_000,
    );
    await this.sent();
  }
}

/** Calls of the public API, by what they do. Later ones rely on the rows that earlier ones have left. */
export type Calls = Readonly<Record<string, (round: Round) => Promise<unknown>>>;
