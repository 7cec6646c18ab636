// What a handler gets of a payload that is not a plain object.
import { Exclude } from 'class-transformer';
import { deliveryEvent } from 'nest-deliveries';
import { DataSource, EntitySchema } from 'typeorm';
import { readComputedRow } from '../support/clients/computed-row';
import { handlerOf, useHandlers } from '../support/handlers/handlers';
import { noWorkers, sendAll } from '../support/handlers/jobs';

class OrderPaid {
  readonly #id: string;

  constructor(id: string) {
    this.#id = id;
  }

  get orderId(): string {
    return this.#id;
  }
}

const fixture = useHandlers();
const paid = deliveryEvent<OrderPaid>('paid');
const happened = deliveryEvent<unknown>('happened');
const got: unknown[] = [];
const app = fixture.share(() =>
  fixture.start(
    [
      handlerOf(paid, { name: 'invoice', dedupeKey: ({ orderId }) => `order-${orderId}` }, (one) => void got.push(one)),
      handlerOf(happened, { name: 'log' }, (payload) => void got.push(payload)),
    ],
    noWorkers,
  ),
);

beforeEach(() => void (got.length = 0));

async function handled(payload: unknown): Promise<unknown> {
  await app().recorder.emit(happened(payload));
  await sendAll(app());
  return got.pop();
}

it('the getters of an event class reach the handler, its dedupeKey and the stored event', async () => {
  await app().recorder.emit(['1', '2', '3', '2'].map((id) => paid(new OrderPaid(id))));
  await sendAll(app());

  const payloads = [{ orderId: '1' }, { orderId: '2' }, { orderId: '3' }];
  expect(new Set(got)).toEqual(new Set(payloads));
  const events = await fixture.database.query(`SELECT DISTINCT payload FROM deliveries.events WHERE type = 'paid'`);
  expect(events).toEqual(expect.arrayContaining(payloads.map((payload) => ({ payload }))));
});

it('takes the getters of base classes, unless a subclass overrides them', async () => {
  class Refunded extends OrderPaid {
    readonly cents = 250;
    get kind(): string {
      return 'refund';
    }
  }
  class PartlyRefunded extends Refunded {
    override get kind(): string {
      return 'partial';
    }
  }
  expect(await handled(new PartlyRefunded('7'))).toEqual({ orderId: '7', cents: 250, kind: 'partial' });
});

it('takes a getter that has a setter', async () => {
  class Rescheduled {
    #at = new Date(0);
    get at(): Date {
      return this.#at;
    }
    set at(at: Date) {
      this.#at = at;
    }
  }
  expect(await handled(new Rescheduled())).toEqual({ at: '1970-01-01T00:00:00.000Z' });
});

it('leaves out getters that are excluded, throw, are not JSON or belong to a nested object', async () => {
  class Shipped extends OrderPaid {
    readonly order = new OrderPaid('nested');
    @Exclude()
    get token(): string {
      return 'secret';
    }
    get carrier(): string {
      throw new Error('The carrier is not loaded');
    }
    get tags(): Set<string> {
      return new Set(['gift']);
    }
    get label(): Promise<string> {
      return Promise.reject(new Error('The printer is off'));
    }
  }
  expect(await handled(new Shipped('7'))).toEqual({ orderId: '7', order: {} });
});

it("doesn't refuse an event because PostgreSQL can't store the text of a getter", async () => {
  class Commented {
    readonly text = 'Hi 😀';
    get preview(): string {
      return this.text.slice(0, 4);
    }
    get sortKey(): string {
      return `${this.text}\0`;
    }
  }
  expect(await handled(new Commented())).toEqual({ text: 'Hi 😀', preview: 'Hi \ufffd' });
});

it('records the events of a list that the caller empties after the call', async () => {
  const buffer = [happened(1), happened(2)];
  const emitted = app().recorder.emit(buffer);
  buffer.length = 0;

  expect(await emitted).toHaveLength(2);
  await sendAll(app());
  expect(new Set(got)).toEqual(new Set([1, 2]));
});

it('leaves a class with toJSON to that method', async () => {
  class Cancelled extends OrderPaid {
    toJSON(): object {
      return { id: this.orderId };
    }
  }
  expect(await handled(new Cancelled('7'))).toEqual({ id: '7' });
});

it("doesn't load the lazy relations of an entity", async () => {
  class Node {
    id = 1;
  }
  const parent = { type: 'many-to-one', target: 'Node', lazy: true } as const;
  const columns = { id: { type: Number, primary: true } };
  const entities = [new EntitySchema<any>({ name: 'Node', target: Node, columns, relations: { parent } })];
  const dataSource = await new DataSource({ type: 'postgres', url: fixture.database.url, entities }).initialize();
  fixture.onCleanup(() => dataSource.destroy());
  const node = new Node();

  expect(await handled(node)).toEqual({ id: 1 });
  expect(Object.keys(node)).toEqual(['id']);
});

it('a row of Prisma with a computed field arrives as JSON.stringify writes it, at any depth', async () => {
  const row = await readComputedRow(fixture.database);
  const json = { id: expect.any(String), handle: 'ada', mention: '@ada' };
  expect(await handled(row)).toEqual(json);
  expect(await handled({ rows: [row], copy: { ...row } })).toEqual({ rows: [json], copy: json });
});
