import type { DiscoveryService } from '@nestjs/core';
import { didYouMean, OptionPath, formatForError } from '../../options/src';
import {
  DeliveriesOptionsError,
  emailHandlersChannel,
  type LocalHandler,
  otherHandlers,
  type OverridesByName,
  parseSchedule,
  parseZone,
} from '../../queue/src';
import type { Handler } from './find-handlers';
import { deliveryHandlerKind, declaredHandlers, handlerKinds } from './handler.decorator';

/** Identifies a handler. Handlers of different kinds may have the same name. */
type HandlerName = Pick<LocalHandler, 'channel' | 'name'>;

/**
 * Returns the handler with the settings from its entry in `handlers.byName` applied. In the entry `*`,
 * `perSecondPerTenant` applies to the handlers that have tenants.
 *
 * @throws DeliveriesOptionsError if the handler's own entry has a rate for tenants that it doesn't have
 */
export function applyOverrides(handler: Handler, byName: OverridesByName = {}): Handler {
  // `hasOwn`, because a handler may have the name of an inherited property, such as `constructor`.
  const key = Object.hasOwn(byName, handler.name) && byName[handler.name] ? handler.name : otherHandlers;
  if (!byName[key]) return handler;
  const { concurrency, sendTimeout, maxAttempts, retry, maxAge, schedule: _schedule, ...limits } = byName[key];
  const place = new OptionPath('DeliveriesModule', DeliveriesOptionsError, `handlers.byName.${key}`);
  if (limits.perSecondPerTenant && !handler.tenant && key !== otherHandlers) {
    throw new DeliveriesOptionsError(
      `DeliveriesModule: handlers.byName.${key}.perSecondPerTenant is set, but that handler has no tenant function. Give it one, or ` +
        'set perSecond for a single rate.',
    );
  }
  const settings = { concurrency: concurrency || undefined, sendTimeout, maxAttempts, retry, maxAge };
  return {
    ...overrideSchedule(handler, byName),
    // The module has already read durations as ms.
    ...(limits as Partial<Handler>),
    ...(!handler.tenant && { perSecondPerTenant: undefined }),
    lane: {
      ...handler.lane,
      overrides: { place, settings },
      ...(concurrency === 0 && { isOff: true, destinations: [] }),
    },
  };
}

/**
 * Returns a handler of any kind with the `schedule` from its entry in `handlers.byName` applied.
 *
 * @throws DeliveriesOptionsError if the expression or the time zone is invalid
 */
export function overrideSchedule(handler: Handler, byName: OverridesByName = {}): Handler {
  const { name, schedule } = handler;
  const overrides = byName[name]?.schedule;
  if (!schedule || !overrides) return handler;
  const refuse = (field: string, problem: string): never => {
    throw new DeliveriesOptionsError(`DeliveriesModule: handlers.byName.${name}.schedule.${field}: ${problem}.`);
  };
  const { cron = schedule.expression, timeZone, disabled = handler.isDisabled } = overrides;
  const zone = timeZone === undefined ? schedule.zone : parseZone(timeZone, (problem) => refuse('timeZone', problem));
  return {
    ...handler,
    schedule: parseSchedule(cron, zone, (problem) => refuse('cron', problem)),
    hasTimeZone: handler.hasTimeZone || timeZone !== undefined,
    // The module has already read text as a boolean.
    isDisabled: disabled as boolean | undefined,
  };
}

/**
 * Checks that each entry of the option `handlers.byName` has a handler to which it can apply.
 *
 * @param local the module's handlers, of all kinds
 * @param declared returns the handlers that a test may have replaced with mocks
 * @throws DeliveriesOptionsError
 */
export function checkOverrides(
  byName: OverridesByName,
  local: readonly LocalHandler[],
  declared: () => readonly HandlerName[],
): void {
  const entries = Object.entries(byName);
  const onTokens = entries.length > 0 ? declared() : [];
  for (const [name, { schedule, ...settings } = {}] of entries) {
    const named = local.filter((handler) => handler.name === name);
    const isMocked = (other: HandlerName): boolean =>
      other.name === name && !named.some(({ channel }) => channel === other.channel);
    if (name === otherHandlers || onTokens.some(isMocked)) continue;
    const lead = `DeliveriesModule: handlers.byName names ${formatForError(name)}`;
    if (named.length === 0) {
      const known = local
        .filter((handler) => takesSettings(handler) || handler.schedule)
        .map((handler) => handler.name);
      throw new DeliveriesOptionsError(
        `${lead}, which is no handler of this application${didYouMean(name, known)}. Known handlers: ${known.join(', ') || 'none'}. ` +
          "Correct the name, or add the handler's class to the providers of a module.",
      );
    }
    if (Object.values(settings).some((value) => value !== undefined) && !named.some(takesSettings)) {
      throw new DeliveriesOptionsError(
        `${lead}, which is an @EmailHandler. All of those share their settings. Set them in channels['${emailHandlersChannel}'].`,
      );
    }
    if (schedule && !named.some((handler) => handler.schedule)) {
      throw new DeliveriesOptionsError(
        `DeliveriesModule: handlers.byName.${name}.schedule is set, but that handler has no schedule. Remove it, or give the ` +
          'handler scheduled(…) instead of an event.',
      );
    }
  }
}

/** Whether a handler has its own settings. Email handlers share theirs, apart from the schedule. */
const takesSettings = ({ channel }: LocalHandler): boolean => channel === deliveryHandlerKind.channel;

/**
 * Returns the names of the handlers that are declared on classes which serve as injection tokens. A test may have
 * replaced such a class with a mock, which has no handlers.
 */
export function handlerNamesOnTokens(discovery: DiscoveryService, module: string | undefined): HandlerName[] {
  const prototypes = discovery
    .getProviders()
    .flatMap(({ token }) => (typeof token === 'function' && token.prototype ? [token.prototype as object] : []));
  return [...handlerKinds].flatMap((kind) =>
    prototypes
      .flatMap((prototype) => declaredHandlers(prototype, kind))
      .flatMap(({ options }) =>
        options && options.module === module ? { channel: kind.channel, name: options.name } : [],
      ),
  );
}
