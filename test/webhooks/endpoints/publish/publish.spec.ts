import { Collection, EntitySchema, MikroORM, ref } from '@mikro-orm/postgresql';
import { Decimal } from '@prisma/client-runtime-utils';
import { Exclude, Expose, instanceToPlain, Transform, Type } from 'class-transformer';
import { eventType, Webhooks } from 'nest-deliveries/webhooks';
import { v7 } from 'uuid';
import { createTestCa } from '../../../support/certificates';
import { readComputedRow } from '../../../support/clients/computed-row';
import { useApp } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { startTestReceiver, type TestReceiver } from '../../../support/receiver';
import { newKeyring, oneEventType, startWebhooksApp, type WebhooksApp } from '../../../support/webhooks/webhooks-app';

const eventTypes = { ...oneEventType, refund: eventType<unknown>({ description: 'A refund', example: {} }) };
const keyring = newKeyring();
const mib = 1_024 * 1_024;

const { database, keep } = useApp({ database: 'shared' });
let app: WebhooksApp;
let webhooks: Webhooks<typeof eventTypes>;
let receiver: TestReceiver;
let tenant: string;
let tenants = 0;

beforeAll(async () => {
  const ca = await createTestCa();
  receiver = keep(await startTestReceiver(await ca.issue({ hosts: ['127.0.0.1'] })));
  app = await startWebhooksApp(database.url, { keyring, eventTypes, http: { testMode: { ca: ca.certificate } } });
  keep(app);
  webhooks = app.module.get(Webhooks);
});

beforeEach(async () => {
  tenant = `tenant-${(tenants += 1)}`;
  await webhooks.of(tenant).create({ url: receiver.url, eventTypes: ['sale'] });
});

const sale = (more = {}): any => ({ tenant, type: 'sale', data: {}, ...more });
const publish = (given: any): Promise<any> => app.dataSource.transaction((tx) => webhooks.publish(tx, given));
const bodyOf = async (id: string) =>
  (await until('it has arrived', () => receiver.arrivals.find(({ headers }) => headers['webhook-id'] === id))).body;
const storedIds = async (filter = {}) => (await webhooks.of(tenant).messages(filter)).items.map(({ id }) => id);

/** The error of a call, after which the transaction goes on and commits. */
const refusal = (given: any): Promise<any> =>
  app.dataSource.transaction(async (tx) => {
    const error = await webhooks.publish(tx, given).catch((thrown: unknown) => thrown);
    await tx.query('SELECT 1');
    return error;
  });

