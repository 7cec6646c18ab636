// The worker waits for `perSecond`, not the channel. So the wait is outside the attempt's time limit, and the worker
// claims only what starts soon.
import type { HandlerRules } from '../../queue/src';
import { BatchTenants } from './batch-tenants';
import type { Handler } from './find-handlers';

/** Returns what the workers must know of each of these handlers, by name. */
export function rulesByHandler(handlers: readonly Handler[]): Map<string, HandlerRules> {
  const batchTenants = new BatchTenants();
  const rulesOf = (handler: Handler): HandlerRules => ({
    eventTypes: handler.schedule ? [] : handler.sources.flatMap(({ type }) => type ?? []),
    perSecond: handler.perSecond,
    perSecondPerTenant: handler.perSecondPerTenant,
    globalConcurrency: handler.globalConcurrency,
    batchSize: handler.batchSize,
    batchRetries: handler.batchRetries ?? false,
    hasPriority: handler.priority !== undefined,
    mayShareCall: (payload, storedTenant) => batchTenants.mayShareCall(handler, payload, storedTenant),
  });
  return new Map(handlers.map((handler) => [handler.name, rulesOf(handler)]));
}
