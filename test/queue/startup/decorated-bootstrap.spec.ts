import { Global, Injectable, Module, SetMetadata } from '@nestjs/common';
import { DiscoveryModule, DiscoveryService, Reflector } from '@nestjs/core';
import { DeliveriesModule } from 'nest-deliveries';
import { compileApp, testPace } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';

const { database } = useApp({ database: 'shared' });

class Rates {
  readonly heard: string[] = [];

  @SetMetadata('event', 'rates.changed')
  onApplicationBootstrap(currency = 'all'): number {
    return this.heard.push(currency);
  }
}

/** Like `@nestjs/event-emitter`, calls `explore` in a bootstrap hook that runs before that of `Rates`. */
async function start<T>(explore: (rates: Rates) => T): Promise<{ rates: Rates; found: T }> {
  let found!: T;
  @Injectable()
  class Explorer {
    constructor(private readonly discovery: DiscoveryService) {}

    onApplicationBootstrap(): void {
      found = explore(this.discovery.getProviders().find(({ metatype }) => metatype === Rates)!.instance);
    }
  }
  @Global()
  @Module({ imports: [DiscoveryModule], providers: [Explorer] })
  class ExplorerModule {}
  const imports = [ExplorerModule, DeliveriesModule.forRoot({ ...testPace, connection: database.url })];
  const app = await (await compileApp({ imports, providers: [Rates] })).init();
  await app.close();
  return { rates: app.get(Rates), found };
}

describe('an onApplicationBootstrap that another module discovers', () => {
  it('has its name and the metadata of its decorators', async () => {
    const { found } = await start((rates) => {
      const method = Reflect.get(rates, 'onApplicationBootstrap');
      return [method.name, new Reflector().get('event', method), Reflect.getOwnMetadata('event', method)];
    });
    expect(found).toEqual(['onApplicationBootstrap', 'rates.changed', 'rates.changed']);
  });

  it('gets its arguments and returns its result, before and after Nest has called it', async () => {
    const { rates, found } = await start((each) => {
      const listener = each.onApplicationBootstrap.bind(each);
      return { listener, early: listener('EUR') };
    });
    expect([found.early, found.listener('USD')]).toEqual([1, 3]);
    expect(rates.heard).toEqual(['EUR', 'all', 'USD']);
  });

  it('keeps the wrapper that the module puts around it', async () => {
    const { rates } = await start((each) => {
      const inner = each.onApplicationBootstrap.bind(each);
      each.onApplicationBootstrap = (...given) => (each.heard.push('wrapper'), inner(...given));
    });
    rates.onApplicationBootstrap('EUR');
    expect(rates.heard).toEqual(['wrapper', 'all', 'wrapper', 'EUR']);
  });
});
