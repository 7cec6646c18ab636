// Stored JSON has lost its class, so nothing could hide a field of it later, for example when a handler publishes it.
import { Collection, EntitySchema, MikroORM } from '@mikro-orm/postgresql';
import { Exclude, Expose, instanceToPlain, Transform, Type } from 'class-transformer';
import { deliveryEvent, InvalidDraftError } from 'nest-deliveries';
import { handlerOf, useHandlers } from '../support/handlers/handlers';
import { noWorkers, sendAll } from '../support/handlers/jobs';
import { tablesContaining } from '../support/tables-containing';

const fixture = useHandlers();
const happened = deliveryEvent<unknown>('happened');
const withHandler = fixture.shareHandler((run: (payload: unknown, delivery: any) => unknown) =>
  fixture.start([handlerOf(happened, { name: 'log' }, (payload, { delivery }) => run(payload, delivery))], noWorkers),
);

class User {
  name = 'Ada';
  @Exclude() passwordHash?: string = 'CANARY';
}
class Admin extends User {}
class UserWithGetter extends User {
  get initial(): string {
    return this.name.charAt(0);
  }
}
class SerializedUser extends User {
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
class SignedUp {
  get user(): User {
    return new User();
  }
}
class Review {
  @Type(() => User) authors = [{ name: 'Ada', passwordHash: 'CANARY' }];
}
class Ticket {
  @Expose({ groups: ['staff'] }) note = 'CANARY';
}
class Login {
  @Exclude({ toPlainOnly: true }) password = 'CANARY';
}
@Exclude()
class Profile {
  @Expose() city = 'London';
  birthday?: string = 'CANARY';
}
class Account {
  @Expose() name = 'Ada';
  token = 'CANARY';
}

/** An entity that was loaded without one of its columns. */
function without<Entity extends object>(entity: Entity, field: keyof Entity): Entity {
  delete entity[field];
  return entity;
}

it.each<[string, unknown, string]>([
  ['an entity', new User(), 'event.payload must not be an instance of User, which hides "passwordHash"'],
  ['an entity without its hash', without(new User(), 'passwordHash'), 'User, which hides "passwordHash"'],
  ['an entity in a list', { users: [new User()] }, 'event.payload.users[0] must not be an instance of User'],
  ['a subclass', new Admin(), 'Admin, which hides "passwordHash"'],
  ['an entity with a getter', new UserWithGetter(), 'UserWithGetter, which hides "passwordHash"'],
  ['an entity with toJSON', new SerializedUser(), 'SerializedUser, which hides "passwordHash"'],
  ['an entity that toJSON has copied', new Team(), 'event.payload.members[0] must not be an instance of User'],
  ['an entity from a getter', new SignedUp(), 'event.payload.user must not be an instance of User'],
  ['a plain object under @Type()', new Review(), 'Review, which hides "authors.passwordHash"'],
  ['a field for a group', new Ticket(), 'Ticket, which hides "note"'],
  ['a field with toPlainOnly', new Login(), 'Login, which hides "password"'],
  ['a class with @Exclude()', new Profile(), 'Profile, which hides "birthday"'],
  ['that class without the field', without(new Profile(), 'birthday'), 'Profile, which hides all fields without'],
  ['a class that exposes only some fields', new Account(), 'Account, which hides "token"'],
])('refuses %s, and stores nothing', async (_, payload, message) => {
  const emitted = withHandler().recorder.emit(happened(payload));

  await expect(emitted).rejects.toThrow(InvalidDraftError);
  await expect(emitted).rejects.toThrow(message);
  await expect(emitted).rejects.toThrow('Pass a plain object');
  expect(await tablesContaining(fixture.database, 'CANARY')).toEqual([]);
});

it("refuses an entity in a relation of MikroORM, whose toJSON doesn't know the decorators", async () => {
  class Seller extends User {
    id = 1;
  }
  class Shop {
    id = 7;
    staff = new Collection<Seller>(this);
  }
  const id = { type: 'number', primary: true } as const;
  const entities = [
    new EntitySchema<any>({ class: Seller, properties: { id, passwordHash: { type: 'string' } } }),
    new EntitySchema<any>({ class: Shop, properties: { id, staff: { kind: 'm:n', entity: () => Seller } } }),
  ];
  fixture.keep(await MikroORM.init({ clientUrl: fixture.database.url, entities, connect: false }));
  const shop = new Shop();
  shop.staff.add(new Seller());
  shop.staff.populated();

  await expect(withHandler().recorder.emit(happened(shop))).rejects.toThrow('event.payload.staff[0] must not be');
});

it('refuses such an entity as an output, which a browser would get', async () => {
  const app = withHandler((_, delivery) => app.operations.setOutput(delivery, new User()));
  await app.recorder.emit(happened(1));
  await app.workers.sendDue();

  expect(fixture.errors).toEqual([expect.stringContaining('User, which hides "passwordHash"')]);
});

class Line {
  @Transform(({ value }: { value: string }) => value.trim()) sku = 'lamp';
}
class OrderDto {
  @Type(() => Line) lines = [new Line(), { sku: 'desk' }];
}
class WhitelistDto {
  @Expose() name = 'Ada';
  @Expose() note?: string;
}
class RenamedDto {
  @Expose({ name: 'first_name' }) firstName = 'Ada';
  @Expose({ toClassOnly: true }) age = 36;
  @Exclude({ toClassOnly: true }) id = 7;
}
class Person {
  name = 'Ada';
  @Expose() get initial(): string {
    return 'A';
  }
}
@Expose()
class Open extends Account {
  override token = 'public';
}

it.each<[string, unknown, object]>([
  ['only @Type() and @Transform()', new OrderDto(), { lines: [{ sku: 'lamp' }, { sku: 'desk' }] }],
  ['@Expose() on all fields', new WhitelistDto(), { name: 'Ada' }],
  ['rules only for names and input', new RenamedDto(), { firstName: 'Ada', age: 36, id: 7 }],
  ['@Expose() on a getter', new Person(), { name: 'Ada', initial: 'A' }],
  ['@Expose() on the class', new Open(), { name: 'Ada', token: 'public' }],
])('takes a class with %s', async (_, payload, expected) => {
  const got: unknown[] = [];
  const app = withHandler((stored) => void got.push(stored));
  await app.recorder.emit(happened(payload));
  await sendAll(app);

  expect(got).toEqual([expected]);
});
