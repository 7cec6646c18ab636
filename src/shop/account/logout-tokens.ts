import { Injectable } from '@nestjs/common';
import { decodeJwt, type JWTPayload } from 'jose';
import { DataSource } from 'typeorm';
import { type PartnerName, PartnerServers } from '../partner-servers';

/** A logout token that a partner has accepted. */
export interface ReceivedToken {
  readonly partner: PartnerName;
  readonly receivedAt: Date;
  readonly claims: JWTPayload;
}

/** Stores the claims of the logout tokens that the simulated partners accept. */
@Injectable()
export class LogoutTokens {
  constructor(
    partners: PartnerServers,
    private readonly dataSource: DataSource,
  ) {
    partners.onAnswer(async ({ partner, body }, status) => {
      const token = body['logout_token'];
      if (status !== 200 || typeof token !== 'string') return;
      const claims = JSON.stringify(decodeJwt(token));
      await dataSource.query('INSERT INTO shop_logout_tokens (partner, claims) VALUES ($1, $2)', [partner, claims]);
    });
  }

  /** Returns the tokens about an account, the newest first. */
  about(accountId: string): Promise<ReceivedToken[]> {
    return this.dataSource.query<ReceivedToken[]>(
      `SELECT partner, claims, received_at AS "receivedAt" FROM shop_logout_tokens
        WHERE claims->>'sub' = $1 ORDER BY number DESC`,
      [accountId],
    );
  }
}
