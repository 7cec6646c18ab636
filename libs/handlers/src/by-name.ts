import type { DiscoveryService } from '@nestjs/core';
import { didYouMean, OptionPath, formatForError } from '../../options/src';
import { DeliveriesOptionsError, emailHandlersChannel, otherHandlers, type OverridesByName } from '../../queue/src';
import type { Handler } from './find-handlers';
import { deliveryHandlerKind, declaredHandlers } from './handler.decorator';

/** Returns the handler with the settings from its entry in `handlers.byName` applied. */
export function applyOverrides(handler: Handler, byName: OverridesByName = {}): Handler {
  // `hasOwn`, because a handler may have the name of an inherited property, such as `constructor`.
  const key = Object.hasOwn(byName, handler.name) && byName[handler.name] ? handler.name : otherHandlers;
  if (!byName[key]) return handler;
  const { concurrency, sendTimeout, maxAttempts, retry, maxAge, ...limits } = byName[key];
  const place = new OptionPath('DeliveriesModule', DeliveriesOptionsError, `handlers.byName.${key}`);
  const settings = { concurrency: concurrency || undefined, sendTimeout, maxAttempts, retry, maxAge };
  return {
    ...handler,
    // The module has already read durations as ms.
    ...(limits as Partial<Handler>),
    lane: {
      ...handler.lane,
      overrides: { place, settings },
      ...(concurrency === 0 && { isOff: true, destinations: [] }),
    },
  };
}

/**
 * Checks that each name in the option `handlers.byName` belongs to a handler.
 *
 * @param local the module's handlers, of all kinds
 * @param replaced returns the names of handlers that a test may have replaced with mocks
 * @throws DeliveriesOptionsError if `handlers.byName` has a name that no `@DeliveryHandler` has
 */
export function checkOverrideNames(
  byName: OverridesByName,
  local: readonly { readonly channel: string; readonly name: string }[],
  replaced: () => readonly string[],
): void {
  const known = local.filter(({ channel }) => channel === deliveryHandlerKind.channel).map(({ name }) => name);
  const unknown = Object.keys(byName).find(
    (name) => name !== otherHandlers && !known.includes(name) && !replaced().includes(name),
  );
  if (unknown === undefined) return;
  const lead = `DeliveriesModule: handlers.byName names ${formatForError(unknown)}`;
  throw new DeliveriesOptionsError(
    local.some(({ name }) => name === unknown)
      ? `${lead}, which is an @EmailHandler. All of those share their settings. Set them in channels['${emailHandlersChannel}'].`
      : `${lead}, which is no handler of this application${didYouMean(unknown, known)}. Known handlers: ${known.join(', ') || 'none'}. ` +
          "Correct the name, or add the handler's class to the providers of a module.",
  );
}

/**
 * Returns the names of the handlers that are declared on classes which serve as injection tokens. A test may have
 * replaced such a class with a mock, which has no handlers.
 */
export const handlerNamesOnTokens = (discovery: DiscoveryService, module: string | undefined): string[] =>
  discovery
    .getProviders()
    .flatMap(({ token }) =>
      typeof token === 'function' && token.prototype
        ? declaredHandlers(token.prototype as object, deliveryHandlerKind)
        : [],
    )
    .flatMap(({ options }) => (options && options.module === module ? options.name : []));
