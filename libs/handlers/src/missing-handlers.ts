import type { DiscoveryService } from '@nestjs/core';
import { isCreated } from '../../queue/src';
import { type HandlerKind, handlerKinds, declaredHandlers } from './handler.decorator';

/**
 * Returns the name of a provider or module that Nest has not created yet, and without which a handler would miss an
 * event that is recorded now. A class that Nest instantiates itself is not needed, because the decorators of its
 * prototype decide its deliveries.
 *
 * @param served the kinds of handlers whose module has added its channel
 */
export function findUncreatedProvider(
  discovery: DiscoveryService,
  module: string | undefined,
  served: ReadonlySet<HandlerKind>,
): string | undefined {
  for (const provider of [...discovery.getProviders(), ...discovery.getControllers()]) {
    const target: unknown = provider.isFactory ? provider.token : provider.metatype;
    if (provider.isAlias || typeof target !== 'function' || !target.prototype) continue;
    for (const kind of handlerKinds) {
      if (!declaredHandlers(target.prototype as object, kind).some(({ options }) => options?.module === module)) {
        continue;
      }
      if (!served.has(kind)) return kind.needs;
      if (provider.isFactory && !isCreated(provider)) return target.name;
    }
  }
  return undefined;
}