describe('data with instances of classes', () => {
  const sent = async (data: unknown): Promise<unknown> =>
    JSON.parse((await bodyOf((await publish(sale({ data }))).id)).toString()).data;

  class User {
    name = 'Ada';
    @Exclude() passwordHash = 'hash';
  }
  class Admin extends User {
    @Exclude({ toPlainOnly: true }) recoveryCode = 'code';
    @Expose({ groups: ['staff'] }) note = 'internal';
  }
  class Card {
    @Transform(({ value }: { value: string }) => value.slice(-4)) number = '4242424242420005';
    @Transform(({ value }: { value: number }) => value / 100) limit = 50_000;
  }
  @Exclude()
  class Profile {
    @Expose() city = 'London';
    birthday = '1815-12-10';
  }
  class Order {
    user = new User();
  }
  class Review {
    @Type(() => User) author = { name: 'Ada', passwordHash: 'hash' };
  }
  class SpreadUser extends Card {
    @Exclude() passwordHash = 'hash';
    pin = '1234';
    toJSON(): object {
      const { pin: _pin, ...shown } = this;
      return { ...shown, kind: 'card' };
    }
  }
  class PlainCard extends Card {
    toJSON(): object {
      return instanceToPlain(this);
    }
  }
  class Team {
    members = [new User()];
    toJSON(): object {
      return { members: structuredClone(this.members) };
    }
  }
  const ada = { name: 'Ada' };
  const card = { number: '0005', limit: 500 };

  it.each<[string, unknown, unknown]>([
    ['@Exclude() in a nested entity', new Order(), { user: ada }],
    ['a base class, toPlainOnly and groups', new Admin(), ada],
    ['@Transform', { cards: [new Card()] }, { cards: [card] }],
    ['@Exclude() on a class', [new Profile()], [{ city: 'London' }]],
    ['@Type on a plain object', new Review(), { author: ada }],
    ['an entity in the result of toJSON', { toJSON: () => ({ items: [new User()] }) }, { items: [ada] }],
    ['both the decorators and toJSON', new SpreadUser(), { ...card, kind: 'card' }],
    ['a toJSON that applies the decorators itself', new PlainCard(), card],
    ['entities that the toJSON of their parent has copied', new Team(), { members: [ada] }],
  ])('hides what the API hides by %s', async (_, data, expected) => {
    expect(await sent(data)).toEqual(expected);
  });

  it("hides the excluded fields in the relations of MikroORM's entities", async () => {
    class Seller extends User {
      constructor(readonly id: number) {
        super();
      }
    }
    class Shop {
      id = 7;
      owner = new Seller(1);
      founder = ref(new Seller(2));
      staff = new Collection<Seller>(this);
    }
    const primaryKey = { type: 'number', primary: true } as const;
    const sellerProperties = { id: primaryKey, name: { type: 'string' }, passwordHash: { type: 'string' } };
    const shopProperties = {
      id: primaryKey,
      owner: { kind: 'm:1', entity: () => Seller },
      founder: { kind: 'm:1', entity: () => Seller, ref: true },
      staff: { kind: 'm:n', entity: () => Seller },
    };
    const entities = [
      new EntitySchema<any>({ class: Seller, properties: sellerProperties }),
      new EntitySchema<any>({ class: Shop, properties: shopProperties }),
    ];
    keep(await MikroORM.init({ clientUrl: database.url, entities, connect: false }));
    const shop = new Shop();
    shop.staff.add(new Seller(3));
    shop.staff.populated();

    const [owner, founder, clerk] = [1, 2, 3].map((id) => ({ id, ...ada }));
    expect(JSON.stringify(shop).match(/passwordHash/g)).toHaveLength(3);
    expect(await sent({ shop, founder: shop.founder })).toEqual({
      shop: { id: 7, owner, founder, staff: [clerk] },
      founder,
    });
  });

  it('keeps what toJSON gives inside a class with decorators', async () => {
    class Line {
      @Exclude() cost = new Decimal('3');
      price = new Decimal('4.5');
    }
    class Invoice {
      @Expose({ name: 'line_items' }) @Type(() => Line) lines = [new Line()];
      @Expose({ name: 'link' }) url = new URL('https://shop.example/7');
      @Transform(({ value }: { value: Decimal }) => value.toFixed(2)) tax = new Decimal('0.9');
      @Transform(({ value }: { value: Decimal }) => value ?? null) tip = new Decimal('1');
      at = new Date(0);
      @Expose() get total(): Decimal {
        return this.tax.plus('4.5');
      }
    }
    expect(await sent(new Invoice())).toEqual({
      line_items: [{ price: '4.5' }],
      link: 'https://shop.example/7',
      tax: '0.90',
      tip: '1',
      at: '1970-01-01T00:00:00.000Z',
      total: '5.4',
    });
  });

  it('sends a row of Prisma with its computed field', async () => {
    const row = await readComputedRow(database);
    expect(await sent({ row })).toEqual({ row: { id: expect.any(String), handle: 'ada', mention: '@ada' } });
  });

  class Money {
    readonly #cents = 100;
    get cents(): number {
      return this.#cents;
    }
  }
  class Address {
    street?: string;
  }

  it.each([
    ['data', new Money()],
    ['data', new (class Price extends Money {})()],
    ['data.total', { total: new Money() }],
    ['data[0]', [new Money()]],
  ])('refuses %s if its getters would be lost in {}', async (path, data) => {
    expect((await refusal(sale({ data }))).message).toMatch(`${path} must have fields or a toJSON method`);
  });

  it("refuses an instance that exposes only some fields, because the serializer's strategy is unknown", async () => {
    class Account {
      @Expose() name = 'Ada';
      token? = 'secret';
    }
    class Session {
      account = new Account();
      toJSON(): object {
        return { account: structuredClone(this.account) };
      }
    }
    for (const data of [new Account(), { list: [Object.assign(new Account(), { token: undefined })] }, new Session()]) {
      expect((await refusal(sale({ data }))).message).toMatch(/Account.*"token".*Put @Exclude\(\) on the class/);
    }
  });

  it('sends an instance that has a rule for each field', async () => {
    class Account {
      @Expose() name = 'Ada';
      @Exclude() token = 'secret';
    }
    expect(await sent(new Account())).toEqual(ada);
  });

  it('sends an instance whose optional fields are not set', async () => {
    expect(await sent({ address: new Address() })).toEqual({ address: {} });
    expect(await sent(new Address())).toEqual({});
  });

  it('refuses an entity that contains itself', async () => {
    const user = new User();
    Object.assign(user, { team: { members: [user] } });
    expect((await refusal(sale({ data: user }))).message).toMatch('data.team.members[0] must not contain itself');
  });
});

