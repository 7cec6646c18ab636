// Nest calls no lifecycle hook in an application that only starts its microservices, so no worker starts either.
import { Controller, Global, Inject, Logger, Module, type ModuleMetadata, Scope } from '@nestjs/common';
import { ModuleRef, NestFactory, REQUEST } from '@nestjs/core';
import { ClientProxyFactory, MessagePattern, Transport } from '@nestjs/microservices';
import { DeliveriesModule, DeliveryRecorder } from 'nest-deliveries';
import type { AddressInfo, Server } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { firstValueFrom } from 'rxjs';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { hostDatabase, testPace } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';

const fixture = useApp({ database: 'shared' });
const paid = orderPaid({ orderId: '1' });
let warnings: string[];

beforeEach(() => {
  warnings = [];
  jest.spyOn(Logger.prototype, 'warn').mockImplementation((text) => void warnings.push(String(text)));
});
afterEach(() => fixture.database.truncate('deliveries.deliveries'));

@Controller()
class Payments {
  constructor(@Inject(DeliveryRecorder) private readonly recorder: DeliveryRecorder) {}

  @MessagePattern('pay')
  pay() {
    return this.recorder.emit(paid);
  }
}

/** Providers of which Nest never creates an instance at the start, or whose value is missing. */
const withoutInstances = [
  { provide: 'request', scope: Scope.REQUEST, useFactory: () => ({}) },
  { provide: 'transient', scope: Scope.TRANSIENT, useFactory: () => ({}) },
  { provide: 'user', inject: [REQUEST, 'request', 'transient'], useFactory: () => ({}) },
  { provide: 'cart', inject: ['user'], useFactory: () => ({}) },
  { provide: 'alias', useExisting: 'cart' },
  { provide: 'value', useValue: undefined },
  { provide: 'result', useFactory: () => undefined },
];

async function create({ imports = [], providers = [] }: ModuleMetadata = {}) {
  @Module({
    imports: [...imports, DeliveriesModule.forRoot({ ...testPace, connection: fixture.database.url })],
    controllers: [Payments],
    providers: [handlerOf(orderPaid, { name: 'crm' }), ...withoutInstances, ...providers],
  })
  class Shop {}
  return fixture.keep(await NestFactory.create(Shop, { logger: false, abortOnError: false }));
}

async function startMicroservice() {
  const app = await create();
  const service = app.connectMicroservice({ transport: Transport.TCP, options: { host: '127.0.0.1', port: 0 } });
  await app.startAllMicroservices();
  const { port } = service.unwrap<Server>().address() as AddressInfo;
  const client = fixture.keep(
    ClientProxyFactory.create({ transport: Transport.TCP, options: { host: '127.0.0.1', port } }),
  );
  return { app, pay: () => firstValueFrom(client.send('pay', {})) };
}

const warning = expect.stringContaining('app.init()');

it('warns once if an application records after only startAllMicroservices, and sends after app.init()', async () => {
  const { app, pay } = await startMicroservice();

  await pay();
  await pay();

  expect(warnings).toEqual([warning]);
  await app.init();
  expect(await fixture.ended()).toMatchObject([{ status: 'succeeded' }, { status: 'succeeded' }]);
});

it('does not warn if app.init() follows startAllMicroservices', async () => {
  const { app, pay } = await startMicroservice();
  await app.init();

  await pay();

  expect(warnings).not.toContainEqual(warning);
});

it("warns if a script records in TypeORM's transaction without app.init()", async () => {
  const recorder = (await create({ imports: [hostDatabase(fixture.database.url)] })).get(DeliveryRecorder);

  await recorder.transaction((tx) => recorder.record(tx, paid));

  expect(warnings).toEqual([warning]);
});

it("does not warn of an event from a factory, or from a global module's onModuleInit", async () => {
  @Global()
  @Module({})
  class Seeds {
    constructor(@Inject(DeliveryRecorder) private readonly recorder: DeliveryRecorder) {}

    async onModuleInit() {
      await this.recorder.emit(paid);
    }
  }
  // The pause lets Nest create the channel of the handlers.
  const useFactory = (recorder: DeliveryRecorder) => nextTurn().then(() => recorder.emit(paid));
  const app = await create({
    imports: [Seeds],
    providers: [{ provide: 'seed', inject: [DeliveryRecorder], useFactory }],
  });

  await app.init();

  expect(await fixture.ended()).toHaveLength(2);
  expect(warnings).not.toContainEqual(warning);
});

// Since NestJS 12.8, such a module starts before all of ours, because it injects nothing from them.
it('does not warn of an event from a global module that looks the recorder up', async () => {
  @Global()
  @Module({})
  class Seeds {
    constructor(@Inject(ModuleRef) private readonly moduleRef: ModuleRef) {}

    async onModuleInit() {
      await this.moduleRef.get(DeliveryRecorder, { strict: false }).emit(paid);
    }
  }
  const app = await create({ imports: [Seeds] });

  await app.init();

  expect(await fixture.ended()).toHaveLength(1);
  expect(warnings).not.toContainEqual(warning);
});
