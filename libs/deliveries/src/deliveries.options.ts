import type { AdminOptions } from '../../admin/src';
import { declaredDefaults, type Given, object } from '../../options/src';
import { moduleOptionPath, queueOptions, type ResolvedOptions, resolveQueueOptions } from '../../queue/src';

/** The validation rule for the option `admin`, which the queue's own options don't include. */
const routeOptions = {
  /** The operators' routes: dashboard and JSON API. They require `guards` and `isOperator`. Default: no routes. */
  admin: object<AdminOptions>('Write admin: { guards: [YourAuthGuard], isOperator: (request) => … }'),
};

/** The options of `DeliveriesModule`, in the order of the documentation. */
export const deliveriesOptions: typeof queueOptions & typeof routeOptions = { ...queueOptions, ...routeOptions };

/** Options of `DeliveriesModule.forRoot`. Durations are milliseconds or strings such as `'10s'`. */
export interface DeliveriesOptions extends Given<typeof deliveriesOptions> {}

/** The default of each option, as you would write it. Undefined for options without a fixed default. */
export const optionDefaults = declaredDefaults(deliveriesOptions);

/**
 * Validates the options of `DeliveriesModule`, and fills in their defaults.
 *
 * @param name the module's name, if it is not part of the options
 * @throws DeliveriesOptionsError for an unknown or invalid option
 */
export function resolveOptions(given: DeliveriesOptions = {}, name = given?.name): ResolvedOptions {
  const { admin: _admin, ...options } = moduleOptionPath.read(deliveriesOptions, given);
  return resolveQueueOptions(given, options, name);
}