describe('content', () => {
  const envelope = '{"type":"sale","timestamp":"2026-01-01T00:00:00.000Z","data":""}'.length;

  it('sends a body of exactly 1 MiB, and refuses one more byte with the name of the option', async () => {
    const data = 'ü'.repeat(1_000) + 'x'.repeat(mib - envelope - 2_000);
    const body = await bodyOf((await publish(sale({ data }))).id);
    expect([body.length, JSON.parse(body.toString()).data === data]).toEqual([mib, true]);
    const raw = Buffer.from(`"${'x'.repeat(mib - 2)}"`);
    expect((await bodyOf((await publish(sale({ data: undefined, body: raw }))).id)).equals(raw)).toBe(true);
    for (const [field, value] of Object.entries({ data: `${data}x`, body: Buffer.concat([raw, Buffer.from(' ')]) })) {
      expect(await refusal(sale({ [field]: value }))).toMatchObject({
        code: 'WEBHOOK_INPUT',
        field,
        message: expect.stringMatching(/1048576 bytes.*endpoints\.maxMessageSize/),
      });
    }
  });

  it('takes its limit from endpoints.maxMessageSize', async () => {
    const options = { keyring, eventTypes, endpoints: { maxMessageSize: 2 * mib } };
    const other = await startWebhooksApp(database.url, options, { workers: 0 });
    const send = (size: number) =>
      other.dataSource.transaction((tx) => other.module.get(Webhooks).publish(tx, sale({ data: 'x'.repeat(size) })));
    try {
      const { id } = (await send(2 * mib - envelope)) as any;
      expect(await bodyOf(id)).toHaveLength(2 * mib);
      await expect(send(2 * mib)).rejects.toThrow('2097152 bytes');
    } finally {
      await other.close();
    }
  });

  const cycle: any = { list: [] };
  cycle.list.push(cycle);

  it.each([
    [{ tags: new Set(['a']) }, 'data.tags must be a plain object or an array; got a Set'],
    [{ lines: [{ by: new Map() }] }, 'data.lines[0].by must be a plain object or an array; got a Map'],
    [{ total: NaN }, 'data.total must be a finite number'],
    [{ 'in €': Infinity }, 'data["in €"] must be a finite number'],
    [{ at: new Date(NaN) }, 'data.at must be a valid date'],
    [{ id: 1n }, 'data.id must be JSON; got a bigint'],
    [{ order: Promise.resolve() }, 'data.order must be a plain object or an array; got a Promise'],
    [[undefined], 'data[0] must be JSON'],
    [() => 1, 'data must be JSON; got a function'],
    [cycle, 'data.list[0] must not contain itself'],
    [JSON.parse('['.repeat(201) + ']'.repeat(201)), 'must not nest deeper than 200 levels'],
  ])('refuses data that JSON would change, with its path (%#)', async (data, words) => {
    const error = await refusal(sale({ data }));
    expect(error).toMatchObject({ code: 'WEBHOOK_INPUT', field: 'data', message: expect.stringContaining(words) });
    expect(await storedIds()).toEqual([]);
  });

  it('sends dates, class instances, U+0000 and large numbers as JSON.stringify does', async () => {
    class Line {
      price = 1e21;
    }
    const data = { at: new Date(0), line: new Line(), absent: undefined, 'a\0': 'b\0', bytes: Buffer.from('a') };
    const body = await bodyOf((await publish(sale({ data }))).id);
    expect(body.toString()).toContain(`"data":${JSON.stringify(data)}}`);
  });

  it('uses the toJSON that an application has given to BigInt', async () => {
    Reflect.set(BigInt.prototype, 'toJSON', function (this: bigint) {
      return String(this);
    });
    const { id } = await publish(sale({ data: { id: 7n } })).finally(() =>
      Reflect.deleteProperty(BigInt.prototype, 'toJSON'),
    );
    expect(JSON.parse((await bodyOf(id)).toString()).data).toEqual({ id: '7' });
  });

  it('replaces half of an emoji by U+FFFD, in values and keys', async () => {
    const cut = 'Hi 😀'.slice(0, 4);
    const data = { title: cut, [cut]: ['\ude00😀', '\\ud83d', `\\${cut.at(-1)}`] };
    const { id } = await publish(sale({ data, key: 'cut' }));
    const sent = JSON.parse((await bodyOf(id)).toString()).data;
    expect(sent).toEqual({ title: 'Hi \ufffd', 'Hi \ufffd': ['\ufffd😀', '\\ud83d', '\\\ufffd'] });
    expect(await publish(sale({ data, key: 'cut' }))).toEqual({ id, duplicate: true });
  });
});

