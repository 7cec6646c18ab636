import {
  DeliveryChannel,
  draftsFrom,
  skipped,
  type ChannelDescriber,
  type Delivery,
  type DeliveryEvent,
  type Drafts,
  type FoundMessage,
  type Outcome,
} from 'nest-deliveries';
import { email, EmailChannel, emailAddress, EmailSender, type Email } from 'nest-deliveries/email';
import { DataSource } from 'typeorm';
import { LinkTokens, tokenDigest } from '../links/link-tokens';
import { PublicPages } from '../links/public-pages';
import { announcement } from '../mail/message-kinds';
import { isAnnouncementSent } from './announcement-sent';
import { emailsOfAccountSql, fanOutSql, messageSql, unsubscribeLinkSql } from './announcements.sql';

interface AnnouncementPayload {
  readonly announcementId: string;
}

interface AnnouncementRecipient {
  readonly accountId: string;
}

/** An announcement and one of its recipients, as {@link messageSql} returns them. */
interface MessageRow {
  readonly subject: string;
  readonly text: string;
  readonly essential: boolean;
  /** The account's handle. This and the next four columns are null if the account was deleted. */
  readonly handle: string;
  /** The account's primary address. */
  readonly email: string | null;
  /** The announcement's entry in the account's inbox. */
  readonly notificationId: string;
  /** Whether the account is active and has the announcement in its inbox. */
  readonly recipient: boolean | null;
  /** Whether the account wants announcements by email. */
  readonly wanted: boolean;
  /** Digests of the unsubscribe links that were sent to the account. */
  readonly links: readonly Buffer[];
}

/**
 * Sends announcements by email. A separate channel with its own workers, so that an announcement to all users doesn't
 * delay verification and recovery links. Deliveries store only ids; the address and the text are read when sending.
 */
@DeliveryChannel({ name: 'announcement', maxAge: '3d' })
export class AnnouncementChannel extends EmailChannel<AnnouncementPayload, AnnouncementRecipient> {
  /** `find` puts each email into its account's story, because the drafts of a query can't have a subject. */
  override readonly forOperators: ChannelDescriber<AnnouncementPayload, AnnouncementRecipient> = {
    describe: (deliveries) => deliveries.map(({ destination }) => ({ customer: destination })),
    find: ({ text, customer, before, limit }) =>
      customer === undefined ? this.dataSource.query<FoundMessage[]>(emailsOfAccountSql, [text, before, limit]) : [],
  };

  constructor(
    sender: EmailSender,
    private readonly dataSource: DataSource,
    private readonly tokens: LinkTokens,
    private readonly pages: PublicPages,
  ) {
    super(sender);
  }

  deliveries(event: DeliveryEvent): Drafts<AnnouncementPayload, AnnouncementRecipient> {
    return isAnnouncementSent(event) ? draftsFrom(fanOutSql, [event.payload.announcementId]) : [];
  }

  async message({
    payload,
    recipient,
  }: Delivery<AnnouncementPayload, AnnouncementRecipient>): Promise<Email | Outcome> {
    const { accountId } = recipient!;
    const [row] = await this.dataSource.query<[MessageRow]>(messageSql, [payload.announcementId, accountId]);
    if (!row.recipient) return skipped('not_a_recipient');
    if (!row.essential && !row.wanted) return skipped('opted_out');
    if (row.email === null) return skipped('no_address');
    const { handle, subject, text } = row;
    const content = { handle, subject, text, inbox: this.pages.notification(row.notificationId) };
    const to = emailAddress(row.email);
    if (row.essential) return email(announcement, to, content);
    const token = await this.unsubscribeToken(accountId, row.links);
    const oneClick = this.pages.oneClick(token);
    return email(
      announcement,
      to,
      { ...content, unsubscribe: this.pages.unsubscribe(token) },
      oneClick === undefined ? {} : { unsubscribe: oneClick },
    );
  }

  /**
   * Returns the token for an account's unsubscribe link. Reuses a token that was sent before while its key is
   * configured, so that a retry after a key rotation sends the same email.
   */
  private async unsubscribeToken(accountId: string, digests: readonly Buffer[]): Promise<string> {
    const newest = this.tokens.newest('unsubscribe', accountId);
    const sentTokens = digests.flatMap((digest) => this.tokens.rebuild('unsubscribe', accountId, digest) ?? []);
    if (sentTokens.length > 0) return sentTokens.find((token) => token !== newest) ?? newest;
    await this.dataSource.query(unsubscribeLinkSql, [tokenDigest(newest), accountId]);
    return newest;
  }
}
