import { Injectable } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { DataSource, type EntityManager } from 'typeorm';
import { AccountsService } from '../accounts/accounts.service';
import { type BegunSession, SessionsService } from '../sessions/sessions.service';
import { customerAddress } from './customers';
import { PartnerServers, type PartnerName } from './partner-servers';

/** Partners at which customers sign in with their account here. */
const relyingParties: readonly PartnerName[] = ['Acme', 'Initech'];

/** Simulates sign-ups and sign-outs, which cause verification links and logout tokens. */
@Injectable()
export class AccountVisits {
  constructor(
    private readonly accounts: AccountsService,
    private readonly sessions: SessionsService,
    private readonly recorder: DeliveryRecorder,
    private readonly dataSource: DataSource,
    private readonly servers: PartnerServers,
  ) {}

  /** Registers two partners as OpenID clients, or updates their logout URIs, whose port can change between starts. */
  async registerClients(): Promise<void> {
    await this.dataSource.query(
      `INSERT INTO oidc_clients (id, name, redirect_uri, backchannel_logout_uri, secret_digest)
       SELECT lower(name), name, 'https://partner.example/callback', uri, '' FROM unnest($1::text[], $2::text[]) AS client (name, uri)
       ON CONFLICT (id) DO UPDATE SET backchannel_logout_uri = excluded.backchannel_logout_uri`,
      [relyingParties, relyingParties.map((name) => this.servers.urlOf(name))],
    );
  }

  async signUp(handle: string): Promise<void> {
    await this.accounts.create([{ handle, email: customerAddress(handle) }]);
  }

  /** Creates a session like `SessionsService.begin`, as if the customer had also signed in at the partners with it. */
  async signIn(
    tx: EntityManager,
    accountId: string,
    passkeyId: string | null = null,
    token?: string,
  ): Promise<BegunSession | undefined> {
    const session = await this.sessions.begin(tx, accountId, passkeyId, token);
    if (!session) return undefined;
    await tx.query('INSERT INTO oidc_session_clients (session_id, client_id) SELECT $1, unnest($2::text[])', [
      session.sessionId,
      relyingParties.map((name) => name.toLowerCase()),
    ]);
    return session;
  }

  /** Creates a session and ends it, which sends logout tokens to the partners. */
  async signOut(accountId: string): Promise<void> {
    await this.recorder.transaction(async (tx) => {
      const session = await this.signIn(tx, accountId);
      if (session) await this.sessions.revokeSessions(tx, { accountId, only: session.sessionId });
    });
  }
}
