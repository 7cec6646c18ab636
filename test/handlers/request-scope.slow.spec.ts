import { inspect } from 'node:util';
import { Controller, Inject, Injectable, Module, Scope, type Type } from '@nestjs/common';
import { ContextIdFactory, ModuleRef, REQUEST } from '@nestjs/core';
import { deliveryEvent, DeliveryHandler, type Handling } from 'nest-deliveries';
import { rarePolls } from '../support/deliveries-app';
import { increment, useHandlers } from '../support/handlers/handlers';

const fixture = useHandlers();
const eventOf = (type: string) => deliveryEvent<{ field?: string; request?: unknown }>(type);

/** What a handler has seen in each of its attempts. */
const calls: { instance: object; session: Session; handling: Handling<unknown> }[] = [];
let failingConstructions = 0;
/** The values that the handler `read` has read, and what `handlers.request` has got. */
const values: unknown[] = [];
const asked: object[] = [];
afterEach(() => void (calls.length = values.length = asked.length = 0));

@Injectable()
class Session {
  constructor(@Inject(REQUEST) readonly request: any) {
    if (failingConstructions === 0) return;
    failingConstructions -= 1;
    throw new Error('The session could not be opened.');
  }
}

/** A class that depends on `Session`, and whose handler has the name of its event. */
function classOf(name: string, decorator: ClassDecorator = Injectable(), options = {}): Type {
  class Provider {
    constructor(@Inject(Session) private readonly session: Session) {}

    @DeliveryHandler(eventOf(name), { name, ...options })
    handle(_: unknown, handling: Handling<unknown>): void {
      calls.push({ instance: this, session: this.session, handling });
    }
  }
  decorator(Provider);
  return Provider;
}

@Injectable()
class Orders {
  constructor(
    @Inject(Session) private readonly session: Session,
    @Inject(ModuleRef) private readonly modules: ModuleRef,
  ) {}

  @DeliveryHandler(eventOf('read'), { name: 'read', maxAttempts: 1 })
  read({ field }: { field?: string }): void {
    values.push(this.session.request?.[field!]);
  }

  @DeliveryHandler(eventOf('count'), { name: 'count', transactional: true })
  async count(): Promise<void> {
    await this.session.request.tx.query(increment);
  }

  @DeliveryHandler(eventOf('resolve'), { name: 'resolve' })
  async resolve(_: unknown, handling: Handling<unknown>): Promise<void> {
    const session = await this.modules.resolve(Session, ContextIdFactory.getByRequest(this.session.request));
    if (session === this.session) calls.push({ instance: this, session, handling });
  }
}

const FromFactory = classOf('factory');

@Module({
  controllers: [classOf('controller', Controller())],
  providers: [
    Session,
    Orders,
    classOf('dependency'),
    classOf('scoped', Injectable({ scope: Scope.REQUEST })),
    classOf('transient', Injectable({ scope: Scope.TRANSIENT })),
    classOf('batch', Injectable(), { batchSize: 10, batchRetries: true, tenant: 'all' }),
    { provide: 'token', useClass: classOf('token') },
    { provide: 'alias', useExisting: Orders },
    { provide: FromFactory, useFactory: (session: Session) => new FromFactory(session), inject: [Session] },
  ],
})
class OrdersModule {}

// This provider has the token of a handler's class in another module.
const app = fixture.share(() =>
  fixture.start([{ provide: 'token', useValue: {} }], {
    ...rarePolls,
    imports: [OrdersModule],
    handlers: { request: async (attempt) => (asked.push(attempt), attempt.payload.request) },
  }),
);

it.each(['dependency', 'scoped', 'transient', 'controller', 'token', 'factory', 'batch'])(
  'creates a handler and its dependencies for each attempt, with the fields of its Handling in REQUEST: %s',
  async (name) => {
    for (const count of [1, 2]) {
      await app().recorder.emit(eventOf(name)({}));
      await fixture.reach(count);
    }
    expect(calls.map(({ session, handling }) => session.request.signal === handling.signal)).toEqual([true, true]);
    expect(calls[1]!.session.request.delivery).toBe(calls[1]!.handling.delivery);
    expect(asked[1]).toMatchObject({ handler: name, payload: {}, event: { type: name }, attempt: 1 });
    expect(calls[0]!.instance).not.toBe(calls[1]!.instance);
  },
);

it('retries an attempt in which a constructor throws', async () => {
  failingConstructions = 1;
  await app().recorder.emit(eventOf('dependency')({}));
  expect(await fixture.ended()).toMatchObject([{ status: 'succeeded', attempts: 2 }]);
  expect(fixture.errors).toEqual([expect.stringContaining('The session could not be opened.')]);
});

it('gives a dependency the transaction of the attempt', async () => {
  await app().recorder.emit(eventOf('count')({}));
  await fixture.reach(1);
  expect(await fixture.counter()).toBe(1);
});

it('lets ContextIdFactory.getByRequest find the context of the attempt', async () => {
  await app().recorder.emit(eventOf('resolve')({}));
  await fixture.reach(1);
  expect(calls).toHaveLength(1);
});

it.each(['user', 'headers', 'tenantId', 'raw', 'ip'])('fails an attempt that reads request.%s', async (field) => {
  await app().recorder.emit(eventOf('read')({ field }));
  expect(await fixture.ended()).toMatchObject([{ status: 'failed' }]);
  expect(fixture.errors).toEqual([expect.stringMatching(`REQUEST has no "${field}".*handlers.request`)]);
});

it.each([
  ['user', { user: { id: 7 } }, { id: 7 }],
  ['user', { user: null }, null],
  ['tx', {}, undefined],
  ['then', {}, undefined],
])('reads request.%s, if handlers.request returns %j', async (field, request, value) => {
  await app().recorder.emit(eventOf('read')({ field, request }));
  await fixture.reach(1);
  expect(values).toEqual([value]);
});

it('lets code ask REQUEST for a field, add one, and log it', async () => {
  await app().recorder.emit(eventOf('dependency')({ request: { user: 'ada' } }));
  await fixture.reach(1);
  const { request } = calls[0]!.session;
  request.locale = 'de';

  expect(['delivery' in request, 'headers' in request, request.locale]).toEqual([true, false, 'de']);
  expect(JSON.parse(JSON.stringify(request))).toMatchObject({ user: 'ada', attempt: 1 });
  expect(inspect(request)).toContain("user: 'ada'");
});

it('fails an attempt for which handlers.request returns no object', async () => {
  await app().recorder.emit(eventOf('read')({ field: 'user', request: 'ada' }));
  expect(await fixture.ended()).toMatchObject([{ status: 'failed' }]);
  expect(fixture.errors).toEqual([expect.stringContaining('handlers.request must return an object')]);
});

it('does not start with handlers.request and a batch that may mix customers', async () => {
  const batch = classOf('mixed', Injectable(), { batchSize: 10, batchRetries: true });
  await expect(fixture.start([Session, batch], { handlers: { request: () => ({ user: undefined }) } })).rejects.toThrow(
    'batchSize needs a tenant, because handlers.request sees only the first payload',
  );
});
