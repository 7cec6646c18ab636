import { ForbiddenException, Injectable, NotFoundException } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import type { EmailAddress } from 'nest-deliveries/email';
import { randomUUID } from 'node:crypto';
import { DataSource, type EntityManager } from 'typeorm';
import { accountEvent } from '../accounts/account-event';
import { LinkTokens, tokenDigest } from '../links/link-tokens';
import { Notifier } from '../notifications/notifier';
import type { Session } from '../sessions/session.guard';
import { SessionsService } from '../sessions/sessions.service';
import { recoveryStarted } from './recovery-events';

/** The result of a recovery. */
export interface CompletedRecovery {
  readonly recoveryId: string;
  /** The added passkey; undefined if all passkeys were removed instead. */
  readonly passkey?: string;
}

/** What has become of a recovery link. A used one has added `passkey`, or else removed all passkeys. */
export type RecoveryLink =
  | { readonly state: 'open' | 'undone' | 'invalid' }
  | { readonly state: 'used'; readonly passkey: string | undefined };

/** Reads the recovery with the token digest $1. Its notification still names the passkey after that was removed. */
const linkSql = `
SELECT CASE WHEN r.undone_at IS NOT NULL THEN 'undone' WHEN r.used_at IS NOT NULL THEN 'used'
            WHEN r.cancelled_at IS NULL AND r.expires_at > now() THEN 'open' ELSE 'invalid' END AS state,
       (SELECT data->>'passkey' FROM notifications
         WHERE account_id = a.id AND kind = 'recovered' AND data->>'recoveryId' = r.id::text) AS passkey
  FROM recoveries r JOIN accounts a ON a.id = r.account_id WHERE r.token_digest = $1 AND a.status = 'active'`;

interface OpenRecovery {
  readonly id: string;
  readonly accountId: string;
}

