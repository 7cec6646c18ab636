// The workers first assume that each of their connections has a session of its own, which keeps their settings. This
// file applies those settings, and recognizes the errors which show that a pooler is in between instead.
import type { ClientBase, PoolConfig } from 'pg';
import { codeOf } from './connection-errors';
import { baseSettings, setConfig } from './session-settings';
import { tlsProblemOf } from './tls-errors';
import { propertyOf } from '../../core/thrown/thrown';
import { workerSettings } from './worker-settings';

/** The name of a setting that is sent as a startup option to detect poolers. It only reaches a direct session. */
const directSessionSetting = 'deliveries.session';

/**
 * Returns the options for a pool whose connections have the workers' settings, or fail if a pooler is in between.
 *
 * @param onReadOnly called for a read-only connection, because polls never fail on a standby, and find nothing if it
 *   lags
 */
export function directSessionConfig(
  config: PoolConfig,
  statementTimeoutMs: number,
  onReadOnly: (client: ClientBase) => void,
): PoolConfig {
  const { options = process.env.PGOPTIONS ?? '', verify } = config;
  const settings = {
    ...baseSettings,
    ...workerSettings,
    default_transaction_isolation: 'read committed',
    plan_cache_mode: 'force_generic_plan',
    statement_timeout: String(statementTimeoutMs),
    idle_session_timeout: '0',
  };
  // Set after connecting, because options of `pg` such as `statement_timeout` and `onConnect` outweigh startup options.
  const apply = `SELECT ${setConfig(settings, 'session')}, current_setting('transaction_read_only') AS read_only
                  WHERE current_setting('${directSessionSetting}', true) = 'own'`;
  return {
    ...config,
    options: `${options} -c ${directSessionSetting}=own`.trim(),
    // Unlike `onConnect`, this hook exists in all supported versions of `pg`.
    verify: (client, done) =>
      client.query(apply, (error, result) => {
        if (result?.rows[0]?.read_only === 'on') onReadOnly(client);
        if (error) done(error);
        else if (result.rows.length === 0) done(new SettingsLostError('The session settings were not applied.'));
        else if (verify) verify(client, done);
        else done();
      }),
  };
}

/** The session settings are missing, because a pooler ignored them (`ignore_startup_parameters` of PgBouncer). */
class SettingsLostError extends Error {}

/**
 * Whether an error is typical of a pooler. Poolers refuse session settings at startup (PgBouncer: 08P01, others: 0A000)
 * or ignore them. Prepared statements are missing when another connection serves the next transaction (26000), or exist
 * already (42P05). Neon's proxy uses XX000 for many errors, so only the message tells.
 */
export function isFromPooler(error: unknown): boolean {
  if (error instanceof SettingsLostError) return true;
  if (tlsProblemOf(error)) return false;
  if (/startup (parameter|option)|command-line option/i.test(String(propertyOf(error, 'message')))) return true;
  return ['08P01', '0A000', '26000', '42P05'].includes(codeOf(error));
}
