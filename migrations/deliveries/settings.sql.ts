/** How long a migration waits for the locks of a step, unless the session has a `lock_timeout`. */
const defaultTimeout = '60s';

/**
 * Without this setting, the server notices a killed client only when it sends a result, and keeps the locks until then.
 * It applies from the next statement on. Servers on Windows refuse it.
 */
export const watchClient = (scope: 'session' | 'transaction'): string => `DO $$ BEGIN
  PERFORM set_config('client_connection_check_interval', '500ms', ${scope === 'transaction'});
EXCEPTION WHEN invalid_parameter_value THEN NULL;
END $$`;

export const stopWatchingClient = 'RESET client_connection_check_interval';

export const limitWaits = `SELECT set_config('deliveries.lock_timeout', own, true), set_config('lock_timeout', coalesce(nullif(own, '0'), '${defaultTimeout}'), true)
  FROM current_setting('lock_timeout') own`;

/** SQL condition for the statement after {@link limitWaits}, whose settings end with their transaction. */
export const isInTransaction = `current_setting('deliveries.lock_timeout', true) <> ''`;

/** In the same transaction, since the application's own migrations may follow in it. */
export const restoreWaits = `SELECT set_config('lock_timeout', current_setting('deliveries.lock_timeout'), true)`;
