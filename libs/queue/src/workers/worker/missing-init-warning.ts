import { Injectable } from '@nestjs/common';
import { DiscoveryService, ModulesContainer } from '@nestjs/core';
import { DeliveriesLogger } from '../../../../options/src';
import type { ProviderWrapper } from '../../channels/registry/early-events';
import { Queue } from '../../database/queue';

/**
 * Whether Nest has begun to create a provider, and hasn't finished. `completed` is private. `isCreated` can't serve,
 * because it stays false for providers that depend on a request.
 */
const isBeingCreated = ({ settlementSignal }: ProviderWrapper): boolean => settlementSignal?.['completed'] === false;

/**
 * Whether NestJS 12.8 or later has begun to call the hooks. It gives the global modules their priorities at that point,
 * and starts them before the module that cancels the warning.
 */
const hasOrderedHooks = (modules: ModulesContainer): boolean =>
  [...modules.values()].some((entry) => Object(entry).hooksPriority > 0);

/**
 * Warns once if something is recorded after Nest has created all providers, but before it has called any
 * `onModuleInit`. Nest does nothing by itself between these two steps, and `startAllMicroservices` omits the second.
 */
@Injectable()
export class MissingInitWarning {
  constructor(
    private readonly queue: Queue,
    private readonly discovery: DiscoveryService,
    private readonly modules: ModulesContainer,
  ) {
    queue.start.onEarlyRecording = () => this.warnIfCreated();
  }

  /** Stops watching what is recorded. Call it before the application's first `onModuleInit`. */
  cancel(): void {
    this.queue.start.onEarlyRecording = undefined;
  }

  private warnIfCreated(): void {
    // An async factory may record while Nest is still creating the application.
    if (this.discovery.getProviders().some(isBeingCreated)) return;
    this.cancel();
    if (hasOrderedHooks(this.modules)) return;
    new DeliveriesLogger().warn(
      'This process records deliveries, but sends none until Nest has initialized the application, which ' +
        'startAllMicroservices() does not do. Await app.init() or app.listen() first.',
    );
  }
}
