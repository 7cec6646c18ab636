import type { EmailOptions } from 'nest-deliveries/email';
import type { OutboundHttpOptions } from 'nest-deliveries/outbound-http';
import { MailServer } from './mail-server';
import { PartnerServers } from './partner-servers';
import { PaymentProvider } from './payment-provider';
import { StoreServers } from './store-servers';

/**
 * The simulated stores, partners, mail server and payment provider. They start before the application, which needs
 * their addresses and secrets, and stop after it.
 */
export class ShopReceivers {
  readonly payments = new PaymentProvider();

  private constructor(
    readonly stores: StoreServers,
    readonly partners: PartnerServers,
    readonly mail: MailServer,
  ) {}

  static async start(): Promise<ShopReceivers> {
    return new ShopReceivers(await StoreServers.start(), await PartnerServers.start(), await MailServer.start());
  }

  /** The settings with which an application reaches these receivers, and nothing else. */
  get settings(): {
    email: Pick<EmailOptions, 'url' | 'from'>;
    outboundHttp: OutboundHttpOptions;
  } {
    return {
      email: { url: this.mail.url, from: { name: 'The shop', address: 'orders@shop.example' } },
      outboundHttp: { testMode: true },
    };
  }

  async close(): Promise<void> {
    this.stores.close();
    this.partners.close();
    await this.mail.close();
  }
}