describe('keys and subjects', () => {
  it.each(['auth0|abc123/paid', '#1001', 'ada@example.com paid', '注'.repeat(255)])('takes %s', async (text) => {
    const { id } = await publish(sale({ key: text, subject: text }));
    expect(await publish(sale({ key: text, subject: text }))).toEqual({ id, duplicate: true });
    expect(await storedIds({ subject: text })).toEqual([id]);
  });

  it.each(['', 'x'.repeat(256), 'a\0', '\ud83d', 10.01])('refuses what PostgreSQL can’t store (%#)', async (text) => {
    for (const field of ['key', 'subject']) {
      expect(await refusal(sale({ [field]: text }))).toMatchObject({ code: 'WEBHOOK_INPUT', field });
    }
    await expect(storedIds({ subject: text })).rejects.toMatchObject({ code: 'WEBHOOK_INPUT', field: 'subject' });
  });

  it('lists the messages of a subject page by page, however many others are newer', async () => {
    const wanted: any[] = await publish(Array.from({ length: 55 }, () => sale({ subject: 'ord_1' })));
    await publish([sale({ subject: 'ORD_1' }), ...Array.from({ length: 60 }, () => sale())]);
    const own = webhooks.of(tenant);
    const first = await own.messages({ subject: 'ord_1' });
    const second = await own.messages({ subject: 'ord_1', before: first.next! });
    expect([...first.items, ...second.items].map(({ id }) => id)).toEqual(wanted.map(({ id }) => id).toReversed());
    expect([first.items[0]!.subject, second.next]).toEqual(['ord_1', undefined]);
    expect((await own.messages()).items[0]!.subject).toBeUndefined();
    expect((await webhooks.of('another').messages({ subject: 'ord_1' })).items).toEqual([]);
  });

  it('gives the key of a message that was stored without its deliveries to the next message', async () => {
    await database.query(
      `INSERT INTO deliveries.webhook_messages (tenant, id, type, deliveries, key, body) VALUES ($1, $2, 'sale', ARRAY[$2::uuid], 'k', 'x')`,
      [tenant, v7()],
    );
    const { id, duplicate } = await publish(sale({ key: 'k' }));
    expect([duplicate, await storedIds()]).toEqual([false, [id]]);
    await bodyOf(id);
  });

  it('keeps the key of a message whose deliveries and attempts were deleted', async () => {
    const { id } = await publish(sale({ key: 'k' }));
    await until('it is accepted', async () => (await storedIds({ state: 'accepted' })).length === 1);
    await database.query('DELETE FROM deliveries.deliveries WHERE tenant = $1', [tenant]);
    await database.query('DELETE FROM deliveries.webhook_attempts');
    expect(await publish(sale({ key: 'k' }))).toEqual({ id, duplicate: true });
  });
});

