import { DeliveriesLogger } from '../../../../options/src';
import { causesOf, propertyOf } from '../../core/thrown/thrown';
import { hasSqlState } from '../clients/errors';

const idleSetting = 'idle_in_transaction_session_timeout';

/** The settings with which PostgreSQL ends a session in a transaction, by the SQLSTATE of their error. */
const settingsByState: Readonly<Record<string, string>> = { '25P03': idleSetting, '25P04': 'transaction_timeout' };

/** Matches what `pg` and Prisma 8 say of a connection that was closed between two statements. They omit the reason. */
const closedConnectionPattern = /connection error and is not queryable|connection is no longer usable/;

/**
 * Logs which setting of PostgreSQL has ended a handler's transaction, if one has.
 *
 * @param thrown what the transaction has rejected with
 * @param connectionError the first error of the transaction's connection, if the client exposes that connection
 */
export function reportServerTimeout(handler: string, thrown: unknown, connectionError: unknown): void {
  const setting = settingThatCaused(connectionError) ?? settingThatCaused(thrown);
  if (setting) {
    new DeliveriesLogger().warn(
      `PostgreSQL ended the transaction of handler "${handler}" at its ${setting}. Raise that setting, or move slow ` +
        'calls into a handler that is not transactional.',
    );
  } else if (connectionError === undefined && causesOf(thrown).some(isOfClosedConnection)) {
    new DeliveriesLogger().warn(
      `Handler "${handler}" lost its connection between two statements. If it waits there, compare that time with ` +
        `PostgreSQL's ${idleSetting}.`,
    );
  }
}

const settingThatCaused = (error: unknown): string | undefined =>
  Object.entries(settingsByState).find(([state]) => hasSqlState(error, state))?.[1];

function isOfClosedConnection(error: unknown): boolean {
  const message = propertyOf(error, 'message');
  return typeof message === 'string' && closedConnectionPattern.test(message);
}
