import { DeliveriesLogger } from '../../options/src';
import type { Handler } from './find-handlers';
import { callOption } from './placement';

/**
 * Keeps a batch to one customer. A deployment may have added or changed a handler's option `tenant`, and deliveries of
 * several customers may then be stored alike.
 */
export class BatchTenants {
  private readonly logger = new DeliveriesLogger();
  private readonly loggedWarnings = new Set<string>();

  /** Whether a delivery may share a call with the others of its stored tenant. If not, it logs the reason once. */
  mayShareCall(handler: Handler, payload: unknown, storedTenant: string | undefined): boolean {
    const reason = reasonToRunAlone(handler, payload, storedTenant);
    if (reason === undefined) return true;
    const warning = `Handler "${handler.name}" gets deliveries one by one despite its batchSize, because ${reason}.`;
    if (!this.loggedWarnings.has(warning)) this.logger.warn(warning);
    this.loggedWarnings.add(warning);
    return false;
  }
}

/** Returns why a delivery's stored tenant can't be trusted and what to do about it, or undefined if it can be. */
function reasonToRunAlone(handler: Handler, payload: unknown, storedTenant: string | undefined): string | undefined {
  if (!handler.tenant) return undefined;
  if (storedTenant === undefined) {
    return (
      'they were stored without a tenant. Let the option tenant return one for every event. ' +
      'If you have just added that option, only older deliveries are affected'
    );
  }
  if ((currentTenant(handler, payload) ?? storedTenant) === storedTenant) return undefined;
  return (
    'their tenant has changed since they were stored. The option tenant must depend on the event alone, and not on ' +
    "a request's context. If you have just changed that option, only older deliveries are affected"
  );
}

/** Calls a handler's `tenant` in a worker. A function that reads the request's context may have no answer there. */
function currentTenant(handler: Handler, payload: unknown): string | undefined {
  try {
    return callOption.tenant(handler, () => payload);
  } catch {
    return undefined;
  }
}
