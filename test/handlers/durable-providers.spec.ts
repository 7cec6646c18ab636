// Nest's recipe for tenants: a strategy reads the tenant from the request, and durable providers live once for each.
import { Inject, Injectable, Scope, type Type } from '@nestjs/common';
import { type ContextId, ContextIdFactory, REQUEST } from '@nestjs/core';
import { deliveryEvent, DeliveryHandler } from 'nest-deliveries';
import { useHandlers } from '../support/handlers/handlers';
import { noWorkers, sendAll } from '../support/handlers/jobs';

const fixture = useHandlers();
const eventOf = (type: string) => deliveryEvent<{ tenant: string }>(type);
const connections: string[] = [];
const seen: string[] = [];

beforeAll(() => {
  const contexts = new Map<string, ContextId>();
  ContextIdFactory.apply({
    attach(contextId, request: any) {
      const tenant = request.headers['x-tenant'];
      if (!contexts.has(tenant)) contexts.set(tenant, ContextIdFactory.create());
      return { resolve: (info) => (info.isTreeDurable ? contexts.get(tenant)! : contextId), payload: { tenant } };
    },
  });
});
afterAll(() => ContextIdFactory.apply(undefined as never));
afterEach(() => void (seen.length = 0));

@Injectable({ scope: Scope.REQUEST, durable: true })
class Connection {
  readonly tenant: string;

  constructor(@Inject(REQUEST) request: any) {
    this.tenant = request.tenant;
    connections.push(this.tenant);
  }
}

function classOf(name: string, decorator: ClassDecorator): Type {
  class Report {
    constructor(@Inject(Connection) private readonly connection: Connection) {}

    @DeliveryHandler(eventOf(name), { name })
    write({ tenant }: { tenant: string }): void {
      seen.push(`${tenant} reads ${this.connection.tenant}`);
    }
  }
  decorator(Report);
  return Report;
}

const app = fixture.share(() =>
  fixture.start(
    [
      Connection,
      classOf('durable', Injectable()),
      classOf('own', Injectable({ scope: Scope.REQUEST, durable: false })),
    ],
    { ...noWorkers, handlers: { request: ({ payload }) => ({ headers: { 'x-tenant': payload.tenant } }) } },
  ),
);

it.each(['durable', 'own'])("gives each attempt its tenant's one connection, in a %s tree", async (name) => {
  for (const tenant of ['ada', 'bob', 'ada', 'bob']) {
    await app().recorder.emit(eventOf(name)({ tenant }));
    await sendAll(app());
  }

  expect(seen).toEqual(['ada reads ada', 'bob reads bob', 'ada reads ada', 'bob reads bob']);
  expect(connections).toEqual(['ada', 'bob']);
});
