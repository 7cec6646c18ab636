import type { ModuleMetadata } from '@nestjs/common';
import { MailerModule } from '@nestjs-modules/mailer';
import { EmailModule } from 'nest-deliveries/email';
import { AccountsModule } from './accounts/accounts.module';
import { AddressesModule } from './addresses/addresses.module';
import { AnnouncementsModule } from './announcements/announcements.module';
import type { Configuration } from './configuration';
import { LinkTokens } from './links/link-tokens';
import { LinksModule } from './links/links.module';
import { PublicPages } from './links/public-pages';
import { MailModule } from './mail/mail.module';
import { messageKinds } from './mail/message-kinds';
import { NotificationsModule } from './notifications/notifications.module';
import { Issuer } from './oidc/issuer';
import { OidcModule } from './oidc/oidc.module';
import { SigningKeys } from './oidc/signing-keys';
import { PagesModule } from './pages/pages.module';
import { RecoveryModule } from './recovery/recovery.module';
import { emailKeys, newSecrets } from './secrets';
import { SessionsModule } from './sessions/sessions.module';

const defaultSender = { name: 'Reference application', address: 'accounts@localhost' };

/** The modules of the account service: accounts, addresses, sessions, and the notification of relying parties. */
export function accountServiceModules({
  publicUrl = 'http://localhost:3000',
  secrets = newSecrets(),
  testLogin = false,
  operatorToken,
  email,
  shop,
}: Configuration): NonNullable<ModuleMetadata['imports']> {
  // The mailer's type for its defaults lacks the fields of a message.
  const mailDefaults: object = { from: email?.from ?? defaultSender };
  return [
    LinksModule.forRoot(
      new LinkTokens(secrets.tokenDigestKeys),
      new PublicPages(publicUrl, operatorToken !== undefined),
    ),
    // Only the shop uses `EmailQueue`, which sends through a mailer.
    ...(shop ? [MailerModule.forRoot({ transport: shop.mailbox.url, defaults: mailDefaults })] : []),
    EmailModule.forRoot({
      from: defaultSender,
      ...email,
      ...(shop && { encryptionKeys: emailKeys(secrets) }),
      kinds: messageKinds,
      channels: ['email', 'announcement'],
    }),
    SessionsModule.forRoot({ testLogin }),
    NotificationsModule,
    AddressesModule,
    AccountsModule,
    RecoveryModule,
    MailModule,
    AnnouncementsModule,
    OidcModule.forRoot(new Issuer(issuerUrl(publicUrl), new SigningKeys(secrets.signingKeys))),
    PagesModule.forRoot({ hasShop: shop !== undefined }),
  ];
}

/**
 * Returns the issuer of OpenID tokens. It must be an https URL, even in development, where nothing is served there. It
 * only appears in tokens.
 */
const issuerUrl = (publicUrl: string): string => publicUrl.replace(/^http:/, 'https:');