/** Recovers accounts whose passkeys are lost, with a link to the primary address. */
@Injectable()
export class RecoveryService {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly notifier: Notifier,
    private readonly tokens: LinkTokens,
    private readonly sessions: SessionsService,
    private readonly dataSource: DataSource,
  ) {}

  /**
   * Sends a recovery link to a primary address of an active account, unless one was sent in the last five minutes. The
   * result doesn't reveal whether the account exists, since anyone can call this.
   */
  async start(email: EmailAddress): Promise<void> {
    await this.recorder.transaction(async (tx) => {
      const [found] = await tx.query<{ accountId: string; addressId: string }[]>(
        `SELECT a.id AS "accountId", ad.id AS "addressId"
           FROM addresses ad JOIN accounts a ON a.id = ad.account_id
          WHERE lower(ad.email) = lower($1) AND ad.verified_at IS NOT NULL AND ad.is_primary AND a.status = 'active'
            FOR NO KEY UPDATE OF a`,
        [email],
      );
      // A separate statement, so that it sees changes committed while waiting for the lock.
      if (!found || (await this.hasRecentRecovery(tx, found.accountId))) return;
      const recoveryId = randomUUID();
      await tx.query(
        `INSERT INTO recoveries (id, account_id, address_id, token_digest, expires_at)
         VALUES ($1, $2, $3, $4, clock_timestamp() + interval '24 hours')`,
        [recoveryId, found.accountId, found.addressId, this.tokens.digestOf('recovery', recoveryId)],
      );
      await this.recorder.record(tx, recoveryStarted({ recoveryId, ...found }));
    });
  }

  /**
   * Cancels an open recovery, so that its link no longer works.
   *
   * @throws NotFoundException if the recovery can't be cancelled any more
   */
  async cancel(accountId: string, recoveryId: string): Promise<void> {
    await this.recorder.transaction(async (tx) => {
      const [, cancelled] = await tx.query<[unknown, number]>(
        `UPDATE recoveries SET cancelled_at = clock_timestamp()
          WHERE id = $1 AND account_id = $2 AND used_at IS NULL AND cancelled_at IS NULL`,
        [recoveryId, accountId],
      );
      if (cancelled === 0) throw new NotFoundException('You have no open recovery with this id.');
    });
  }

  /** Returns the state of a link, without using it. */
  async findLink(token: string): Promise<RecoveryLink> {
    const [link] = await this.dataSource.query<{ state: RecoveryLink['state']; passkey: string | null }[]>(linkSql, [
      tokenDigest(token),
    ]);
    if (link?.state === 'used') return { state: 'used', passkey: link.passkey ?? undefined };
    return { state: link?.state ?? 'invalid' };
  }

  /**
   * Completes a recovery after its link was followed: ends every session, and adds the given passkey or, without one,
   * removes all passkeys. Notifies every verified address.
   *
   * @throws NotFoundException if the link was used, cancelled, has expired, or never existed
   */
  complete(token: string, passkey: string | undefined): Promise<CompletedRecovery> {
    return this.recorder.transaction(async (tx) => {
      const { id: recoveryId, accountId } = await this.markUsed(tx, tokenDigest(token));
      await this.sessions.revokeSessions(tx, { accountId });
      if (passkey === undefined) {
        await tx.query('DELETE FROM passkeys WHERE account_id = $1', [accountId]);
        await this.notifier.record(tx, accountEvent('account_secured', { accountId, recoveryId }), [
          { accountId, kind: 'account_secured', data: { recoveryId } },
        ]);
        return { recoveryId };
      }
      const undoable = await this.addPasskey(tx, recoveryId, accountId, passkey);
      await this.notifier.record(tx, accountEvent('account_recovered', { accountId, recoveryId }), [
        { accountId, kind: 'recovered', data: { recoveryId, passkey, undoable } },
      ]);
      return { recoveryId, passkey };
    });
  }

  /**
   * Removes the passkey that a recovery added, and ends all other sessions. Requires a session that was started with a
   * passkey older than the recovery, within seven days.
   *
   * @throws NotFoundException, ForbiddenException
   */
  async undo(session: Session, recoveryId: string): Promise<void> {
    const { id: sessionId, accountId, passkeyId } = session;
    await this.recorder.transaction(async (tx) => {
      await this.sessions.lockAccount(tx, session);
      const [recovery] = await tx.query<{ passkeyId: string; older: boolean | null }[]>(
        `SELECT r.passkey_id AS "passkeyId", p.created_at < r.used_at AND p.id <> r.passkey_id AS older
           FROM recoveries r LEFT JOIN passkeys p ON p.id = $3
          WHERE r.id = $1 AND r.account_id = $2 AND r.passkey_id IS NOT NULL AND r.undone_at IS NULL
            AND r.used_at > now() - interval '7 days'
            FOR UPDATE OF r`,
        [recoveryId, accountId, passkeyId],
      );
      if (!recovery) throw new NotFoundException('You have no recovery with this id that can be undone.');
      if (!recovery.older) throw new ForbiddenException('Sign in with a passkey that is older than the recovery.');
      await tx.query('UPDATE recoveries SET undone_at = clock_timestamp() WHERE id = $1', [recoveryId]);
      await this.sessions.revokeSessions(tx, { accountId, except: sessionId });
      await tx.query('DELETE FROM passkeys WHERE id = $1', [recovery.passkeyId]);
      await this.notifier.record(tx, accountEvent('recovery_undone', { accountId, recoveryId }), [
        { accountId, kind: 'recovery_undone', data: { recoveryId } },
      ]);
    });
  }

  /** Whether the account has an open recovery that was started in the last five minutes. */
  private async hasRecentRecovery(tx: EntityManager, accountId: string): Promise<boolean> {
    const [{ lately }] = await tx.query<[{ lately: boolean }]>(
      `SELECT EXISTS (SELECT FROM recoveries WHERE account_id = $1 AND used_at IS NULL AND cancelled_at IS NULL
                         AND started_at > now() - interval '5 minutes') AS lately`,
      [accountId],
    );
    return lately;
  }

  /**
   * Marks the recovery with this token digest as used, and locks its account.
   *
   * @throws NotFoundException if the link is no longer valid
   */
  private async markUsed(tx: EntityManager, digest: Buffer): Promise<OpenRecovery> {
    // Lock the account before the recovery, in the same order as a purge.
    await tx.query(
      `SELECT FROM recoveries r JOIN accounts a ON a.id = r.account_id WHERE r.token_digest = $1 FOR NO KEY UPDATE OF a`,
      [digest],
    );
    const [[recovery]] = await tx.query<[OpenRecovery[], number]>(
      `UPDATE recoveries r SET used_at = clock_timestamp() FROM accounts a
        WHERE r.token_digest = $1 AND a.id = r.account_id AND a.status = 'active'
          AND r.used_at IS NULL AND r.cancelled_at IS NULL AND r.expires_at > now()
       RETURNING r.id, r.account_id AS "accountId"`,
      [digest],
    );
    if (recovery) return recovery;
    throw new NotFoundException('This link was used or cancelled, or has expired. Start another recovery.');
  }

  /**
   * Adds the passkey of a recovery.
   *
   * @returns whether the account has another passkey, which can undo the recovery
   */
  private async addPasskey(tx: EntityManager, recoveryId: string, accountId: string, name: string): Promise<boolean> {
    const [{ undoable }] = await tx.query<[{ undoable: boolean }]>(
      'SELECT EXISTS (SELECT FROM passkeys WHERE account_id = $1) AS undoable',
      [accountId],
    );
    await tx.query(
      `WITH added AS (INSERT INTO passkeys (account_id, name) VALUES ($1, $2) RETURNING id)
       UPDATE recoveries SET passkey_id = added.id FROM added WHERE recoveries.id = $3`,
      [accountId, name, recoveryId],
    );
    return undoable;
  }
}
