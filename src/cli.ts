import 'reflect-metadata';
import { Module, type Provider, type Type } from '@nestjs/common';
import { ScheduleModule } from '@nestjs/schedule';
import { DeliveriesModule } from 'nest-deliveries';
import { BackchannelLogoutChannel } from 'nest-deliveries/backchannel-logout';
import { DeliveriesCommandModule, runCommands } from 'nest-deliveries/commands';
import { EndpointChannel } from 'nest-deliveries/webhooks';
import { AnnouncementChannel } from './announcements/announcement.channel';
import { AccountEmailChannel } from './mail/account-email.channel';
import { OrderEmailChannel } from './mail/order-email.channel';
import { Loyalty } from './orders/loyalty';
import { PartnerNotificationChannel } from './partners/partner-notification.channel';
import { Invoices } from './shop/invoices';

/**
 * Connection options that throw when they are used. Without `DATABASE_URL`, `pg` would otherwise connect to any server
 * on the default port.
 */
const missingDatabaseOptions = {
  stream: (): never => {
    throw new Error(
      'DATABASE_URL is not set. To use the database of "npm start", copy the URL from the end of its page.',
    );
  },
};

/**
 * A stub of a channel for commands. They need its settings, such as retention, but never send, so the stub works
 * without keys and a relay.
 */
const channelStub = (channel: Type): Provider => ({
  provide: channel,
  useValue: { deliveries: () => [], send: () => Promise.reject(new Error('Commands send no email.')) },
});

/** The root module of `npm run deliveries`. It declares channels and handlers without starting the application. */
@Module({
  imports: [
    ScheduleModule.forRoot(),
    DeliveriesModule.forRootAsync({
      useFactory: () => ({ connection: process.env.DATABASE_URL ?? missingDatabaseOptions }),
    }),
    DeliveriesCommandModule.forRoot(),
  ],
  providers: [
    Loyalty,
    Invoices,
    ...[
      AccountEmailChannel,
      AnnouncementChannel,
      BackchannelLogoutChannel,
      EndpointChannel,
      OrderEmailChannel,
      PartnerNotificationChannel,
    ].map(channelStub),
  ],
})
export class CliModule {}

if (require.main === module) void runCommands(CliModule);
