import type * as PromClient from 'prom-client';
import { continueWithoutPackage, installAdvice } from '../../../options/src';
import { DeliveriesOptionsError, type MetricsOptions } from '../../../queue/src';

/**
 * Returns the registry that the option `metrics` selects, or `undefined` if metrics are off.
 *
 * @param options `undefined` for the default: the global registry of prom-client, or else of its successor
 * @throws DeliveriesOptionsError if metrics are configured but neither package is installed
 */
export function selectRegistry(options: MetricsOptions | false | undefined): PromClient.Registry | undefined {
  if (options === false) return undefined;
  if (options?.registry) return options.registry;
  try {
    // Not `import()`: in compiled code, Jest supports it only with `--experimental-vm-modules`.
    return (require('prom-client') as typeof PromClient).register;
  } catch (error) {
    const advice = installAdvice('prom-client', error);
    const registry = findRegistryOfSuccessor();
    if (registry) return registry;
    if (options === undefined) return continueWithoutPackage('prom-client', error);
    throw new DeliveriesOptionsError(
      `DeliveriesModule: metrics needs prom-client, which is not installed. ${advice}, or set metrics: false.`,
    );
  }
}

/** Returns the global registry of `@prometheus-io/client`. It never throws, since that may need a newer Node. */
function findRegistryOfSuccessor(): PromClient.Registry | undefined {
  try {
    return (require('@prometheus-io/client') as typeof PromClient).register;
  } catch (error) {
    try {
      return continueWithoutPackage('@prometheus-io/client', error);
    } catch {
      process.emitWarning(`nest-deliveries runs without @prometheus-io/client, which failed to load: ${String(error)}`);
      return undefined;
    }
  }
}
