import { Injectable } from '@nestjs/common';
import { DataSource } from 'typeorm';

/** An email whose last attempt has failed. */
export interface UnsentEmail {
  /** The id of its delivery. */
  readonly id: string;
  readonly kind: 'verification_link' | 'recovery_link' | 'notification' | 'announcement' | 'welcome';
  /** The address that a link is for. Other emails have none. */
  readonly addressId: string | null;
  readonly error: string;
  readonly isRetried: boolean;
}

/** Reads the unsent emails of the account $1: those of the channels by their recipient, and the welcome by its subject. */
const unsentSql = `
SELECT id, kind, payload->>'addressId' AS "addressId", last_error AS error, status = 'pending' AS "isRetried"
  FROM (SELECT d.*, coalesce(d.payload->>'is', d.channel) AS kind FROM deliveries.deliveries d
         WHERE d.channel IN ('email', 'announcement') AND d.recipient @> jsonb_build_object('accountId', $1::text)
         UNION ALL
        SELECT d.*, 'welcome' FROM deliveries.delivery_subjects s JOIN deliveries.deliveries d ON d.id = s.delivery_id
         WHERE s.kind = 'subject' AND s.name = $1::text AND d.lane = 'email-queue') email
 WHERE status IN ('pending', 'failed') AND last_error IS NOT NULL
 ORDER BY created_at DESC, id DESC`;

/** Finds the emails that the mailbox lacks, so that an account's page can say why. */
@Injectable()
export class UnsentEmails {
  constructor(private readonly dataSource: DataSource) {}

  /** Returns those of an account, the newest first. */
  about(accountId: string): Promise<UnsentEmail[]> {
    return this.dataSource.query<UnsentEmail[]>(unsentSql, [accountId]);
  }
}
