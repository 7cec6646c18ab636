/** `enableShutdownHooks` adds such a listener. An application's own listener counts too, because it may call `app.close()`. */
export const hasShutdownHooks = (): boolean => process.listenerCount('SIGTERM') > 0;

export const shutdownHooksAdvice =
  'Without shutdown hooks, every restart acts like a crash. Call app.enableShutdownHooks() in main.ts.';

/**
 * SQL: the process `p` has no shutdown hooks. One that enables them after its start may crash before it reports that, so those of an
 * earlier process of its application count too.
 */
export const lacksShutdownHooks = (schema: string): string => `(p.has_shutdown_hooks IS FALSE AND NOT EXISTS (
  SELECT FROM ${schema}.delivery_processes o WHERE o.application = p.application AND o.started_at < p.started_at AND o.has_shutdown_hooks))`;
