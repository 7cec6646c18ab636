import { DeliveriesLogger } from '../../../../options/src';
import { DeliveriesOptionsError } from '../../core/errors';
import { refusalOf } from './connection-refusals';
import { isOfPasswordFunction, passwordProblemOf } from './missing-password';
import { type Obstacle, obstacleInWords, type Obstacles } from './obstacles';
import type { OwnDatabase } from './own-database';
import { onlyRow } from './only-row';

/** The properties of a PostgreSQL server that the module can't set, or can't set in the application's transactions. */
export interface ServerProperties {
  readonly version: string;
  readonly encoding: string;
  readonly replicationRole: string;
  readonly floatDigits: number;
  readonly isReadOnly: boolean;
}

/** Reads the server's version, its encoding and the settings that the module checks at startup. */
export async function readServer(database: OwnDatabase): Promise<ServerProperties> {
  const rows = await database.poll<ServerProperties>(`
SELECT current_setting('server_version') AS version, current_setting('server_encoding') AS encoding,
       current_setting('session_replication_role') AS "replicationRole",
       (SELECT reset_val::integer FROM pg_settings WHERE name = 'extra_float_digits') AS "floatDigits",
       pg_is_in_recovery() OR current_setting('default_transaction_read_only')::boolean AS "isReadOnly"`);
  return onlyRow(rows);
}

/** The obstacle that is reported when the workers are connected to a standby or another read-only database. */
export const readOnlyObstacle: Obstacle = {
  problem: 'Deliveries are not sent: the database is read-only.',
  action: 'Connect the workers to the primary, or turn off default_transaction_read_only.',
};

/** Returns a warning for operators if the database's encoding is not UTF8. */
export function encodingObstacle({ encoding }: ServerProperties): Obstacle | undefined {
  if (encoding === 'UTF8') return undefined;
  return {
    problem: `The encoding of the database is ${encoding}, not UTF8. Recording text with other characters, such as emoji, can fail and roll back your transaction.`,
    action: "Move the data to a database that was created with ENCODING 'UTF8'.",
    isNote: true,
  };
}

/** Returns an obstacle for each server setting with which the module refuses to start. */
export function refusedSettings({ replicationRole, floatDigits }: ServerProperties): Obstacle[] {
  const refused: Obstacle[] = [];
  const refuse = (name: string, value: string | number, effect: string): void =>
    void refused.push({
      problem: `${name} is ${value}, so PostgreSQL ${effect}.`,
      action: `Reset it for the server, the database and the role, as in ALTER DATABASE … RESET ${name}.`,
    });
  if (replicationRole === 'replica') {
    refuse(
      'session_replication_role',
      replicationRole,
      'skips the triggers and foreign keys that keep deliveries consistent',
    );
  }
  // A time in ms has 13 digits, and PostgreSQL prints 15 plus this setting.
  if (floatDigits < -2) {
    refuse('extra_float_digits', floatDigits, 'rounds the times that it returns in your transactions');
  }
  return refused;
}

/**
 * Checks the server at startup. A read-only database is no reason to refuse, since that may end by itself: workers
 * report it.
 *
 * @throws DeliveriesOptionsError that names the setting
 */
export async function checkServer(database: OwnDatabase, obstacles: Obstacles): Promise<void> {
  const server = await readServer(database).catch((error: unknown) => {
    logRefusal(error);
    throw error;
  });
  const refused = refusedSettings(server);
  const encoding = encodingObstacle(server);
  if (refused.length > 0) {
    throw new DeliveriesOptionsError(`DeliveriesModule: ${refused.map(obstacleInWords).join(' ')}`);
  }
  if (encoding) obstacles.report('encoding', encoding);
}

/**
 * Logs why the first connection was refused, and what to do. The driver's error lacks that, and stays unchanged because
 * programs may catch it.
 */
function logRefusal(error: unknown): void {
  const password = isOfPasswordFunction(error) && passwordProblemOf(error);
  if (password) return new DeliveriesLogger().error(`DeliveriesModule cannot start. ${obstacleInWords(password)}`);
  const refusal = refusalOf(error);
  if (!refusal) return;
  const { problem, action } = refusal.reason;
  new DeliveriesLogger().error(`DeliveriesModule cannot start. ${problem}: ${refusal.message}. ${action}`);
}
