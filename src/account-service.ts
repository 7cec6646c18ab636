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
import { orderEmailChannel } from './mail/order-email.channel';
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
  outboundHttp,
}: Configuration): NonNullable<ModuleMetadata['imports']> {
  // The mailer's type for its defaults lacks the fields of a message.
  const mailDefaults: object = { from: email?.from ?? defaultSender };
  return [
    LinksModule.forRoot(
      new LinkTokens(secrets.tokenDigestKeys),
      new PublicPages(publicUrl, operatorToken !== undefined),
    ),
    // Only the shop uses `EmailQueue`, which sends through a mailer.
    ...(shop ? [MailerModule.forRoot({ transport: shop.mail.url, defaults: mailDefaults })] : []),
    EmailModule.forRoot({
      from: defaultSender,
      ...email,
      ...(shop && { encryptionKeys: emailKeys(secrets) }),
      kinds: messageKinds,
      channels: ['email', 'announcement', orderEmailChannel],
    }),
    SessionsModule.forRoot({ testLogin }),
    NotificationsModule,
    AddressesModule,
    AccountsModule,
    RecoveryModule,
    MailModule,
    AnnouncementsModule,
    OidcModule.forRoot(
      new Issuer(
        issuerName(publicUrl, Boolean(outboundHttp?.testMode)),
        publicUrl,
        new SigningKeys(secrets.signingKeys),
      ),
    ),
    PagesModule.forRoot({ hasShop: shop !== undefined }),
  ];
}

/**
 * Returns the issuer of OpenID tokens, which is the public URL. Back-channel logout accepts an http issuer only on this
 * machine and in test mode, as with the shop. Any other server without TLS is named with https.
 */
function issuerName(publicUrl: string, isTestMode: boolean): string {
  const isLocal = ['localhost', '127.0.0.1', '[::1]'].includes(new URL(publicUrl).hostname);
  return isTestMode && isLocal ? publicUrl : publicUrl.replace(/^http:/, 'https:');
}
