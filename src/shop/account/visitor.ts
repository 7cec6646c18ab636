import { Injectable, NotFoundException } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { createHash } from 'node:crypto';
import type { ServerResponse } from 'node:http';
import { DataSource, type EntityManager } from 'typeorm';
import { validate as isUuid } from 'uuid';
import { type IncomingRequest, requestCookie } from '../../../libs/pages/src';
import type { Session } from '../../sessions/session.guard';
import { SessionsService } from '../../sessions/sessions.service';
import { AccountVisits } from '../account-visits';

export interface VisitorAddress {
  readonly id: string;
  readonly email: string;
  readonly isVerified: boolean;
  /** Whether another account has verified the same address, so that this one can't. */
  readonly isTaken: boolean;
}

/** The account that a browser has used last. */
export interface Visitor {
  readonly accountId: string;
  readonly handle: string;
  /** The primary address, or else the newest. Null if the account has none. */
  readonly address: VisitorAddress | null;
  /** The result of the latest recovery; null if there was none. */
  readonly recovery: 'recovered' | 'secured' | 'undone' | null;
  readonly wantsAnnouncements: boolean;
  /** Undefined if the browser's session has ended. */
  readonly session: Session | undefined;
}

/** Holds `<account id>.<session token>`. It outlasts the session, so that the page can show what a sign-out causes. */
const cookieName = 'shop-visitor';
const cookieAttributes = 'Path=/; HttpOnly; SameSite=Lax';

/** Reads the active account $1 as a {@link Visitor}, without its session. */
const visitorSql = `
SELECT a.id AS "accountId", a.handle, a.announcements_by_email AS "wantsAnnouncements",
       (SELECT jsonb_build_object('id', id, 'email', email, 'isVerified', verified_at IS NOT NULL, 'isTaken', EXISTS (
                 SELECT FROM addresses WHERE lower(email) = lower(ad.email) AND verified_at IS NOT NULL AND id <> ad.id))
          FROM addresses ad WHERE account_id = a.id ORDER BY is_primary DESC, created_at DESC LIMIT 1) AS address,
       (SELECT CASE WHEN undone_at IS NOT NULL THEN 'undone' WHEN passkey_id IS NULL THEN 'secured' ELSE 'recovered' END
          FROM recoveries WHERE account_id = a.id AND used_at IS NOT NULL ORDER BY used_at DESC LIMIT 1) AS recovery
  FROM accounts a WHERE a.id = $1 AND a.status = 'active'`;

/** Derives a session's token from the random key of the form that signs in. Neither of them is stored. */
const sessionToken = (once: string): string => createHash('sha256').update(`session ${once}`).digest('base64url');

/** Signs a browser in to any account, without authentication. Use it only behind `ThisMachineGuard`. */
@Injectable()
export class Visitors {
  constructor(
    private readonly dataSource: DataSource,
    private readonly recorder: DeliveryRecorder,
    private readonly sessions: SessionsService,
    private readonly visits: AccountVisits,
  ) {}

  /** Returns the visitor that a request's cookie names, or undefined for a new one. */
  async find(request: IncomingRequest): Promise<Visitor | undefined> {
    const [, accountId, token] = /^([^.]+)\.([\w-]{43})$/.exec(requestCookie(request, cookieName) ?? '') ?? [];
    if (token === undefined || !isUuid(accountId)) return undefined;
    const [account] = await this.dataSource.query<Omit<Visitor, 'session'>[]>(visitorSql, [accountId]);
    const session = await this.sessions.findActive(token);
    return account && { ...account, session: session?.accountId === accountId ? session : undefined };
  }

  /**
   * Begins a session with the account's oldest passkey, here and at the partners. Call {@link remember} after the
   * commit.
   *
   * @param once the idempotency key of the form that signs in
   * @throws NotFoundException if the account is disabled or deleted
   */
  async begin(tx: EntityManager, accountId: string, once: string): Promise<Session> {
    // The caller may change the account next. Two transactions that first shared its lock would deadlock then.
    await tx.query('SELECT FROM accounts WHERE id = $1 FOR NO KEY UPDATE', [accountId]);
    const [passkey] = await tx.query<{ id: string }[]>(
      'SELECT id FROM passkeys WHERE account_id = $1 ORDER BY created_at LIMIT 1',
      [accountId],
    );
    const passkeyId = passkey?.id ?? null;
    const begun = await this.visits.signIn(tx, accountId, passkeyId, sessionToken(once));
    if (!begun) throw new NotFoundException('This account is disabled or deleted.');
    return { id: begun.sessionId, accountId, passkeyId };
  }

  /**
   * Gives the browser the session that a form has begun. A browser drops the answer to the first click of a double
   * click, so the answer to the second one must have the cookie too.
   *
   * @returns undefined if the form has begun no session, or the session has ended
   */
  async remember(response: ServerResponse, once: string): Promise<Session | undefined> {
    const token = sessionToken(once);
    const session = await this.sessions.findActive(token);
    if (session) response.setHeader('set-cookie', `${cookieName}=${session.accountId}.${token}; ${cookieAttributes}`);
    return session;
  }

  async signOut({ id, accountId }: Session): Promise<void> {
    await this.recorder.transaction((tx) => this.sessions.revokeSessions(tx, { accountId, only: id }));
  }

  /** Makes the browser a new visitor. */
  forget(response: ServerResponse): void {
    response.setHeader('set-cookie', `${cookieName}=; Max-Age=0; ${cookieAttributes}`);
  }
}
