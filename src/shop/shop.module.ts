import { Module, type DynamicModule } from '@nestjs/common';
import { WebhookKeyring } from 'nest-deliveries/webhooks';
import { AccountsModule } from '../accounts/accounts.module';
import { AddressesModule } from '../addresses/addresses.module';
import { AnnouncementsModule } from '../announcements/announcements.module';
import { OrdersModule } from '../orders/orders.module';
import { RecoveryModule } from '../recovery/recovery.module';
import { AccountController } from './account/account.controller';
import { EmailLinksController } from './account/email-links.controller';
import { InboxPageController } from './account/inbox-page.controller';
import { LogoutTokens } from './account/logout-tokens';
import { UnsentEmails } from './account/unsent-emails';
import { Visitors } from './account/visitor';
import { AccountVisits } from './account-visits';
import { Checkout } from './checkout';
import { DailyReport } from './daily-report';
import { ExportFiles } from './export-files';
import { ExportController } from './export.controller';
import { InvoiceApologies } from './invoice-apologies';
import { Invoices } from './invoices';
import { LiveShopState } from './live';
import { MailServer } from './mail-server';
import { Mailbox } from './mailbox';
import { MailboxController } from './mailbox.controller';
import { ShopSetup } from './shop-setup';
import { OrderController } from './order/order.controller';
import { OrderStates } from './order/order-states';
import { OrderExport } from './order-export';
import { PartnerServers } from './partner-servers';
import { PaymentProvider } from './payment-provider';
import { Recommendations } from './recommendations';
import { ReportsController } from './reports.controller';
import { Rush } from './rush';
import { SentForms } from './sent-forms';
import { ShopSettings } from './settings';
import type { ShopReceivers } from './shop-receivers';
import { ShopController } from './shop.controller';
import { Shop } from './shop.service';
import { StoreNotices } from './store-notices';
import { StoreOutages } from './store-outages';
import { StoreReports } from './store-reports';
import { StoreServers } from './store-servers';

/**
 * Simulated customers and stores, for people who try the application. Never import it into an application with real
 * data.
 */
@Module({})
export class ShopModule {
  static forRoot(
    { stores, partners, mail, payments }: ShopReceivers,
    keyring: WebhookKeyring,
    settings: ShopSettings,
  ): DynamicModule {
    return {
      module: ShopModule,
      imports: [AccountsModule, AddressesModule, AnnouncementsModule, OrdersModule, RecoveryModule],
      controllers: [
        ShopController,
        OrderController,
        MailboxController,
        ExportController,
        ReportsController,
        AccountController,
        EmailLinksController,
        InboxPageController,
      ],
      providers: [
        { provide: WebhookKeyring, useValue: keyring },
        { provide: StoreServers, useValue: stores },
        { provide: PartnerServers, useValue: partners },
        { provide: MailServer, useValue: mail },
        { provide: PaymentProvider, useValue: payments },
        { provide: ShopSettings, useValue: settings },
        Mailbox,
        SentForms,
        StoreOutages,
        Rush,
        Checkout,
        Invoices,
        InvoiceApologies,
        DailyReport,
        StoreNotices,
        StoreReports,
        OrderExport,
        ExportFiles,
        Recommendations,
        AccountVisits,
        Visitors,
        LogoutTokens,
        UnsentEmails,
        OrderStates,
        ShopSetup,
        Shop,
        LiveShopState,
      ],
    };
  }
}
