import { Module } from '@nestjs/common';
import { AccountEmailChannel } from './account-email.channel';
import { OrderEmailChannel } from './order-email.channel';

/** The email channels for account holders. Requires `EmailModule`. */
@Module({ providers: [AccountEmailChannel, OrderEmailChannel] })
export class MailModule {}
