export type Settings = Readonly<Record<string, string>>;

/** Settings that change how values are printed. */
export const printSettings: Settings = {
  DateStyle: 'ISO',
  IntervalStyle: 'postgres',
  TimeZone: 'UTC',
  // Below 1, times in microseconds are rounded.
  extra_float_digits: '1',
  bytea_output: 'hex',
};

/** Settings that change what the text of a statement means. */
export const syntaxSettings: Settings = { standard_conforming_strings: 'on', transform_null_equals: 'off' };

/**
 * Settings that change how values are printed or read. A server, a database, a role or a URL may have other defaults,
 * so every connection of the module sets them. Statements in the application's transactions can't, and must not depend
 * on them.
 */
export const plainSettings: Settings = {
  ...printSettings,
  ...syntaxSettings,
  array_nulls: 'on',
  // Long enough for a busy event loop. It still frees the locks of a process that has vanished.
  idle_in_transaction_session_timeout: '10min',
};

/** Columns that apply the settings. `transaction_timeout` only exists from PostgreSQL 17. */
export function setConfig(settings: Settings, scope: 'session' | 'transaction'): string {
  const set = ([name, value]: [string, string]): string =>
    `set_config('${name}', '${value}', ${scope === 'transaction'})`;
  const noLimit = `CASE WHEN current_setting('transaction_timeout', true) <> '0' THEN ${set(['transaction_timeout', '0'])} END`;
  return [...Object.entries(settings).map(set), noLimit].join(', ');
}

/**
 * Columns that apply these settings to one transaction, because behind a pooler the session is shared with other
 * clients.
 */
export const localSettings = (settings: Settings): string =>
  setConfig({ ...plainSettings, ...settings }, 'transaction');