describe('a list', () => {
  it('returns a result for each message, in order', async () => {
    const earlier = await publish(sale({ key: 'earlier' }));
    const twice = sale({ key: 'twice', data: 2 });
    const results = await publish([
      sale({ data: 0 }),
      sale({ type: 'refund' }),
      twice,
      sale({ key: 'earlier' }),
      twice,
    ]);
    expect(results).toEqual([
      { id: expect.any(String), duplicate: false },
      { id: undefined, duplicate: false },
      { id: expect.any(String), duplicate: false },
      { id: earlier.id, duplicate: true },
      { id: results[2].id, duplicate: true },
    ]);
    expect(await storedIds()).toEqual([results[2].id, results[0].id, earlier.id]);
    for (const index of [0, 2]) expect(JSON.parse((await bodyOf(results[index].id)).toString()).data).toBe(index);
    expect(await publish([])).toEqual([]);
  });

  it('stores nothing if one message is refused', async () => {
    const { id } = await publish(sale({ key: 'earlier' }));
    const others = [sale(), sale({ key: 'free' })];
    for (const data of [1, 'x'.repeat(10_000)]) {
      const error = await refusal([...others, sale({ key: 'earlier', data })]);
      expect(error).toMatchObject({ code: 'WEBHOOK_KEY', messageId: id });
    }
    expect((await refusal([...others, sale({ data: { total: NaN } })])).message).toContain('messages[2].data.total');
    expect((await refusal([...others, sale({ key: 'free', data: 1 })])).message).toContain('messages[2].key');
    expect((await refusal([...others, null])).message).toContain('messages[2] must be an object');
    expect(await storedIds()).toEqual([id]);
    expect(await database.query('SELECT FROM deliveries.deliveries WHERE tenant = $1', [tenant])).toHaveLength(1);
  });

  it('waits for an open transaction with one of its keys, and stores the other messages once', async () => {
    const commit = gate();
    let first: unknown;
    const open = app.dataSource.transaction(async (tx) => {
      first = await webhooks.publish(tx, sale({ key: 'b' }));
      await commit.passed;
    });
    await until('the first has the key', () => first);
    const list = publish([sale({ key: 'c' }), sale({ key: 'b' }), sale({ key: 'a' }), sale()]);
    const waiting = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`;
    await until('the list waits', async () => (await database.query(waiting)).length === 1);
    commit.open();
    await open;
    const results: any[] = await list;
    expect(results.map(({ duplicate }) => duplicate)).toEqual([false, true, false, false]);
    expect((await storedIds()).toSorted(byText)).toEqual(results.map(({ id }) => id).toSorted(byText));
    expect(await database.query('SELECT FROM deliveries.deliveries WHERE tenant = $1', [tenant])).toHaveLength(4);
  });
});

it.each([1, -1])('dates messages by the database while the clock of the process is off by %i year', async (years) => {
  const ids = [(await publish(sale())).id];
  const [wall, monotonic] = [Date.now, performance.now.bind(performance)];
  const off = years * 365 * 86_400_000;
  // A process without workers, whose timers the clock would upset.
  const other = await startWebhooksApp(database.url, { keyring, eventTypes }, { workers: 0 });
  const publishThere = async () =>
    ((await other.dataSource.transaction((tx) => other.module.get(Webhooks).publish(tx, sale()))) as any).id;
  try {
    await other.dataSource.transaction(async (tx) => {
      const clocks = [
        jest.spyOn(Date, 'now').mockImplementation(() => wall() + off),
        jest.spyOn(performance, 'now').mockImplementation(() => monotonic() + off),
      ];
      const call = other.module.get(Webhooks).publish(tx, sale());
      for (const clock of clocks) clock.mockRestore();
      ids.push(((await call) as any).id);
    });
    ids.push(await publishThere());
  } finally {
    await other.close();
  }
  const { items } = await webhooks.of(tenant).messages();
  expect(items.map(({ id }) => id).toSorted(byText)).toEqual(ids.toSorted(byText));
  for (const { id, createdAt } of items) {
    expect(Math.abs(createdAt.getTime() - Date.now())).toBeLessThan(600_000);
    expect(JSON.parse((await bodyOf(id)).toString()).timestamp).toBe(createdAt.toISOString());
  }
});

function byText(a: unknown, b: unknown): number {
  return String(a).localeCompare(String(b));
}
