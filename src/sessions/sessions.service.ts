import { Injectable, UnauthorizedException } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { sessionRevoked } from 'nest-deliveries/backchannel-logout';
import { randomBytes } from 'node:crypto';
import { DataSource, type EntityManager } from 'typeorm';
import { tokenDigest } from '../links/link-tokens';

/** An active session. */
export interface Session {
  readonly id: string;
  readonly accountId: string;
  /** The passkey used to sign in. */
  readonly passkeyId: string | null;
}

/** A new session, with the token that only its browser gets. */
export interface BegunSession {
  readonly sessionId: string;
  readonly token: string;
}

/** Selects the sessions to end: all of an account, all but one, or a single one. */
export interface SessionFilter {
  readonly accountId: string;
  readonly except?: string;
  readonly only?: string;
}

@Injectable()
export class SessionsService {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly dataSource: DataSource,
  ) {}

  /** Returns the session with this token, unless it has ended or its account is not active. */
  async findActive(token: string): Promise<Session | undefined> {
    const [row] = await this.dataSource.query<Session[]>(
      `SELECT s.id, s.account_id AS "accountId", s.passkey_id AS "passkeyId"
         FROM sessions s JOIN accounts a ON a.id = s.account_id
        WHERE s.token_digest = $1 AND s.expires_at > now() AND a.status = 'active'`,
      [tokenDigest(token)],
    );
    return row;
  }

  /**
   * Creates a session. It locks the account, so it waits for a recovery that is ending the account's sessions, and a
   * new recovery waits for the commit. Otherwise, a session created during a recovery could survive it.
   *
   * @returns the token, which is not stored; undefined if the account is not active or the passkey was removed
   */
  async begin(
    tx: EntityManager,
    accountId: string,
    passkeyId: string | null = null,
    token: string = randomBytes(32).toString('base64url'),
  ): Promise<BegunSession | undefined> {
    const [active] = await tx.query<unknown[]>(
      `SELECT id FROM accounts WHERE id = $1 AND status = 'active' FOR SHARE`,
      [accountId],
    );
    if (!active) return undefined;
    // A separate statement, so that it sees changes committed while waiting for the lock.
    const [row] = await tx.query<{ id: string }[]>(
      `INSERT INTO sessions (account_id, token_digest, passkey_id, expires_at)
       SELECT $1, $2, $3, clock_timestamp() + interval '30 days'
        WHERE $3::uuid IS NULL OR EXISTS (SELECT FROM passkeys WHERE id = $3 AND account_id = $1)
       RETURNING id`,
      [accountId, tokenDigest(token), passkeyId],
    );
    return row && { sessionId: row.id, token };
  }

  /**
   * Locks the account of a signed-in user before a change. Changes to an account wait for each other and for a
   * recovery. If the session ends while waiting, the request changes nothing.
   *
   * @throws UnauthorizedException when the session has ended
   */
  async lockAccount(tx: EntityManager, { id, accountId }: Session): Promise<void> {
    await lockAccountRow(tx, accountId);
    const [open] = await tx.query<unknown[]>('SELECT id FROM sessions WHERE id = $1', [id]);
    if (!open) throw new UnauthorizedException('Your session has ended. Sign in again.');
  }

  /**
   * Ends sessions and records an event for each. Always use it to end sessions early. Expired sessions are deleted
   * without an event, since clients know when they expire.
   *
   * Locks the account first, so that sessions being created are ended as well. Locking the sessions waits for codes
   * that are being redeemed, so a client is either notified or gets no tokens.
   *
   * @returns the number of ended sessions
   */
  async revokeSessions(tx: EntityManager, { accountId, except, only }: SessionFilter): Promise<number> {
    if (only === undefined) await lockAccountRow(tx, accountId);
    const ended = await tx.query<{ id: string; early: boolean }[]>(
      `SELECT id, expires_at > now() AS early FROM sessions
        WHERE account_id = $1 AND ($2::uuid IS NULL OR id <> $2) AND ($3::uuid IS NULL OR id = $3)
        ORDER BY id FOR UPDATE`,
      [accountId, except ?? null, only ?? null],
    );
    if (ended.length === 0) return 0;
    await this.recorder.record(
      tx,
      ended
        .filter(({ early }) => early)
        .map(({ id }) => ({ ...sessionRevoked({ sub: accountId, sid: id }), subject: accountId })),
    );
    await tx.query('DELETE FROM sessions WHERE id = ANY($1)', [ended.map(({ id }) => id)]);
    return ended.length;
  }
}

/** Locks an account until the commit. Other transactions can still insert rows that refer to it. */
const lockAccountRow = (tx: EntityManager, accountId: string): Promise<unknown> =>
  tx.query('SELECT FROM accounts WHERE id = $1 FOR NO KEY UPDATE', [accountId]);
