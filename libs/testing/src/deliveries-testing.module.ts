// The testing module is added to the application's modules and replaces none. Nest can only override a dynamic module
// with the exact object that was imported, which applications rarely export. Instead, the testing module switches the
// workers to manual mode before they start.
import { type DynamicModule, Inject, Injectable, Module, type OnModuleInit, type Provider } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import { deliveriesToken, DeliveryOperations, DeliveryRecorder, DeliveryWorkers } from '../../deliveries/src';
import { DeliveryHandlers } from '../../handlers/src';
import { keepNames } from '../../options/src';
import { QueueSeam } from '../../queue/src';
import { DeliveriesTester } from './deliveries-tester';
import { refuseProduction } from './refuse-production';

// The injection token of `DeliveriesTester` is derived from its name while this file loads.
keepNames({ DeliveriesTester });

/** A provider that records whether `app.init()` was called. */
class Start implements OnModuleInit {
  /** Whether Nest has initialized the module. */
  isInitialized = false;

  onModuleInit(): void {
    this.isInitialized = true;
  }
}

/**
 * Returns the providers and exports of a module that offers a `DeliveriesTester`.
 *
 * @param mode `manual` keeps the workers from starting
 * @param name the name of the `DeliveriesModule`; undefined for the one without a name
 */
function testerModuleMetadata(
  mode: 'manual' | 'workers',
  name?: string,
): Required<Pick<DynamicModule, 'providers' | 'exports'>> {
  const token = deliveriesToken(DeliveriesTester, name);

  // The class is declared here, because its tokens depend on the name.
  @Injectable()
  class TesterParts {
    constructor(
      @Inject(deliveriesToken(DeliveryWorkers, name)) readonly workers: DeliveryWorkers,
      @Inject(deliveriesToken(DeliveryRecorder, name)) readonly recorder: DeliveryRecorder,
      @Inject(deliveriesToken(DeliveryOperations, name)) readonly operations: DeliveryOperations,
      @Inject(deliveriesToken(QueueSeam, name)) readonly seam: QueueSeam,
      @Inject(deliveriesToken(DeliveryHandlers, name)) readonly handlers: DeliveryHandlers,
    ) {}
  }

  const tester: Provider = {
    provide: token,
    inject: [TesterParts, ModuleRef, Start],
    useFactory: (parts: TesterParts, ref: ModuleRef, start: Start) => {
      const { workers, recorder, operations, seam, handlers } = parts;
      // Providers are created before the workers start, which happens when the application is bootstrapped.
      if (mode === 'manual') workers.byHand();
      workers.inTests();
      seam.checkAtStart(() => refuseProduction(seam));
      const handlerNames = (): string[] => handlers.all().map((each) => each.name);
      const isStarted = (): boolean => start.isInitialized;
      return new DeliveriesTester(workers, recorder, operations, seam, ref, mode, handlerNames, isStarted);
    },
  };
  const byClass: Provider[] = name === undefined ? [{ provide: DeliveriesTester, useExisting: token }] : [];
  return {
    providers: [tester, TesterParts, Start, ...byClass],
    exports: [token, ...byClass.map(() => DeliveriesTester)],
  };
}

/**
 * Import it next to the application's modules in a test: `Test.createTestingModule({ imports: [AppModule,
 * DeliveriesTestingModule] })`. It stops the workers of `DeliveriesModule` from starting, so nothing is sent until the
 * test calls `drain()`. `app.get(DeliveriesTester)` sends and inspects deliveries and moves the clock.
 */
@Module(testerModuleMetadata('manual'))
export class DeliveriesTestingModule {
  /**
   * Provides the tester for a named `DeliveriesModule`, and stops its workers from starting. Get the tester with
   * `app.get(deliveriesToken(DeliveriesTester, name))`.
   */
  static forModule(name: string): DynamicModule {
    // A separate class, since Nest merges the metadata of this class's decorator into a dynamic module.
    return { module: Testing, ...testerModuleMetadata('manual', name) };
  }

  /**
   * Provides the tester in an application whose workers run as in production.
   *
   * @param name as in {@link forModule}. Default: the module without a name
   */
  static withWorkers(name?: string): DynamicModule {
    return { module: Testing, ...testerModuleMetadata('workers', name) };
  }
}

/** The empty module class behind `forModule` and `withWorkers`. */
@Module({})
class Testing {}
