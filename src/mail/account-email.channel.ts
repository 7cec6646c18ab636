import {
  DeliveryChannel,
  failed,
  skipped,
  type Delivery,
  type DeliveryDraft,
  type DeliveryEvent,
  type Outcome,
} from 'nest-deliveries';
import { email, EmailChannel, emailAddress, emailChannel, EmailSender, type Email } from 'nest-deliveries/email';
import { DataSource, type EntityManager } from 'typeorm';
import { isAddressAdded } from '../addresses/address-events';
import { LinkTokens, type Purpose } from '../links/link-tokens';
import { PublicPages } from '../links/public-pages';
import { isRecoveryStarted } from '../recovery/recovery-events';
import { recoverySql, verificationSql } from './account-email.sql';
import { recoveryLink, verificationLink } from './message-kinds';
import {
  accountDraft,
  type AccountRecipient,
  notificationDrafts,
  notificationEmail,
  type NotificationMessage,
} from './notification-email';
import { isAboutOrder } from './order-email.channel';

/**
 * The stored payload of a message.
 *
 * Links store only ids: the address and the token are determined when sending, and obsolete links are skipped.
 */
type AccountMessage =
  | { readonly is: 'verification_link'; readonly addressId: string }
  | { readonly is: 'recovery_link'; readonly recoveryId: string; readonly addressId: string }
  | NotificationMessage;

type Draft = DeliveryDraft<AccountMessage, AccountRecipient>;

/** Emails links and the notices about an account. Announcements and orders come in bulk, and have their own channels. */
@DeliveryChannel(emailChannel)
export class AccountEmailChannel extends EmailChannel<AccountMessage, AccountRecipient> {
  constructor(
    sender: EmailSender,
    private readonly dataSource: DataSource,
    private readonly tokens: LinkTokens,
    private readonly pages: PublicPages,
  ) {
    super(sender);
  }

  async deliveries(event: DeliveryEvent, tx: EntityManager): Promise<Draft[]> {
    const notices = isAboutOrder(event) ? [] : await notificationDrafts(event, tx);
    if (isAddressAdded(event)) {
      const { accountId, addressId } = event.payload;
      return [accountDraft(accountId, addressId, { is: 'verification_link', addressId }), ...notices];
    }
    if (isRecoveryStarted(event)) {
      const { accountId, addressId, recoveryId } = event.payload;
      return [accountDraft(accountId, addressId, { is: 'recovery_link', recoveryId, addressId }), ...notices];
    }
    return notices;
  }

  message({ payload }: Delivery<AccountMessage, AccountRecipient>): Promise<Email | Outcome> | Email {
    switch (payload.is) {
      case 'verification_link':
        return this.verification(payload.addressId);
      case 'recovery_link':
        return this.recovery(payload.recoveryId, payload.addressId);
      case 'notification':
        return notificationEmail(payload, this.pages);
    }
  }

  private async verification(addressId: string): Promise<Email | Outcome> {
    const [row] = await this.dataSource.query<VerificationRow[]>(verificationSql, [addressId]);
    if (!row) return skipped('address_removed');
    if (row.verified) return skipped('address_verified');
    if (!row.active) return skipped('account_not_active');
    if (row.expired) return skipped('link_expired');
    const token = this.tokens.rebuild('verification', addressId, row.digest);
    if (token === undefined) return missingKeyFailure('verification');
    return email(verificationLink, emailAddress(row.email), {
      handle: row.handle,
      link: this.pages.verification(token),
    });
  }

  private async recovery(recoveryId: string, addressId: string): Promise<Email | Outcome> {
    const [row] = await this.dataSource.query<RecoveryRow[]>(recoverySql, [recoveryId, addressId]);
    if (!row?.active) return skipped('account_not_active');
    if (row.used) return skipped('recovery_used');
    if (row.cancelled) return skipped('recovery_cancelled');
    if (row.expired) return skipped('link_expired');
    if (row.email === null) return skipped('address_removed');
    const token = this.tokens.rebuild('recovery', recoveryId, row.digest);
    if (token === undefined) return missingKeyFailure('recovery');
    return email(recoveryLink, emailAddress(row.email), { handle: row.handle, link: this.pages.recovery(token) });
  }
}

interface VerificationRow {
  readonly email: string;
  readonly handle: string;
  readonly digest: Buffer;
  readonly verified: boolean;
  readonly expired: boolean;
  readonly active: boolean;
}

interface RecoveryRow {
  /** Null if the address was removed. */
  readonly email: string | null;
  readonly handle: string;
  readonly digest: Buffer;
  readonly active: boolean;
  readonly used: boolean;
  readonly cancelled: boolean;
  readonly expired: boolean;
}

/** The outcome for a link whose key is no longer configured. The token can't be derived, so retrying doesn't help. */
const missingKeyFailure = (purpose: Purpose): Outcome => failed(`${purpose}_key_gone`);
