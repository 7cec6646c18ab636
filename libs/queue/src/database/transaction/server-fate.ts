import { setTimeout as delay } from 'node:timers/promises';
import type { TransactionHandle } from '../clients/adapter';
import type { Fate } from '../clients/application-pool';
import { fateInError, isAbortedError, isEndedError } from '../clients/errors';
import { clientOf, openTransaction } from '../clients/registry';
import type { OwnDatabase } from '../connections/own-database';
import { longWaitMs } from './misuse-warnings';

/** The first pause between two looks at a transaction whose COMMIT or ROLLBACK is on its way. Each next one doubles. */
const firstPauseMs = 10;

/**
 * The state of a transaction at the start of a call. It decides the fate if the client refuses the call's first
 * statement because the transaction has ended.
 *
 * - `{ xid }`: the transaction was open, so PostgreSQL can tell its fate by this id.
 * - `aborted`: an earlier statement had failed, so the transaction counts as rolled back.
 * - `unasked`: the id wasn't read, because only the client can send statements, or the transaction had ended already.
 *   Unless the error tells the fate, the call has missed the transaction.
 * - `unknown`: the read failed for another reason, or the client also rejects statements that have run. Only the error
 *   can tell the fate.
 */
type EarlyState = { readonly xid: string } | 'aborted' | 'unasked' | 'unknown';

/**
 * The `TransactionFate` for a client that doesn't report its commits. It asks PostgreSQL by the transaction's id. If
 * the call's first statement has failed, there is no id, and only the client's error can tell.
 */
export class ServerFate {
  readonly hasWorkFailed = false;
  readonly isInAutocommit = false;

  /** @param tx the client's handle, unless the module has opened the transaction */
  constructor(
    private readonly database: OwnDatabase,
    private readonly tx: TransactionHandle | undefined,
    private readonly earlyState?: Promise<EarlyState>,
  ) {}

  /** Reads the id at once, because a transactional method can end before its client has sent the call's statement. */
  static ofMethod(database: OwnDatabase, tx: TransactionHandle): ServerFate {
    const earlyState = readEarlyState(tx).catch((error: unknown) => (isAbortedError(error) ? 'aborted' : 'unknown'));
    return new ServerFate(database, tx, earlyState);
  }

  /** Returns false, because such a client may resolve the COMMIT of an aborted transaction. */
  reportAtCommit(): boolean {
    return false;
  }

  async read(error: unknown, xid: string | undefined): Promise<Fate | 'missed' | undefined> {
    const fate = xid === undefined ? await this.readUnentered(error) : await this.askDatabase(xid, isEndedError(error));
    if (fate || !this.tx || !isAbortedError(error)) return fate;
    // Only a rollback ends the aborted state.
    return (await isStillAborted(this.tx)) ? undefined : 'rolled back';
  }

  /** Returns the fate of a transaction in which the call's first statement has failed. */
  private async readUnentered(error: unknown): Promise<Fate | 'missed' | undefined> {
    const state = isEndedError(error) ? await this.earlyState : undefined;
    if (typeof state === 'object') return await this.askDatabase(state.xid, true);
    if (state === 'aborted') return 'rolled back';
    return fateInError(error) ?? (state === 'unasked' ? 'missed' : undefined);
  }

  /**
   * Asks PostgreSQL, which reports a rollback as soon as a statement has failed outside a savepoint.
   *
   * @param isEnding whether the client refuses statements. Some do as soon as they have sent their last one
   */
  private async askDatabase(xid: string, isEnding: boolean): Promise<Fate | undefined> {
    for (let pauseMs = firstPauseMs; ; pauseMs *= 2) {
      const [row] = await this.database
        .rows<{ status: string }>('SELECT pg_xact_status($1::text::xid8) AS status', [xid])
        .catch(() => []);
      if (row?.status === 'committed') return 'committed';
      if (row?.status === 'aborted') return 'rolled back';
      if (!row || !isEnding || pauseMs > longWaitMs) return undefined;
      await delay(pauseMs);
    }
  }
}

/** Reads a transaction's id past its client, because Knex and Sequelize let their COMMIT overtake earlier statements. */
async function readEarlyState(tx: TransactionHandle): Promise<EarlyState> {
  const client = clientOf(tx);
  if (client.dropsLateResults) return 'unknown';
  // A lent connection may only be used while its transaction is open, so the client must be able to tell.
  const canTellEnd = client.hasEnded !== undefined;
  const connection = canTellEnd && (await client.lentConnection?.());
  if (!connection || client.hasEnded?.()) return 'unasked';
  const { rows } = await connection.query<{ xid: string }>('SELECT pg_current_xact_id()::text AS xid');
  return rows[0]!;
}

/** Whether the transaction on `tx` still refuses statements because an earlier one has failed. */
async function isStillAborted(tx: TransactionHandle): Promise<boolean> {
  try {
    await openTransaction(tx).query(`SELECT '' AS intact`, []);
    return false;
  } catch (error) {
    return isAbortedError(error);
  }
}
