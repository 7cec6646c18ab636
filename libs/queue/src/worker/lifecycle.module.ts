import {
  Module,
  type OnApplicationBootstrap,
  type OnApplicationShutdown,
  type OnModuleDestroy,
  type OnModuleInit,
  type Type,
} from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { postponeShutdown } from '../process/postpone-shutdown';
import { watchBootstraps } from '../process/slow-bootstraps';
import { Queue } from '../queue';
import { DeliveryWorkers } from './delivery-workers';

type ModuleEntry = NonNullable<ReturnType<ModulesContainer['get']>>;

/** The first module that NestJS 10 destroys. */
@Module({})
class FarthestModule implements OnModuleDestroy {
  constructor(private readonly modules: ModulesContainer) {}

  async onModuleDestroy(): Promise<void> {
    await instancesOf(this.modules, LifecycleModule)[0]?.stopAhead?.();
  }
}

/**
 * Starts the workers of all `DeliveriesModule`s after every other provider, and stops them before any is destroyed,
 * because channels may need it for their sends. The modules that import this one start before the application's and
 * close after them, so that its hooks can record events.
 *
 * Nest starts modules by descending distance from the root module. From version 11 on, global modules are the farthest,
 * and the shutdown has the reverse order. Version 10 has neither rule.
 */
@Module({ imports: [FarthestModule] })
export class LifecycleModule implements OnModuleInit, OnApplicationBootstrap, OnModuleDestroy, OnApplicationShutdown {
  private readonly importers: readonly ModuleEntry[];
  private postponed: ReturnType<typeof postponeShutdown>[] = [];
  private isDestroyed = false;

  constructor(private readonly modules: ModulesContainer) {
    const all = [...modules.values()];
    const own = all.find(({ metatype }) => metatype === LifecycleModule)!;
    own.distance = -1;
    all.find(({ metatype }) => metatype === FarthestModule)!.distance = Infinity;
    this.importers = all.filter(({ imports }) => imports.has(own));
    for (const each of this.importers) each.distance = Number.MAX_VALUE;
  }

  onModuleInit(): void {
    if (instancesOf(this.modules, Queue).some(({ options }) => !options?.passive)) watchBootstraps(this.modules, this);
  }

  async onApplicationBootstrap(): Promise<void> {
    await Promise.all(instancesOf(this.modules, Queue).map(async ({ start }) => start?.complete()));
  }

  /** Does nothing unless Nest shuts modules down in the order of their start, which makes this one the last. */
  async stopAhead(): Promise<void> {
    if (this.isDestroyed) return;
    this.postponed = this.importers.map(postponeShutdown).toReversed();
    await this.onModuleDestroy();
  }

  async onModuleDestroy(): Promise<void> {
    this.isDestroyed = true;
    await Promise.all(
      instancesOf(this.modules, DeliveryWorkers).map(async (each) => each.beforeApplicationShutdown?.()),
    );
  }

  async onApplicationShutdown(signal?: string): Promise<void> {
    for (const shutDown of this.postponed.splice(0)) await shutDown(signal);
  }
}

/** Partial, because a test may have replaced them. */
const instancesOf = <T>(modules: ModulesContainer, provider: Type<T>): Partial<T>[] =>
  [...modules.values()].flatMap(({ providers }) => (providers.get(provider)?.instance as Partial<T> | undefined) ?? []);
