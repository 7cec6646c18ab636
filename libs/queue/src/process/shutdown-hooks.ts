/**
 * `enableShutdownHooks` adds such a listener. An application's own listener counts too, because it may call
 * `app.close()`.
 */
export const hasShutdownHooks = (): boolean => process.listenerCount('SIGTERM') > 0;

export const shutdownHooksAdvice =
  'Without shutdown hooks, every restart acts like a crash. Call app.enableShutdownHooks() in main.ts.';
